"""Runs with_flower.py and with_federated.py alternately and compares them: python compare.py --rounds 10 --turns 3"""

import argparse
import contextlib
import math
import os
import re
import runpy
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import tokenize
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import psutil

FOLDER = Path(__file__).parent
WAYS = {"Flower": "with_flower.py", "federated": "with_federated.py"}
# What each prints when a round begins or has ended. Flower's first round has the start of its nodes in it.
ROUND = re.compile(r"\[ROUND (?!1/)\d+/|^round +(?!1 )[1-9]")
# Nothing is reported to anybody, and Ray, which runs Flower's nodes, listens on the loopback interface only.
OFFLINE = {
    "FLWR_TELEMETRY_ENABLED": "0",
    "FLWR_DISABLE_UPDATE_CHECK": "1",
    "RAY_USAGE_STATS_ENABLED": "0",
    "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",
    # Otherwise nodes would wait for every other program of the machine.
    "RAY_worker_niceness": "0",
}
# Counts what fed sends and receives, for FEDERATED_FED.
TRACED_FED = """#!/bin/sh
exec strace -f -qq -e trace=sendto,recvfrom -e signal=none -o "{folder}/trace.$$" "{fed}" "$@"
"""


@dataclass
class Turn:
    """One run of a script."""

    accuracy: float
    seconds: float
    round_seconds: float
    cpu_seconds: float
    server_mb: float
    all_mb: float


def megabytes(processes: Iterable[psutil.Process]) -> float:
    """Memory in use, where what several share counts once."""
    total = 0
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            total += process.memory_full_info().pss
    return total / 1e6


def used(processes: Iterable[psutil.Process]) -> dict[int, float]:
    """Seconds of processor time by process."""
    found = {}
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            times = process.cpu_times()
            found[process.pid] = times.user + times.system
    return found


def is_postgres(process: psutil.Process) -> bool:
    try:
        return process.name() == "postgres"
    except psutil.NoSuchProcess:
        return False


class Scales(threading.Thread):
    """Weighs a process and all that it started until it ends. Flower's server is a thread of the process itself."""

    def __init__(self, pid: int, server_is_postgres: bool) -> None:
        super().__init__(daemon=True)
        self.main = psutil.Process(pid)
        self.server_is_postgres = server_is_postgres
        self.server = self.all = 0.0
        self.cpu: dict[int, float] = {}

    def run(self) -> None:
        with contextlib.suppress(psutil.NoSuchProcess):
            while self.main.status() != psutil.STATUS_ZOMBIE:
                self.look([self.main, *self.main.children(recursive=True)])
                time.sleep(0.5)

    def look(self, everything: list[psutil.Process]) -> None:
        servers = filter(is_postgres, everything) if self.server_is_postgres else [self.main]
        self.server = max(self.server, megabytes(servers))
        self.all = max(self.all, megabytes(everything))
        self.cpu.update(used(everything))


def run(script: str, rounds: int, **env: str) -> Turn:
    began, times, said = time.monotonic(), [], []
    arguments = [__file__, "--flower", "--rounds"] if script == WAYS["Flower"] else [str(FOLDER / script)]
    command = [sys.executable, "-B", "-u", *arguments, str(rounds)]
    with subprocess.Popen(
        command, env={**os.environ, **OFFLINE, **env}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        scales = Scales(process.pid, server_is_postgres=script == WAYS["federated"])
        scales.start()
        assert process.stdout is not None
        for line in process.stdout:
            said.append(line)
            if ROUND.search(line):
                times.append(time.monotonic())
    found = re.search(r"^accuracy=(.*)", "".join(said), re.MULTILINE)
    if process.returncode != 0 or found is None:
        raise SystemExit(f"{script} failed:\n{''.join(said[-40:])}")
    scales.join()
    return Turn(
        accuracy=float(found[1]),
        seconds=time.monotonic() - began,
        round_seconds=(times[-1] - times[0]) / (len(times) - 1) if len(times) > 1 else math.nan,
        cpu_seconds=sum(scales.cpu.values()),
        server_mb=scales.server,
        all_mb=scales.all,
    )


def run_flower(rounds: int) -> None:
    """Without Ray's API server, which queries the metadata addresses of cloud providers even with OFFLINE."""
    sys.argv = [str(FOLDER / WAYS["Flower"]), str(rounds)]
    with mock.patch("ray._private.node.Node.start_api_server"):
        runpy.run_path(sys.argv[0], run_name="__main__")


def flower_bytes(rounds: int) -> None:
    """In a process of its own: the sizes of the messages between Flower's server and its nodes."""
    from flwr.common.serde import recorddict_to_proto
    from flwr.superlink.grid import InMemoryGrid

    sizes: list[int] = []

    def weighed(messages: Iterable[Any]) -> list[Any]:
        kept = list(messages)
        sizes.extend(recorddict_to_proto(m.content).ByteSize() for m in kept if m.has_content())
        return kept

    push, pull = InMemoryGrid.push_messages, InMemoryGrid.pull_messages
    InMemoryGrid.push_messages = lambda grid, messages: push(grid, weighed(messages))
    InMemoryGrid.pull_messages = lambda grid, ids: weighed(pull(grid, ids))
    run_flower(rounds)
    print(f"bytes={sum(sizes)}")


def moved(rounds: int) -> dict[str, float]:
    """Megabytes between server and nodes, in runs of their own."""
    command = [sys.executable, "-B", __file__, "--rounds", str(rounds), "--flower-bytes"]
    said = subprocess.run(command, env={**os.environ, **OFFLINE}, stdout=subprocess.PIPE, text=True, check=True).stdout
    from federated._util import program

    with tempfile.TemporaryDirectory() as folder:
        traced = Path(folder, "fed")
        traced.write_text(TRACED_FED.format(folder=folder, fed=program.path()))
        traced.chmod(0o755)
        run(WAYS["federated"], rounds, FEDERATED_FED=str(traced))
        calls = "".join(path.read_text() for path in Path(folder).glob("trace.*"))
    ours = sum(map(int, re.findall(r"^.*\) = (\d+)$", calls, re.MULTILINE)))
    return {"Flower": int(said.rpartition("bytes=")[2]) / 1e6, "federated": ours / 1e6}


def lines_of_code(script: str) -> int:
    """Lines that have something else than comments and docstrings."""
    with tokenize.open(FOLDER / script) as file:
        tokens = list(tokenize.generate_tokens(file.readline))
    skipped = {tokenize.COMMENT, tokenize.NL, tokenize.NEWLINE, tokenize.INDENT, tokenize.DEDENT, tokenize.ENDMARKER}
    return len({t.start[0] for t in tokens if t.type not in skipped and not t.string.startswith('"""')})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--turns", type=int, default=3, help="number of runs; the medians are shown")
    parser.add_argument("--bytes", action="store_true", help="also count the bytes transferred; needs strace")
    parser.add_argument("--flower-bytes", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--flower", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.flower:
        return run_flower(options.rounds)
    if options.flower_bytes:
        return flower_bytes(options.rounds)
    turns: dict[str, list[Turn]] = {way: [] for way in WAYS}
    for _ in range(options.turns):
        for way, script in WAYS.items():
            turns[way].append(run(script, options.rounds))

    def row(label: str, values: Iterable[object]) -> None:
        print(f"| {label} | {' | '.join(map(str, values))} |", flush=True)

    def medians(name: str, digits: int) -> list[str]:
        return [f"{statistics.median(getattr(turn, name) for turn in turns[way]):.{digits}f}" for way in WAYS]

    row("", WAYS)
    row("---", ["---"] * len(WAYS))
    row("accuracy", medians("accuracy", 4))
    row("wall time, seconds", medians("seconds", 1))
    row("seconds per round", medians("round_seconds", 2))
    row("processor time, seconds", medians("cpu_seconds", 1))
    row("memory of the server, MB", medians("server_mb", 0))
    row("memory of all processes, MB", medians("all_mb", 0))
    if options.bytes:
        row("traffic between server and nodes, MB", [f"{value:.2f}" for value in moved(options.rounds).values()])
    row("lines of code besides the client", map(lines_of_code, WAYS.values()))


if __name__ == "__main__":
    main()
