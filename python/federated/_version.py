"""The version of this package. A constant, because a source tree or a copied folder has no metadata."""

VERSION = "0.13.0"
# A new workload with a recipe admits only sites of at least this version. Raise it when a workload can ask for
# something that such a site would ignore.
REQUIRES_FED = "0.12.0"
