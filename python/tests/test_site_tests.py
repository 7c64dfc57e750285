"""Sites test each version on their own rows: the sums of their scores, --test, and keeping the previous model."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import random
import re
from dataclasses import replace
from types import SimpleNamespace

import pytest
from sites import as_agreed, settings_with
from support.site import UPDATES, clinic, idle, journalled, patients, sites  # noqa: F401 - fixtures
from test_declared import write
from test_declared_values import base  # noqa: F401 - a fixture
from test_recipe_algorithms import COLUMNS, INPUTS

from federated import FederatedError
from federated._client.invitations import create_invitation
from federated._island.task_state import TaskState
from federated._site import dataset, score_sums, testset
from federated._site.data import SiteData
from federated._site.folder import Folder
from federated._site.gate import Gate
from federated._site.model.follow import fetch_version
from federated._site.model.install import ModelFile, install, installed
from federated._site.model.keeping import VersionTrial
from federated._site.releases.history import RowHistory
from federated._site.settings import SHARES
from federated._site.site import folder_of, open_site
from federated._site.task_test import counted_fields, rows_of
from federated._site.tenants.data import TenantData
from federated._site.validation import Turn
from federated._workload.declaration import JSON, Declaration
from federated.recipes import recipe_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
SCHEMA = {"type": "object", "properties": {name: {"enum": ["Yes", "No"]} for name in "ab"}}
TASK = {"inputs": ["text"], "target": "out", "schema": SCHEMA, "group": "person", "max_length": 64}
OUTCOMES = ("expected", "given", "right", "missing", "invented", "wrong", "not_in_input")


def requests(first, count):
    """Return rows whose answers are partly unpredictable, so that a trained model has errors. A person has two."""
    draw = random.Random(first)
    answers = [{"a": "Yes"}] * 8 + [{"a": "No"}, {"a": "Yes", "b": "No"}]
    return [{"person": n // 2, "text": f"{n}", "out": draw.choice(answers)} for n in range(first, first + count)]


def data_of(name):
    (data := SiteData(open_site(name))).read()
    return data


def assert_equal_to_fed_ask(clinic, workload, run, union, hidden=()):
    score = run.document["outcome"]["judgement"]["score"]
    version, rival = str(score["version"]), str(score["compared_version"])
    command = ("ask", workload, "--dsn", clinic.cluster.dsn("alice"), "--file", union, "--json")
    shown = clinic.fed(*command, "--version", version, "--compare", rival)
    scores = json.JSONDecoder().raw_decode(shown)[0]["scores"]
    own, other = scores[f"version {version}"], scores[f"version {rival}"]
    assert score["rows"] == own["examples"]
    pairs = {"figure": own["figures"], "rival_figure": other["figures"], "difference": own["differences"]}
    for name, figures in pairs.items():
        summed = {part: score[name][part] for part in ("value", "low", "high")}
        assert summed == pytest.approx(figures["exact_match"], abs=1e-3), name
    assert score["wins"] - score["losses"] == own["exact_matches"] - other["exact_matches"]
    summed = {one["path"]: [one[name] for name in OUTCOMES] for one in score["paths"]}
    pooled = {path: [counts[name] for name in OUTCOMES] for path, counts in own["paths"].items()}
    assert summed == {path: counts for path, counts in pooled.items() if path not in hidden}
    assert score.get("hidden_paths", {}) == dict.fromkeys(hidden, score["sites"])
    return score["figure"]["value"]


def test_the_summed_scores_equal_those_of_fed_ask(sites, base, tmp_path):
    clinic, names = sites.owner, [f"scoring-{number}" for number in range(3)]
    sites.workload = "scored"
    clinic.creator.create(sites.workload, "chat", base=str(base), **TASK)
    for number, name in enumerate(names):
        clinic.file = write(tmp_path / f"{name}.jsonl", rows := requests(1000 * number, 40))
        test = write(tmp_path / f"{name}-test.csv", [*requests(1000 * number + 100, 24), rows[0] | {"text": "new"}])
        sites.join(name, "--test", test, "--max-epochs=100")
        screen = " ".join(sites.log(name).read_text().split())
        assert "25 examples, 1 left out" in screen and "the scores of generated answers (sums of" in screen
    answered = [row for name in names for row in rows_of(data_of(name).largest.reading.evaluated)]
    union = write(tmp_path / "union.csv", [{"person": row.person, **row.cells} for row in answered])
    assert sum(sites.summary(name)["test_persons"] for name in names) == len({row.person for row in answered})

    # The sites train with random seeds. Each attempt must match fed ask, and the last must have figures that say much.
    for _ in range(5):
        plain = sites.train(3, auto_settings=False, learning_rate=0.01, local_steps=60, make_current="always")
        if (share := assert_equal_to_fed_ask(clinic, sites.workload, plain, union, hidden=["b"])) > 0.6:
            break
    assert 0.6 < share < 1
    assert journalled(names[0], plain)["task_scores"] == "open"
    # Few persons have the field "b", so no slot of it has arrived. With masks it is counted below.
    assert any('"b"' in row.cells["out"] for row in answered)
    assert max(int(slot) for one in clinic.sql(UPDATES, plain.id, "%") for slot in one["sums"] or ()) < 110
    assert "Hidden: b." in plain.document["outcome"]["judgement"]["score"]["note"]
    for name in names:
        clinic.fed("keys", name, "--words", clinic.fed("keys", name).splitlines()[1])
    masked = sites.train(3, auto_settings=False, local_steps=1, secure_aggregation=True)
    assert_equal_to_fed_ask(clinic, sites.workload, masked, union)
    assert journalled(names[0], masked)["task_scores"] == "masked" and "sums" not in sites.received(masked)

    # The same answers tell a site whether to keep its model.
    data = data_of(names[0])
    coordinator = data.site.connection.open()
    workload, numbers = data.site.fetch_workload(coordinator), (1, plain.document["result_version"])
    untrained, trained = (fetch_version(coordinator, workload, number) for number in numbers)
    assert "exact match" in VersionTrial(data, coordinator).declined(untrained, trained).reason
    assert VersionTrial(data, coordinator).declined(trained, untrained) is None


def test_a_joined_site_sends_scores_only_after_it_has_agreed(idle, base, tmp_path):
    idle.name, idle.file = "scores-later", write(tmp_path / "rows.jsonl", requests(0, 20))
    idle.creator.create(idle.name, "chat", base=str(base), **TASK)
    assert "Add labelled rows with --test FILE" in idle.fed("join", *idle.invitation(), "--yes", "--redact=no")
    site = open_site(idle.name)
    summary = {key: value for key, value in site.settings.summary.items() if not key.startswith("test_")}
    agreed = tuple(set(site.settings.agreed) - {"task_scores", "test_size"})
    site.save(replace(site.settings, agreed=agreed, summary=summary))

    offer = f"does not send the scores of generated answers.*--resume {idle.name} --accept-changes"
    for command in (("join", "--resume", idle.name, "--yes"), ("status",)):
        assert re.search(offer, idle.fed(*command))
    assert "scores" not in Gate(open_site(idle.name).settings).summary()["terms"]
    test = write(tmp_path / "test.csv", requests(100, 30))
    assert "results on the rows of a test file" in idle.fed("join", "--resume", idle.name, "--test", test, status=1)

    idle.fed("join", "--resume", idle.name, "--accept-changes", "--test", test)
    told = Gate(open_site(idle.name).settings).summary()
    assert told["terms"]["scores"] == {"metric": "exact_match", "paths": ["a", "b"]} and told["test_persons"] > 15
    assert "does not send" not in idle.fed("status")


def test_the_size_of_the_test_follows_the_file(sites, base, tmp_path):
    clinic, name = sites.owner, "growing"
    sites.workload, clinic.file = "grows", write(tmp_path / "rows.jsonl", requests(0, 40))
    clinic.creator.create(sites.workload, "chat", base=str(base), **TASK)
    sites.join(name)
    sites.until(lambda: sites.summary(name)["test_persons"] < score_sums.MIN_PERSONS)
    assert open_site(name).settings.seconds_a_test_row > 0
    write(clinic.file, requests(0, 600))
    sites.train(1, auto_settings=False, local_steps=1)
    sites.until(lambda: sites.summary(name)["test_persons"] == data_of(name).test_size(0)["test_persons"] >= 10)


def test_the_forecast_adds_up_the_tenants_that_score(idle, base, tmp_path):
    sizes = {"a": 600, "b": 600, "c": 40}
    rows = [row | {"shop": shop} for shop, size in sizes.items() for row in requests(0, size)]
    idle.name, idle.file = "scoring-tenants", write(tmp_path / "rows.jsonl", rows)
    idle.creator.create(idle.name, "chat", base=str(base), **TASK)
    code = create_invitation(
        idle.admin._coordinator, idle.admin._coordinator.workload_id(idle.name), idle.name, None, 3
    )["code"]
    (code_file := tmp_path / "code").write_text(code)
    screen = idle.fed("join", idle.api.url, idle.file, "--code-file", code_file, "--by=shop", "--yes", "--redact=no")
    (data := TenantData(open_site(idle.name))).read()
    small, *large = sorted(len(rows_of(one.reading.evaluated)) for one in data.members.values())
    assert small > 0 and data.test_size(1) == {"test_seconds": sum(large)}
    assert data.site.settings.seconds_a_test_row > 0 and "test_seconds" in Gate(data.site.settings).summary()
    assert "for all tenants together: the size and time of your test" in screen


def test_a_site_that_requires_secure_aggregation_sends_its_figures_only_masked(idle, base, tmp_path):
    idle.name, idle.file = "masked-scores", write(tmp_path / "rows.jsonl", requests(0, 20))
    idle.home = folder_of(idle.name)
    idle.creator.create(idle.name, "chat", base=str(base), **TASK)
    screen = idle.fed("join", *idle.invitation(), "--redact=no", "--require=secure-aggregation", "--yes")
    contents = Gate(idle.site.settings).contents
    assert {contents[name].action for name in ("metrics", "counts", "task_scores")} == {"mask"}
    assert "unmasked" not in screen


def turn_for(folder, settings, reading, recipe=None, **document):
    (file := folder / "task").write_text(json.dumps({"kind": "evaluate", "config": {}, **document}))
    return Turn(settings, Folder(folder), recipe, reading, {"FED_MODEL": "", "FED_TASK": str(file)})


def test_a_masked_island_without_scores_hides_those_of_the_others(tmp_path):
    settings = as_agreed(settings_with(training={"recipe": "chat", "base": {"name": "base"}}, share=SHARES))
    turn = turn_for(tmp_path, settings, None, config={"secagg_metrics": "masked"})
    turn.add_scores(state := TaskState(sums={"100": 1}), score=None)
    hidden = {*score_sums.MOMENT_SLOTS, score_sums.WINS, score_sums.LOSSES, *range(105, score_sums.SLOT_COUNT)}
    hidden |= {21, 31, 32, *range(40, 44), *range(50, 55)}
    assert state.sums.keys() == {"100", *map(str, hidden)} and len(set(state.sums.values())) > 300
    # Sums of ROUGE-L have fractional parts.
    assert sum(state.sums[str(slot)] % 1 > 0 for slot in score_sums.MOMENT_SLOTS) > 8


def test_sums_name_only_published_paths():
    counts = dict.fromkeys(score_sums.OUTCOMES, 0) | {"invented": 2}
    scores = score_sums.RowScores([1.0], [0], {"b": counts, "Okafor": counts, "Plumtide": counts}, {})
    sums = score_sums.score_sums(scores, scores, ["a", "b"], is_masked=True)
    assert {slot: count for slot, count in sums.items() if int(slot) > 100} == {"112": 2}


@pytest.mark.parametrize(("persons", "is_hidden"), [(0, True), (4, True), (5, False)])
def test_a_field_has_counts_only_if_five_persons_have_it(persons, is_hidden):
    task = Declaration(("text",), "out", kind=JSON, schema=json.dumps(SCHEMA))
    owners = [line // 3 for line in range(30)]
    answers = [(one, json.dumps({"a": "Yes", "b": "No"} if one < persons else {"a": "Yes"})) for one in owners]
    counts = dict.fromkeys(score_sums.OUTCOMES, 6)
    scores = score_sums.RowScores([1.0] * 30, owners, *counted_fields(task, {"a": counts, "b": counts}, answers))
    plain, masked = (score_sums.score_sums(scores, scores, ["a", "b"], is_masked) for is_masked in (False, True))
    assert plain.items() <= masked.items()
    assert masked.keys() - plain.keys() == (set(map(str, range(110, 115))) if is_hidden else set())


@pytest.mark.parametrize(("persons", "others"), [(4, [0, 0, 6, 0, 0]), (5, [2, 4, 6, 8, 10])])
def test_without_a_schema_the_public_keys_have_counts_and_all_other_keys_share_theirs(persons, others):
    task = Declaration(("text",), "out", kind=JSON, keys=("intent", "guests"))
    assert score_sums.offer_of(task)["paths"] == ["intent", "guests"]
    answer = {"intent": "book", "guests": [{"name": "Ada", "age": 3}]}
    answers = [(one, json.dumps(answer | {"guests2": 1} if one < persons else answer)) for one in range(10)]
    paths = ("intent", "guests[].name", "guests[].age", "guests2", "Okafor")
    outcomes = {path: dict(zip(score_sums.OUTCOMES, range(1, 6), strict=True)) for path in paths}
    scores = score_sums.RowScores([0.0] * 10, range(10), *counted_fields(task, outcomes, answers))
    sums = score_sums.score_sums(scores, scores, task.keys, is_masked=False)
    assert [sums.get(str(slot), 0) for slot in range(105, 121)] == [1, 2, 3, 4, 5, 2, 4, 6, 8, 10, *others, 0]


def test_at_most_200_rows_are_answered_and_every_person_gets_a_turn():
    persons = ["frequent"] * 300 + list("abcdefghijkl")
    held_out = [SimpleNamespace(original=SimpleNamespace(cells={}, person=person)) for person in persons]
    rows = rows_of(SimpleNamespace(held_out=held_out, held_out_groups=[0] * 300 + list(range(1, 13))))
    assert len(rows) == 200 and {row.person for row in rows} == set(persons)


def reading_with(training, file, test):
    recipe = recipe_of(training, "salt")
    reading = dataset.Reading(file, *dataset.load(recipe, file, {}))
    history = RowHistory(Folder(file.parent))
    return testset.with_test_rows(reading, recipe, settings_with(training=training, test=str(test)), history)


@pytest.mark.parametrize("name", INPUTS)
def test_every_recipe_leaves_out_test_rows_that_the_site_has(server, tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    options, file = INPUTS[name]()
    reading = reading_with(server.create(f"tested-{name}", name, **options).training, file, file)
    assert len(reading.evaluated.held_out) == len(reading.examples.held_out)
    assert f"same row or person: {reading.counts['examples']}." in list(testset.account(reading))[-1]


@pytest.mark.parametrize("has_ids", [False, True])
def test_a_copy_of_a_row_is_left_out_whatever_its_id(server, base, tmp_path, has_ids):
    rows = [{"question": f"Where is {n}?", "answer": f"In {n}"} for n in range(50)]
    file = write(tmp_path / "rows.csv", [{"ticket_id": n // 2, **row} for n, row in enumerate(rows[:40])])
    copies = [{"ticket_id": 100 + n // 2, **row} if has_ids else row for n, row in enumerate(rows[20:])]
    training = server.create(f"copied-rows-{has_ids}", "chat", base=str(base)).training
    reading = reading_with(training, file, write(tmp_path / "test.csv", copies))
    assert len(reading.evaluated.held_out) == len(reading.examples.held_out) + 10


@pytest.mark.parametrize("name", ["table", "regression"])
def test_test_rows_are_evaluated_but_never_trained_on(server, tmp_path, name):
    rows = [{"person": n, "age": n % 100, "ill": "yes" if n % 3 else "no"} for n in range(130)]
    file, test = write(tmp_path / "rows.csv", rows[:100]), write(tmp_path / "test.jsonl", rows[95:])
    training = server.create(f"only-tested-{name}", name, group="person", **COLUMNS).training
    reading, settings = reading_with(training, file, test), settings_with(training=training)
    trained = turn_for(tmp_path, settings, reading, kind="train").examples()
    assert (len(trained), len(trained.held_out)) == (len(reading.examples), len(reading.examples.held_out) + 30)
    fold = turn_for(tmp_path, settings, reading, config={"validation": {"fold": 1, "parts": 2}}).examples()
    assert len(fold) + len(fold.held_out) == 100

    write(test, [{"person": 1, "years": 3}] * 3)
    with pytest.raises(FederatedError, match=r'the test file ".*test\.jsonl"'):
        reading_with(training, file, test)


def test_a_site_keeps_its_model_unless_it_is_overruled(clinic):
    # Without metrics, the coordinator accepts every result.
    (policy := clinic.folder / "policy.json").write_text('{"secagg_metrics": "none"}')
    test = patients(clinic.folder / "test.csv", 150, seed=2)
    clinic.start(*clinic.invitation(), "--yes", "--policy", str(policy), "--test", str(test))

    def wait_for(version):
        clinic.until(lambda: [one["version"] for one in clinic.events("installed")[-1:]] == [version])
        clinic.until(lambda: not clinic.site.status.declined)

    def train_and_decline():
        version = clinic.train(learning_rate=0.05)
        clinic.until(lambda: (declined := clinic.site.status.declined) and declined.version == version)
        assert clinic.events("installed")[-1]["version"] == good
        return version

    def return_to_good():
        clinic.roll_back(good)
        wait_for(good)

    wait_for(good := clinic.train(learning_rate=0.05))
    patients(clinic.file, 200, wrong=range(200))
    bad = train_and_decline()
    notice = clinic.fed("status", "--check", status=1)
    assert f"keeps version {good}, because the current version, {bad}, is clearly worse here: its accuracy" in notice
    assert notice.endswith(f"fed join --resume {clinic.name} --accept-version {bad}\n")
    clinic.stop()
    clinic.start("--resume", clinic.name, "--accept-version", str(bad))
    wait_for(bad)

    return_to_good()
    wait_for(forced := clinic.train(learning_rate=0.05, make_current="always"))
    return_to_good()
    train_and_decline()
    clinic.roll_back(forced)
    wait_for(forced)

    return_to_good()
    last = train_and_decline()
    clinic.sql("SELECT federated_delete_version(%s, %s)", clinic.creator._coordinator.workload_id(clinic.name), good)
    wait_for(last)


def test_a_site_that_keeps_its_version_can_return_to_the_joint_model(clinic):
    (policy := clinic.folder / "policy.json").write_text('{"secagg_metrics": "none"}')
    test = patients(clinic.folder / "test.csv", 150, seed=2)
    clinic.start(*clinic.invitation(), "--yes", "--policy", str(policy), "--test", str(test))
    good = clinic.train(learning_rate=0.05)
    clinic.until(lambda: clinic.events("installed"))
    patients(clinic.file, 200, wrong=range(200))
    bad = clinic.train(learning_rate=0.05)
    clinic.until(lambda: clinic.site.status.declined)

    clinic.stop()
    # A real tuning can be rejected by chance, so the joint weights stand in for tuned ones.
    site, weights = clinic.site, clinic.folder / "tuned.safetensors"
    version = fetch_version(coordinator := site.connection.open(), site.fetch_workload(coordinator), good)
    site.connection.download(coordinator, version, weights)
    tuned = ModelFile(weights, clinic.name, good, version["digest"], is_tuned=True)
    assert "joint" in install(site.folder.models, tuned, None, site.settings.training, site.settings)
    clinic.start("--resume", clinic.name, "--use=joint")
    clinic.until(lambda: len(clinic.events("installed")) == 2)
    model = installed(clinic.home.models)
    assert "joint" not in model and model["version"] == good and clinic.site.status.declined.version == bad
