"""Validation with real sites: pooled figures, folds, left-out sites, consent and the report."""

import json
import re
from types import SimpleNamespace

import numpy as np
import pytest
from forked import Forked
from sklearn import metrics
from test_join import while_running
from test_site import COLUMNS, FED, patients
from test_web import token, url  # noqa: F401 - a fixture

import federated
from federated import _commands as commands
from federated._client.validation import Validation
from federated._site.site import open_site

NAME = "risk <script>"
ROWS = {"north": 300, "south": 200, "west": 12, "lake": 150}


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


def test_folds_resume_and_give_the_same_figures_with_secure_aggregation(study, fed):
    def interrupt(number, step):
        if number == 2:
            raise KeyboardInterrupt

    (validation := Validation(study.version, {})).plan_cross_validation(2, None, None)
    with pytest.raises(KeyboardInterrupt):
        validation.run(interrupt)
    command = ("model", "validate", NAME, "--folds", 2)
    assert "needs 1 more session and no credits" in fed(*command, "--dry-run")
    plain = fed(*command, "--json")
    assert plain["run"] == validation.run_id and [site["rows"] for site in plain["sites"]] == [300, 200, 12]
    assert [row[0] for row in plain["table"][1:]] == ["v-north", "v-south", "v-west *", "All, pooled"]
    while_running(study.sites.values(), lambda: "on your 300 cross-validated examples" in fed("status", "v-north"))

    for name in ROWS:
        fed("keys", f"v-{name}", "--words", fed("keys", f"v-{name}").splitlines()[1])
    masks = ("--config", '{"secure_aggregation": true}', "--json")
    masked = fed(*command, *masks)
    assert masked["sites"] == [] and masked["overall"]["rows"] == 512 and not masked["overall"]["merged"]
    assert values(masked["overall"]) == pytest.approx(values(plain["overall"]), abs=0.01)
    later = values(fed("model", "validate", NAME, "--at=v-north", "--at=v-south", "--at=v-west", *masks)["overall"])
    published = study.version.facts["metrics"]
    assert all(later[name] == pytest.approx(published[name], abs=1e-12) for name in ("recall", "precision", "loss"))
    assert study.creator.version(NAME).number == study.version.number


def test_left_out_sites_have_no_pooled_auc_in_the_report(study, fed):
    estimate = fed("model", "validate", NAME, "--leave-one-site-out", "--rounds", 1, "--json")
    assert [(site["rows"], "auc" in site["metrics"]) for site in estimate["sites"]] == [
        (n, True) for n in (300, 200, 12)
    ]
    assert "auc" not in estimate["overall"]["metrics"] and "roc" not in estimate["overall"]
    fed("model", "report", NAME, file := study.folder / "report.html")
    html = file.read_text()
    assert "risk &lt;script&gt;" in html and not re.search("<script|src=|href=", html)
    assert "<td>v-lake</td><td>no</td><td>150</td>" in html and "<td>yes, predicted above" in html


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
    sent = [line for line in open_site("v-west").journal.events() if line["event"] == "sending"]
    assert "sums" in sent[0]["metrics"] and "sums" not in sent[-1]["metrics"]
    assert "v-west has not agreed to validation" in fed("model", "validate", NAME, "--folds=2", status=1)
    assert "Counts can reveal single rows" in restart("--share=all", "--yes")
    dry_run = ["model", "validate", NAME, "--at=v-west", "--dry-run", "--dsn", study.creator.dsn]
    while_running(study.sites.values(), lambda: commands.run(dry_run) == 0)
