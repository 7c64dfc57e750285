"""The scripts that the manual prints run as they are printed, and so does the notebook."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from support.guides import bash

from federated._local.cluster import Cluster

DOCS = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs")
PAGES = ("python.md", "examples/own-trainer.md", "examples/lora.md")


@pytest.fixture(scope="module")
def scripts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with each script under the name in its first line."""
    pytest.importorskip("torch")
    folder = tmp_path_factory.mktemp("scripts")
    pages = "".join((DOCS / page).read_text() for page in PAGES)
    for name, text in re.findall(r"^```python\n# (\S+\.py)\n(.*?)^```$", pages, re.MULTILINE | re.DOTALL):
        (folder / name).write_text(text)
    return folder


def run(folder: Path, script: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, script], cwd=folder, capture_output=True, text=True, **options)


def run_guide(folder: Path, blocks: slice) -> str:
    """Run some of the Python guide's shell blocks, and return their output and their errors."""
    commands = re.findall(r"^```sh\n(.*?)^```$", (DOCS / "python.md").read_text(), re.MULTILINE | re.DOTALL)
    return bash(f"cd {folder}; PATH={Path(sys.executable).parent}:$PATH\n{{\n{''.join(commands[blocks])}}} 2>&1\nwait")


def test_simulation(scripts: Path) -> None:
    accuracies = re.findall(r"^round +\d+ .*accuracy ([0-9.]+)", run_guide(scripts, slice(1)), re.MULTILINE)
    assert len(accuracies) == 11 and float(accuracies[-1]) > 0.9


def test_tutorial(scripts: Path) -> None:
    done = run(scripts, "patients.py")
    assert done.returncode == 0, done.stderr
    found = [float(number) for number in re.findall(r"-?\d+\.\d*", done.stdout)]
    assert found == pytest.approx([2, -3, 1], abs=0.1)


def test_adapter(scripts: Path) -> None:
    pytest.importorskip("peft")
    online = {name: value for name, value in os.environ.items() if name != "HF_HUB_OFFLINE"}
    done = run(scripts, "adapter.py", env=online)
    if "couldn't connect to" in done.stderr:
        pytest.skip("the Hugging Face hub cannot be reached")
    assert done.returncode == 0, done.stderr
    losses = [float(found) for found in re.findall(r"^round .* loss ([0-9.]+)", done.stderr, re.MULTILINE)]
    assert len(losses) == 6 and losses[-1] < losses[0]
    assert (scripts / "adapter" / "adapter_model.safetensors").exists()


def test_island_and_session(cluster: Cluster, scripts: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGHOST", str(cluster.socket))
    monkeypatch.setenv("PGDATABASE", "federated")
    output = run_guide(scripts, slice(1, None))
    assert re.search(r"north\s+True", output) and "held_out" in output
    assert (scripts / "best" / "model.safetensors").exists()


def test_notebook(scripts: Path) -> None:
    cells = json.loads((DOCS.parent / "examples/notebook.ipynb").read_text())["cells"]
    codes = ["".join(cell["source"]) for cell in cells if cell["cell_type"] == "code"]
    (scripts / "notebook.py").write_text("\n".join(code for code in codes if not code.startswith("%%")))
    done = run(scripts, "notebook.py")
    assert done.returncode == 0, done.stderr
    together, alone = map(int, re.findall(r"(\d+)%", done.stdout))
    assert together > 80 and alone < 50
    assert (scripts / "digits.pt").exists()
