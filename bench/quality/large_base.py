"""Measures the recipe chat on a base of 1.7 billion parameters, beside the same base in float32 and beside TRL.

Each measurement runs in a process of its own, one at a time, because some need over 10 GB.
"""

import multiprocessing
import os
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

from lib.published import record
from quality import trainer
from quality.options import common_parser, start_run

BASE = "HuggingFaceTB/SmolLM2-1.7B-Instruct"
AVX2 = {"ONEDNN_MAX_CPU_ISA": "AVX2", "ATEN_CPU_CAPABILITY": "avx2", "MKL_ENABLE_INSTRUCTIONS": "AVX2"}
HEAD = ["work", "CPU seconds", "tokens per CPU second", "loss", "peak GB without mapped files"]
Setup = Callable[[], trainer.Epoch]


def our_step(is_held_in_16_bits: bool, folder: str, conversations: list[Any]) -> trainer.Epoch:
    limit = 0 if is_held_in_16_bits else sys.maxsize
    with patch.multiple("federated._bases.loading", LARGE_BASE=limit, has_native_bf16=lambda: False):
        return trainer.our_epoch(folder, conversations)


def installation(model: Path, training: dict[str, Any]) -> trainer.Epoch:
    from federated._site.model.install import write_model

    def install() -> dict[str, float]:
        write_model(model, model.with_name("merged"), None, training)
        return {}

    return install


def anonymous_memory() -> int:
    line = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("RssAnon:"))
    return 1024 * int(line.split()[1])


def measure(setup: Setup) -> dict[str, float]:
    """Time the work alone, but sample the memory during its setup too."""
    sys.stdout, samples = sys.stderr, [0]

    def sample() -> None:
        while True:
            samples.append(anonymous_memory())
            time.sleep(0.05)

    threading.Thread(target=sample, daemon=True).start()
    work, began = setup(), time.process_time()
    return {**work(), "seconds": time.process_time() - began, "memory": max(samples)}


def row_of(name: str, setup: Setup, tokens: int, variables: dict[str, str] | None = None) -> list[str]:
    with patch.dict(os.environ, variables or {}), ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        found = pool.submit(measure, setup).result()
    training = [f"{tokens / found['seconds']:.1f}", f"{found['loss']:.4f}"] if "loss" in found else ["", ""]
    row = [name, f"{found['seconds']:.1f}", *training, f"{found['memory'] / 1e9:.1f}"]
    print(*row, sep="\t", file=sys.stderr)
    return row


def main() -> None:
    from federated._island.models import adapt
    from federated.recipes import describe, new_training, recipe_of

    given = start_run(common_parser(__doc__))
    training = {**new_training("chat"), "base": describe(trainer.BASE if given.quick else BASE)}
    recipe: Any = recipe_of(training)
    tickets = trainer.data_sets(given.data, recipe)["short tickets"][: 2 if given.quick else trainer.BATCH_SIZE]
    inputs, tokens, rows = (str(recipe.folder), tickets), sum(map(recipe.example_length, tickets)), []
    for limit, variables in (("", {}), (", AVX2 alone", AVX2)):
        for held in ("bfloat16", "float32"):
            step = partial(our_step, held == "bfloat16", *inputs)
            rows.append(row_of(f"chat, held in {held}{limit}", step, tokens, variables))
    with tempfile.TemporaryDirectory() as folder:
        adapt(recipe.build()).save(model := Path(folder, "model.safetensors"))
        rows.append(row_of("installing", partial(installation, model, training), tokens))
    peers = [
        row_of(peer, partial(trainer.peer_epoch, trainer.PEERS[peer], *inputs), tokens)
        for peer in trainer.CANDIDATES["short tickets"]
    ]
    rows.append(min(peers, key=lambda row: float(row[HEAD.index("CPU seconds")])))
    print(record(given.results, "large-base", HEAD, rows))


if __name__ == "__main__":
    main()
