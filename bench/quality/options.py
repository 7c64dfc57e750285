"""Parses the options that bench/run gives to every benchmark of a recipe."""

import argparse
import signal
import sys
from pathlib import Path


def common_parser(description: str | None, needs_data: bool = True) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    if needs_data:
        parser.add_argument("--data", type=Path, required=True)
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--quick", action="store_true")
    return parser


def start_run(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Return the options, create the folder for results, and let SIGTERM stop the benchmark's servers."""
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    given.results.mkdir(parents=True, exist_ok=True)
    return given
