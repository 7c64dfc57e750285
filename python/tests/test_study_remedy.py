"""Measures which settings help sites that lack whole classes, which fed simulate's advice rests on."""

from contextlib import ExitStack
from pathlib import Path

import numpy as np
import pytest
from sklearn import datasets
from test_study import workspace  # noqa: F401 - a fixture

from federated._commands import simulate
from federated._evaluate.baselines import BaselinePlan, concatenated
from federated._local.fed_simulate.consortium import Consortium
from federated._local.fed_simulate.saving import ResultFolder

pytestmark = pytest.mark.slow
SESSIONS = {
    "default": (10, {}),
    "30 rounds": (30, {}),
    "FedProx": (10, {"algorithm": "fed_prox"}),
}
# The sites that have each class.
TABLES = {"iris": ["ab", "b", "c"], "wine": ["a", "ab", "c"], "digits": [*"aaabbbcccc"]}


@pytest.mark.parametrize("name", TABLES)
def test_the_remedy_for_missing_classes(name):
    rows = getattr(datasets, f"load_{name}")(as_frame=True).frame[:600]
    rows["site"] = [TABLES[name][label][row % len(TABLES[name][label])] for row, label in enumerate(rows.target)]
    rows.to_csv("rows.csv", index=False)
    args, losses = simulate.parse(simulate.parser(), ["rows.csv", "--by=site", "--target=target"]), {}
    with ExitStack() as stack:
        consortium = Consortium(stack, simulate.WORKLOAD)
        study = simulate.prepare_study(args, simulate.read_sites(args), {}, ResultFolder(Path.cwd()), consortium)
        simulate.start_sites(args, study, consortium)
        baselines, test = study.model(BaselinePlan(10, {})), concatenated([*study.tests.values()]).held_out
        weights, temperature = baselines.train(baselines.trainer(concatenated([*study.examples.values()])), 10)
        found = {"pooled": baselines.test(weights, test, temperature)}
        for title, (rounds, config) in SESSIONS.items():
            run = consortium.start(rounds, config)
            consortium.wait_until(
                lambda run=run: bool(consortium.server._coordinator.rows("sessions", id=run.id)[0]["finished_at"])
            )
            run.best().load(baselines.model.target)
            found[title] = baselines.test({}, test)
    for title, one in found.items():
        losses[title] = np.mean(one.losses)
        print(f"{name}, {title}: loss {losses[title]:.3f}, accuracy {np.mean(one.correct):.3f}")
    assert losses["30 rounds"] < losses["default"]
