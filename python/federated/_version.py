"""The version of this package. A constant, because a source tree or a copied folder has no metadata."""

VERSION = "0.6.0"
