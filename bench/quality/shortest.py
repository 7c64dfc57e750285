"""Runs the README's commands at three real sites, and scores their result on the extraction's test rows."""

import csv
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from federated._commands import run
from federated._evaluate.scoring.measures import differences, figures_of
from federated._local.fed_simulate.consortium import Consortium
from federated._util import program

from lib.published import record
from quality.joining_pays import SCORES, asked, cells, fed, tiny_base, write_rows
from quality.options import common_parser, start_run
from quality.stored import claimed, store
from quality.tasks.data import Row, Task, extraction
from quality.tasks.training import cpu_seconds

WORKLOAD, SITE_ROWS, TEST_ROWS = "bookings", 150, 200
ARMS = {"defaults": "the defaults", "unredacted": "without redaction"}


def write_requests(file: Path, rows: Sequence[Row]) -> str:
    with file.open("w", newline="", encoding="utf-8") as out:
        writer = csv.writer(out)
        writer.writerow(["customer_id", "service", "utterance", "slots"])
        writer.writerows([row[name] for name in ("dialogue_id", "service", "utterance", "slots")] for row in rows)
    return str(file)


def train(task: Task, arm: str, options: Sequence[str], model: Path) -> float:
    """Save the version that a default session makes current, and return the sites' CPU seconds."""
    with ExitStack() as stack:
        consortium = Consortium(stack, WORKLOAD)
        folder, dsn = consortium.folder, ["--dsn", consortium.coordinator.user_dsn()]
        sample = write_requests(folder / "sample.csv", task.pooled[::3])
        fed(folder, "create", "workload", "create", WORKLOAD, "--like", sample, "--target=slots", "--yes", *options, *dsn)
        choice = ["--redact=no"] if arm == "unredacted" else []
        files = {site: write_requests(folder / f"{site}.csv", rows) for site, rows in task.sites.items()}
        consortium.join({site: [file, *choice] for site, file in files.items()}, run)
        program.run("session", "start", "--workload", WORKLOAD, *dsn)
        print(program.run("session", "watch", WORKLOAD, *dsn))
        consortium.server.version(WORKLOAD).save(model, format="merged")
        return cpu_seconds(consortium)


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", default=",".join(ARMS), help="the arms to run (default: %(default)s)")
    given = start_run(parser)
    (folder := given.results.absolute() / ("shortest-quick" if given.quick else "shortest")).mkdir(exist_ok=True)
    task = extraction(given.data, *((30, 12) if given.quick else (SITE_ROWS, TEST_ROWS)))
    write_rows(folder / "test.csv", task.tests)
    base = ["--base", tiny_base(folder / "base", task.pooled)] if given.quick else []
    for arm in (arm for arm in ARMS if arm in given.arms.split(",")):
        with claimed(file := folder / f"{arm}.json") as is_mine:
            if is_mine:
                store(file, {"CPU seconds": train(task, arm, base, folder / arm)})
    scores = {arm: asked(folder, arm) for arm in ARMS if (folder / f"{arm}.json").exists()}
    rows = [cells(ARMS[arm], figures_of(own)) for arm, own in scores.items()]
    if scores.keys() == ARMS.keys():
        rows.append(cells("*{}* minus *{}*".format(*ARMS.values()), differences(*scores.values())))
    print(record(given.results, folder.name, ["three sites, %", *SCORES.values()], rows))


if __name__ == "__main__":
    main()
