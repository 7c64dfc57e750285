"""Runs the examples for the package as their READMEs have them."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow(part="examples")

EXAMPLES = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "examples")

# Of the table that compare.py prints.
ROW = r"^\| ([a-z].*?) \| ([0-9.]+) \| ([0-9.]+) \|$"
DOWNLOAD = "import huggingface_hub as hub; hub.hf_hub_download('sentence-transformers/all-MiniLM-L6-v2', 'config.json')"


def python(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    online = {name: value for name, value in os.environ.items() if name != "HF_HUB_OFFLINE"}
    return subprocess.run([sys.executable, "-B", *arguments], cwd=folder, env=online, capture_output=True, text=True)


def test_text_lora(tmp_path: Path) -> None:
    pytest.importorskip("peft")
    example = EXAMPLES / "text-lora"
    if python(tmp_path, "-c", DOWNLOAD).returncode != 0:
        pytest.skip("the Hugging Face hub cannot be reached")
    done = python(tmp_path, str(example / "train.py"))
    if "apt-get update" in done.stderr:
        pytest.skip("apt has no lists of packages here")
    assert done.returncode == 0, done.stderr
    print(done.stdout)
    accuracy = {
        way: float(found) for way, found in re.findall(r"^(\w+) +accuracy=([0-9.]+)", done.stdout, re.MULTILINE)
    }
    assert accuracy["federated"] > 0.25, "more than twice as good as chance"
    assert all(accuracy["federated"] > accuracy[site] for site in accuracy.keys() & {"north", "south", "west"})
    assert (tmp_path / "sections-federated" / "adapter_config.json").exists()


@pytest.mark.parametrize("postgrest", [False, True])
def test_chat_demo(common_path: Path, postgrest: bool) -> None:
    """With a tiny base model. Without PostgREST the coordinator is fed serve."""
    from chat_bases import TEMPLATES, write_base

    if not postgrest and shutil.which("postgrest"):
        pytest.skip("PostgREST is installed")
    env = {name: value for name, value in os.environ.items() if name != "POSTGREST"}
    env |= {"FEDERATED_DEMO_BASE": str(write_base(common_path / "base", TEMPLATES["turns"][0]))}
    env["FEDERATED_TORCH_VENV"] = sys.prefix
    env["XDG_CONFIG_HOME"] = str(common_path / "config")
    if postgrest:
        standin = shutil.copytree(EXAMPLES.parent / "test/http", common_path / "standin") / "postgrest-standin"
        env["POSTGREST"] = os.environ.get("POSTGREST") or str(standin)
    demo = [str(EXAMPLES.parent / "scripts/demo"), "--chat", "--rounds", "1"]
    done = subprocess.run(demo, env=env, capture_output=True, text=True)
    print(done.stdout)
    assert done.returncode == 0, done.stderr
    assert ("POST https://" if postgrest else "the coordinator is fed serve") in done.stdout
    assert "round 1/1 completed" in done.stdout and "Answers after training" in done.stdout
    assert not (common_path / "config").exists(), "the user's own login stays as it is"


def test_flower_quickstart(tmp_path: Path) -> None:
    """The same client learns the same under Flower."""
    pytest.importorskip("ray")
    done = python(tmp_path, str(EXAMPLES / "flower-quickstart" / "compare.py"), "--turns", "3")
    assert done.returncode == 0, done.stderr
    print(done.stdout)
    rows = {label: (float(flower), float(ours)) for label, flower, ours in re.findall(ROW, done.stdout, re.MULTILINE)}
    flower, ours = rows["accuracy"]
    assert ours == pytest.approx(flower, abs=0.01) and ours > 0.8
    flower, ours = rows["lines of code besides the client"]
    assert ours < flower
