"""Measure what a large table costs a site, beside pandas and a plain PyTorch loop.

The files are Adult with jittered numbers and a column of unique amounts. Dry runs and the session use the real command
and the coordinator of `fed serve`.
"""

import contextlib
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import federated
import numpy as np
import pandas as pd
import torch
from federated._evaluate.training import LocalTask
from federated._local.fed_serve.trial import TrialCoordinator
from federated._site import dataset
from federated.recipes import Examples, new_training, recipe_of
from federated.recipes.table.draft import Wishes, draft
from sklearn.metrics import roc_auc_score

from lib.report import table
from quality.datasets import THREE_SITES
from quality.options import common_parser, start_run
from quality.tenants import ADULT

# In full, and with --quick.
ROWS, COLUMNS, ROUNDS, REPEATS = (1_000_000, 3000), (75, 8), (10, 2), (3, 1)
READ_CSV = "import sys, time, pandas; start = time.process_time(); pandas.read_csv(sys.argv[1]); print(time.process_time() - start)"
# A description, the measured value, and its upper bound if there is one.
Figure = tuple[str, float, float | None]


def write_adult(source: Path, path: Path, rows: int, seed: int) -> Path:
    people = pd.read_csv(source, names=ADULT.split(), skipinitialspace=True)
    people["income"] = people["income"].str.removesuffix(".")
    random = np.random.default_rng(seed)
    amounts = 1 + random.permutation(rows) * 10_000 / rows
    for start in range(0, rows, ROWS[0]):
        part = people.sample(min(ROWS[0], rows - start), replace=True, random_state=random)
        for name in part.select_dtypes("number"):
            part[name] = (part[name] * random.normal(1, 0.02, len(part))).round().astype(int)
        part.assign(amount=amounts[start:start + len(part)].round(3)).to_csv(path, mode="a", header=not start, index=False)
    return path


def cost_of(command: list[str], **options: Any) -> tuple[float, float, str]:
    """Run a command, and return its CPU seconds, its peak memory in GB and its output."""
    # A child of this process would inherit its peak memory, so a small one in between does the measuring.
    measure = "import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True); print(*resource.getrusage(resource.RUSAGE_CHILDREN)[:3])"
    done = subprocess.run([sys.executable, "-c", measure, *command], text=True, capture_output=True, check=False, **options)
    if done.returncode:
        raise RuntimeError(done.stdout + done.stderr)
    output, _, usage = done.stdout.rstrip().rpartition("\n")
    user, system, kibibytes = map(float, usage.split())
    return user + system, kibibytes * 1024 / 1e9, output


class Consortium:
    """A coordinator with one workload, and the sites that join it."""

    def __init__(self, stack: contextlib.ExitStack, folder: Path, training: Mapping[str, Any]) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.stack, self.folder, self.trial = stack, folder, TrialCoordinator(folder / "trial", "127.0.0.1", port, "127.0.0.1")
        stack.callback(self.trial.close)
        self.creator: Any = federated.connect(self.trial.user_dsn())
        self.creator.create("bench", training["recipe"], upload_base=False, **training["options"])
        # The benchmark's own limit on threads is not a site's.
        self.environment = {name: value for name, value in os.environ.items() if name != "OMP_NUM_THREADS"} | {"XDG_DATA_HOME": str(folder)}

    def join_command(self, site: str, file: Path, *options: str) -> list[str]:
        (code := self.folder / f"{site}.code").write_text(self.creator.invite("bench", site))
        return [sys.executable, "-m", "federated.commands", "join", self.trial.address, str(file), "--code-file", str(code), *options]

    def dry_run(self, file: Path) -> tuple[float, float, str]:
        return cost_of(self.join_command("north", file, "--dry-run"), env=self.environment)

    def session(self, files: Mapping[str, Path], rounds: int) -> Any:
        """Let the sites join, and return the completed session."""
        with (self.folder / "log").open("w") as log:
            sites = [subprocess.Popen(self.join_command(name, file, "--yes", "--compare", "no"), stdout=log, stderr=log, env=self.environment)
                     for name, file in files.items()]
        for site in sites:
            self.stack.callback(site.wait)
            self.stack.callback(site.terminate)
        run = self.creator.start("bench", rounds, min_participants=len(sites), seed=0, auto_settings=False)
        while run.status != "completed":
            if run.status in ("failed", "cancelled") or any(site.poll() is not None for site in sites):
                raise RuntimeError(f"the session is {run.status}:\n{(self.folder / 'log').read_text()}")
            time.sleep(0.5)
        return run


def reading(consortium: Consortium, file: Path, larger: Path, repeats: int) -> Iterator[Figure]:
    runs = []
    for _ in range(repeats):
        process, _, output = cost_of([sys.executable, "-c", READ_CSV, str(file)])
        runs.append((*consortium.dry_run(file)[:2], process, float(output)))
    seconds, memory, process, call = map(float, np.median(runs, 0))
    yield "dry run, CPU seconds", seconds, None
    yield "dry run over a program that calls pandas.read_csv", seconds / process, 8
    yield "dry run over that call alone", seconds / call, None
    yield "dry run, peak GB", memory, 1
    larger_seconds, memory, _ = consortium.dry_run(larger)
    yield "ten times the rows, time over the above", larger_seconds / seconds, 12
    yield "ten times the rows, peak GB", memory, 6


def cpu_seconds(work: Callable[[], object], repeats: int) -> float:
    seconds = []
    for _ in range(repeats):
        start = time.process_time()
        work()
        seconds.append(time.process_time() - start)
    return statistics.median(seconds)


def draft_seconds(folder: Path, columns: int, repeats: int) -> float:
    numbers = np.random.default_rng(0).normal(size=(750, columns)).round(4)
    pd.DataFrame(numbers).add_prefix("x").assign(y=np.arange(750) % 2).to_csv(path := folder / "wide.csv", index=False)
    return cpu_seconds(lambda: draft(path, Wishes("y"), {}), repeats)


def plain_epoch(net: Any, inputs: torch.Tensor, labels: torch.Tensor, batch_size: int, anneals: bool = False) -> None:
    optimizer = torch.optim.AdamW(net.parameters(), 0.002, eps=0.01, weight_decay=0)
    batches = torch.randperm(len(inputs)).split(batch_size)
    schedule = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0, len(batches)) if anneals else None
    for batch in batches:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(net(inputs[batch]), labels[batch]).backward()
        optimizer.step()
        if schedule:
            schedule.step()


def tensors(recipe: Any, examples: Any) -> tuple[torch.Tensor, torch.Tensor]:
    inputs, truth = recipe.tensors_of(examples)
    return inputs, truth.argmax(1)


def epoch_ratio(recipe: Any, data: Any, batch_size: int, repeats: int) -> float:
    """Return the time of 1,000 of the recipe's steps over that of a plain loop, which takes turns with it."""
    part = Examples(data.trained[:1000 * batch_size], data.held_out, {})
    task = LocalTask(part, {**recipe.config, "local_epochs": 1, "batch_size": batch_size, "seed": 0}, {}, 1, 1, "", Path())
    net, (inputs, labels) = recipe.build(), tensors(recipe, part.trained)
    return statistics.median(cpu_seconds(lambda: recipe.train(net, task), 1) / cpu_seconds(lambda: plain_epoch(net, inputs, labels, batch_size), 1)
                             for _ in range(repeats))


def training_figures(consortium: Consortium, recipe: Any, files: Mapping[str, Path], test: Path, is_quick: bool) -> Iterator[Figure]:
    start, rounds, repeats = time.monotonic(), ROUNDS[is_quick], REPEATS[is_quick]
    run = consortium.session(files, rounds)
    yield f"three sites join and train {rounds} rounds, minutes", (time.monotonic() - start) / 60, 15
    joint, pooled = run.last().load(recipe.build()), recipe.build()
    consortium.stack.close()
    sites = [dataset.load(recipe, file, {})[1] for file in files.values()]
    for size in (32, 512):
        yield f"an epoch over a plain loop's, batches of {size}", epoch_ratio(recipe, sites[0], size, repeats), 1.3
    all_inputs, all_labels = map(torch.cat, zip(*(tensors(recipe, site.trained) for site in sites)))
    plain_epoch(pooled, all_inputs, all_labels, batch_size=512, anneals=True)
    inputs, labels = tensors(recipe, dataset.load(recipe, test, {})[1].trained)
    with torch.no_grad():
        ours, theirs = (roc_auc_score(labels, net(inputs).softmax(1)[:, 1]) for net in (joint, pooled))
    yield "AUC on Adult's test file", ours, None
    yield "AUC below that of pooled training", theirs - ours, 0.005


def figures(adult: Path, folder: Path, is_quick: bool) -> Iterator[Figure]:
    rows, columns, repeats = ROWS[is_quick], COLUMNS[is_quick], REPEATS[is_quick]
    source = adult / "adult-train.csv"
    files = {name: write_adult(source, folder / f"{name}.csv", rows, seed) for seed, name in enumerate(THREE_SITES)}
    training = new_training("table", **draft(write_adult(source, folder / "sample.csv", 5000, 3), Wishes("income"), {}).options)
    yield f"draft of {10 * columns} columns over {columns}", draft_seconds(folder, 10 * columns, repeats) / draft_seconds(folder, columns, repeats), 12
    with contextlib.ExitStack() as stack:
        consortium = Consortium(stack, folder, training)
        yield from reading(consortium, files["north"], write_adult(source, folder / "larger.csv", 10 * rows, 4), repeats)
        test = write_adult(adult / "adult-test.csv", folder / "test.csv", 50_000, 5)
        yield from training_figures(consortium, recipe_of(training), files, test, is_quick)


def main() -> int:
    given, results = start_run(common_parser(__doc__)), []
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        for figure in figures(given.data / "adult", Path(folder), given.quick):
            print(f"site: {figure[0]}: {figure[1]:.4g}", file=sys.stderr, flush=True)
            results.append(figure)
    rows = [[what, f"{value:.4g}", bound or "", "" if bound is None else "met" if value <= bound else "MISSED"] for what, value, bound in results]
    print(f"### site, {ROWS[given.quick]:,} rows\n\n{table(['measured', 'is', 'at most', ''], rows)}")
    (given.results / "site.json").write_text(json.dumps({what: value for what, value, _ in results}, indent=2) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
