"""An application predicts without PyTorch, and survives bad rows and retraining."""

import csv
import json
import shutil
import subprocess
import sys
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

import numpy as np
import pytest
import torch
from sites import saved_site
from table_models import COLUMNS, ROW, TARGETS, saved_model

import federated
from federated._commands import run
from federated._site.model.hook import VersionHook
from federated._site.model.install import ModelFile, install, refresh
from federated._site.model.loading import load_folder
from federated._use.predictors.base import sheet_of_records
from federated._use.training_file import training_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
WITHOUT_TORCH = "import sys; sys.modules['torch'] = None; from federated._commands import main; main()"


@pytest.fixture
def model(tmp_path):
    return saved_model(tmp_path / "model")


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    return saved_site("north", answers={"map:ward:I": "ICU"})


def install_version(site, number):
    model = saved_model(Path(f"v{number}"), origin={"version": str(number)})
    file = ModelFile(model / "model.safetensors", "risk", number, "abc")
    install(site.folder.models, file, None, training_of(model), site.settings)
    return federated.load(model)


def ask(model, text, *options):
    command = [sys.executable, "-c", WITHOUT_TORCH, "ask", model, "--file", "-", *options]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("hidden", [0, 8])
@pytest.mark.parametrize(
    ("target", "revision"), [("classes", 3), ("amount", 3), ("number", 2), ("binary", 1), ("number", 1)]
)
def test_predictions_are_those_of_the_network(tmp_path, target, revision, hidden):
    predictor = load_folder(saved_model(tmp_path / "m", TARGETS[target], hidden, revision))
    rows = [{**ROW, "age": 18 + share * 82, "Cost": 5000 * share**3} for share in np.linspace(0, 1, 200)]
    rows += [{**ROW, name: None} for name in ROW if revision > 1]
    keys = [f"p({name})" for name in predictor.class_names] or ["y"]
    found = np.squeeze([[row[key] for key in keys] for row in predictor.predict(rows)])
    schema = predictor.schema
    cells = zip(*schema.read(sheet_of_records(rows, {}), with_target=False).by_column.values(), strict=True)
    inputs = torch.tensor([[value for cell in row for value in cell.values] for row in cells])
    outputs, column = predictor.net(inputs).detach().double(), schema.target_column
    expected = outputs.softmax(1) if predictor.class_names else column.unscaled(outputs[:, 0])
    if revision == 3 and not predictor.class_names:
        expected = expected.clip(column.low, column.high)
    np.testing.assert_allclose(found, expected, rtol=2e-5, atol=2e-5)


def test_the_columns_of_revision_1_have_no_order(tmp_path):
    """The coordinator stores the keys of an object in an order of its own."""
    first, second = (
        federated.load(saved_model(tmp_path / name, revision=1, columns=columns))
        for name, columns in (("a", COLUMNS), ("b", COLUMNS[::-1]))
    )
    assert first.predict([ROW]) == second.predict([ROW])


def test_predictions_follow_changes_to_the_network(model):
    predictor = federated.load(model)
    for parameter in predictor.net.parameters():
        parameter.data.zero_()
    assert predictor.predict([ROW])[0]["p(yes)"] == 0.5


BAD_CELLS = [10**400, float("inf"), [1, 2], {"a": 1}, b"\xff", "1,234", "01/02/2022", "\ud83d", "\0", "9" * 5000]
BAD_CELLS += [Decimal("sNaN"), np.zeros(3), 1j, object(), "44000", "²", "<1e999"]


@pytest.mark.parametrize("column", ROW)
def test_a_bad_row_leaves_the_others_alone(model, column):
    predictor = federated.load(model)
    (expected,) = predictor.predict([ROW])
    for bad in (None, "text", *({**ROW, column: cell} for cell in BAD_CELLS)):
        assert predictor.predict([bad, ROW])[1] == pytest.approx(expected), bad


def test_a_stray_spelling_is_refused_but_an_ambiguous_file_is_a_question(model):
    predict, ambiguous = federated.load(model).predict, {**ROW, "seen": "01/02/2022"}
    assert predict([ROW, ambiguous])[1]["note"].startswith("a date is ambiguous")
    rows = [{**ROW, "seen": day} for day in ["25/02/2022"] * 9 + ["02/25/2022"]]
    assert [row["y"] is None for row in predict(rows)] == [False] * 9 + [True]
    with pytest.raises(federated.FederatedError, match="Does the day or the month come first"):
        predict([ambiguous] * 3)


def test_an_absent_column_fails_unless_it_is_allowed(model):
    predict, absent = federated.load(model).predict, [{key: ROW[key] for key in ROW if key != "age"}]
    with pytest.raises(federated.FederatedError, match="Which column has age"):
        predict(absent, allow=["wrong-units"])
    with pytest.warns(UserWarning, match="there is no column age") as caught:
        assert predict(absent, allow=["absent-columns"]) == predict([{**ROW, "age": None}])
    assert caught[0].filename == __file__, "a warning names the caller's line"


def test_a_column_in_another_unit_fails_only_its_own_rows(model):
    with pytest.warns(UserWarning, match="Is the unit wrong"):
        rows = federated.load(model).predict([{**ROW, "age": 700}] * 6 + [ROW])
    assert [row["y"] is None for row in rows] == [True] * 6 + [False]


def test_a_pipe_has_fixed_columns_and_needs_no_pytorch(model):
    (expected,) = federated.load(model).predict([ROW])
    added = ["prediction", "probability", "p(no)", "p(yes)", "note"]
    done = ask(model, f"{','.join(ROW)},note\n{','.join(map(str, ROW.values()))},mine\nx,1,,,,\n")
    good, bad = csv.DictReader(done.stdout.splitlines())
    assert list(good) == [*ROW, "input_note", *added]
    assert (good["input_note"], float(good["p(yes)"])) == ("mine", pytest.approx(expected["p(yes)"]))
    assert (bad["prediction"], bad["note"]) == ("", 'age: "x" is not a number')
    assert "No answer for" in done.stderr
    done = ask(model, f"{json.dumps(ROW)}\n{{broken\n", "--format", "jsonl")
    good, bad = map(json.loads, done.stdout.splitlines())
    assert list(good) == list(bad) == [*ROW, *added]
    assert (good["prediction"], good["note"], bad["prediction"]) == (expected["y"], None, None)
    assert "standard input" in ask(model, "").stderr


def test_the_name_of_the_output_file_chooses_its_format(model, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("new.csv").write_text(f"{','.join(ROW)}\n{','.join(map(str, ROW.values()))}\n")
    command = ["ask", str(model), "--file", "new.csv", "--out"]
    assert run([*command, "a.jsonl"]) == run([*command, "a.tsv"]) == run([*command, "a.json", "--format=jsonl"]) == 0
    assert json.loads(Path("a.jsonl").read_text())["prediction"] == federated.load(model).predict([ROW])[0]["y"]
    assert Path("a.json").read_text() == Path("a.jsonl").read_text()
    assert Path("a.tsv").read_text("utf-8-sig").startswith("\t".join(ROW))
    assert run([*command, "a.tsv", "--format=csv"]) == 0 and Path("a.tsv").read_text().startswith(",".join(ROW))
    for name in ("b.json", "b.csv.gz", "b.html", "b.feather", "b.xls"):
        assert run([*command, name]) == 1 and not Path(name).exists()
        assert "cannot be written in that format" in capsys.readouterr().err


def test_the_name_and_the_link_follow_versions_and_have_the_maps(site):
    link = site.folder.models / "current"
    for number in (2, 3, 2):
        expected = install_version(site, number).predict([ROW])
        for name in ("risk", link):
            assert federated.load(name).predict([{**ROW, "ward": "I"}]) == expected
    link.unlink()
    refresh(site.folder.models, replace(site.settings, answers={"age": "years"}))
    assert (link.resolve().name, training_of(link)["site_answers"]) == ("risk-2", {"age": "years"})
    with pytest.raises(federated.FederatedError, match="this machine has joined risk"):
        federated.load("rsik")


def test_rows_with_the_workloads_codes_can_bypass_the_maps(site):
    icu, other = {**ROW, "ward": "ICU"}, {**ROW, "ward": "Day case"}
    site.settings = replace(site.settings, answers={"map:ward:ICU": "Day case", "map:ward:Day case": "ICU"})
    site.save()
    expected = install_version(site, 2).predict([icu, other])
    assert expected[0] != expected[1]
    for name in ("risk", shutil.copytree(site.folder.models / "current", "copy")):
        assert federated.load(name).predict([other, icu]) == expected
        assert federated.load(name, site_maps=False).predict([icu, other]) == expected


def test_the_link_never_dangles_even_if_a_version_replaces_itself(site, monkeypatch):
    install_version(site, 2)
    rename, checks = Path.rename, []

    def checked_rename(path, target):
        checks.append((site.folder.models / "current/model.safetensors").exists())
        return rename(path, target)

    monkeypatch.setattr(Path, "rename", checked_rename)
    install_version(site, 2)
    assert checks == [True]
    assert {path.name for path in site.folder.models.iterdir()} == {"current", "newest.json", "risk-2"}


def test_the_command_ends_with_the_site(site):
    site.settings = replace(site.settings, on_version="sleep 120")
    install_version(site, 2)
    (hook := VersionHook(site)).poll({})
    # The kernel does this when the site is killed.
    hook.process.stdin.close()
    assert hook.process.wait() == -9


def test_the_command_runs_until_it_has_succeeded_once_for_each_installation(site):
    def restart(number):
        hook, version = VersionHook(site), {"version": number, "session_id": "s"}
        hook.poll(version)
        if hook.process:
            hook.process.wait()
            hook.poll(version)

    site.settings = replace(
        site.settings, on_version='test -f "$FED_MODEL" && echo $FED_VERSION$FED_SESSION >>out/runs'
    )
    install_version(site, 2)
    restart(2)
    assert "the --on-version command exited with status" in site.status.hook_problem
    Path("out").mkdir()
    restart(2)
    restart(2)
    for number in (3, 2):
        install_version(site, number)
        restart(number)
    assert (Path("out/runs").read_text().split(), site.status.hook_problem) == (["2s", "3s", "2s"], None)
