"""Prints each result when it arrives, and records the tables of all results in a folder."""

import json
from pathlib import Path
from typing import NamedTuple

from lib.published import record
from quality.stored import store

TRAINING, SERVING, PRIVATE = "gpu-training", "gpu-serving", "gpu-private"
HEADS = {
    TRAINING: ["base, rows and trainer", "tokens a second, first round", "tokens a second", "loss", "peak GPU memory, GB", "cuDNN's attention"],
    SERVING: ["server", "generated tokens a second", "tokens an answer", "median latency, ms", "GPU memory, GB"],
    PRIVATE: ["recipe and base", "first step, seconds", "later step, seconds", "peak GPU memory, GB"],
}


class Result(NamedTuple):
    table: str
    cells: list[str]


class Tables:
    """Keeps the rows of earlier runs in the same folder, unless they are measured again."""

    def __init__(self, results: Path, is_quick: bool, gpu: str) -> None:
        self.results, self.gpu = results, gpu
        self.file = results / ("gpu-quick.json" if is_quick else "gpu.json")
        self.rows: dict[str, dict[str, list[str]]] = json.loads(self.file.read_text()) if self.file.exists() else {}

    def add(self, result: Result) -> None:
        name, *figures = result.cells
        named = [f"{head}: {figure}" for head, figure in zip(HEADS[result.table][1:], figures, strict=True) if figure]
        print(name, *named, sep=" | ", flush=True)
        self.rows.setdefault(result.table, {})[name] = result.cells
        store(self.file, self.rows)
        self.record(result.table)

    def record(self, table: str) -> str:
        return record(self.results, table, HEADS[table], sorted(self.rows[table].values()), self.gpu)

    def show(self) -> None:
        for table in self.rows:
            print(f"\n{self.record(table)}")
