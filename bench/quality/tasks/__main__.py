"""Measures extraction and summaries by their generated answers. A second start does the arms that are missing."""

import argparse
from dataclasses import replace

from quality.options import common_parser, start_run
from quality.stored import claimed, log, store
from quality.tasks.arms import ARMS, QUICK, Arm, measure, task_of
from quality.tasks.report import write_report

QUICK_ARMS = "extraction/base,extraction/tagger,extraction/federated,notes/retrieved"


def arms_of(names: str) -> list[Arm]:
    arms = []
    for name in names.split(","):
        if not (found := [arm for arm in ARMS if str(arm).startswith(name)]):
            raise argparse.ArgumentTypeError(f'no arm begins with "{name}"; there are: {", ".join(map(str, ARMS))}')
        arms += found
    return arms


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", type=arms_of)
    parser.add_argument("--report", action="store_true", help="only write the tables")
    given = start_run(parser)
    (folder := given.results / ("tasks-quick" if given.quick else "tasks")).mkdir(exist_ok=True)
    arms = given.arms or (arms_of(QUICK_ARMS) if given.quick else ARMS)
    arms = [] if given.report else arms
    # The data of the other experiments may be missing.
    needed = dict.fromkeys(arm.experiment for arm in ARMS if arm in arms or arm.file(folder).exists())
    tasks = {experiment: task_of(experiment, given.data, given.quick) for experiment in needed}
    for arm in arms:
        with claimed(arm.file(folder)) as is_mine:
            if is_mine:
                log(str(arm))
                sized = replace(arm, config=QUICK) if given.quick and arm.config else arm
                store(arm.file(folder), measure(sized, tasks[arm.experiment], given.data, folder))
    print(write_report(tasks, folder))


if __name__ == "__main__":
    main()
