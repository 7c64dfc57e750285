"""Measures the recipe chat beside TRL's SFTTrainer, with the same LoRA on the same examples.

Each epoch runs in a process of its own, one at a time.
Libraries that only one side needs are imported in its function.
"""

import argparse
import json
import multiprocessing
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pandas as pd
import torch

from lib.published import record
from quality.options import common_parser, start_run
from quality.sources import NIH_SITES

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
BATCH_SIZE = 8
ONE_ROW = {"per_device_train_batch_size": 1, "gradient_accumulation_steps": BATCH_SIZE}
# The arguments of SFTConfig in which the settings differ.
PEERS: dict[str, dict[str, Any]] = {
    "TRL, padded": {"per_device_train_batch_size": BATCH_SIZE},
    "TRL, one row at a time": ONE_ROW,
    "TRL, packing": {**ONE_ROW, "packing": True, "max_length": 512},
    "TRL, padding-free": {"per_device_train_batch_size": BATCH_SIZE, "padding_free": True, "max_length": None},
}
# The settings that can be the fastest on each data set. Rows of unequal length waste much padding, padding-free
# attention is quadratic in the batch's tokens, and no two rows with the long system message fit into one pack.
CANDIDATES = {
    "MedQuAD": ["TRL, one row at a time", "TRL, packing"],
    "short tickets": ["TRL, padded", "TRL, packing", "TRL, padding-free"],
    "long system message": ["TRL, one row at a time", "TRL, padded"],
}
# A process with several threads, or on another CPU, trains in this way.
WITHOUT_OPENBLAS = "chat, without OpenBLAS"
# A setting is correct if its loss is this close to that of the first. Examples that saw each other would lower it.
LOSS_TOLERANCE = 0.05
LONG_SYSTEM_TOKENS = 300
SIZES = {"MedQuAD": 4 * BATCH_SIZE, "short tickets": 3 * BATCH_SIZE, "long system message": BATCH_SIZE}
# The difference is smallest on MedQuAD, so chat and TRL's fastest setting run there several times.
RUNS = {"MedQuAD": 3}
HEAD = ["data and trainer", "runs", "tokens per CPU second", "peak memory, GB", "over TRL's fastest", "share of peak"]

# Trains, and returns the loss and any other figures. The learning rate is 0, so that the losses can be compared.
Epoch = Callable[[], dict[str, float]]
# The figures of each trainer's runs on one data set.
Runs = dict[str, list[dict[str, float]]]


def our_epoch(folder: str, conversations: list[Any]) -> Epoch:
    from federated._site.consent.dry_run import DryRunTask
    from federated.recipes import Examples, new_training, recipe_of

    recipe = recipe_of({**new_training("chat"), "base": {"name": folder}})
    net: Any = recipe.build().train()
    config = {"local_epochs": 1, "batch_size": BATCH_SIZE, "learning_rate": 0, "seed": 0}
    task: Any = DryRunTask(Examples(conversations, [], {}), config)
    # A site does this once, not in every round.
    recipe.prepare(net, conversations)
    operations = []

    def count(layer: Any, inputs: Any, output: Any) -> None:
        passes = 2 if inputs[0].requires_grad else 1
        operations.append(2 * passes * inputs[0].numel() * layer.out_features)

    for layer in net.modules():
        if hasattr(layer, "base_layer") or layer is net.get_output_embeddings():
            # A pre-hook would see the tokens before the recipe selects those that need logits.
            layer.register_forward_hook(count)

    def train() -> dict[str, float]:
        recipe.train(net, task)
        return {"loss": task.logged["loss"], "operations": sum(operations)}

    return train


def peer_epoch(options: dict[str, Any], folder: str, conversations: list[Any]) -> Epoch:
    from datasets import Dataset
    from federated._bases.loading import has_native_bf16
    from peft import LoraConfig
    from trl.trainer.sft_config import SFTConfig
    from trl.trainer.sft_trainer import SFTTrainer

    rows = Dataset.from_list([{"prompt": messages[:-1], "completion": messages[-1:]} for messages in conversations])
    # TRL's defaults, checkpointing and bfloat16 even where it is emulated, are slower.
    bf16 = has_native_bf16()
    options = {**options, "bf16": bf16, "model_init_kwargs": {"dtype": "bfloat16" if bf16 else "float32"}}
    options |= {"report_to": "none", "save_strategy": "no", "logging_strategy": "no", "disable_tqdm": True}
    options |= {"num_train_epochs": 1, "learning_rate": 0, "use_cpu": True, "gradient_checkpointing": False}
    adapter = LoraConfig(r=8, lora_alpha=16, target_modules="all-linear", task_type="CAUSAL_LM")
    trainer: Any = SFTTrainer(folder, SFTConfig(tempfile.mkdtemp(), **options), train_dataset=rows, peft_config=adapter)
    return lambda: {"loss": trainer.train().training_loss}


def multiplication_speeds() -> list[float]:
    """Return several measurements of the operations per CPU second in a product of large float32 matrices."""
    from federated._compute.fused import linear

    size, speeds = 1536, []
    # numpy would multiply a matrix by its own transpose in half the operations.
    rows, weight = torch.rand(2, size, size)
    for _ in range(3):
        began = time.process_time()
        linear(rows, weight)
        speeds.append(2 * size**3 / (time.process_time() - began))
    return speeds


def measure(way: str, folder: str, conversations: list[Any]) -> dict[str, float]:
    # Standard output is for the table.
    sys.stdout = sys.stderr
    if way == WITHOUT_OPENBLAS:
        patch("federated._compute.fused.has_faster_openblas", lambda: False).start()
    epoch = peer_epoch(PEERS[way], folder, conversations) if way in PEERS else our_epoch(folder, conversations)
    speeds = multiplication_speeds()
    began = time.process_time()
    figures = epoch()
    seconds = time.process_time() - began
    # Not ru_maxrss, which a new process inherits from its parent.
    peak = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("VmHWM:"))
    speed = statistics.median(speeds + multiplication_speeds())
    return {**figures, "seconds": seconds, "memory": 1024 * int(peak.split()[1]), "multiplication_speed": speed}


def data_sets(data: Path, recipe: Any) -> dict[str, list[Any]]:
    from quality.datasets import read
    from quality.federation import examples_of

    medquad = pd.concat(read(data / f"medquad/medquad_{name}.csv")[["question", "answer"]] for name in NIH_SITES)
    answers = examples_of(recipe.training, medquad.sample(100, random_state=0), "bench").trained
    tickets = [
        [{"role": "user", "content": text}, {"role": "assistant", "content": json.dumps({"intent": intent})}]
        for text, intent in read(data / "banking77/train.csv").sample(SIZES["short tickets"], random_state=0).values
    ]
    rules = " ".join(f"Policy {number}: classify the ticket, and promise no refund." for number in range(1, 99))
    system = {"role": "system", "content": recipe.tokenizer.decode(recipe.encoding.encoder.ids(rules)[:LONG_SYSTEM_TOKENS])}
    return {
        "MedQuAD": list(answers[: SIZES["MedQuAD"]]),
        "short tickets": tickets,
        "long system message": [[system, *ticket] for ticket in tickets[: SIZES["long system message"]]],
    }


def fastest_peer(name: str, runs: Runs) -> str:
    """Return the setting of TRL whose first run was the fastest correct one."""
    first = {peer: runs[peer][0] for peer in CANDIDATES[name]}
    reference = first[CANDIDATES[name][0]]["loss"]
    correct = [peer for peer, run in first.items() if abs(run["loss"] / reference - 1) <= LOSS_TOLERANCE]
    return min(correct, key=lambda peer: first[peer]["seconds"])


def rows_of(name: str, tokens: int, runs: Runs) -> Iterator[list[object]]:
    """Yield a row of medians for each way of chat, and one for TRL's fastest setting."""
    peer = fastest_peer(name, runs)
    medians = {way: pd.DataFrame(runs[way]).median() for way in runs if way == peer or way not in PEERS}
    fastest = medians[peer]["seconds"]
    for way, own in medians.items():
        seconds = own["seconds"]
        share = "" if way in PEERS else f"{own['operations'] / seconds / own['multiplication_speed']:.0%}"
        figures = [f"{tokens / seconds:.0f}", f"{own['memory'] / 1e9:.2f}", f"{fastest / seconds:.2f}", share]
        yield [f"{name}: {way}", len(runs[way]), *figures]


def compare(given: argparse.Namespace, table: str, base: str, sizes: dict[str, int], repeats: dict[str, int]) -> None:
    """Train on the first rows of each data set in `sizes`, and record the table."""
    from federated._compute.fused import has_faster_openblas
    from federated.recipes import describe, new_training, recipe_of

    recipe: Any = recipe_of({**new_training("chat"), "base": describe(base)})
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["trl.trainer.sft_trainer"])
    sizes = {"short tickets": 2} if given.quick else sizes
    sets = {name: rows[: sizes[name]] for name, rows in data_sets(given.data, recipe).items() if name in sizes}
    ours = ["chat", WITHOUT_OPENBLAS] if has_faster_openblas() else ["chat"]
    results: dict[str, Runs] = {name: {} for name in sets}

    def run(epochs: list[tuple[str, str]]) -> None:
        with ProcessPoolExecutor(1, context, max_tasks_per_child=1) as pool:
            futures = [pool.submit(measure, way, str(recipe.folder), sets[name]) for name, way in epochs]
        for (name, way), future in zip(epochs, futures, strict=True):
            results[name].setdefault(way, []).append(future.result())

    run([(name, way) for name in sets for way in (*ours, *CANDIDATES[name])])
    rows: list[list[object]] = []
    for name, conversations in sets.items():
        run([(name, "chat"), (name, fastest_peer(name, results[name]))] * (repeats.get(name, 1) - 1))
        rows += rows_of(name, sum(map(recipe.example_length, conversations)), results[name])
    print(record(given.results, table, HEAD, rows))
    (given.results / f"{table}.json").write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    compare(start_run(common_parser(__doc__)), "trainer", BASE, SIZES, RUNS)
