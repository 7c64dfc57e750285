"""Measures fed model serve beside Ollama and fed ask --file, on the test rows of the extraction, and with a table.

The first start trains the model. A second start keeps it and all stored times.
"""

import json
import math
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from federated._site.model.loading import load_folder
from federated._use.exports.ollama import write_modelfile
from federated._use.predictors.chat import GenerativePredictor
from federated._use.predictors.options import PredictOptions
from federated._use.training_file import write_training
from federated.recipes import schema_of
from safetensors.torch import save_file

from lib.published import record
from quality import datasets
from quality.answering import PARALLEL, ollama_program, ollama_server
from quality.endpoints import CHAT, Endpoint, Load, clients_text, fed_endpoint
from quality.options import common_parser, start_run
from quality.stored import log, store
from quality.tables import drafted
from quality.tasks.arms import ONE_EPOCH, QUICK, SMALL, task_of
from quality.tasks.data import Row, Task
from quality.tasks.training import train, write_site

ARMS = ("chat", "table")
# Each program answers its rows in so many parts.
TURNS = 2
# A single client gets every tenth row.
SINGLE_STEP = 10
TABLE_REQUESTS = 2000
# This holds each prompt with its longest answer. A larger context would only cost Ollama memory.
OLLAMA_CONTEXT = 512
HEAD = ["server", "answers a second", "median latency, ms", "95th percentile, ms", "CPU ms an answer", "exact answers"]


@contextmanager
def ollama_endpoint(model: Path) -> Iterator[Endpoint]:
    program = ollama_program()
    with tempfile.TemporaryDirectory() as work:
        write_modelfile(folder := shutil.copytree(model, Path(work, "export")))
        with (modelfile := folder / "Modelfile").open("a") as file:
            file.write(f"PARAMETER num_thread 1\nPARAMETER num_ctx {OLLAMA_CONTEXT}\n")
        with ollama_server(program, Path(work)) as (server, env):
            subprocess.run([program, "create", model.name, "-f", modelfile], env=env, capture_output=True, check=True)
            log(subprocess.check_output([program, "show", model.name], env=env, text=True).partition("\n\n")[0])
            yield Endpoint(server, env["OLLAMA_HOST"], CHAT)


def with_exact(load: Load, rows: list[Row]) -> Load:
    def is_exact(answer: str, row: Row) -> bool:
        try:
            return bool(json.loads(answer) == json.loads(row["slots"]))
        except ValueError:
            return False

    load.exact = sum(map(is_exact, load.answers, rows))
    return load


def chat_load(endpoint: Endpoint, clients: int, model: Path, task: Task, rows: list[Row]) -> Load:
    options = {"model": model.name, "temperature": 0, "max_tokens": task.max_new_tokens}
    load = endpoint.load([{**options, "messages": task.prompt(row)} for row in rows], clients)
    load.answers = [reply["choices"][0]["message"]["content"] for reply in load.answers]
    return load


def file_load(predictor: Any, model: Path, task: Task, rows: list[Row]) -> Load:
    """Time the two calls with which fed ask reads and answers a file, which leaves out its start and its loading."""
    file = Path(write_site(model.with_name("test.csv"), task, rows))
    options = PredictOptions(max_new_tokens=task.max_new_tokens)
    began, cpu_before = time.perf_counter(), time.process_time()
    predictions = predictor.predict_file(predictor.read_file(file, options), options, "model")
    answers = [one.text for one in predictions.values()]
    return Load(time.perf_counter() - began, time.process_time() - cpu_before, [], answers)


def chat_loads(model: Path, task: Task) -> Iterator[tuple[str, Load]]:
    """Let the programs take turns on parts of the rows, so that a change in the machine's speed affects them all."""
    predictor = load_folder(model)
    assert isinstance(predictor, GenerativePredictor)
    predictor.freeze()
    with ExitStack() as stack:
        servers = {"`fed model serve`": stack.enter_context(fed_endpoint(model, CHAT))}
        if ollama_program():
            servers["Ollama"] = stack.enter_context(ollama_endpoint(model))
        else:
            log("Ollama is left out, because neither it nor micromamba is installed")
        for clients, rows in ((PARALLEL, task.tests), (1, task.tests[::SINGLE_STEP])):
            ways = {"`fed ask --file`": partial(file_load, predictor)} if clients > 1 else {}
            for name, endpoint in servers.items():
                ways[f"{name}, {clients_text(clients)}"] = partial(chat_load, endpoint, clients)
            for way in ways.values():
                way(model, task, task.pooled[:2])
            totals = {name: Load() for name in ways}
            size = math.ceil(len(rows) / TURNS)
            for start in range(0, len(rows), size):
                for name, way in ways.items():
                    totals[name].add(load := way(model, task, rows[start : start + size]))
                    log(f"{name}: {load.seconds:.1f} seconds, {load.cpu_seconds:.1f} CPU seconds")
            yield from ((name, with_exact(load, rows)) for name, load in totals.items())


def table_loads(data: Path, folder: Path, count: int) -> Iterator[tuple[str, Load]]:
    split = datasets.heart(data / "heart", np.random.default_rng(0))
    training = drafted(split)
    folder.mkdir(exist_ok=True)
    # The time does not depend on the weights, so the model is not trained.
    save_file(schema_of(training).build().state_dict(), folder / "model.safetensors")
    write_training(folder, training)
    rows = split.test.to_dict("records")
    bodies = [{"rows": [rows[at % len(rows)]]} for at in range(count)]
    with fed_endpoint(folder, "/v1/predict") as endpoint:
        endpoint.load(bodies[:10], 1)
        for clients in (PARALLEL, 1):
            load = endpoint.load(bodies, clients)
            load.answers = [reply["predictions"][0][split.target] for reply in load.answers]
            yield f"`fed model serve` with a table, {clients_text(clients)}", load


def table_row(name: str, load: Load) -> list[str]:
    def figure(value: float) -> str:
        return f"{value:,.0f}" if value >= 100 else f"{value:#.3g}"

    count = len(load.answers)
    latencies = [figure(1000 * np.percentile(load.latencies, at)) if load.latencies else "" for at in (50, 95)]
    exact = "" if load.exact is None else f"{load.exact} of {count}"
    return [name, figure(count / load.seconds), *latencies, figure(1000 * load.cpu_seconds / count), exact]


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", choices=ARMS, help="make only this run")
    given = start_run(parser)
    results = given.results / ("serving-quick" if given.quick else "serving")
    results.mkdir(exist_ok=True)
    task, model = task_of("extraction", given.data, given.quick), results / "model"
    if given.arms != "table" and not (model / "recipe.json").exists():
        train(task, SMALL, QUICK if given.quick else ONE_EPOCH, model)
    loads = {
        "chat": chat_loads(model, task),
        "table": table_loads(given.data, results / "table", 20 if given.quick else TABLE_REQUESTS),
    }
    files = {arm: results / f"{arm}.json" for arm in ARMS}
    for arm in [given.arms] if given.arms else ARMS:
        if not files[arm].exists():
            store(files[arm], {name: asdict(load) for name, load in loads[arm]})
    stored = [pair for file in files.values() if file.exists() for pair in json.loads(file.read_text()).items()]
    print(record(given.results, "serving", HEAD, [table_row(name, Load(**load)) for name, load in stored]))


if __name__ == "__main__":
    main()
