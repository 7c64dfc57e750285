"""Compares the learning rate that auto_settings chooses for a base with a lower and a higher one, on little data."""

from contextlib import ExitStack
from pathlib import Path

import torch
from federated._evaluate.training import recipe_trainer, weights_of
from federated._local.fed_simulate.consortium import Consortium
from federated.recipes import Examples

from lib.published import record
from quality import finetune_plan as plan
from quality.finetune import row_scores
from quality.finetune_report import LOSS, estimate
from quality.options import common_parser, start_run
from quality.stored import log
from quality.support import BASE, Examiner, messages_of

ROUNDS, STEPS, TEST_ROWS = 3, 10, 60
FACTORS = (0.4, 1, 2.5)


def measure(base: str, data: Path, steps: int, rate: float | None) -> list[object]:
    """Train one site on rows of the training file, and score it on others. A coordinator only chooses the config."""
    sites, tests = plan.tickets(data, "small", plan.Sizes(validation=TEST_ROWS))
    examples = Examples([messages_of(turns) for own in sites.values() for turns in own], [], {})
    with ExitStack() as stack:
        consortium = Consortium(stack, "rates")
        training = consortium.server.create("rates", "chat", base=base, upload_base=False).training
        config = consortium.server.start("rates", ROUNDS, local_steps=steps).document["config"]
        config["learning_rate"] = rate or config["learning_rate"]
        torch.manual_seed(plan.SEED)
        examiner, row = Examiner(training), [Path(base).name, config["learning_rate"]]
        start = weights_of(examiner.model, examiner.model.travels())
        for factor in FACTORS:
            weights, scaled = start, {**config, "learning_rate": factor * config["learning_rate"]}
            trainer = recipe_trainer(examiner.recipe, examiner.model, examples, scaled, "", consortium.folder, ROUNDS)
            for number in range(1, ROUNDS + 1):
                weights = trainer.one_round("alone", weights, number, ROUNDS)
            scores = {site: row_scores(examiner, own) for site, own in tests.items()}
            row.append(f"{estimate({'scores': scores}, LOSS)[0]:.3f}")
            log(f"{factor} times the rate: loss {row[-1]}")
    return row


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--base", default=BASE)
    parser.add_argument("--rate", type=float, help="instead of the one that auto_settings chooses")
    given = start_run(parser)
    head = ["base", "rate", *(f"loss at {factor} times that" for factor in FACTORS)]
    row = measure(given.base, given.data, 1 if given.quick else STEPS, given.rate)
    print(record(given.results, "rates", head, [row]))


if __name__ == "__main__":
    main()
