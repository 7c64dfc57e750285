"""Models and updates between Islands and the coordinator, on loopback and over a link of 200 Mbit/s with a round trip of 100 ms: against curl through the same nginx, and against Flower.

An Island also verifies what it downloads by SHA-256, and the coordinator validates an upload and stores it durably.
curl does neither. Each Island has a link of its own (lib/relay.py).
"""

import contextlib
import functools
import hashlib
import pathlib
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator

from benchmarks import fedavg_stored
from lib.cluster import Cluster
from lib.federation import FED, Federation, random_file
from lib.flower_deployment import Deployment
from lib.flower_round import CLIENTS
from lib.main import Bench
from lib.native import BUILD
from lib.programs import running, wait_for
from lib.relay import relay
from lib.report import Report
from lib.site import Site
from lib.timing import in_turns

BITS_PER_SECOND, ROUND_TRIP = 200e6, 0.1
AT_ONCE = 8
# For so many downloads at once on loopback, the aims with a full and with an empty cache.
LOOPBACK_AIMS = {1: (0.6, 0.4), AT_ONCE: (0.8, 0.6)}
# Doubles the weights. An Island would not download an unchanged model again.
TRAINER = """cp "$FED_MODEL" "$FED_UPDATE" && echo '{"num_samples": 100, "update": "delta"}' >"$FED_RESULT" """

Command = list[object]


def link_to(target: object) -> contextlib.AbstractContextManager[int]:
    return relay(target, BITS_PER_SECOND, ROUND_TRIP)


def curl(site: Site, port: int, name: str, *options: object) -> Command:
    """Prints its seconds. It is faster with HTTP/1.1 than with HTTP/2."""
    return ["curl", "--silent", "--show-error", "--fail", "--http1.1", "--noproxy", "*", "--cacert", site.ca_file, "--header", "Expect:",
            "--write-out", "%{time_total}", *options, f"https://127.0.0.1:{port}/files/{name}"]


def over_https(site: Site, port: int, island: int) -> Command:
    return [BUILD / "island", "https", f"https://127.0.0.1:{port}", site.ca_file, site.token_file(island)]


def printed_seconds(command: Command) -> float:
    return float(subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE).stdout)


def at_once(commands: list[Command]) -> float:
    """Seconds until all have ended."""
    began = time.perf_counter()
    with running(*commands) as programs:
        if any(program.wait() for program in programs):
            raise RuntimeError(f"{commands[0]} failed")
        return time.perf_counter() - began


@contextlib.contextmanager
def open_round(fed: Federation, workload: int, islands: int) -> Iterator[tuple[int, int]]:
    """The ids of a round that the first so many Islands take part in, and of its model."""
    session = fed.start(workload, islands)
    round_id = fed.wait_for_round(session, 1)
    yield round_id, fed.value("SELECT base_version_id FROM federated.rounds WHERE id = %s", round_id)
    fed.discard(session)


def on_loopback(report: Report, site: Site, workload: int, size: int, repeats: int,
                counts: tuple[int, ...] = (1, AT_ONCE)) -> None:
    """Into files in memory, if there is room, so that the disk is not measured."""
    memory = "/dev/shm" if shutil.disk_usage("/dev/shm").free > 2 * AT_ONCE * size else site.fed.work
    with open_round(site.fed, workload, AT_ONCE) as (_, version), tempfile.TemporaryDirectory(dir=memory) as name:
        folder = pathlib.Path(name)

        def download(commands: list[Command], cached: bool = True) -> float:
            for file in folder.iterdir():
                file.unlink()
            if not cached:
                site.empty_cache()
            return at_once(commands)

        model = (site.files / "model").read_bytes()
        report.figure("SHA-256 of the model by libcrypto, on one core", in_turns({"": lambda: hashlib.sha256(model)}, repeats)[""], size / 1e9)
        for n in counts:
            warm_aim, cold_aim = LOOPBACK_AIMS[n]
            ours = [[*over_https(site, site.port, i), "download", version, folder / str(i)] for i in range(1, n + 1)]
            static = [curl(site, site.port, "model", "--output", folder / str(i)) for i in range(n)]
            taken = in_turns({
                f"loopback, {n} at once, curl": functools.partial(download, static),
                f"loopback, {n} at once, empty cache": functools.partial(download, ours, cached=False),
                f"loopback, {n} at once, cached": functools.partial(download, ours),
            }, repeats)
            plain, cold, warm = (report.figure(label, seconds, n * size / 1e9) for label, seconds in taken.items())
            report.ratio(f"loopback, {n} at once, cached, over curl", plain / warm, warm_aim)
            report.ratio(f"loopback, {n} at once, empty cache, over curl", plain / cold, cold_aim)


def over_the_link(report: Report, site: Site, workload: int, size: int, repeats: int) -> None:
    fed, update, target = site.fed, site.files / "model", site.fed.work / "received"
    taken: dict[tuple[str, str], list[float]] = {}
    with link_to(site.port) as port, link_to(fed.cluster.directory / "socket" / ".s.PGSQL.5432") as database_port:
        islands = {"HTTPS": over_https(site, port, 1),
                   "database protocol": [BUILD / "island", "dsn", f"host=127.0.0.1 port={database_port} user=island_2 dbname=postgres"]}
        for _ in range(repeats):
            # A third Island sends nothing, so no aggregation runs meanwhile.
            with open_round(fed, workload, 3) as (round_id, version):
                commands = {("download", "curl"): curl(site, port, "model", "--output", target),
                            **{("download", way): [*island, "download", version, target] for way, island in islands.items()},
                            ("upload", "curl"): curl(site, port, "update", "--upload-file", update),
                            **{("upload", way): [*island, "upload", round_id, update] for way, island in islands.items()}}
                site.empty_cache()
                for key, command in commands.items():
                    target.unlink(missing_ok=True)
                    taken.setdefault(key, []).append(printed_seconds(command))
    seconds = {key: report.figure(f"link, {', '.join(key)}", samples, size / 1e9) for key, samples in taken.items()}
    for direction, way in seconds:
        if way != "curl":
            report.ratio(f"link, {direction}, {way}, over curl", seconds[direction, "curl"] / seconds[direction, way], 0.85)


@contextlib.contextmanager
def real_islands(site: Site, workload: int, ports: list[int], trainer: str) -> Iterator[pathlib.Path]:
    """One `fed island run` for each port, with default options, all of them waiting for a task; their working directory."""
    fed = site.fed
    with tempfile.TemporaryDirectory(dir=fed.work) as name:
        commands = [[FED, "island", "run", "--host-id", f"island-{i}", "--train", trainer, "--accept", f"{workload}:100",
                     "--url", f"https://127.0.0.1:{port}", "--ca-file", site.ca_file, "--token-file", site.token_file(i)]
                    for i, port in enumerate(ports, 1)]
        with running(*commands, cwd=name):
            wait_for(lambda: fed.value("SELECT count(*) FROM federated.consents WHERE workload_id = %s", workload) == len(ports),
                     "the Islands")
            yield pathlib.Path(name)


def whole_round(report: Report, site: Site, bench: Bench, values: int) -> None:
    fed, rounds = site.fed, bench.size(4, 1)
    workload = fed.workload(values)
    with contextlib.ExitStack() as stack:
        stack.enter_context(real_islands(site, workload, [stack.enter_context(link_to(site.port)) for _ in range(CLIENTS)], TRAINER))
        session = fed.start(workload, CLIENTS, rounds + 1)
        fed.wait_for_round(session, rounds + 1)
    fed.discard(session)
    # As for Flower: the mean, with the time between rounds.
    ours = report.figure("link, a round of 3 Islands", [fed.value(
        "SELECT extract(epoch FROM max(opened_at) - min(opened_at))::float8 FROM federated.rounds WHERE session_id = %s", session) / rounds])
    if not bench.quick:  # starting Flower takes longer than all the rest, and the benchmark `round` does it
        with Deployment(bench.work / "distant-flower", link_to) as flower:
            theirs = report.figure("link, a round of 3 SuperNodes", [flower.seconds(rounds, values) / rounds])
        report.ratio("link, a round over Flower's", theirs / ours, 1)


def adapter(report: Report, site: Site, islands: int, values: int, repeats: int) -> None:
    """Until the last Island's trainer has started. Each repeat is a new version, so the cache starts empty."""
    fed = site.fed

    def distribute() -> float:
        workload = fed.workload(values)
        with real_islands(site, workload, [site.port] * islands, 'touch "$FED_MODEL.started"; exec sleep 600') as folder:
            session = fed.start(workload, islands)
            wait_for(lambda: len(list(folder.rglob("*.started"))) == islands, "the trainers")
            last = max(file.stat().st_mtime for file in folder.rglob("*.started"))
        fed.discard(session)
        return float(last - fed.value("SELECT extract(epoch FROM opened_at)::float8 FROM federated.rounds WHERE session_id = %s", session))

    seconds = report.figure(f"loopback, {islands} Islands have an adapter", [distribute() for _ in range(repeats)])
    report.ratio(f"5 s over the time until {islands} Islands have an adapter", 5 / seconds, 1)


def run(bench: Bench, report: Report, short: bool = False) -> None:
    """Measure all rows, or if short, only downloads on loopback and the round."""
    values, islands = bench.size(25_000_000, 600_000), AT_ONCE if short else bench.size(100, AT_ONCE)
    with Cluster(bench.work / "distribute", shared_buffers=bench.size("1GB", "128MB")) as cluster:
        fed = Federation(cluster, bench.work, islands)
        cluster.touch_buffers(fed.admin)
        workload = fed.workload(values)
        with Site(fed) as site:
            random_file(site.files / "model", values)
            on_loopback(report, site, workload, 4 * values, bench.size(9, 1))
            if not short:
                over_the_link(report, site, workload, 4 * values, bench.size(2, 1))
            whole_round(report, site, bench, values)
            if not short:
                adapter(report, site, islands, bench.size(1_250_000, 300_000), bench.size(2, 1))
            report.note(f"The API server is {site.version()}. The database protocol runs without TLS. {cluster.shown_settings(fed.admin)}")
    if not bench.quick and not short:  # it has a quick form of its own
        fedavg_stored.run(bench, report, repeats=3)
