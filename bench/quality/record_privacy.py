"""Measures the cost of record-level privacy as a session's choice, on the digits and at four hospitals."""

import contextlib
import json
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
import warnings
from pathlib import Path
from typing import Any

import numpy as np
from federated import Server
from federated._local.simulate_api.federation import ROLE, Federation
from federated.recipes import recipe_of

from lib.report import table
from quality import datasets
from quality.federation import PROMISED, examples_of, train
from quality.options import common_parser, start_run
from quality.privacy import table_scores, train_privately
from quality.tables import drafted

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"
ISLANDS = ["island-a", "island-b", "island-c"]
ROUNDS = 10
DEMO = {"local_epochs": 10, "learning_rate": 0.2, "batch_size": 16, "hyperparameters": {"input_noise": 0.1}}
DIGIT_SESSIONS: dict[str, dict[str, Any]] = {
    "no noise": DEMO,
    # DP-SGD also trains differently, so its control has practically no noise and is otherwise the same.
    **{f"each row, dp_sigma {sigma}": {**PROMISED, "dp_sigma": sigma} for sigma in (0.01, 1, 2, 4)},
    "each Island, dp_sigma 1": {**DEMO, "dp_sigma": 1, "dp_mode": "central"},
}
REQUIRED_ACCURACY = {"each row, dp_sigma 1": 0.85, "each row, dp_sigma 4": 0.75}

# The figures of each run, by kind of session.
Runs = dict[str, list[dict[str, float]]]


def run_example(script: str, *words: object) -> str:
    return subprocess.check_output([sys.executable, EXAMPLES / script, *map(str, words)], text=True)


def start_digits_island(stack: contextlib.ExitStack, dsn: str, name: str, folder: Path) -> None:
    trainer = [sys.executable, f"{EXAMPLES}/digits/train.py", "--data", f"{folder}/{name}.npz", "--worker"]
    command = [os.environ["FEDERATED_FED"], "island", "run", "--dsn", dsn, "--host-id", name, "--accept", "digits"]
    command += ["--dp-sgd", "row", "--state-dir", f"{folder}/{name}", "--worker", shlex.join(trainer)]
    log = stack.enter_context((folder / f"{name}.log").open("w"))
    island = stack.enter_context(subprocess.Popen(command, env={**os.environ, "FED_MEMBER": name}, stderr=log))
    stack.callback(island.terminate)


def measure_digits(count: int) -> Runs:
    """Train the demo's workload with its trainer, always from the untrained model, and test the last version."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        model = folder / "model.safetensors"
        run_example("digits/data.py", "--out", folder)
        run_example("lib/make_model.py", "--net", "mlp", model)
        federation = Federation(ISLANDS)
        stack.callback(federation.cluster.close)
        stack.callback(federation.stop)
        server = Server(federation.creator(secure=False))
        importing = ["model", "import", "digits", str(model), "--create", "--dsn", federation.cluster.dsn("creator")]
        subprocess.run([os.environ["FEDERATED_FED"], *importing], check=True, capture_output=True)
        with federation.cluster.connect() as admin:
            admin.execute("SELECT federated_set_dp_mode(federated_find_workload('digits'), 'record')")
        for name in ISLANDS:
            start_digits_island(stack, federation.cluster.dsn(ROLE), name, folder)

        def measure(config: dict[str, Any]) -> dict[str, float]:
            fresh: dict[str, Any] = {"base_version": "1", "make_current": "never", "recruit_timeout": 600}
            run = server.start("digits", ROUNDS, min_participants=len(ISLANDS), **fresh, **config).wait(show=False)
            run.last().save(model)
            scores = run_example("lib/evaluate.py", "--net", "mlp", "--test", folder / "test.npz", model)
            return {"accuracy": float(scores.split()[-1]), **epsilon_of(run.document)}

        return {way: [measure(config) for _ in range(count)] for way, config in DIGIT_SESSIONS.items()}


def epsilon_of(session: dict[str, Any]) -> dict[str, float]:
    if session["status"] != "completed" or session["current_round"] != ROUNDS:
        raise RuntimeError(f"the session is {session['status']}: {session['reason']}")
    return {"epsilon": session["privacy"]["epsilon"]} if "epsilon" in session["privacy"] else {}


def measure_hospitals(folder: Path, count: int) -> Runs:
    """Train a default table workload without and with noise, and one with --epsilon, on the same splits."""
    runs: Runs = {"no noise": [], "each row, epsilon_budget 3": [], "workload with --epsilon 3": []}
    plain, chosen, enforced = runs.values()
    for seed in range(count):
        split = datasets.heart(folder, np.random.default_rng(seed))
        training = drafted(split)
        sites = {name: examples_of(training, rows, name) for name, rows in split.sites.items()}
        plain.append(table_scores(split, recipe_of(training), train(training, sites, seed, ROUNDS)))
        for own, workload, session in (
            (chosen, training["options"], {"dp_mode": "record", "epsilon_budget": 3}),
            (enforced, {**drafted(split, True)["options"], "epsilon": 3}, {}),
        ):
            result = train_privately(split.sites, ROUNDS, {}, session, recipe="table", **workload)
            own.append({**table_scores(split, result.recipe, result.net), **epsilon_of(result.session)})
    return runs


def mean(runs: list[dict[str, float]], name: str) -> float:
    return statistics.fmean(run[name] for run in runs)


def show(title: str, ways: Runs, names: list[str]) -> None:
    def cell(runs: list[dict[str, float]], name: str) -> str:
        return f"{mean(runs, name):.3f} ± {np.std([run[name] for run in runs]):.3f}" if name in runs[0] else ""

    rows = [[way, *(cell(runs, name) for name in names)] for way, runs in ways.items()]
    print(f"### {title}\n\n{table(['', *names], rows)}\n", flush=True)


def main() -> int:
    given = start_run(common_parser(__doc__))
    count = 1 if given.quick else 5
    # Small sites and large epsilons cause warnings, and are the subject here.
    warnings.simplefilter("ignore")
    show("Digits", digits := measure_digits(count), ["epsilon", "accuracy"])
    show("Hospitals", hospitals := measure_hospitals(given.data / "heart", count), ["epsilon", "accuracy", "AUC"])
    results = {"digits": digits, "hospitals": hospitals}
    (given.results / "record-privacy.json").write_text(json.dumps(results, indent=2) + "\n")
    missed = {way: least for way, least in REQUIRED_ACCURACY.items() if mean(digits[way], "accuracy") < least}
    for way, least in missed.items():
        print(f"{way}: the mean accuracy is below {least}", file=sys.stderr)
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
