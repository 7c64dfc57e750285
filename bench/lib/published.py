"""Stores the tables of a run, merges them into bench/published, and writes them into the benchmark pages.

Each row records its machine, so a long benchmark can be completed or repeated one row at a time.
"""

import argparse
import json
import os
import platform
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

BENCH = Path(__file__).resolve().parents[1]
BLOCK = re.compile(r"(<!-- table (\S+) -->\n).*?(<!-- end -->)", re.DOTALL)
# The letters of bench/README.md, with a part of each processor's name and its newest instructions. All have two cores.
MACHINES = {"A": ("EPYC", "avx512f"), "B": ("EPYC", "avx2"), "C": ("@ 2.00GHz", "avx512f"), "D": ("Xeon", "amx_bf16")}
Table = dict[str, Any]


def machine() -> str:
    """Return this machine's letter, or describe a machine that the index lacks."""
    info, cores = Path("/proc/cpuinfo").read_text(), len(os.sched_getaffinity(0))
    model = found[1] if (found := re.search(r"^model name\s*: (.*)", info, re.MULTILINE)) else platform.machine()
    newest = next((flag for flag in ("amx_bf16", "avx512f", "avx2") if flag in info.split()), None)
    for letter, (name, instructions) in MACHINES.items():
        if name in model and instructions == newest and cores == 2:
            return letter
    return f"{model}, {cores} cores"


def save(file: Path, table: Table) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    rows = ",\n".join(f"  {json.dumps(row, ensure_ascii=False)}" for row in table["rows"])
    file.write_text(f'{{"head": {json.dumps(table["head"], ensure_ascii=False)}, "rows": [\n{rows}\n]}}\n')


def record(results: Path, name: str, head: Sequence[str], rows: Iterable[Sequence[object]], gpu: str = "") -> str:
    """Store a table among a run's results, and return it as Markdown. The first cell identifies a row."""
    hardware = f"{gpu} with {machine()}" if gpu else machine()
    table = {"head": list(head), "rows": [{"cells": list(map(str, row)), "machine": hardware} for row in rows]}
    save(results / "tables" / f"{name}.json", table)
    return markdown(table)


def show(results: Path, title: str, ways: Mapping[str, Mapping[str, float]]) -> None:
    """Print a table with a row for each way, and store it among the results."""
    names = list({name: None for figures in ways.values() for name in figures})
    rows = [[way, *(f"{own[name]:.3g}" if name in own else "" for name in names)] for way, own in ways.items()]
    print(f"### {title}\n\n{record(results, title, ['', *names], rows)}\n", flush=True)


def merged(old: Table, new: Table) -> Table:
    """Replace the rows that were measured again, and keep the others unless the columns have changed."""
    rows = old["rows"] + new["rows"] if old["head"] == new["head"] else new["rows"]
    return {**new, "rows": list({row["cells"][0]: row for row in rows}.values())}


def markdown(table: Table) -> str:
    machines = sorted({row["machine"] for row in table["rows"]})
    head, rows = table["head"], [row["cells"] for row in table["rows"]]
    if len(machines) > 1:
        head = [*head, "machine"]
        rows = [[*row["cells"], row["machine"]] for row in table["rows"]]
    lines = [f"| {' | '.join(cells)} |" for cells in (head, *rows)]
    names = "; ".join(f"machine {name}" if name in MACHINES else name for name in machines)
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:], "", f"Measured on: {names}."])


def filled(block: re.Match[str]) -> str:
    table = json.loads((BENCH / "published" / f"{block[2]}.json").read_text())
    return f"{block[1]}\n{markdown(table)}\n\n{block[3]}"


def main() -> int:
    parser = argparse.ArgumentParser("bench/publish", description=__doc__)
    parser.add_argument("files", nargs="*", type=Path, metavar="TABLE", help="a file in the folder tables of a run")
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a page is out of date")
    given = parser.parse_args()
    for file in [] if given.check else given.files:
        table, target = json.loads(file.read_text()), BENCH / "published" / file.name
        save(target, merged(json.loads(target.read_text()), table) if target.exists() else table)
    for page in BENCH.glob("*.md"):
        if (text := BLOCK.sub(filled, page.read_text())) == page.read_text():
            continue
        if given.check:
            print(f"bench/{page.name} differs from bench/published; run bench/publish", file=sys.stderr)
            return 1
        page.write_text(text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
