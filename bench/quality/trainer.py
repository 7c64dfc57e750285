"""The recipe chat beside TRL's SFTTrainer: tokens per CPU second and peak memory, for the same LoRA on the same data."""

import argparse
import json
import multiprocessing
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import pandas as pd
from federated._site.consent.dry_run import DryRunTask
from federated.recipes import Examples, describe, new_training, recipe_of

from lib.report import table
from quality.datasets import read
from quality.federation import examples_of
from quality.sources import NIH_SITES

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
BATCH_SIZE = 8
# The arguments of SFTConfig that differ from its defaults.
PEERS: dict[str, dict[str, Any]] = {
    "SFTTrainer, defaults": {},
    "SFTTrainer, no checkpointing": {"gradient_checkpointing": False},
    "SFTTrainer, no checkpointing, base in bfloat16": {"gradient_checkpointing": False, "model_init_kwargs": {"dtype": "bfloat16"}},
}


def our_epoch(training: dict[str, Any], conversations: list[Any]) -> Callable[[], Any]:
    recipe = recipe_of(training)
    net = recipe.build().train()
    trial: Any = DryRunTask(Examples(conversations, [], {}), {**recipe.config, "local_epochs": 1, "batch_size": BATCH_SIZE, "seed": 0})
    return lambda: recipe.train(net, trial)


def peer_epoch(folder: str, conversations: list[Any], options: dict[str, Any]) -> Callable[[], Any]:
    from datasets import Dataset
    from peft import LoraConfig
    from trl.trainer.sft_config import SFTConfig
    from trl.trainer.sft_trainer import SFTTrainer

    rows = Dataset.from_list([{"prompt": messages[:-1], "completion": messages[-1:]} for messages in conversations])
    quiet: dict[str, Any] = {"report_to": "none", "save_strategy": "no", "logging_strategy": "no", "disable_tqdm": True}
    config = SFTConfig(tempfile.mkdtemp(), per_device_train_batch_size=BATCH_SIZE, num_train_epochs=1, use_cpu=True, **quiet, **options)
    adapter = LoraConfig(r=8, lora_alpha=16, target_modules="all-linear", task_type="CAUSAL_LM")
    train: Callable[[], Any] = SFTTrainer(folder, config, train_dataset=rows, peft_config=adapter).train
    return train


def cost(prepare: Callable[..., Callable[[], Any]], *arguments: Any) -> tuple[float, int]:
    """CPU seconds of the epoch, and the peak memory of this process."""
    epoch = prepare(*arguments)
    began = time.process_time()
    epoch()
    # Not ru_maxrss, which a new process inherits from its parent.
    peak = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("VmHWM:"))
    return time.process_time() - began, 1024 * int(peak.split()[1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data", type=Path, required=True)
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--quick", action="store_true")
    given = parser.parse_args()
    training = {**new_training("chat"), "base": describe(BASE)}
    recipe: Any = recipe_of(training)
    rows = pd.concat(read(given.data / f"medquad/medquad_{name}.csv")[["question", "answer"]] for name in NIH_SITES)
    conversations = list(examples_of(training, rows.sample(100, random_state=0), "bench").trained[: BATCH_SIZE * (1 if given.quick else 3)])
    tokens = sum(map(recipe.example_length, conversations))
    ways: dict[str, tuple[Any, ...]] = {"federated": (our_epoch, training, conversations)}
    ways.update({name: (peer_epoch, str(recipe.folder), conversations, options) for name, options in PEERS.items()})
    results = {}
    for name, arguments in ways.items():
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            seconds, memory = pool.submit(cost, *arguments).result()
        results[name] = {"tokens per CPU second": tokens / seconds, "peak memory, GB": memory / 1e9}
    lines = [[name, *(f"{value:.1f}" for value in figures.values())] for name, figures in results.items()]
    print(f"### trainer\n\n{len(conversations)} conversations, {tokens:,} tokens.\n\n{table(['', *results['federated']], lines)}")
    given.results.mkdir(parents=True, exist_ok=True)
    (given.results / "trainer.json").write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    main()
