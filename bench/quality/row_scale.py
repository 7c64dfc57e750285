"""Measures the CPU time and the peak memory of creating, joining and scoring a task with a schema, by its rows.

The rows are the nested events of PHEE. Each further copy of a sentence belongs to a new report and names other drugs.
The real commands run, on a tiny random model with a real tokenizer. No text is generated: fed ask gets the expected
answers, a third of them with a mistake.
"""

import contextlib
import json
import os
import socket
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from itertools import count, islice
from pathlib import Path
from random import Random
from typing import Annotated, Any, Literal

import federated
from federated._bases import describe, fetch
from federated._local.fed_serve.trial import TrialCoordinator
from pydantic import BaseModel, Field
from transformers import AutoTokenizer, LlamaConfig, LlamaForCausalLM

from lib.published import record
from quality.answering import BASE
from quality.options import common_parser, start_run
from quality.site import cost_of
from quality.stored import log
from quality.tasks.drugs import read_reports, terms_of

SIZES, QUICK_SIZES = [1_000, 10_000, 100_000], [100]
STEPS = ("create", "dry run", "dry run without redaction", "score")
HEAD = ["rows", *STEPS]
FED = [sys.executable, "-m", "federated.commands"]
# Runs fed, but answers each line of a file with that line of the file in the first argument.
FED_WITH_ANSWERS = """
import sys
from federated._commands import run
from federated._use.answerer import Answerer, Completion

texts = open(sys.argv[1]).read().splitlines()
Completion.probability = 0.9
Answerer.answers = lambda _, prompts, *limits: ((line, Completion(texts[line - 1])) for line in prompts)
sys.exit(run(sys.argv[2:]))
"""

Row = dict[str, Any]
Verbatim = Annotated[str, Field(json_schema_extra={"format": "verbatim"})]


class Treatment(BaseModel):
    drugs: list[Verbatim]
    dosage: Verbatim | None = None
    route: Verbatim | None = None


class Event(BaseModel):
    kind: Literal["Adverse_event", "Potential_therapeutic_event"]
    subject: Verbatim | None
    treatment: Treatment
    effects: list[Verbatim]
    is_speculated: bool | None = False


class Events(BaseModel):
    events: list[Event]


def event_of(given: Mapping[str, Any]) -> Row:
    def first(argument: Mapping[str, Any]) -> str | None:
        return next(iter(terms_of([argument])), None)

    treatment = given.get("Treatment", {})
    details = {key: first(treatment.get(key.title(), {})) for key in ("dosage", "route")}
    return {
        "kind": given["event_type"],
        "subject": first(given.get("Subject", {})),
        "treatment": {"drugs": terms_of([treatment.get("Drug", {})]), **details},
        "effects": terms_of([given.get("Effect", {})]),
        "is_speculated": given.get("Speculated", {}).get("value"),
    }


def drugs_in(row: Row) -> list[str]:
    return [drug for event in row["answer"]["events"] for drug in event["treatment"]["drugs"]]


def with_replaced(value: Any, old: str, new: str) -> Any:
    """Replace a text in the sentence, and in every value that copies from it."""
    if isinstance(value, dict):
        return {key: part if key == "kind" else with_replaced(part, old, new) for key, part in value.items()}
    if isinstance(value, list):
        return [with_replaced(part, old, new) for part in value]
    return value.replace(old, new) if isinstance(value, str) else value


def endless_rows(data: Path) -> Iterator[Row]:
    """Yield the published rows, followed by their copies."""
    random, originals = Random(0), []
    for report, sentences in read_reports(data).items():
        for sentence in sentences:
            events = list(map(event_of, sentence["annotations"][0]["events"]))
            originals.append({"report": report, "sentence": sentence["context"].strip(), "answer": {"events": events}})
    drugs = sorted({drug for row in originals for drug in drugs_in(row)})
    yield from originals
    for copy in count(1):
        for original in originals:
            row = original
            for drug in dict.fromkeys(drugs_in(original)):
                row = with_replaced(row, drug, random.choice(drugs))
            yield {**row, "report": f"{original['report']}-{copy}"}


def answer_to(row: Row, number: int) -> str:
    """Return the expected answer. In every third one, the effects lack their last word."""
    events = row["answer"]["events"]
    if number % 3 == 0:
        events = [{**one, "effects": [text.rpartition(" ")[0] for text in one["effects"]]} for one in events]
    return json.dumps({"events": events})


def write_base(folder: Path) -> Path:
    tokenizer = AutoTokenizer.from_pretrained(fetch(describe(BASE)))
    shape: dict[str, Any] = {"hidden_size": 32, "intermediate_size": 64, "num_attention_heads": 2}
    config = LlamaConfig(vocab_size=len(tokenizer), num_hidden_layers=1, eos_token_id=tokenizer.eos_token_id, **shape)
    LlamaForCausalLM(config).save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    return folder


def commands(trial: TrialCoordinator, base: Path, folder: Path, rows: Sequence[Row]) -> Iterator[list[str]]:
    """Yield the command of each step. The earlier ones must have run."""
    name, server = f"events-{len(rows)}", ["--dsn", trial.user_dsn()]
    file, schema, answers, code = (folder / one for one in ("rows.jsonl", "schema.json", "answers.txt", "code"))
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    answers.write_text("".join(answer_to(row, number) + "\n" for number, row in enumerate(rows)))
    schema.write_text(json.dumps(Events.model_json_schema()))
    task = ["--like", str(file), "--target", "answer", "--group", "report", "--option", f"schema=@{schema}"]
    yield [*FED, "workload", "create", name, "--recipe", "chat", "--base", str(base), *task, "--yes", *server]
    code.write_text(federated.connect(trial.user_dsn()).invite(name, f"site-{len(rows)}"))
    dry_run = [*FED, "join", trial.address, str(file), "--code-file", str(code), "--dry-run"]
    yield dry_run
    yield [*dry_run, "--redact", "no"]
    yield [sys.executable, "-c", FED_WITH_ANSWERS, str(answers), "ask", name, "--file", str(file), *server]


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", help="the numbers of rows, separated by commas")
    given = start_run(parser)
    sizes = QUICK_SIZES if given.quick else SIZES
    if given.arms:
        sizes = list(map(int, given.arms.split(",")))
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as name:
        (folder := Path(name)).chmod(0o755)
        base, environment = write_base(folder / "base"), {**os.environ, "XDG_DATA_HOME": name}
        table: list[list[str]] = []
        with contextlib.closing(TrialCoordinator(folder / "trial", "127.0.0.1", port, "127.0.0.1")) as trial:
            for size in sizes:
                cells, rows = [f"{size:,}"], list(islice(endless_rows(given.data), size))
                for step, command in zip(STEPS, commands(trial, base, folder, rows), strict=True):
                    seconds, memory, output = cost_of(command, env=environment, cwd=folder)
                    (given.results / f"row-scale, {size}, {step}.txt").write_text(output)
                    cells.append(f"{seconds:,.0f} s, {memory:.2f} GB")
                    log(f"{size:,} rows, {step}: {cells[-1]}")
                table.append(cells)
                text = record(given.results, "row-scale", HEAD, table)
    print(text)


if __name__ == "__main__":
    main()
