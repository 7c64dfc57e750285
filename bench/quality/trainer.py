"""Measures the recipe chat beside release 0.6.0 and TRL's SFTTrainer, with the same LoRA on the same examples.

Each epoch runs in a process of its own. Only functions import `federated`, so that a process can choose its release.
"""

import json
import multiprocessing
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import pandas as pd
import torch

from lib.report import table
from quality.options import common_parser, start_run
from quality.sources import NIH_SITES

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
BATCH_SIZE = 8
TREE = Path(__file__).parents[2]
RELEASE, RELEASE_COMMIT = "0.6.0", "6956254e884d44f77bb1e50bcd1824b8e1aafc80"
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
# A setting is correct if its loss is this close to that of the first. Examples that saw each other would lower it.
LOSS_TOLERANCE = 0.05
LONG_SYSTEM_TOKENS = 300

# Trains, and returns the loss and any other figures. The learning rate is 0, so that the losses can be compared.
Epoch = Callable[[], dict[str, float]]


def our_epoch(package: str, folder: str, conversations: list[Any]) -> Epoch:
    sys.path.insert(0, package)
    from federated._site.consent.dry_run import DryRunTask
    from federated.recipes import Examples, new_training, recipe_of

    assert Path(str(sys.modules["federated"].__file__)).is_relative_to(package)
    recipe = recipe_of({**new_training("chat"), "base": {"name": folder}})
    net: Any = recipe.build().train()
    config = {"local_epochs": 1, "batch_size": BATCH_SIZE, "learning_rate": 0, "seed": 0}
    task: Any = DryRunTask(Examples(conversations, [], {}), config)
    # A site does this once, not in every round.
    recipe.prepare(net, conversations)
    operations = []

    def count(layer: Any, inputs: Any) -> None:
        passes = 2 if inputs[0].requires_grad else 1
        operations.append(2 * passes * inputs[0].numel() * layer.out_features)

    for layer in net.modules():
        if hasattr(layer, "base_layer") or layer is net.get_output_embeddings():
            layer.register_forward_pre_hook(count)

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
    size, speeds = 1536, []
    matrix, product = torch.rand(size, size), torch.zeros(size, size)
    for _ in range(3):
        began = time.process_time()
        torch.mm(matrix, matrix, out=product)
        speeds.append(2 * size**3 / (time.process_time() - began))
    return speeds


def measure(prepare: Callable[..., Epoch], *arguments: Any) -> dict[str, float]:
    # Standard output is for the table.
    sys.stdout = sys.stderr
    epoch, speeds = prepare(*arguments), multiplication_speeds()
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
        for text, intent in read(data / "banking77/train.csv").sample(3 * BATCH_SIZE, random_state=0).values
    ]
    rules = " ".join(f"Policy {number}: classify the ticket, and promise no refund." for number in range(1, 99))
    system = {"role": "system", "content": recipe.tokenizer.decode(recipe.encoder.ids(rules)[:LONG_SYSTEM_TOKENS])}
    return {
        "MedQuAD": list(answers[:BATCH_SIZE]),
        "short tickets": tickets,
        "long system message": [[system, *ticket] for ticket in tickets[:BATCH_SIZE]],
    }


def released_package(folder: str) -> str:
    archive = subprocess.check_output(["git", "-C", TREE, "archive", RELEASE_COMMIT, "python/federated"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return f"{folder}/python"


def report(name: str, conversations: int, tokens: int, results: dict[str, dict[str, float]]) -> str:
    ours, reference = results["chat"], results[CANDIDATES[name][0]]["loss"]
    correct = [peer for peer in CANDIDATES[name] if abs(results[peer]["loss"] / reference - 1) <= LOSS_TOLERANCE]
    fastest = min(correct, key=lambda peer: results[peer]["seconds"])
    ratios = [f"{results[way]['seconds'] / ours['seconds']:.2f} times as fast as {way}" for way in (RELEASE, fastest)]
    speed, peak = ours["operations"] / ours["seconds"], ours["multiplication_speed"]
    lines = [
        [way, f"{tokens / found['seconds']:.0f}", f"{found['memory'] / 1e9:.2f}", f"{found['loss']:.4f}"]
        for way, found in results.items()
    ]
    return (
        f"### trainer: {name}\n\n{conversations} conversations, {tokens:,} tokens. chat is {', and '.join(ratios)}."
        f" Its base's linear layers reach {speed / peak:.0%} of the CPU's {peak / 1e9:.0f} GFLOPS in float32.\n\n"
        f"{table(['', 'tokens per CPU second', 'peak memory, GB', 'loss'], lines)}\n"
    )


def main() -> None:
    from federated.recipes import describe, new_training, recipe_of

    given = start_run(common_parser(__doc__))
    recipe: Any = recipe_of({**new_training("chat"), "base": describe(BASE)})
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["trl.trainer.sft_trainer"])
    results: dict[str, dict[str, dict[str, float]]] = {}
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(2, context, max_tasks_per_child=1) as pool:
        ways: dict[str, tuple[Callable[..., Epoch], Any]] = {"chat": (our_epoch, str(TREE / "python"))}
        ways[RELEASE] = (our_epoch, released_package(folder))
        ways.update({name: (peer_epoch, options) for name, options in PEERS.items()})
        sets = data_sets(given.data, recipe)
        sets = {"short tickets": sets["short tickets"][:2]} if given.quick else sets
        epochs = {
            (name, way): pool.submit(measure, *ways[way], str(recipe.folder), conversations)
            for name, conversations in sets.items()
            for way in ("chat", RELEASE, *CANDIDATES[name])
        }
        for name, conversations in sets.items():
            results[name] = {way: epoch.result() for (own, way), epoch in epochs.items() if own == name}
            tokens = sum(map(recipe.example_length, conversations))
            print(report(name, len(conversations), tokens, results[name]), flush=True)
    (given.results / "trainer.json").write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    main()
