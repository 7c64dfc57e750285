"""Measures what redaction costs, and whether planted secrets reach the model. A second start continues the first."""

import sys
import tempfile
from itertools import product
from pathlib import Path
from typing import Any

from quality.options import common_parser, start_run
from quality.redaction.probing import answerer_of, load_net, probes, test_answers
from quality.redaction.report import Arm, arms_of, write_report
from quality.redaction.shares import token_shares
from quality.redaction.tasks import TASKS, Task
from quality.redaction.training import BASE, train
from quality.redaction.twins import secrets_of
from quality.stored import claimed, log, store


def measure(task: Task, arm: Arm, side: int, is_quick: bool) -> dict[str, Any]:
    secrets = secrets_of(task)[:: 10 if is_quick else 1]
    with tempfile.TemporaryDirectory() as folder:
        found, examples = train(task, secrets, side, arm._replace(epochs=1) if is_quick else arm, Path(folder))
        if arm.sessions > 1:
            found["first probes"] = probes(answerer_of(Path(folder, "1"), task), task, secrets, side)
        answerer = answerer_of(Path(folder, str(arm.sessions)), task)
        if arm.redacts and side == 0:
            found["shares"] = token_shares(examples, load_net(BASE).to(answerer.net.device), answerer.net)
        return {**found, "probes": probes(answerer, task, secrets, side), "answers": test_answers(answerer, task)}


def main() -> int:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", default="", help="beginnings of the runs' names, such as notes-redacted")
    parser.add_argument("--report", action="store_true", help="only write the tables")
    given = start_run(parser)
    (folder := given.results / ("redaction-quick" if given.quick else "redaction")).mkdir(exist_ok=True)
    tasks = {name: make(given.data) for name, make in TASKS.items()}
    arms = [(name, arm) for name, task in tasks.items() for arm in arms_of(task)]
    for wanted, (name, arm) in product(() if given.report else given.arms.split(","), arms):
        for side, file in enumerate(arm.files(folder, name)):
            if file.name.startswith(wanted):
                with claimed(file) as is_mine:
                    if is_mine:
                        log(file.stem)
                        store(file, measure(tasks[name], arm, side, given.quick))
    return 0 if write_report(tasks, folder) or given.quick else 1


if __name__ == "__main__":
    sys.exit(main())
