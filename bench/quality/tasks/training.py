"""Trains a declared task with a real coordinator and a process of fed join for each site."""

import csv
import json
import os
import re
import shutil
import ssl
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import psutil
from federated._client.session import Session
from federated._commands import run as fed
from federated._local.fed_serve import http, tokens
from federated._local.fed_serve.network import free_port
from federated._local.fed_simulate.consortium import Consortium
from federated._workload.declaration import OPTIONS

from quality.stored import log
from quality.tasks.data import SEED, Row, Task

TREE = Path(__file__).resolve().parents[3]
WORKLOAD = "task"


def write_site(file: Path, task: Task, rows: list[Row]) -> str:
    with file.open("w", newline="", encoding="utf-8") as out:
        writer = csv.DictWriter(out, [task.group, *task.declaration.columns], extrasaction="ignore")
        writer.writeheader()
        writer.writerows(rows)
    return str(file)


def post_readme_request(stack: ExitStack, consortium: Consortium) -> Session:
    """Send the body of the README's request through nginx, and PostgREST or else the tests' stand-in for it."""
    coordinator, port = consortium.coordinator, free_port()
    if not http.find("postgrest"):
        programs = shutil.copytree(TREE / "test/http", coordinator.folder / "stand-in")
        stack.callback(shutil.rmtree, programs)
        (programs / "postgrest").symlink_to("postgrest-standin")
        os.environ["PATH"] += f":{programs}"
    stack.enter_context(http.serving(coordinator, coordinator.tls, "127.0.0.1", port))
    (body,) = re.findall(r"federated/sessions\".*? -d '(.*?)'", (TREE / "README.md").read_text(), re.DOTALL)
    headers = {"Authorization": f"Bearer {tokens.lasting_token(coordinator)}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"https://127.0.0.1:{port}/api/v1/federated/sessions", body.encode(), headers)
    tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=coordinator.tls / "ca.pem"))
    with urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(request) as response:
        return Session(consortium.creator.coordinator, json.load(response)["id"])


def measure_sites(consortium: Consortium, measure: Callable[[psutil.Process], float]) -> Iterator[float]:
    """Measure each process of the sites, except a short-lived one that has ended since it was listed."""
    for site in (psutil.Process(process.pid) for process in consortium.sites.values()):
        for process in (site, *site.children(recursive=True)):
            with suppress(psutil.NoSuchProcess, FileNotFoundError, ProcessLookupError):
                yield measure(process)


def cpu_seconds(consortium: Consortium) -> float:
    return sum(measure_sites(consortium, lambda process: sum(process.cpu_times()[:2])))


def peak_resident(process: psutil.Process) -> int:
    peak = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    return 1024 * int(peak[1]) if peak else 0


def peak_bytes(consortium: Consortium) -> float:
    """Return the largest resident size that any process of a site has had."""
    return max(measure_sites(consortium, peak_resident))


def has_passed(run: Session, number: int) -> bool:
    (row,) = run.coordinator.rows("sessions", id=run.id)
    return bool(row["current_round"] > number or row["status"] in ("completed", "failed", "cancelled"))


def join_unattended(stack: ExitStack, consortium: Consortium, task: Task, base: str) -> None:
    options = {name: getattr(task.declaration, name) for name in (*OPTIONS, "max_length") if name != "schema"}
    consortium.server.create(WORKLOAD, "chat", base=base, group=task.group, upload_base=False, **options)
    files = {site: [write_site(consortium.folder / f"{site}.csv", task, rows)] for site, rows in task.sites.items()}
    consortium.join({site: [*file, "--redact=no"] for site, file in files.items()}, fed)


def train(
    task: Task,
    base: str,
    config: Mapping[str, Any] | None,
    export: Path,
    join: Callable[[ExitStack, Consortium, Task, str], None] = join_unattended,
    weights: Path | None = None,
) -> dict[str, Any]:
    """Run a session, export its result, and return its document. Without a config, send the README's request."""
    with ExitStack() as stack:
        consortium = Consortium(stack, WORKLOAD)
        join(stack, consortium, task, base)
        before = cpu_seconds(consortium)
        if config is None:
            run = post_readme_request(stack, consortium)
        else:
            settings = {"seed": SEED, **config}
            run = consortium.start(settings.pop("rounds"), settings)
        for number in range(1, run.document["total_rounds"] + 1):
            consortium.wait_until(partial(has_passed, run, number))
            log(f"round {number}, after {cpu_seconds(consortium) - before:,.0f} CPU seconds")
        cost = {"CPU seconds": cpu_seconds(consortium) - before, "peak bytes": peak_bytes(consortium)}
        consortium.follow(run)
        # The session chooses this version, and the test rows choose nothing.
        run.best().save(export, format="merged")
        if weights:
            run.best().save(weights)
        return {**cost, "session": run.document}
