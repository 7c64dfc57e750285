"""Validation with real sites: pooled figures, folds, left-out sites, consent and the report."""

import json
import os
import re
import signal
from functools import partial
from types import SimpleNamespace

import numpy as np
import pytest
from forked import Forked
from sites import settings_with
from sklearn import metrics
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.site import COLUMNS, FED, patients
from support.waiting import while_running
from terminal import on_a_terminal

import federated
from federated import _commands as commands
from federated._client.validation import Validation
from federated._island.task import state_of
from federated._read.split import fold_of
from federated._site import dataset
from federated._site.consent.dry_run import DryRunTask
from federated._site.folder import Folder
from federated._site.gate import Gate
from federated._site.settings import SHARES
from federated._site.site import open_site
from federated._site.validation import Declined, Turn, evaluations_this_year
from federated.recipes import new_training, recipe_of, split

NAME = "risk <script>"
ROWS = {"north": 300, "south": 200, "west": 12, "lake": 150}
FOLD = {"total_rounds": 2, "config": {"validation": {"fold": 1, "parts": 2}}}


@pytest.fixture(scope="module")
def study(cluster, url, tmp_path_factory):  # noqa: F811
    folder, creator = tmp_path_factory.mktemp("study"), federated.connect(cluster.dsn("alice"))
    creator.create(NAME, "table", columns=COLUMNS, target="ill")
    admin, sites = federated.connect(url=url, token=token(cluster, "root", "admin")), {}
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_DATA_HOME", str(folder))
        try:
            for name, rows in ROWS.items():
                file = patients(folder / f"{name}.csv", rows, seed=rows, wrong=range(0, rows, 7))
                options = {"north": [], "lake": ["--validate-only", "--max-evaluations=2"]}.get(name, ["--compare=no"])
                code, log = admin.invite(NAME, f"v-{name}"), folder / f"{name}.log"
                sites[name] = Forked(FED, "join", url, file, "--yes", *options, log=log, typed=f"{code}\n")
            while_running(sites.values(), lambda: sum(row["ready"] for row in creator.islands(NAME)) == 4)
            run = creator.start(NAME, 2, min_participants=3, seed=1, heartbeat_timeout=600).wait(show=False)
            yield SimpleNamespace(folder=folder, creator=creator, sites=sites, run=run, version=creator.version(NAME))
        finally:
            for site in sites.values():
                site.terminate()
                site.wait()


@pytest.fixture
def fed(study, capsys):
    def run(*arguments, status=0):
        capsys.readouterr()
        code = commands.run([*map(str, arguments), *["--dsn", study.creator.dsn] * (arguments[0] == "model")])
        out, err = capsys.readouterr()
        assert code == status, (out, err, [site.log.read_text()[-1500:] for site in study.sites.values()])
        return json.loads(out) if "--json" in arguments else out + err

    return run


def values(figures):
    return {name: figure["value"] for name, figure in figures["metrics"].items()}


def test_an_external_site_evaluates_all_rows_once_and_within_its_limit(study, fed):
    assert [one["host_id"] for one in study.run.document["participants"]] == ["v-north", "v-south", "v-west"]
    command, file = ("model", "validate", NAME, "--at", "v-lake"), study.folder / "lake.csv"
    first, again = (fed(*command, "--json") for _ in range(2))
    assert first["kind"] == "external" and first["overall"] == again["overall"] and first["overall"]["rows"] == 150
    rows = [dict(zip(COLUMNS, line.split(","), strict=True)) for line in file.read_text().split()[1:]]
    model = federated.load(study.version.save(study.folder / "model", "merged"))
    risk, ill = np.array([row["p(yes)"] for row in model.predict(rows)]), [row["ill"] == "yes" for row in rows]
    expected = {"auc": metrics.roc_auc_score(ill, risk), "recall": metrics.recall_score(ill, risk > 0.5)}
    expected |= {"loss": metrics.log_loss(ill, risk), "observed_over_expected": sum(ill) / risk.sum()}
    assert {name: values(first["overall"])[name] for name in expected} == pytest.approx(expected, abs=1e-4)

    patients(file, 160, wrong=range(0, 160, 2))
    assert "do not show that the model is better" in fed(*command)
    patients(file, 170)
    assert "reached its limit of evaluations" in fed(*command, status=1)
    assert study.creator.version(NAME).facts["metrics"] == study.version.facts["metrics"]
    assert open_site("v-lake").journal.updates_sent() == 0
    screen = study.sites["lake"].log.read_text()
    assert "Training: none." in screen and not re.search("round takes|round time|epochs", screen)


def test_folds_resume_and_give_the_same_figures_with_secure_aggregation(study, fed):
    def interrupt(number, step):
        raise KeyboardInterrupt

    (validation := Validation(study.version._inner, {}, again=False)).plan_cross_validation(2, None, None)
    # While one site is frozen, the first fold cannot end.
    os.kill(study.sites["north"].pid, signal.SIGSTOP)
    try:
        with pytest.raises(KeyboardInterrupt):
            validation.run(interrupt)
        first, second = (study.creator.run(step["session_id"]) for step in validation.steps)
        second.cancel()
    finally:
        os.kill(study.sites["north"].pid, signal.SIGCONT)
    fold = first.wait(show=False).last()
    with pytest.raises(federated.FederatedError, match="cannot become current"):
        fold.publish()
    assert f"{fold.number}\tno\tfold\t" in study.creator._coordinator.fed("model", "list", NAME)
    command = ("model", "validate", NAME, "--folds", 2)
    assert "needs 1 more session." in fed(*command, "--dry-run")
    plain = fed(*command, "--json")
    sessions = len(study.creator.runs())
    assert fed(*command, "--rounds", 2, "--json") == plain and len(study.creator.runs()) == sessions
    assert "2-fold cross-validation already finished" in fed(*command, "--dry-run")
    assert "needs 2 sessions" in fed(*command, "--again", "--dry-run")
    assert "differs in: batch_size." in fed(*command, "--config", '{"seed": 1}', "--config=batch_size=3", "--dry-run")
    assert plain["run"] == validation.plan["run"] and [site["rows"] for site in plain["sites"]] == [300, 200, 12]
    assert [row[0] for row in plain["table"][1:]] == ["v-north", "v-south", "v-west *", "All, pooled"]
    while_running(study.sites.values(), lambda: "on your 300 cross-validated examples" in fed("status", "v-north"))

    for name in ROWS:
        fed("keys", f"v-{name}", "--words", fed("keys", f"v-{name}").splitlines()[1])
    masks = ("--config", '{"secure_aggregation": true}', "--json")
    masked = fed(*command, *masks)
    assert "changed" not in plain | masked
    assert masked["sites"] == [] and masked["overall"]["rows"] == 512 and not masked["overall"]["merged"]
    assert values(masked["overall"]) == pytest.approx(values(plain["overall"]), abs=0.01)
    later = values(fed("model", "validate", NAME, "--at=v-north", "--at=v-south", "--at=v-west", *masks)["overall"])
    published = study.version.facts["metrics"]
    assert all(later[name] == pytest.approx(published[name], abs=1e-12) for name in ("recall", "precision", "loss"))
    assert study.creator.version(NAME).number == study.version.number

    # The folds do not hide the model, and every command shows the verdict that the validation has changed.
    judgement, where = study.run.document["outcome"]["judgement"], ("--dsn", study.creator._coordinator.dsn)
    versions = on_a_terminal("model", "list", NAME, *where)
    assert versions[1].split()[:2] == [str(study.version.number), "yes"] and "fold" not in "".join(versions)
    (session,) = (line for line in on_a_terminal("session", "list", *where) if line.startswith(study.run.id[:8]))
    assert all(judgement["label"] in line and judgement["figure"]["short"] in line for line in (versions[1], session))
    assert f"{judgement['headline']}." in on_a_terminal("session", "show", study.run.id, *where)
    assert f"{judgement['headline']}." in repr(study.run).splitlines()


def test_left_out_sites_have_no_pooled_auc_in_the_report(study, fed):
    estimate = fed("model", "validate", NAME, "--leave-one-site-out", "--rounds", 1, "--json")
    assert [(site["rows"], "auc" in site["metrics"]) for site in estimate["sites"]] == [
        (n, True) for n in (300, 200, 12)
    ]
    assert "auc" not in estimate["overall"]["metrics"] and "roc" not in estimate["overall"]
    fed("model", "report", NAME, file := study.folder / "report.html")
    assert "is not an HTML file" in fed("model", "report", NAME, study.folder / "north.csv", status=1)
    html = file.read_text()
    assert html.index("<h2>Held-out rows") < html.index("<h2>Leave-one-site-out validation with changed training")
    assert "risk &lt;script&gt;" in html and not re.search("<script|src=|href=", html)
    # The 150 rows of its consent are not those of its last evaluation.
    assert "<td>v-lake</td><td>no</td><td>-</td>" in html and "<td>yes, predicted above" in html


@pytest.mark.parametrize("config", [{}, {"secure_aggregation": True}], ids=["plain", "masked"])
def test_sites_pair_the_losses_of_base_and_result(study, fed, cluster, config):
    for name in ROWS if config else ():
        fed("keys", f"v-{name}", "--words", fed("keys", f"v-{name}").splitlines()[1])
    run = study.creator.start(NAME, 1, min_participants=3, make_current="never", **config).wait(show=False)
    outcome = run.document["outcome"]
    query = """SELECT x.sums, federated_report(r.base_version_id) FROM federated.round_sums x
               JOIN federated.rounds r ON r.id = x.round_id WHERE r.session_id = %s"""
    with cluster.connect() as db:
        sums, report = db.execute(query, [run.id]).fetchone()
    assert outcome["judgement"]["test"] == "paired" and sums["97"] == 3
    assert sums["80"] / sums["91"] == pytest.approx(outcome["after"] - outcome["before"], abs=1e-4)
    assert outcome["judgement"]["tracked"]["metric"] == "auc" and "<td>v-north</td><td>yes</td><td>300</td>" in report


def test_a_site_that_has_not_agreed_sends_no_counts(study, fed):
    def restart(*options):
        study.sites["west"].terminate()
        study.sites["west"].wait()
        site = study.sites["west"] = Forked(FED, "join", "--resume", "v-west", *options, log=study.folder / options[0])
        while_running([site], lambda: "is ready" in site.log.read_text())
        return site.log.read_text()

    assert "needs new consent" not in restart("--share=none")
    run = study.creator.start(NAME, 1, min_participants=3, make_current="never").wait(show=False)
    assert "pooled_cases" in study.run.rounds[-1] and "pooled_cases" not in run.rounds[-1]
    assert all("auc_is_mean" in row for row in study.run.rounds), "the sites hold out too few rows"
    sent = [line for line in open_site("v-west").journal.events() if line["event"] == "sending"]
    assert "sums" in sent[0]["metrics"] and "sums" not in sent[-1]["metrics"]
    assert "v-west has not agreed to validation" in fed("model", "validate", NAME, "--folds=3", status=1)
    assert "counts or sums that can reveal single rows" in restart("--share=all", "--yes", "--max-evaluations=19")
    dry_run = ["model", "validate", NAME, "--at=v-west", "--dry-run", "--dsn", study.creator.dsn]
    while_running(study.sites.values(), lambda: commands.run(dry_run) == 0)
    left, sessions = 19 - evaluations_this_year(open_site("v-west").folder), len(study.creator.runs())
    refusal = fed("model", "validate", NAME, "--folds=20", status=1)
    assert f"v-west would exceed its limit of evaluations: this needs 20, and it has {left} left" in refusal
    assert len(study.creator.runs()) == sessions


@pytest.fixture
def ask(tmp_path):
    """Give a site a task that no coordinator has checked, and return its metrics and sums."""
    recipe, file = recipe_of(new_training("table", columns=COLUMNS, target="ill")), patients(tmp_path / "a.csv", 60)
    reading = dataset.Reading(file, *dataset.load(recipe, file, {}))

    def run(document, weights="first", loss=1.0, **terms):
        files = {name: tmp_path / name for name in ("FED_MODEL", "FED_TASK")}
        usual = {"kind": "evaluate", "round_id": 1, "total_rounds": 0, "sum_slots": 1134, "config": {}}
        files["FED_TASK"].write_text(json.dumps(usual | document))
        files["FED_MODEL"].write_text(weights)
        settings = settings_with(**{"share": SHARES, **terms})
        release = partial(Gate(settings).ask, task=usual | document)
        # As in fed, the gate sees the task before the trainer does, and then its result.
        release(message={})
        (turn := Turn(settings, Folder(tmp_path), recipe, reading, files)).check()
        task = DryRunTask(turn.examples(), {})
        metrics = turn.evaluation(lambda *_: {"loss": loss})(recipe.build(), task)
        sent = release(message={"evaluation": metrics, "sums": state_of(task).sums})["message"]
        return sent["evaluation"], sent.get("sums")

    return run


@pytest.mark.parametrize(
    ("document", "terms", "reason"),
    [
        ({}, {"share": None}, "has not agreed to validation"),
        (FOLD | {"kind": "train"}, {"share": ["counts", "site-results"]}, "has not agreed to validation"),
        ({}, {"training": {"privacy": {"epsilon": 3}}}, "has not agreed to validation"),
        ({}, {"share": ["validation"]}, "only with secure aggregation"),
        ({"config": {"secagg_metrics": "masked"}}, {"share": ["validation"]}, "only with secure aggregation"),
        ({"kind": "train"}, {"validate_only": True}, "joined only to validate"),
        (FOLD, {"validate_only": True}, "joined only to validate"),
    ],
)
def test_the_site_itself_declines_without_consent(ask, document, terms, reason):
    with pytest.raises(federated.FederatedError, match=reason):
        ask(document, **terms)


def test_the_site_itself_declines_too_many_folds(ask):
    with pytest.raises(Declined, match="no_validation"):
        ask({"config": {"validation": {"fold": 1, "parts": 21}}})


def test_the_site_itself_withholds_counts_and_training_rows(ask):
    assert ask({"total_rounds": 2}, share=None)[1] is None and ask({}, share=["validation", "site-results"])[1] is None
    # Slot 1 has the number of rows.
    assert ask({"total_rounds": 2, "external": True})[1]["1"] < ask({"external": True}, "second")[1]["1"] == 60


def test_the_site_evaluates_no_version_that_has_seen_its_new_held_out_rows(ask):
    metrics, sums = ask({"total_rounds": 2, "old_split": True}, split_changed_at=1.0)
    assert not metrics and "1" not in sums
    with pytest.raises(Declined, match="old_split"):
        ask({"old_split": True}, split_changed_at=1.0)


def test_the_site_answers_once_and_its_limit_lasts_a_year(ask, tmp_path):
    assert ask({}) == ask({}, loss=2.0, max_evaluations=1)
    with pytest.raises(Declined, match="already_evaluated"):
        ask({"external": True})
    with pytest.raises(Declined, match="evaluation_limit"):
        ask({}, "second", max_evaluations=1)
    os.utime(*Folder(tmp_path).evaluations.iterdir(), (0, 0))
    assert ask({}, "second", loss=2.0, max_evaluations=1)[0] == {"loss": 2.0}


@pytest.mark.parametrize("is_table", [True, False])
def test_folds_keep_groups_together_and_hold_out_each_row_once(tmp_path, is_table):
    # A patient's age identifies the group in the examples themselves.
    rows = [f"{20 + n % 60},{n / 40},{'yes' if n % 7 else 'no'},p{n % 60}" for n in range(300)]
    data, show = split(rows, {}, [row[:2] for row in rows]), str
    if is_table:
        (file := tmp_path / "a.csv").write_text("\n".join(["age,dose,ill,id", *rows]))
        recipe = recipe_of(new_training("table", columns=COLUMNS, target="ill", group="id"), "salt")
        data, show = dataset.load(recipe, file, {})[1], recipe.show
    seen = []
    for fold in (fold_of(data, number, 5) for number in range(1, 6)):
        trained, held = ({show(row).split(",")[0] for row in side} for side in (fold.trained, fold.held_out))
        assert held and not trained & held and len(trained | held) == 60
        seen += map(show, fold.held_out)
    assert len(seen) == len(set(seen)) == 300
