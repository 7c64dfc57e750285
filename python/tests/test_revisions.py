"""Which revision of its recipe a new workload gets, and what a coordinator that is too old is asked for."""

import random

import pytest

from federated import FederatedError
from federated import _commands as commands
from federated._connections.coordinator import Database
from federated.recipes import RECIPES, RELEASES, recipe_class
from federated.recipes.revisions import required_coordinator, training_for

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
TABLE = {"columns": {"x": {"range": [0, 1]}, "y": {"values": ["a", "b"]}}, "target": "y"}
LOG_TABLE = {"columns": {"x": {"range": [0, 1]}, "y": {"range": [1, 9], "scale": "log"}}, "target": "y"}
LABELS = {"labels": ["a", "b"]}


def test_every_revision_has_its_release():
    assert {name: len(RELEASES[name]) for name in RECIPES} == {
        name: recipe_class(name).recipe_revision for name in RECIPES
    }


@pytest.mark.parametrize(
    ("recipe", "options", "wanted", "coordinator", "expected"),
    [
        ("table", TABLE, None, "0.10.0", (3, "0.5.0")),
        ("table", TABLE, None, "0.5.0", (3, "0.5.0")),
        ("table", TABLE, None, "0.4.0", (2, "0.4.0")),
        ("table", TABLE, None, "0.3.0", (None, None)),
        ("table", TABLE, 2, "0.6.0", (2, "0.4.0")),
        ("table", TABLE, 1, "0.6.0", (None, None)),
        ("table", LOG_TABLE, None, "0.4.0", (3, "0.5.0")),
        ("text", LABELS, None, "0.4.0", (2, "0.4.0")),
        ("text", {**LABELS, "multi_label": True}, None, "0.4.0", (3, "0.5.0")),
        ("image", LABELS, None, "0.4.0", (1, "0.4.0")),
        ("image", LABELS, 1, "0.6.0", (1, "0.4.0")),
        ("chat", {}, None, "0.4.0", (2, "0.4.0")),
    ],
)
def test_the_revision_and_the_fed_that_it_requires(recipe, options, wanted, coordinator, expected):
    training, _ = training_for(recipe, options, recipe != "table", wanted, {}, coordinator)
    assert (training.get("recipe_revision"), training.get("requires_fed")) == expected


@pytest.mark.parametrize(
    ("recipe", "options", "wanted", "error"),
    [
        ("table", TABLE, 4, r"no revision 4; valid revisions: 1 \(fed 0.3.0\), 2"),
        ("table", TABLE, 0, "no revision 0"),
        ("table", TABLE, "2", "no revision '2'"),
        ("table", LOG_TABLE, 2, '"scale"'),
        ("table", {**TABLE, "calibrate": True}, 2, '"calibrate"'),
        ("table", {**TABLE, "group": "id"}, 1, "0.3.0 lacks"),
        ("text", LABELS, 2, "without a base"),
        ("image", {**LABELS, "pixel_range": [0, 9]}, 1, '"pixel_range"'),
        ("test_loop:Line", {}, 1, "built-in"),
    ],
)
def test_a_choice_that_older_sites_could_not_run_is_refused(recipe, options, wanted, error):
    with pytest.raises(FederatedError, match=error):
        training_for(recipe, options, False, wanted, {}, required_coordinator(recipe, wanted))


def test_a_draft_for_an_older_revision_has_no_log_scale(server, tmp_path):
    draw, sample = random.Random(0), tmp_path / "costs.csv"
    sample.write_text("age,cost\n" + "".join(f"{n % 70},{draw.lognormvariate(5, 1.5):.2f}\n" for n in range(300)))
    for revision, more in ((3, []), (2, ["--recipe-revision", "2"])):
        # Released versions accept this prefix of --recipe.
        create = f"workload create costs-{revision} --rec table --target cost --yes --like".split()
        assert commands.run([*create, str(sample), *more, "--dsn", server.dsn]) == 0
        training = server.version(f"costs-{revision}").training
        assert training["recipe_revision"] == revision
        assert ("scale" in training["options"]["columns"][1]) == (revision == 3)


def test_a_command_names_the_coordinator_that_it_needs(server, monkeypatch, capsys, tmp_path):
    monkeypatch.setattr(Database, "extension_version", lambda _: "0.4.0")
    needs = "needs version 0.5.0 of the coordinator, but it runs 0.4.0"
    with pytest.warns(UserWarning, match="gets revision 2"):
        server.create("on-0-4", "table", **TABLE, epsilon=3)
    refused = [("regression", {}), ("table", {"recipe_revision": 3}), ("table", {"epsilon": 3, "calibrate": True})]
    for recipe, more in refused:
        with pytest.raises(FederatedError, match=needs):
            server.create("too-new", recipe, **TABLE, **more)
    with (
        pytest.raises(FederatedError, match="dp_mode=record needs"),
        pytest.warns(UserWarning, match="gets revision 2"),
    ):
        server.create("too-new", "table", **TABLE, config={"dp_mode": "record"})
    assert not server._way.rows("workloads", name="too-new")
    for words in (["validate", "on-0-4", "--folds", "3"], ["report", "on-0-4", str(tmp_path / "report.html")]):
        assert commands.run(["model", *words, "--dsn", server.dsn]) == 1
        assert needs in capsys.readouterr().err
