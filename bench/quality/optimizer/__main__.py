"""Compares rates and rules for the published round. A second start does the arms that are missing."""

import argparse
from dataclasses import replace

from quality.optimizer.data import TASKS
from quality.optimizer.report import write_report
from quality.optimizer.training import Arm, measure
from quality.options import common_parser, start_run
from quality.stored import claimed, store

SHORT = "sites=1:rounds=3"
ARMS = [
    "labels",
    "labels:rate=0.005",
    "extraction:rate=0.005",
    "notes",
    "notes:rate=0.005",
    *(f"labels:rate={rate}:{SHORT}" for rate in (0.002, 0.005, 0.01, 0.02)),
]
QUICK_ARMS, QUICK_ROWS = ["labels:sites=1:rounds=1"], 4


def arms_of(names: str) -> list[Arm]:
    try:
        return [Arm.parse(name) for name in names.split(",")]
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", type=arms_of)
    parser.add_argument("--report", action="store_true", help="only write the tables")
    given = start_run(parser)
    (folder := given.results / ("optimizer-quick" if given.quick else "optimizer")).mkdir(exist_ok=True)
    arms = given.arms or [Arm.parse(name) for name in (QUICK_ARMS if given.quick else ARMS)]
    for arm in [] if given.report else arms:
        with claimed(arm.file(folder)) as is_mine:
            if is_mine:
                make_task, steps = TASKS[arm.task]
                task = make_task(given.data)
                if given.quick:
                    task, steps = replace(task, tests=task.tests[:QUICK_ROWS]), 1
                store(arm.file(folder), measure(arm, task, steps))
    print(write_report(arms, folder))


if __name__ == "__main__":
    main()
