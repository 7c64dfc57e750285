"""Participant-level differential privacy with 200 tenants of Adult, beside no noise and each tenant alone.

The model is linear. All sessions start from the untrained model and have ten rounds, and their last version is tested
on the published test set. The clip norm adapts with its default settings.
"""

import contextlib
import json
import statistics
from typing import Any

from federated._use.predictors.table import TablePredictor

from lib.published import show
from quality import datasets
from quality.federation import examples_of
from quality.options import common_parser, start_run
from quality.tenants import ADULT, TENANTS, Figures, Provider, Trainer, workload

ROUNDS = 10
SIGMA = 4
# Training alone is measured for so many tenants.
ALONE = 20


def main() -> None:
    given = start_run(common_parser(__doc__))
    training, rows = workload("table", given.data, TENANTS[given.quick])
    training["options"]["hidden"] = 0
    test = examples_of(training, datasets.read(given.data / "adult/adult-test.csv", ADULT), "test")
    predictor = TablePredictor(training)

    def scores(net: Any) -> Figures:
        metrics = predictor.recipe.report(net.eval(), [*test.trained, *test.held_out])["metrics"]
        return {"accuracy": metrics["accuracy"], "AUC": metrics["auc"]}

    trainer, alone = Trainer(training, rows[rows["tenant_id"].astype(int) < ALONE]), []
    for data in trainer.tenants:
        weights = trainer.first
        for number in range(1, ROUNDS + 1):
            weights = {name: value.copy() for name, value in trainer.turn(weights, data, number).items()}
        alone.append(scores(trainer.model.target))
    results = {"a tenant alone, mean": {name: statistics.fmean(one[name] for one in alone) for name in alone[0]}}
    with contextlib.ExitStack() as stack:
        provider = Provider(stack, training, rows, "--compare", "no", "--use", "joint")
        for sigma in (None, SIGMA):
            noise = {} if sigma is None else {"dp_sigma": sigma, "dp_adaptive_clip": {}}
            run = provider.creator.start("bench", ROUNDS, min_participants=provider.tenants, base_version="1", make_current="always", publish="last", seed=0, **noise)
            run.wait()
            spent = {"epsilon": run.document["privacy"]["epsilon"]} if noise else {}
            results[f"dp_sigma {sigma}" if noise else "no noise"] = {**scores(run.last().load(predictor.net)), **spent}
    show(given.results, "tenants-privacy", results)
    (given.results / "tenants-privacy.json").write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    main()
