"""Measures how fast a file of clinical notes is answered, beside Ollama.

The notes are the first of MTS-Dialog's validation set that the base ends within a limit, and without a loop.
A second start keeps that choice and all times that are stored, so the arms can run one after another.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import psutil
from federated._bases import describe, fetch
from federated._use.answerer import Answerer
from federated._use.exports.ollama import write_modelfile

from lib.published import record
from quality.options import common_parser, start_run
from quality.stored import log, store
from quality.tasks.data import notes

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
MAX_NEW_TOKENS, PARALLEL = 2048, 16
# The name of each arm's row in the table.
ARMS = {"current": "federated", "ollama": "Ollama"}
HEAD = ["generation", "CPU seconds", "answers as from federated", "tokens of the answers"]
Prompt = list[dict[str, Any]]


@dataclass
class Timing:
    seconds: float
    answers: list[str]


def read_timing(file: Path) -> Timing:
    return Timing(**json.loads(file.read_text()))


def answerer_of(base: Path) -> Answerer:
    from transformers import AutoModelForCausalLM, AutoTokenizer

    net = AutoModelForCausalLM.from_pretrained(base, dtype="float32")
    return Answerer(net, AutoTokenizer.from_pretrained(base))


def ending_by_themselves(answerer: Answerer, prompts: list[Prompt], count: int, limit: int) -> list[int]:
    """Return the numbers of the first prompts whose answers end within the limit."""
    chosen: list[int] = []
    first = 0
    while len(chosen) < count and first < len(prompts):
        end = min(first + max(count - len(chosen), PARALLEL // 2), len(prompts))
        encoded = {at: answerer.encode(prompts[at]) for at in range(first, end)}
        chosen += [at for at, answer in answerer.answers(encoded, limit, stops_loops=True) if not answer.cut_after]
        first = end
    return sorted(chosen)[:count]


def with_package(answerer: Answerer, prompts: list[Prompt], limit: int) -> Timing:
    # The first pass reads the weights from their file.
    answerer.answer("Hello", 1)
    began = time.process_time()
    answers = dict(answerer.answers(dict(enumerate(map(answerer.encode, prompts))), limit))
    return Timing(time.process_time() - began, [str(answers[at]) for at in sorted(answers)])


def ollama_program() -> str:
    return os.environ.get("OLLAMA") or shutil.which("ollama") or ""


@contextmanager
def ollama_server(program: str, work: Path) -> Iterator[tuple[psutil.Process, dict[str, str]]]:
    """Yield the process and the environment of a server on loopback that keeps its files in `work`."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        host = f"127.0.0.1:{free.getsockname()[1]}"
    own = {"HOME": work, "OLLAMA_MODELS": work / "models", "OLLAMA_HOST": host, "OLLAMA_NUM_PARALLEL": PARALLEL}
    env = os.environ | {name: str(value) for name, value in own.items()} | {"OLLAMA_NO_CLOUD": "1"}
    with subprocess.Popen([program, "serve"], env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            while subprocess.run([program, "list"], env=env, capture_output=True).returncode:
                if server.poll() is not None:
                    sys.exit("ollama serve has ended at its start")
                time.sleep(0.5)
            yield psutil.Process(server.pid), env
        finally:
            server.terminate()


def with_ollama(program: str, work: Path, base: Path, texts: list[str], limit: int) -> Timing:
    folder = shutil.copytree(base, work / "model", copy_function=shutil.copyfile)
    write_modelfile(folder)
    with ollama_server(program, work) as (server, env):
        url, modelfile = f"http://{env['OLLAMA_HOST']}/api/generate", folder / "Modelfile"
        subprocess.run([program, "create", "notes", "-f", modelfile], env=env, capture_output=True, check=True)

        def answer(text: str, max_new_tokens: int = limit) -> str:
            options = {"num_predict": max_new_tokens, "num_ctx": 2 * MAX_NEW_TOKENS, "num_thread": 1, "temperature": 0}
            request = {"model": "notes", "prompt": text, "raw": True, "stream": False, "options": options}
            with urllib.request.urlopen(url, json.dumps(request).encode()) as reply:
                return str(json.load(reply)["response"]).strip()

        def seconds() -> float:
            return sum(sum(one.cpu_times()[:2]) for one in (server, *server.children(recursive=True)))

        answer("Hello", 1)
        began = seconds()
        with ThreadPoolExecutor(PARALLEL) as pool:
            answers = list(pool.map(answer, texts))
        return Timing(seconds() - began, answers)


def measure(arm: str, answerer: Answerer, base: Path, prompts: list[Prompt], limit: int) -> Timing:
    if arm == "current":
        return with_package(answerer, prompts, limit)
    with tempfile.TemporaryDirectory() as work:
        return with_ollama(ollama_program(), Path(work), base, list(map(answerer.prompt, prompts)), limit)


def table_row(name: str, timing: Timing, own: Timing | None, tokenizer: Any) -> list[str]:
    tokens = sum(map(len, tokenizer(timing.answers, add_special_tokens=False)["input_ids"]))
    same = ""
    if own:
        count = sum(one == other for one, other in zip(timing.answers, own.answers, strict=True))
        same = f"{count} of {len(timing.answers)}"
    return [name, f"{timing.seconds:.1f}", same, f"{tokens:,}"]


def main() -> None:
    parser = common_parser(__doc__)
    parser.add_argument("--arms", choices=ARMS, help="make only this run")
    given = start_run(parser)
    results = given.results / ("answering-quick" if given.quick else "answering")
    results.mkdir(exist_ok=True)
    task, base = notes(given.data, 0, 100), fetch(describe(BASE))
    answerer, prompts = answerer_of(base), [task.prompt(row) for row in task.tests]
    if given.quick:
        chosen, limit = sorted(range(len(prompts)), key=lambda at: len(str(prompts[at])))[:2], 4
    else:
        if not (file := results / "rows.json").exists():
            store(file, ending_by_themselves(answerer, prompts, 30, task.max_new_tokens))
        chosen, limit = json.loads(file.read_text()), MAX_NEW_TOKENS
    files = {arm: results / f"{arm}.json" for arm in ARMS}
    for arm in [given.arms] if given.arms else ARMS:
        if arm == "ollama" and not ollama_program():
            log("Ollama is left out, because neither it nor micromamba is installed")
        elif not files[arm].exists():
            timing = measure(arm, answerer, base, [prompts[at] for at in chosen], limit)
            store(files[arm], asdict(timing))
            log(f"{ARMS[arm]}: {timing.seconds:.1f} CPU seconds")
    found = {arm: read_timing(file) for arm, file in files.items() if file.exists()}
    rows = [table_row(ARMS[arm], timing, found.get("current"), answerer.tokenizer) for arm, timing in found.items()]
    print(record(given.results, "answering", HEAD, rows))


if __name__ == "__main__":
    main()
