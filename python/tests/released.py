"""Imports the Python package of a release beside the present one, so that a test can compare the two."""

import importlib
import importlib.util
import io
import os
import re
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

import pytest

TREE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]))


def package_folder(version: str, work: Path) -> Path:
    """Return the package that scripts/test has installed, or else extract it from the history into `work`."""
    if (installed := Path(os.environ.get("FEDERATED_RELEASES", "/nowhere"), version, "python/federated")).exists():
        return installed
    (commit,) = re.findall(rf"\b{re.escape(version)} ([\da-f]{{40}})", (TREE / "test/runner/releases.sh").read_text())
    command = ["git", "-C", str(TREE), "-c", "safe.directory=*", "archive", commit, "python/federated"]
    if (archive := subprocess.run(command, capture_output=True)).returncode:
        pytest.skip(f"release {version} is not in the history of this git clone")
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
        files.extractall(work)
    return work / "python/federated"


def import_release(version: str, work: Path) -> str:
    """Return the name under which a release's package can be imported. Its own imports are all relative."""
    if (name := f"federated_{version.replace('.', '_')}") not in sys.modules:
        spec: Any = importlib.util.spec_from_file_location(name, package_folder(version, work) / "__init__.py")
        sys.modules[name] = importlib.util.module_from_spec(spec)
    return name
