"""Runs the recipe regression through a coordinator: consent, exactness, drop-outs, output and validation."""

import json
from types import SimpleNamespace

import pandas as pd
import pytest
from forked import Forked
from support.coordinator import token, url  # noqa: F401 - a fixture
from support.site import FED, NO_MODEL
from support.waiting import has_ended, while_running
from test_regression import assert_pooled, options_of, patients, pooled

import federated
from federated import _commands as commands
from federated._client.invitations import create_invitation
from federated.errors import FederatedError

NAME = "survival"
SITES = [f"cox-{number}" for number in range(4)]
# The smallest site has so few rows of stage c that one of two folds gets fewer than the default bound of 3.
ALLOW_RARE_CLASSES = "--min-class-rows=1"
# The last site fails from the third round on in sessions with this seed.
FAILING = """
from federated.recipes.regression.recipe import Regression
train = Regression.train
Regression.train = lambda self, net, task: 1 / 0 if task.round > 2 and task.seed == 13 else train(self, net, task)
"""


@pytest.fixture(scope="module")
def study(cluster, url, tmp_path_factory):  # noqa: F811
    folder, creator = tmp_path_factory.mktemp("regression"), federated.connect(cluster.dsn("alice"))
    rows = patients()[["age", "stage", "days", "died"]].assign(**{"<b>": lambda rows: 2 * rows.age})
    rows.to_csv(sample := folder / "sample.csv", index=False)
    create = f"workload create {NAME} --recipe regression --target died --time days --yes --like".split()
    assert commands.run([*create, str(sample), "--dsn", creator.dsn]) == 0
    admin, sites = federated.connect(url=url, token=token(cluster, "root", "admin")), []

    def start(rounds=12, **config):
        run = creator.start(NAME, rounds, **{"min_participants": 4, "heartbeat_timeout": 600, **config})
        while_running(sites, lambda: has_ended(run))
        return run

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_DATA_HOME", str(folder))
        try:
            for number, name in enumerate(SITES):
                pd.concat([rows.loc[number], rows[:number].assign(stage="")]).to_csv(
                    file := folder / f"{name}.csv", index=False
                )
                arguments = (FAILING * (number == 3) + NO_MODEL * (number > 0) + FED, "join", url, file, "--yes")
                arguments += (ALLOW_RARE_CLASSES,) * (number == 3)
                sites.append(Forked(*arguments, log=folder / f"{name}.log", typed=f"{admin.invite(NAME, name)}\n"))
            run = start(algorithm="fed_avg", local_epochs=3, learning_rate=0.001, batch_size=32)
            yield SimpleNamespace(folder=folder, creator=creator, sites=sites, run=run, start=start)
        finally:
            for site in sites:
                site.terminate()
                site.wait()


@pytest.fixture
def fed(study, capsys):
    def run(*arguments):
        capsys.readouterr()
        code = commands.run([*map(str, arguments), *["--dsn", study.creator.dsn] * (arguments[0] in ("ask", "model"))])
        out, err = capsys.readouterr()
        assert code == 0, err
        return json.loads(out) if "--json" in arguments else out

    return run


def summary_of(run):
    """Return a session's result, once the package and the coordinator are seen to agree on it."""
    version = run.last()
    ours = version._inner.predictor().summary()
    theirs = version.server._coordinator.ask("validation", version_id=version.facts["version_id"])["regression"]
    approximate = {key: [*map(pytest.approx, ours[key])] for key in ("coefficients", "adjusted") if key in ours}
    if test := ours.get("proportional_hazards"):
        terms = [*map(pytest.approx, test["terms"])]
        approximate["proportional_hazards"] = {"p_value": pytest.approx(test["p_value"]), "terms": terms}
    displays = {"table", "quoted_table", "pooled_table", "plot"}
    assert {key: theirs[key] for key in theirs.keys() - displays} == ours | approximate
    assert [row[0] for row in theirs["table"][1:]] == [one["term"] for one in ours["coefficients"]]
    return ours


def test_the_promised_config_converges_and_is_shown_in_every_format(study, fed):
    assert_pooled(summary := summary_of(study.run), pooled("cox", patients()))
    assert "the fit converged" in study.run.document["reason"] and study.run.document["current_round"] < 8
    assert any(notice.endswith("local_epochs, learning_rate, batch_size") for notice in study.run.notices)
    assert summary["left_out"] == 6
    ask = ("ask", NAME, "--coefficients")
    assert f"300 rows with {sum(patients().died == 'yes')} events at 4 sites" in fed(*ask)
    assert fed(*ask, "--json")["coefficients"] == summary["coefficients"]
    fed(*ask, "--out", study.folder / "fit.csv")
    assert pd.read_csv(study.folder / "fit.csv").high[1] == pytest.approx(summary["coefficients"][1]["high"])
    fed("model", "report", NAME, study.folder / "report.html")
    html = (study.folder / "report.html").read_text()
    assert html.count("<circle") == 3 and "<b>" not in html and "Apparent performance: concordance 0." in html
    fed("ask", NAME, "--file", study.folder / "sample.csv")
    assert "relative hazard (" in (study.folder / "sample-answers.csv").read_text()


def test_a_site_is_told_of_the_hessian_and_gets_the_model(study, fed, capsys):
    screen = study.sites[0].log.read_text()
    assert "All sites see the summed Hessian" in screen and "fewer than 3 rows" in screen and "held-out" not in screen
    while_running(study.sites, lambda: "none of them held out: concordance" in fed("status", SITES[0]))
    assert commands.run(["join", "--resume", SITES[0], "--dry-run", "--min-rows-per-term=100"]) != 0
    assert "fewer than 100 for each of the 4 terms" in capsys.readouterr().err
    # Without validation, a regression still evaluates on all rows.
    assert commands.run(["join", "--resume", SITES[0], "--dry-run", "--share=none"]) == 0
    (not_sent,) = [line for line in capsys.readouterr().out.splitlines() if "Not sent: " in line]
    assert "cross-validation" in not_sent and "an evaluation on all your rows" not in not_sent


def test_cross_validation_accepts_folds_that_stop_early(fed):
    estimate = fed("model", "validate", NAME, "--folds", 2, "--json")
    assert estimate["overall"]["rows"] == 300 and 0.6 < estimate["overall"]["metrics"]["concordance"]["value"] < 0.9


def test_sites_send_nothing_of_folds_that_are_too_small(study, cluster, capsys):
    assert commands.run(["model", "validate", NAME, "--folds", "20", "--dsn", study.creator.dsn]) == 1
    assert "use fewer folds or --leave-one-site-out" in capsys.readouterr().err
    assert any("of 20, your sums could reveal single rows" in site.log.read_text() for site in study.sites)
    query = """SELECT count(*) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
               JOIN federated.sessions s ON s.id = r.session_id WHERE s.name LIKE 'survival % of 20'"""
    with cluster.connect() as admin:
        assert admin.execute(query).fetchall() == [(0,)]


def test_a_refit_is_validated_by_its_own_sites_alone(study, fed):
    run = study.start(islands=SITES[:3], min_participants=3)
    assert run.document["outcome"]["code"] == "experiment"
    validate = ("model", "validate", NAME, "--version", run.last().number, "--json")
    folds, external = fed(*validate, "--folds", 2), fed(*validate, "--at", SITES[3])
    assert (folds["overall"]["rows"], folds["rounds"], folds.get("changed")) == (len(patients().drop(3)), 12, None)
    assert (external["kind"], external["overall"]["rows"]) == ("external", len(patients().loc[3]))
    rows = sorted(study.creator._coordinator.rows("sessions"), key=lambda row: str(row["created_at"]))
    assert [row["name"].split(": ")[1] for row in rows[-3:]] == ["fold 1 of 2", "fold 2 of 2", "evaluation"]
    assert rows[-3]["created_at"] != rows[-2]["created_at"]


def test_an_unconverged_fit_has_no_intervals_and_does_not_become_current(study):
    summary = summary_of(run := study.start(2))
    assert "has not converged" in run.document["reason"] and study.creator.version(NAME).number < run.last().number
    assert not summary["converged"] and not any(row["low"] for row in summary["coefficients"])


def test_a_fit_goes_on_without_a_lost_site(study):
    run = study.start(seed=13, make_current="never")
    assert "without the rows of 1 of the 4 sites" in run.document["reason"]
    assert_pooled(summary_of(run), pooled("cox", patients().drop(3)))
    html = study.creator._coordinator.ask("report", version_id=run.last().facts["version_id"])
    assert f"Training rows</td><td>{len(patients().drop(3))}<" in html and "<td>cox-3</td><td>no</td>" in html
    assert "<td>stage: 2</td>" in html


def test_secure_aggregation_is_exact_and_unmasks_no_sum_without_a_lost_site(study, fed, cluster):
    for name in SITES:
        fed("keys", name, "--words", fed("keys", name).splitlines()[1])
    # This comes first, because the sites would decline the smaller sum themselves after a complete fit.
    run = study.start(secure_aggregation=True, seed=13)
    assert run.status == "failed" and "round 3 was not unmasked" in run.document["reason"]
    with cluster.connect() as admin:
        query = "SELECT state FROM federated.secagg_attempts WHERE session_id = %s AND round_no = 3"
        assert admin.execute(query, [run.id]).fetchall() == [("aborted",)]
    run = study.start(secure_aggregation=True, secagg_range=1e-6, make_current="never")
    assert_pooled(summary_of(run), pooled("cox", patients()))


@pytest.mark.parametrize("family", ["linear", "logistic"])
def test_tenants_are_sites_with_pooled_metrics_and_a_small_one_is_skipped(study, fed, cluster, url, family):  # noqa: F811
    study.creator.create(name := f"{family}-tenants", "regression", **options_of(family))
    admin = federated.connect(url=url, token=token(cluster, "root", "admin"))
    code = create_invitation(admin._coordinator, admin._coordinator.workload_id(name), name, None, 5)["code"]
    rows = pd.concat([patients(), patients(11).rename(lambda _: 9)])
    rows.to_csv(file := study.folder / f"{name}.csv", index_label="ward")
    # The small tenant still has too few rows for each term.
    arguments = ("join", url, file, "--yes", "--by=ward", ALLOW_RARE_CLASSES)
    site = Forked(NO_MODEL + FED, *arguments, log=file.with_suffix(".log"), typed=code)
    try:
        run = study.creator.start(name, 12, min_participants=4, heartbeat_timeout=600)
        while_running([site], lambda: has_ended(run))
        estimate = fed("model", "validate", name, "--folds", 2, "--json")
    finally:
        site.terminate()
        site.wait()
    assert_pooled(summary_of(run), (expected := pooled(family, patients())))
    assert "could reveal single rows" in site.log.read_text() and estimate["pooled"]
    own = {"mae": (patients().cost - expected[2]).abs(), "accuracy": (expected[2] > 0) == (patients().died == "yes")}
    metric = "mae" if family == "linear" else "accuracy"
    assert run.last().facts["metrics"][metric] == pytest.approx(own[metric].mean(), rel=1e-5)


def test_configs_that_change_the_sums_are_refused(server):
    server.create("odds", "regression", **options_of("logistic"))
    inexact = {"algorithm": "fed_adam", "aggregation": "median", "weighting": "samples", "update_encoding": "f16"}
    inexact |= {"dp_sigma": 1, "participation_fraction": 0.5, "server_learning_rate": 2, "secagg_sample_cap": 500}
    for key, value in inexact.items():
        with pytest.raises(FederatedError, match=f'(?s)"{key}".*must be exact'):
            server.start("odds", 12, **{key: value})
    part = {"version": 1, "run": "a", "parts": 4, "left_out": "north"}
    with pytest.raises(FederatedError, match="reveals that site's Hessian"):
        server.start("odds", 12, secure_aggregation=True, validation=part)
