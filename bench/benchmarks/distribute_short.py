"""The rows of `distribute` that depend on nginx's cache: downloads on loopback against curl, and a round over the long link against Flower."""

from benchmarks import distribute
from lib.main import Bench
from lib.report import Report


def run(bench: Bench, report: Report) -> None:
    distribute.run(bench, report, short=True)
