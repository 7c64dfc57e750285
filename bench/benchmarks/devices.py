"""Test accuracy of 200 devices of which a changing tenth is online, against the same devices all online; and the memory of fed.

Each device is a real `fed island run` with 163 people of Adult (Becker and Kohavi 1996). The rows are sorted by occupation, so
most devices have a single one. The model is a logistic regression, tested on the published test set. This process is the
trainer of all devices (`--worker -`), which keeps 200 of them affordable.

Whenever a round begins, a quarter of the online devices are killed with SIGKILL, in the middle of their tasks or not, and as
many others are started. The baseline with all devices online is the same FedAvg in a plain loop: through the coordinator its
10,000 updates would take many minutes.
"""

import json
import pathlib
import random
import selectors
import subprocess
from typing import Any

import numpy

from lib.cluster import Cluster
from lib.federation import FED, Federation, model_file
from lib.main import Bench
from lib.memory import anonymous_bytes
from lib.programs import running, wait_for
from lib.report import Report

TRAINING = {"local_epochs": 3, "learning_rate": 0.1, "batch_size": 32, "seed": 1}
NUMBERS, CATEGORIES, OCCUPATION, INCOME = [0, 4, 10, 11, 12], [1, 3, 5, 6, 7, 8, 9, 13], 6, 14

Rows = tuple[numpy.ndarray, numpy.ndarray]


def read_adult(directory: pathlib.Path) -> tuple[Rows, Rows]:
    """Features and labels of the training set, sorted by occupation, and of the test set."""
    files = (directory / "adult" / f"adult-{part}.csv" for part in ("train", "test"))
    train, test = (numpy.array([line.split(", ") for line in file.read_text().splitlines() if line]) for file in files)
    train = train[numpy.argsort(train[:, OCCUPATION], kind="stable")]
    numbers = train[:, NUMBERS].astype(float)

    def encode(rows: numpy.ndarray) -> Rows:
        scaled = (rows[:, NUMBERS].astype(float) - numbers.mean(axis=0)) / numbers.std(axis=0)
        one_hot = [rows[:, [column]] == numpy.unique(train[:, column]) for column in CATEGORIES]
        return numpy.hstack([scaled, *one_hot, numpy.ones((len(rows), 1))]), numpy.char.startswith(rows[:, INCOME], ">")

    return encode(train), encode(test)


def read_model(path: pathlib.Path) -> tuple[bytes, numpy.ndarray]:
    """The header and the values of a safetensors file."""
    content = path.read_bytes()
    start = 8 + int.from_bytes(content[:8], "little")
    return content[:start], numpy.frombuffer(content[start:], "<f4").astype(float)


def local_training(weights: numpy.ndarray, rows: Rows, config: dict[str, Any]) -> numpy.ndarray:
    """The weights after minibatch SGD on one device."""
    x, y = rows
    for first in [*range(0, len(y), config["batch_size"])] * config["local_epochs"]:
        batch = slice(first, first + config["batch_size"])
        errors = 1 / (1 + numpy.exp(-x[batch] @ weights)) - y[batch]
        weights = weights - config["learning_rate"] * x[batch].T @ errors / config["batch_size"]
    return weights


def train_all_online(weights: numpy.ndarray, shards: list[Rows], rounds: int) -> numpy.ndarray:
    for _ in range(rounds):
        weights = numpy.average([local_training(weights, rows, TRAINING) for rows in shards], axis=0, weights=[len(y) for _, y in shards])
    return weights


def perform(files: dict[str, str], rows: Rows) -> int:
    """Does a task, and returns its round."""
    task = json.loads(pathlib.Path(files["FED_TASK"]).read_text())
    header, weights = read_model(pathlib.Path(files["FED_MODEL"]))
    if task["kind"] == "train":
        pathlib.Path(files["FED_UPDATE"]).write_bytes(header + local_training(weights, rows, task["config"]).astype("<f4").tobytes())
    pathlib.Path(files["FED_RESULT"]).write_text(json.dumps({"num_samples": len(rows[1])}))
    return task["round"]


class Fleet:
    """The devices of one workload, which are switched on and off."""

    def __init__(self, fed: Federation, workload: str, shards: list[Rows]) -> None:
        self.fed, self.workload, self.shards = fed, workload, shards
        self.online: dict[int, subprocess.Popen] = {}
        self.tasks = selectors.DefaultSelector()
        self.random = random.Random(1)

    def switch_on(self, count: int) -> None:
        for device in self.random.sample(sorted(set(range(len(self.shards))) - set(self.online)), count):
            self.online[device] = subprocess.Popen(
                [FED, "island", "run", "--host-id", f"island-{device + 1}", "--accept", self.workload, "--only", self.workload, "--worker", "-",
                 "--state-dir", self.fed.work / self.workload / str(device), "--heartbeat", "1"],
                env=self.fed.cluster.environment(f"island_{device + 1}"), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL, bufsize=0)
            self.tasks.register(self.online[device].stdout, selectors.EVENT_READ, device)

    def kill(self, count: int) -> None:
        for device in self.random.sample(sorted(self.online), count):
            with self.online.pop(device) as process:
                self.tasks.unregister(process.stdout)
                process.kill()

    def serve(self) -> int:
        """Trains for the devices that have a task; returns the newest round of these tasks, or 0."""
        newest = 0
        for key, _ in self.tasks.select(0.2):
            process = self.online[key.data]
            line = process.stdout.readline()
            if not line:
                raise RuntimeError(f"fed of device {key.data + 1} ended with status {process.wait()}")
            files = json.loads(line)
            if files["fed"] == "task":
                newest = max(newest, perform(files, self.shards[key.data]))
                process.stdin.write(b'{"fed": "done"}\n')
        return newest


def train(fed: Federation, shards: list[Rows], online: int, rounds: int, **config: Any) -> tuple[numpy.ndarray, str]:
    """The weights after a session with so many devices online, and its numbers in words."""
    workload = fed.workload(shards[0][0].shape[1])
    name = fed.value("SELECT name FROM federated.workloads WHERE id = %s", workload)
    (fed.work / name).mkdir()
    session = fed.value("SELECT federated_start_session('devices', %s, %s, %s)", workload, rounds,
                        json.dumps({**TRAINING, "intermittent": True, "heartbeat_timeout": 3, "min_participants": online, **config}))
    fleet, current, changing = Fleet(fed, name, shards), 0, online // 4
    try:
        fleet.switch_on(online)
        while fed.value("SELECT finished_at IS NULL FROM federated.sessions WHERE id = %s", session):
            if (newest := fleet.serve()) > current:
                current = newest
                fleet.kill(changing)
                fleet.switch_on(changing)
    finally:
        fleet.kill(len(fleet.online))
    document = fed.value("SELECT federated_session(%s)", session)
    if (document["status"], document["current_round"]) != ("completed", rounds):
        raise RuntimeError(f"the session is {document['status']} in round {document['current_round']}: {document['reason']}")
    path = fed.work / "trained.safetensors"
    path.write_bytes(fed.value("SELECT federated_export_model(%s)", workload))
    updates = [participant["rounds_completed"] for participant in document["participants"]]
    lost = fed.value("SELECT count(*) FROM federated.events WHERE session_id = %s AND kind = 'participant_dropped'", session)
    return read_model(path)[1], f"{sum(updates)} updates of {numpy.count_nonzero(updates)} devices, {lost} tasks lost"


def fed_memory(fed: Federation, parameters: int) -> str:
    """The peak memory of an Island over one round, without its trainer. Private memory is sampled every 20 ms."""
    session = fed.start(fed.workload(parameters), 1)
    trainer = """cp "$FED_MODEL" "$FED_UPDATE"; echo '{"num_samples": 1}' >"$FED_RESULT\""""
    command = [FED, "island", "run", "--host-id", "island-1", "--train", trainer, "--state-dir", fed.work / f"memory-{parameters}"]
    with running(command, env=fed.cluster.environment("island_1")) as (island,):
        private = []

        def is_complete() -> bool:
            private.append(anonymous_bytes(island.pid))
            return fed.value("SELECT status = 'completed' FROM federated.sessions WHERE id = %s", session)

        wait_for(is_complete, "the session's end")
        resident = int(pathlib.Path(f"/proc/{island.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) * 1024
    return f"peak memory of fed with {parameters:,} parameters: {max(private) / 1e6:.1f} MB private, {resident / 1e6:.1f} MB with mapped files"


def run(bench: Bench, report: Report) -> None:
    devices, online, rounds = bench.size((200, 20, 50), (12, 4, 4))
    (x, y), (test_x, test_y) = read_adult(bench.data)
    shards = [(x[rows], y[rows]) for rows in numpy.array_split(numpy.arange(len(y)), devices)]
    sessions = {"open rounds": {"min_updates": online // 2, "grace": 0.5}, "buffered rounds": {"buffer_size": online // 2}}

    def accuracy(weights: numpy.ndarray) -> float:
        return 100 * numpy.mean((test_x @ weights > 0) == test_y)

    # Federation.workload() imports the same initial weights.
    baseline = accuracy(train_all_online(read_model(model_file(bench.work / "base.safetensors", x.shape[1]))[1], shards, rounds))
    report.note(f"all online: accuracy {baseline:.2f} %; always the majority class: {100 * (1 - test_y.mean()):.2f} %")
    with Cluster(bench.work / "devices", fsync="off") as cluster:
        fed = Federation(cluster, cluster.directory, devices)
        for label, config in sessions.items():
            weights, numbers = train(fed, shards, online, rounds, **config)
            report.ratio(f"accuracy of {label}, in percent", accuracy(weights), round(baseline - 2, 2))
            report.note(f"{label}: {numbers}")
        for parameters in bench.size([1000, 1_000_000, 25_000_000], [1000]):
            report.note(fed_memory(fed, parameters))
