"""Runs a regression that is adjusted for site through a coordinator and the sites' gates."""

import pandas as pd
import pytest
from sklearn.metrics import roc_auc_score
from support.coordinator import ignoring_conditions
from support.site import clinic, journalled, sites  # noqa: F401 - fixtures
from support.waiting import has_ended
from test_adjusted import assert_adjusted, expected_fit, visits
from test_regression import options_of
from test_regression_sessions import summary_of


def test_terms_masks_and_lost_sites(sites):  # noqa: F811
    owner, rows = sites.owner, visits()
    sites.workload, names = "adjusted", [f"adjusted-{number}" for number in range(4)]
    columns = {"age": {"range": [0, 1e5], "mean": 6e4, "sd": 1e4}}
    owner.creator.create("adjusted", "regression", **options_of("logistic", columns, group="id"))
    rows.age *= 1000
    for number, name in enumerate(names):
        owner.file = owner.folder / f"{name}.csv"
        rows.loc[number][40:].to_csv(owner.file, index=False)
        sites.join(name, "--min-class-rows=1", *["--require=secure-aggregation"] * (number == 3))
        rows.loc[number].to_csv(owner.file, index=False)
    for name in names:
        owner.fed("keys", name, "--words", owner.fed("keys", name).splitlines()[1])

    def fit(islands, **config):
        config |= {"islands": islands, "min_participants": len(islands), "heartbeat_timeout": 600}
        run = owner.creator.start("adjusted", 12, **config)
        sites.until(lambda: has_ended(run))
        return run, summary_of(run)

    screen = sites.processes[3].log.read_text()
    assert "can reveal each site's means" in screen and "unless you add --adjust yes" in screen
    run, summary = fit(names, secure_aggregation=True)
    assert_adjusted(summary, expected_fit("logistic", rows, has_groups=True))
    assert journalled(names[3], run).items() >= {("adjusted_sums", "masked"), ("residual_sums", "masked")}
    version = run.last().facts["version_id"]
    html, card = (owner.creator._coordinator.ask(what, version_id=version) for what in ("report", "model_card"))
    ask = ("ask", "adjusted", "--coefficients", "--dsn", owner.creator.dsn)
    for text in (html, card, owner.fed(*ask, "--out", str(owner.folder / "fit.csv"))):
        ratio = f"{summary['adjusted'][0]['ratio'] ** 10_000:.3f}"
        assert text.index("Adjusted for site") < text.index(ratio) < text.index("Pooled, as") and "per 10,000" in text
    assert f"<td>yes</td><td>{len(rows.loc[0])}</td>" in html and "learning_rate" not in card
    saved = pd.read_csv(owner.folder / "fit.csv")
    assert saved.adjusted_low[1] == pytest.approx(summary["adjusted"][0]["low"]) and "sandwich" in saved.fit_notes[0]

    within = owner.creator._coordinator.ask("validation", version_id=version)["estimates"][0]
    _, age, *stages = (row["estimate"] for row in summary["coefficients"])
    rows["risk"] = age * rows.age + rows.stage.map(dict(zip("abc", [0, *stages], strict=True)))
    auc = sum(len(own) * roc_auc_score(own.died, own.risk) for _, own in rows.groupby(level=0)) / len(rows)
    assert f"within sites {auc:.3f}, and observed/expected 1.000" in within["summary"]

    for name in names[1:]:
        owner.fed("keys", name, "--group", ",".join(names[1:]))
    run, summary = fit(names[1:], secure_aggregation=True)
    assert "adjusted" not in summary and "fewer than four sites" in summary["notes"][0]
    assert "only the pooled fit was made, because fewer than four" in run.document["reason"]
    assert not any("adjusted_sums" in journalled(name, run) for name in names)

    # The last site declines the first round, because it is not masked.
    with ignoring_conditions(owner.cluster):
        run, summary = fit(names)
    assert_adjusted(summary, expected_fit("logistic", rows.drop(3), has_groups=True))
    assert "dropped out" in summary["notes"][0]
