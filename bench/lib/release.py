"""Installs release 0.6.0 beside the tree's version, so that a benchmark can compare them."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lib.cluster import LIB
from lib.native import BUILD

RELEASE, RELEASE_COMMIT = "0.6.0", "6956254e884d44f77bb1e50bcd1824b8e1aafc80"
INSTALL = """set -euo pipefail; . "$0/common.sh"; . "$0/build.sh"; unset FEDERATED_BUILT
    if [ ! -d "$1" ]; then
        mkdir -p "$1.partial"
        git -C "$top" archive "$2" | tar -C "$1.partial" -x
        mv "$1.partial" "$1"
    fi
    use_private_installation "$3"
    top=$1 build_tree -s >&2
    echo "$PG_CONFIG"
"""


def install_release(folder: Path) -> str:
    """Return the pg_config of a new installation. The tests' builds of releases would not do: they are unoptimized."""
    command = ["bash", "-c", INSTALL, str(LIB), str(BUILD / RELEASE), RELEASE_COMMIT, str(folder)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@contextmanager
def using(pg_config: str) -> Iterator[None]:
    """Make clusters use this installation."""
    before, os.environ["PG_CONFIG"] = os.environ["PG_CONFIG"], pg_config
    try:
        yield
    finally:
        os.environ["PG_CONFIG"] = before
