"""The first download of a base model and of a version, with nginx's cache empty, beside curl through the same nginx.
Also the peak memory of fed and of a backend while a small and a large base are transferred.

The time of `fed base download` includes its start, the file's SHA-256 and fsync. curl neither verifies nor syncs.
"""

import hashlib
import json
import pathlib
import shutil

import numpy

from benchmarks.distribute import AT_ONCE, ROUND_TRIP, Command, at_once, curl, on_loopback
from lib.cluster import Cluster
from lib.federation import FED, Federation, model_file, random_file
from lib.main import Bench
from lib.memory import Watch, children
from lib.programs import running
from lib.published import record
from lib.relay import relay
from lib.report import Report, table
from lib.site import Site

# Bits per second, and the aim for each.
LINKS = {"200 Mbit/s": (200e6, 0.9), "1 Gbit/s": (1e9, 0.8)}
MOST_GROWTH = 1.2
CHUNK = 1_000_000


def generate(folder: pathlib.Path, files: int, megabytes: int) -> dict[str, str]:
    """Write files of random bytes, and return the SHA-256 of each by its name."""
    rng = numpy.random.default_rng(3)
    digests = {}
    for number in range(files):
        name, digest = f"model-{number}.safetensors", hashlib.sha256()
        with open(folder / name, "wb") as file:
            for _ in range(megabytes // files):
                chunk = rng.bytes(CHUNK)
                file.write(chunk)
                digest.update(chunk)
        digests[name] = digest.hexdigest()
    return digests


def as_creator(site: Site, port: int, *arguments: object) -> Command:
    connection = ["--url", f"https://127.0.0.1:{port}", "--ca-file", site.ca_file]
    return [FED, *arguments, *connection, "--token-file", site.token_of("alice", "creator")]


def record_base(site: Site, files: int, megabytes: int) -> None:
    """Generate a base in site.files, and create the workload "base", which records it."""
    adapter = model_file(site.fed.work / "adapter.safetensors", 1)
    at_once([as_creator(site, site.port, "model", "import", "base", adapter, "--create")])
    training = {"recipe": "chat", "base": {"name": "generated", "files": generate(site.files, files, megabytes)}}
    site.fed.admin.execute("SELECT federated_set_training(federated_find_workload('base'), %s)", [json.dumps(training)])


def over_links(bench: Bench, report: Report, site: Site) -> None:
    megabytes, repeats, rows = bench.size(700, 36), bench.size(3, 1), []
    record_base(site, 1, megabytes)
    at_once([as_creator(site, site.port, "base", "upload", "base", site.files)])
    site.fed.admin.execute("CHECKPOINT")
    folder = site.fed.work / "received"

    def download(command: Command) -> float:
        site.empty_cache()
        folder.mkdir()
        seconds = at_once([command])
        shutil.rmtree(folder)
        return seconds

    for link, (bits_per_second, aim) in LINKS.items():
        with relay(site.port, bits_per_second, ROUND_TRIP) as port:
            commands = {"curl": curl(site, port, "model-0.safetensors", "--output", folder / "model"),
                        "fed": as_creator(site, port, "base", "download", "base", folder)}
            taken = [[download(command) for command in commands.values()] for _ in range(repeats)]
        plain, ours = (report.figure(f"{link}, a base of {megabytes} MB, {program}", seconds, megabytes / 1e3)
                       for program, seconds in zip(commands, zip(*taken)))
        report.ratio(f"{link}, a base, empty cache, over curl", plain / ours, aim)
        rows.append([link, f"{ours:.1f}", f"{plain:.1f}", f"{plain / ours:.2f}"])
    record(bench.results, "first-download", [f"a base of {megabytes} MB", "fed, s", "curl, s", "ratio"], rows)


def peaks_of(command: Command, cluster: Cluster) -> tuple[int, int]:
    """Run a command, and return the peak bytes of its process and of the largest server process."""
    postmaster = cluster.postmaster()
    with running(command) as (program,), Watch(lambda: [program.pid, *children(postmaster)], 0.005) as watch:
        if program.wait():
            raise RuntimeError(f"{command} failed")
    return watch.peaks.pop(program.pid), max(watch.peaks.values())


def memory(bench: Bench, megabytes: int) -> dict[str, int]:
    """Measure on a new server, so that no backend has memory from another size."""
    with Cluster(bench.work / f"base-{megabytes}", shared_buffers="128MB") as cluster:
        with Site(Federation(cluster, bench.work, 0)) as site:
            record_base(site, 2, megabytes)
            upload = peaks_of(as_creator(site, site.port, "base", "upload", "base", site.files), cluster)
            shutil.rmtree(site.files)
            folder = site.directory / "received"
            download = peaks_of(as_creator(site, site.port, "base", "download", "base", folder), cluster)
        shutil.rmtree(site.directory)
    return {"fed, upload": upload[0], "fed, download": download[0], "a backend": max(upload[1], download[1])}


def run(bench: Bench, report: Report) -> None:
    values = bench.size(25_000_000, 600_000)
    with Cluster(bench.work / "first-download", shared_buffers=bench.size("1GB", "128MB")) as cluster:
        fed = Federation(cluster, bench.work, AT_ONCE)
        cluster.touch_buffers(fed.admin)
        with Site(fed) as site:
            workload = fed.workload(values)
            random_file(site.files / "model", values)
            on_loopback(report, site, workload, 4 * values, bench.size(9, 1), counts=(1,))
            over_links(bench, report, site)
            report.note(f"The API server is {site.version()}. {cluster.shown_settings(fed.admin)}")
        shutil.rmtree(site.directory)

    sizes = bench.size((500, 5000), (8, 16))
    small, large = (memory(bench, megabytes) for megabytes in sizes)
    rows = [[name, f"{small[name] / 1e6:.1f}", f"{large[name] / 1e6:.1f}", f"{large[name] / small[name]:.2f}"]
            for name in small]
    head = ["process", *(f"base of {size} MB" for size in sizes), "growth"]
    report.note(f"Peak RssAnon in MB:\n\n{table(head, rows)}")
    for name in small:
        report.ratio(f"memory of {name}, small base over large", small[name] / large[name], round(1 / MOST_GROWTH, 3))
