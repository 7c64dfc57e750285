"""Finds the installations of the released versions."""

import os
from pathlib import Path

RELEASES = Path(os.environ.get("FEDERATED_RELEASES", "/nowhere"))
TREE = Path(__file__).parents[2]
# The environment that selects this version's package.
NEW = {"PYTHONPATH": str(TREE / "python")}
# The oldest release whose sites this coordinator admits.
FLOOR = "0.11.0"


def released(version: str) -> dict[str, str]:
    """Return the environment that selects a release's package and programs."""
    paths = {"PYTHONPATH": "python", "FEDERATED_FED": "bin/fed", "PG_CONFIG": "bin/pg_config"}
    return {name: str(RELEASES / version / path) for name, path in paths.items()}
