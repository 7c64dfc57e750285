"""Checks what a new workload stores, and what happens to an existing one that is created again or is closed."""

import random
import re
import subprocess

import old_revisions
import pytest

from federated import FederatedError, load
from federated import _commands as commands
from federated._util import program
from federated._version import REQUIRES_FED
from federated._workload.training import TrainingSpec

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
TABLE = {"columns": {"x": {"range": [0, 1]}, "y": {"values": ["a", "b"]}}, "target": "y"}


def stored(server, name):
    return server._coordinator.rows("workloads", name=name)[0]["training"]


def store(server, name, training):
    server._coordinator.call("set_training", workload_id=server._coordinator.workload_id(name), training=training)


@pytest.mark.parametrize(
    ("recipe", "options", "revision"),
    [
        ("table", TABLE, 3),
        ("table", {**TABLE, "epsilon": 3}, 3),
        ("regression", TABLE, 1),
        ("text", {"labels": ["a", "b"]}, 3),
        ("test_loop:Line", {}, 1),
    ],
)
def test_a_new_workload_has_the_newest_revision_and_one_required_version(server, tmp_path, recipe, options, revision):
    training = server.create(tmp_path.name, recipe, **options).training
    assert (training["recipe_revision"], training["requires_fed"]) == (revision, REQUIRES_FED)


def test_a_revision_cannot_be_chosen(server):
    with pytest.raises(FederatedError, match='has no option "recipe_revision"'):
        server.create("pinned", "table", **TABLE, recipe_revision=2)


def test_a_draft_puts_a_skewed_target_on_a_log_scale(server, tmp_path):
    draw, sample = random.Random(0), tmp_path / "costs.csv"
    sample.write_text("age,cost\n" + "".join(f"{n % 70},{draw.lognormvariate(5, 1.5):.2f}\n" for n in range(300)))
    create = ["workload", "create", "costs", "--recipe", "table", "--target", "cost", "--yes", "--like"]
    assert commands.run([*create, str(sample), "--dsn", server.dsn]) == 0
    assert "scale" in server.version("costs").training["options"]["columns"][1]


@pytest.mark.parametrize("privacy", [{}, {"epsilon": 3}])
def test_a_repeated_command_keeps_the_required_version_but_a_new_definition_does_not(server, tmp_path, privacy):
    name = tmp_path.name
    earlier = server.create(name, "table", **TABLE, **privacy).training | {"requires_fed": "0.5.0"}
    store(server, name, earlier)
    server.create(name, "table", **TABLE, **privacy)
    assert stored(server, name) == earlier
    server.create(name, "table", **TABLE, **privacy, config={"keep_versions": "all"})
    assert stored(server, name)["requires_fed"] == "0.5.0"
    server.create(name, "table", **TABLE | {"columns": TABLE["columns"] | {"x": {"range": [0, 2]}}}, **privacy)
    assert stored(server, name)["requires_fed"] == REQUIRES_FED


def test_a_workload_of_another_revision_is_not_created_again(server):
    earlier = server.create("second revision", "table", **TABLE).training | {"recipe_revision": 2}
    store(server, "second revision", earlier)
    with pytest.raises(FederatedError, match=r'revision 2 of the recipe "table", but .* choose another name'):
        server.create("second revision", "table", **TABLE)
    assert stored(server, "second revision") == earlier and server.version("second revision").number == 1


def test_a_closed_workload_answers_and_exports_but_does_not_train(server, tmp_path, capfd):
    version = old_revisions.create(server, "closed", "table", 2, **TABLE)
    reason, where = TrainingSpec.parse(version.training).closed_reason, ["--dsn", server.dsn]
    with pytest.raises(FederatedError, match=re.escape(reason)):
        server.start("closed", 1)
    start = [program.path(), "session", "start", "--workload", "closed", "--rounds", "1", *where]
    refused = subprocess.run(start, capture_output=True, text=True)
    assert refused.returncode == 1 and reason in refused.stderr
    assert commands.run(["model", "validate", "closed", "--at", "north", *where]) == 1
    assert reason in capfd.readouterr().err

    (rows := tmp_path / "rows.csv").write_text("x\n0.5\n")
    ask = ["--file", str(rows), "--out", "-"]
    assert commands.run(["ask", "closed", *ask, *where]) == 0
    answers = capfd.readouterr().out
    assert "p(a)" in answers
    assert commands.run(["model", "export", "closed", str(tmp_path / "model"), "--as", "merged", *where]) == 0
    assert commands.run(["model", "export", "closed", str(tmp_path / "model.sql"), "--as", "sql", *where]) == 0
    capfd.readouterr()
    assert commands.run(["ask", str(tmp_path / "model"), *ask]) == 0 and capfd.readouterr().out == answers


def test_the_file_of_the_first_version_can_be_asked(server, tmp_path):
    version = server.create("first file", "table", **TABLE)
    file = version.save(tmp_path / "first.safetensors")
    (rows := tmp_path / "rows.csv").write_text("x\n0.25\n")
    assert commands.run(["ask", str(file), "--file", str(rows)]) == 0
    assert load(file).predict(rows) == load(version.save(tmp_path / "folder")).predict(rows)
