"""The cost of 200 tenants under `fed join --by`, beside a plain loop and Flower's simulation.

The site is the real command, with a query on PostgreSQL, and the coordinator is that of `fed serve`. Memory is the peak
of the summed PSS of the site's processes, until the first tenant has its tuned model. A round's times are means over
the rounds after the first, which also reads the data and computes embeddings.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path
from typing import Any
from unittest import mock

import federated
import numpy as np
import pandas as pd
import psutil
import psycopg
from federated._evaluate.training import LocalTask, weights_of
from federated._island.models.adapters import module_model
from federated._island.models.model import Arrays
from federated._local.fed_serve.trial import TrialCoordinator
from federated._read import Row, Sheet
from federated.recipes import Examples, describe, new_training, recipe_of
from psycopg import sql

from lib.published import show
from quality import datasets
from quality.options import common_parser, start_run
from quality.stored import log
from quality.tables import drafted
from quality.text import ENCODER

ROUNDS = 3
# In full, and with --quick.
TENANTS = (200, 20)
# Of each tenant. With 200 tenants, that is nearly all of Adult's and Banking77's training rows.
ROWS = {"table": 160, "text": 50}
ADULT = ("age workclass fnlwgt education education-num marital-status occupation relationship race sex capital-gain capital-loss"
         " hours-per-week native-country income")
Figures = dict[str, float]


def workload(recipe: str, data: Path, tenants: int) -> tuple[dict[str, Any], pd.DataFrame]:
    """Its definition, and rows that are dealt to the tenants at random."""
    rows = datasets.read(data / "adult/adult-train.csv", ADULT) if recipe == "table" else datasets.read(data / "banking77/train.csv")
    rows = rows.sample(frac=1, random_state=0)
    if recipe == "table":
        # The sample is not among the tenants' rows.
        training = drafted(datasets.Split({}, rows, "income", rows.tail(500)))
    else:
        training = {**new_training("text", labels=sorted(set(rows["category"]))), "base": describe(ENCODER)}
    rows = rows.head(tenants * ROWS[recipe])
    return training, rows.assign(tenant_id=[str(number // ROWS[recipe]) for number in range(len(rows))])


def cpu_seconds(process: psutil.Process) -> float:
    """With its descendants, also those that have ended."""
    total = 0.0
    for one in (process, *process.children(recursive=True)):
        with contextlib.suppress(psutil.Error):
            total += sum(one.cpu_times()[:4])
    return total


def memory(process: psutil.Process) -> int:
    total = 0
    for one in (process, *process.children(recursive=True)):
        with contextlib.suppress(psutil.Error):
            total += one.memory_full_info().pss
    return total


class Provider:
    """A coordinator, an application's database on the same server, and the site that has joined with its tenants."""

    def __init__(self, stack: contextlib.ExitStack, training: Mapping[str, Any], rows: pd.DataFrame, *options: str) -> None:
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.trial = TrialCoordinator(self.folder / "trial", "127.0.0.1", port, "127.0.0.1")
        stack.callback(self.trial.close)
        self.admin: Any = stack.enter_context(self.trial.connect())
        self.postmaster = psutil.Process(psutil.Process(self.admin.info.backend_pid).ppid())
        self.load(rows)
        self.creator: Any = federated.connect(self.trial.user_dsn())
        base, config = training.get("base", {}).get("name"), {"auto_settings": False}
        self.creator.create("bench", training["recipe"], base=base, config=config, upload_base=False, **training["options"])
        self.tenants, self.peaks = rows["tenant_id"].nunique(), {"memory": 0, "connections": 0}
        self.creator._coordinator.call("register_group", host_id="saas", max_islands=self.tenants)
        (self.folder / "code").write_text(self.creator.invite("bench", "saas"))
        join = ["join", self.trial.address, "rows.sql", "--by", "tenant_id", "--code-file", "code", "--yes", *options]
        where = {"PGHOST": str(self.trial.socket), "PGPORT": str(port), "PGUSER": self.admin.info.user, "PGDATABASE": "app"}
        began = time.monotonic()
        with (self.folder / "log").open("w") as log:
            self.site = psutil.Popen([sys.executable, "-m", "federated.commands", *join], cwd=self.folder, stdout=log, stderr=log,
                                     env={**os.environ, **where, "XDG_DATA_HOME": str(self.folder)})
        stack.callback(self.site.wait)
        stack.callback(self.site.terminate)
        self.until(lambda: self.value("SELECT count(*) FROM federated.consents") == self.tenants)
        self.seconds_to_join = time.monotonic() - began

    def load(self, rows: pd.DataFrame) -> None:
        self.admin.execute("CREATE DATABASE app")
        with psycopg.connect(self.trial.dsn(self.admin.info.user), dbname="app") as app:
            app.execute(sql.SQL("CREATE TABLE rows ({} text)").format(sql.SQL(" text, ").join(map(sql.Identifier, rows.columns))))
            with app.cursor().copy("COPY rows FROM STDIN (FORMAT csv)") as copy:
                copy.write(rows.to_csv(index=False, header=False))
        (self.folder / "rows.sql").write_text("SELECT * FROM rows")

    def value(self, query: str, *values: object) -> Any:
        return self.admin.execute(query, values or None).fetchone()[0]

    def until(self, condition: Callable[[], object]) -> None:
        sample_at = 0.0
        while not condition():
            if self.site.poll() is not None:
                raise RuntimeError(f"the site has ended:\n{(self.folder / 'log').read_text()}")
            connections = self.value("SELECT count(*) FROM pg_stat_activity WHERE datname = 'app' OR usename LIKE 'site:%'")
            self.peaks["connections"] = max(self.peaks["connections"], connections)
            if time.monotonic() > sample_at:
                self.peaks["memory"], sample_at = max(self.peaks["memory"], memory(self.site)), time.monotonic() + 0.5
            time.sleep(0.05)

    def clocks(self, run: Any, rounds: int) -> Any:
        """When so many rounds are done: the time, and the CPU time of the site and of the coordinator."""
        closed = "SELECT count(*) FROM federated.rounds WHERE session_id = %s AND kind = 'train' AND state = 'closed'"
        has_ended = "SELECT finished_at IS NOT NULL FROM federated.sessions WHERE id = %s"
        self.until(lambda: self.value(closed, run.id) >= rounds or self.value(has_ended, run.id))
        if self.value(closed, run.id) < rounds:
            raise RuntimeError(f"the session is {run.status}:\n{(self.folder / 'log').read_text()}")
        watching = cpu_seconds(psutil.Process(self.admin.info.backend_pid))
        return np.array([time.monotonic(), cpu_seconds(self.site), cpu_seconds(self.postmaster) - watching])


def federated_figures(training: Mapping[str, Any], rows: pd.DataFrame, waits_for_tuning: bool) -> Figures:
    with contextlib.ExitStack() as stack:
        provider = Provider(stack, training, rows, "--compare", "no")
        run = provider.creator.start("bench", ROUNDS, min_participants=provider.tenants, make_current="always", seed=0)
        first = provider.clocks(run, 1)
        seconds, site, coordinator = (provider.clocks(run, ROUNDS) - first) / (ROUNDS - 1)
        if waits_for_tuning:
            provider.until(lambda: any(provider.folder.glob("federated/saas/tenants/*/comparison/tuned.safetensors")))
        return {"memory, GB": provider.peaks["memory"] / 1e9, "connections": provider.peaks["connections"], "seconds to join": provider.seconds_to_join,
                "seconds a round": seconds, "CPU seconds a round": site + coordinator, "of which the coordinator": coordinator}


class Trainer:
    """The same recipe without fed: it loads the weights, evaluates them and trains."""

    def __init__(self, training: Mapping[str, Any], rows: pd.DataFrame) -> None:
        self.recipe = recipe_of(training)
        self.model = module_model(self.recipe.build())
        self.first = weights_of(self.model, sorted(self.model.travels()))
        sheets = (Sheet(list(own.columns), [Row(line, dict(zip(own.columns, cells))) for line, cells in enumerate(own.to_numpy())]) for _, own in rows.groupby("tenant_id"))
        self.tenants = [self.recipe.examples(sheet) for sheet in sheets]

    def turn(self, weights: Arrays, data: Examples, number: int) -> Arrays:
        task: Any = LocalTask(data, {**self.recipe.config, "seed": 0}, weights, number, ROUNDS, "", Path())
        self.model.load(weights)
        self.model.measure(self.recipe.evaluate, task)
        self.model.begin_training()
        self.recipe.train(self.model.target, task)
        return self.model.read(weights)


def loop_figures(training: Mapping[str, Any], rows: pd.DataFrame) -> Figures:
    trainer, clocks = Trainer(training, rows), []
    weights, total = trainer.first, sum(map(len, trainer.tenants))
    for number in range(1, ROUNDS + 1):
        mean = {name: np.zeros_like(value) for name, value in weights.items()}
        for data in trainer.tenants:
            for name, value in trainer.turn(weights, data, number).items():
                mean[name] += len(data) / total * value
        weights = mean
        clocks.append(np.array([time.monotonic(), time.process_time()]))
    seconds, cpu = (clocks[-1] - clocks[0]) / (ROUNDS - 1)
    return {"seconds a round": seconds, "CPU seconds a round": cpu}


@cache
def trainer_of(data: Path, tenants: int) -> Trainer:
    """Once for each of Ray's actors."""
    return Trainer(*workload("table", data, tenants))


def flower_figures(data: Path, tenants: int) -> Figures:
    """With one actor, which needs the least memory and also trains one tenant at a time."""
    from flwr.client import ClientApp, NumPyClient
    from flwr.common import ndarrays_to_parameters
    from flwr.server import ServerApp, ServerAppComponents, ServerConfig
    from flwr.server.strategy import FedAvg
    from flwr.simulation import run_simulation

    # Ray would send this module's functions by value if they belonged to __main__, and with them an empty cache.
    from quality.tenants import trainer_of

    def client_of(context: Any) -> Any:
        def fit(_: Any, parameters: Any, config: Any) -> Any:
            trainer = trainer_of(data, tenants)
            own = trainer.tenants[context.node_config["partition-id"]]
            return list(trainer.turn(dict(zip(trainer.first, parameters)), own, config["round"]).values()), len(own), {}

        return type("Tenant", (NumPyClient,), {"fit": fit})().to_client()

    def measure(*_: Any) -> None:
        clocks.append(np.array([time.monotonic(), cpu_seconds(psutil.Process())]))
        peaks.append(memory(psutil.Process()))

    def count(results: list[Any]) -> dict[str, Any]:
        counts.append(len(results))
        return {}

    clocks: list[Any] = []
    peaks: list[int] = []
    counts: list[int] = []
    model = module_model(recipe_of(workload("table", data, tenants)[0]).build())
    first = ndarrays_to_parameters(list(weights_of(model, sorted(model.travels())).values()))
    strategy = FedAvg(fraction_evaluate=0, min_fit_clients=tenants, min_available_clients=tenants, accept_failures=False, initial_parameters=first,
                      evaluate_fn=measure, on_fit_config_fn=lambda number: {"round": number}, fit_metrics_aggregation_fn=count)
    server = ServerApp(server_fn=lambda _: ServerAppComponents(strategy=strategy, config=ServerConfig(num_rounds=ROUNDS)))
    backend: Any = {"client_resources": {"num_cpus": 1, "num_gpus": 0}, "init_args": {"num_cpus": 1, "include_dashboard": False, "_node_ip_address": "127.0.0.1"}}
    # Ray's API server queries the metadata addresses of cloud providers, even without dashboard and usage statistics.
    with mock.patch("ray._private.node.Node.start_api_server"):
        run_simulation(server, ClientApp(client_fn=client_of), tenants, backend_config=backend)
    if counts != [tenants] * ROUNDS:
        raise RuntimeError(f"Flower's rounds had {counts} updates")
    seconds, cpu = (clocks[-1] - clocks[1]) / (ROUNDS - 1)
    return {"memory, GB": max(peaks) / 1e9, "seconds a round": seconds, "CPU seconds a round": cpu}


def main() -> None:
    given, results = start_run(common_parser(__doc__)), {}
    count = TENANTS[given.quick]
    for recipe in ROWS:
        training, rows = workload(recipe, given.data, count)
        ours, tenth = federated_figures(training, rows, True), federated_figures(training, rows.head(len(rows) // 10), False)
        loop = loop_figures(training, rows)
        results[recipe] = {f"{count} tenants": ours, f"{count // 10} tenants": tenth, "plain loop": loop}
        log(f"{recipe} is measured")
    # In a process of its own, so that the memory is Flower's alone.
    code = f"from quality.tenants import *; print(json.dumps(flower_figures(Path(sys.argv[1]), {count})))"
    quiet = {**os.environ, "RAY_USAGE_STATS_ENABLED": "0", "FLWR_TELEMETRY_ENABLED": "0", "FLWR_DISABLE_UPDATE_CHECK": "1", "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0"}
    done = subprocess.run([sys.executable, "-c", code, given.data], env=quiet, stdout=subprocess.PIPE, text=True, check=True)
    results["table"]["Flower's simulation"] = json.loads(done.stdout.splitlines()[-1])
    (given.results / "tenants.json").write_text(json.dumps(results, indent=2) + "\n")
    ways = {f"`{recipe}`, {way}": figures for recipe, own in results.items() for way, figures in own.items()}
    show(given.results, "tenants", ways)


if __name__ == "__main__":
    main()
