"""What pip makes of the tree works without it. The other tests run on what the source distribution installs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

TREE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]))


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the package and its commands, by way of a wheel."""
    folder = tmp_path_factory.mktemp("installed")
    pip = [sys.executable, "-m", "pip", "--quiet"]
    subprocess.run(
        [*pip, "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", folder, TREE / "python"], check=True
    )
    (wheel,) = folder.glob("federated-*.whl")
    assert "none-any" not in wheel.name, "it has a program for one kind of machine"
    subprocess.run([*pip, "install", "--no-deps", "--target", folder, wheel], check=True)
    return folder


def check_command(installed: Path, folder: Path) -> None:
    """That fed runs from another folder."""
    environment = {**os.environ, "PYTHONPATH": str(installed)}
    command = [str(installed / "bin" / "fed"), "--version"]
    said = subprocess.run(command, env=environment, cwd=folder, capture_output=True, text=True)
    version = (TREE / "federated.control").read_text().split("default_version = '")[1].split("'")[0]
    assert version in said.stdout, said.stderr


@pytest.mark.skipif(not (TREE / ".git").exists(), reason="this tree is no git clone")
def test_a_git_url_is_enough(tmp_path: Path) -> None:
    folder = tmp_path / "installed"
    pip = [sys.executable, "-m", "pip", "--quiet", "install", "--no-deps", "--no-build-isolation", "--target"]
    subprocess.run([*pip, str(folder), f"git+{TREE.as_uri()}#subdirectory=python"], check=True)
    check_command(folder, tmp_path)


def test_a_wheel_has_the_command(installed: Path, tmp_path: Path) -> None:
    check_command(installed, tmp_path)
    environment = {**os.environ, "PYTHONPATH": str(installed)}
    command = installed / "bin" / "fed"
    made = subprocess.run([command, "new", "project"], env=environment, cwd=tmp_path, capture_output=True, text=True)
    assert made.returncode == 0, made.stderr
    assert sorted(path.name for path in (tmp_path / "project").iterdir()) == ["island.py", "model.py", "simulate.py"]
    again = subprocess.run([command, "new", "project"], env=environment, cwd=tmp_path, capture_output=True, text=True)
    assert again.returncode == 1 and "already exists" in again.stderr


def test_a_checkout_does_not_hide_the_package() -> None:
    """Python looks into its folder first, where make has built the server's library of the same name."""
    script = "import federated; print(federated.simulate.__module__)"
    done = subprocess.run([sys.executable, "-c", script], cwd=TREE, capture_output=True, text=True)
    assert done.stdout.strip() == "federated._local.simulate_api.simulate", done.stderr
