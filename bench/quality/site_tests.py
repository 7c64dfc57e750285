"""Checks the score with which a session ends against fed ask on the union of the sites' rows, and times it.

Three real sites train the extraction twice. The second session uses secure aggregation, and two sites train on shuffled
answers, while their test files stay right.
"""

import json
import random
import subprocess
import sys
from contextlib import ExitStack
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Any

from federated._client.run import Run
from federated._commands import run as fed
from federated._local.fed_simulate.consortium import PATIENT, Consortium
from federated._site.data import SiteData
from federated._site.folder import Folder
from federated._site.model.install import installed
from federated._site.site import Site
from federated._site.task_test import rows_of

from lib.published import record
from quality.options import common_parser, start_run
from quality.stored import log, store
from quality.tasks.data import SEED, Row, Task, extraction
from quality.tasks.training import WORKLOAD, cpu_seconds, write_site

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
SITE_ROWS = 50
# Each site's test file has this many dialogues, with at most this many rows of each.
TEST_DIALOGUES, DIALOGUE_ROWS = 12, 2
# The rounds and the steps in each, of the first and the second session.
FIRST, SECOND = (2, 25), (1, 20)
HEAD = ["session", "rows", "exact match, %", "before, %", "as fed ask", "becomes current", "test, % of CPU time"]


def join(consortium: Consortium, task: Task) -> None:
    """Deal the test rows to the sites by dialogue, and let them join."""
    slots = sorted({slot for row in (*task.pooled, *task.tests) for slot in json.loads(row["slots"])})
    schema = {"type": "object", "properties": {slot: {"type": "string"} for slot in slots}}
    options = {name: getattr(task.declaration, name) for name in ("inputs", "target", "system", "max_length")}
    consortium.server.create(WORKLOAD, "chat", base=BASE, group=task.group, upload_base=False, schema=schema, **options)
    dialogues = [list(rows)[:DIALOGUE_ROWS] for _, rows in groupby(task.tests, itemgetter(task.group))]
    random.Random(SEED).shuffle(dialogues)
    arguments = {}
    for number, (site, rows) in enumerate(task.sites.items()):
        tests = [row for own in dialogues[number :: len(task.sites)][:TEST_DIALOGUES] for row in own]
        file = write_site(consortium.folder / f"{site}.csv", task, rows)
        test = write_site(consortium.folder / f"{site}-test.csv", task, tests)
        arguments[site] = [file, "--test", test, "--redact=no"]
    consortium.join(arguments, fed)


def shuffled(rows: list[Row], target: str) -> list[Row]:
    answers = random.Random(SEED).sample([row[target] for row in rows], len(rows))
    return [{**row, target: answer} for row, answer in zip(rows, answers, strict=True)]


def folder_of(consortium: Consortium, site: str) -> Folder:
    return Folder(consortium.home(site) / "federated" / site)


def train(consortium: Consortium, rounds: int, steps: int, **config: Any) -> tuple[Run, float, float]:
    """Return a completed session, the sites' CPU seconds in its final evaluation, and those in all of it."""

    def is_evaluating() -> bool:
        return bool(consortium.creator.coordinator.rows("rounds", session_id=run.id, kind="evaluate"))

    def has_ended() -> bool:
        return consortium.creator.coordinator.rows("sessions", id=run.id)[0]["status"] in ("completed", "failed", "cancelled")

    start, config = cpu_seconds(consortium), {**PATIENT, "seed": SEED, "publish": "last", **config}
    run = consortium.server.start(WORKLOAD, rounds, min_participants=len(consortium.sites), local_steps=steps, **config)
    consortium.wait_until(lambda: is_evaluating() or has_ended())
    trained = cpu_seconds(consortium)
    log(f"trained in {trained - start:.0f} CPU seconds")
    consortium.wait_until(has_ended)
    end = cpu_seconds(consortium)
    if run.status != "completed" or not run.document["outcome"]["judgement"].get("score"):
        logs = "".join((consortium.home(site) / "log").read_text()[-2000:] for site in consortium.sites)
        raise RuntimeError(f"the session is {run.status}, without a score: {run.document['reason']}\n{logs}")
    return run, end - trained, end - start


def ask_union(consortium: Consortium, task: Task, *options: str) -> dict[str, Any]:
    """Pool the rows that the sites answer, as only a benchmark may, and return the scores of fed ask."""
    rows = []
    for site in task.sites:
        (data := SiteData(Site(folder_of(consortium, site)))).read()
        rows += [{task.group: row.person, **row.cells} for row in rows_of(data.largest.reading.evaluated)]
    file = write_site(consortium.folder / "union.csv", task, rows)
    command = ["ask", WORKLOAD, "--dsn", consortium.coordinator.user_dsn(), "--file", file, "--json", *options]
    shown = subprocess.run([sys.executable, "-m", "federated._commands", *command], stdout=subprocess.PIPE, check=True)
    return dict(json.loads(shown.stdout)["scores"])


def counts_of(path: dict[str, Any]) -> tuple[int, ...]:
    """Join the two kinds of wrong value, because each file decides by itself whether a field is copied."""
    return path["right"], path["missing"], path["invented"], path["wrong"] + path["not_in_input"]


def differences(score: dict[str, Any], asked: dict[str, Any]) -> list[str]:
    """Name the parts of a session's score that differ from those of fed ask."""
    own, rival = asked[f"version {score['version']}"], asked.get(f"version {score['compared_version']}")
    figures = {"figure": own["figures"]}
    figures |= {"rival_figure": rival["figures"], "difference": own["differences"]} if rival else {}
    found = [
        name
        for name, pooled in figures.items()
        if any(abs(score[name][part] - value) > 0.001 for part, value in pooled["exact_match"].items())
    ]
    hidden = score.get("hidden_paths", {})
    summed = {path["path"]: counts_of(path) for path in score["paths"] if path["path"] not in hidden}
    pooled_paths = {path: counts_of(counts) for path, counts in own["paths"].items() if path in summed}
    return found + (["rows"] if score["rows"] != own["examples"] else []) + (["paths"] if summed != pooled_paths else [])


def percent(figure: dict[str, float]) -> str:
    return "{:.1f} ({:.1f} to {:.1f})".format(*(100 * figure[part] for part in ("value", "low", "high")))


def measure(consortium: Consortium, task: Task, results: Path, name: str, size: tuple[int, int], **config: Any) -> Any:
    """Run a session, and return its row of the table."""
    run, testing, total = train(consortium, *size, **config)
    score, result = run.document["outcome"]["judgement"]["score"], run.document["result_version"]
    log(f"version {result}: {percent(score['figure'])}, tested in {testing:.0f} of {total:.0f} CPU seconds")
    # The sites let the untrained base finish only the answers that can be exact. All of them would take minutes.
    rival = ["--compare", str(score["compared_version"])] if score["compared_version"] > 1 else []
    asked = ask_union(consortium, task, "--version", str(result), *rival)
    store(results / f"site-tests-{result}.json", {"session": run.document, "asked": asked, "seconds": [testing, total]})
    different = differences(score, asked)
    is_current = consortium.server.version(WORKLOAD).number == result
    row = [name, score["rows"], percent(score["figure"]), percent(score["rival_figure"])]
    row += [f"no: {', '.join(different)}" if different else "yes", "yes" if is_current else "no"]
    row.append(f"{100 * testing / total:.0f}")
    log(" | ".join(map(str, row)))
    return row


def main() -> int:
    given = start_run(common_parser(__doc__))
    task = extraction(given.data, SITE_ROWS, 200)
    first, second = ((1, 1), (1, 1)) if given.quick else (FIRST, SECOND)
    with ExitStack() as stack:
        join(consortium := Consortium(stack, WORKLOAD), task)
        rows = [measure(consortium, task, given.results, "first", first)]
        # Installing must not count as the second session's time.
        if rows[0][5] == "yes":
            consortium.wait_until(lambda: all(installed(folder_of(consortium, site).models) for site in task.sites))
        for site in list(task.sites)[1:]:
            write_site(consortium.folder / f"{site}.csv", task, shuffled(task.sites[site], task.declaration.target))
        consortium.verify_keys()
        name = "masked, with shuffled answers at two sites"
        rows.append(measure(consortium, task, given.results, name, second, secure_aggregation=True))
    print(record(given.results, "site-tests", HEAD, rows))
    return int(not given.quick and [row[4:6] for row in rows] != [["yes", "yes"], ["yes", "no"]])


if __name__ == "__main__":
    sys.exit(main())
