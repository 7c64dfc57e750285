"""Runs the fed simulate command of each worked example as it is printed, on the published data."""

import gzip
import json
import subprocess
import sys
from pathlib import Path

import pytest
from support.coordinator import TREE
from support.guides import bash
from test_hospitals import HEART, ROWS
from test_study import check_result, printed_command, workspace  # noqa: F401 - a fixture


def published(name):
    if not (path := HEART.parent / name).exists():
        pytest.skip(f"FEDERATED_DATA names no folder with {name}")
    return path


def prepare(example, *files):
    subprocess.run([sys.executable, TREE / "examples" / example / "data.py", *files], check=True)


def simulate(page):
    # The largest simulation takes over five CPU minutes, and may have to share its core.
    print(output := bash(printed_command(page, "test_study_guides.py"), seconds=3600))
    return output


def test_four_hospitals():
    for file in published("heart").glob("*.data"):
        Path(file.name).symlink_to(file)
    output = simulate("docs/examples/tables.md")
    assert "On the same 185 test rows" in output and output.count("Remove a real value") == 1
    # Nearly all Swiss patients are ill, so the model that is better elsewhere is worse for them.
    swiss = json.loads(Path("simulation/comparison.json").read_text())["sites"][2]
    assert swiss["test_rows"] == 25 and swiss["models"]["federated"]["gain"]["value"] < -0.1
    models = check_result()
    assert [models[f"{name} alone"]["rows"] for name in ROWS] == [242, 235, 98, 160]
    assert models["federated"]["auc"]["value"] > 0.83 and models["switzerland alone"]["loss_above_federated"]["low"] > 0


@pytest.mark.slow
def test_three_lenders():
    Path("data.csv").write_bytes(gzip.decompress(published("tables/taiwan.csv.gz").read_bytes()))
    prepare("credit", "data.csv")
    simulate("docs/examples/finance.md")
    models = check_result()
    assert models["federated"]["auc"]["value"] > max(0.7, models["all data pooled"]["auc"]["value"] - 0.03)


@pytest.mark.slow
def test_three_law_firms():
    prepare("contracts", published("cuad/cuad.jsonl.xz"))
    simulate("docs/examples/documents.md")
    models = check_result()
    assert list(models)[:3] == ["ash alone", "birch alone", "cedar alone"]
    assert models["federated"]["loss"]["value"] < 0.6


@pytest.mark.slow
def test_six_regions_give_the_coefficients_of_real_sites():
    prepare("survival", published("tables/brca.csv.gz"), published("tables/brca-split.csv.gz"))
    table = simulate("docs/examples/regression.md").partition("\nterm ")[2].partition("\n\n")[0]
    assert check_result() == {} and table and table in (TREE / "docs/examples/regression.md").read_text()
