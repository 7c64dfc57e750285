"""A site's program with a Hugging Face Trainer, which records the rows and the learning rate of each step."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import peft
import psutil
import torch
import transformers

import federated

# The rows of one forward pass, over all processes.
BATCH = 4
ROUNDS = 4
RATE = 0.2
# Adam's usual epsilon would magnify rounding errors.
EPSILON = 0.1


@dataclass
class Combination:
    processes: int = 1
    restart: bool = False
    trainer: str = "Trainer"
    data: str = "list"
    rows: int = 24
    sampling: str = "random"
    length: str = "max_steps"
    count: int = 2
    accumulation: int = 1
    optimizer: str = "sgd"
    schedule: str = "linear"
    warmup: float = 0
    max_grad_norm: float = 0
    data_seed: int | None = None
    checkpointing: bool = False
    evaluates: bool = False
    alternates: bool = False
    proximal_mu: float = 0


def tokens_of(row: int) -> list[int]:
    """Return a row's tokens, of which the first is its number."""
    return [row, 7 * row % 29, 11 * row % 23, row % 5]


def build_net() -> Any:
    torch.manual_seed(0)
    shape = {"hidden_size": 8, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    base = transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=32, initializer_range=0.2, **shape))
    return peft.get_peft_model(base, peft.LoraConfig(task_type="CAUSAL_LM", r=4, target_modules=["v_proj", "up_proj"]))


class Stream(torch.utils.data.IterableDataset):
    def __init__(self, rows: list[Any]) -> None:
        self.rows = rows

    def __iter__(self) -> Iterator[Any]:
        return iter(self.rows)


def build_data(case: Combination, kind: str) -> Any:
    rows = [{"input_ids": tokens_of(row), "labels": [-100, *tokens_of(row)[1:]]} for row in range(case.rows)]
    if case.trainer != "SFTTrainer":
        return Stream(rows) if kind == "stream" else rows
    import datasets

    table = datasets.Dataset.from_list(rows)
    return table.to_iterable_dataset() if kind == "stream" else table


def build_tokenizer() -> Any:
    import tokenizers

    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({str(token): token for token in range(32)}, "31"))
    return transformers.PreTrainedTokenizerFast(tokenizer_object=words, eos_token="30", pad_token="31")


def build_trainer(case: Combination, folder: Path) -> Any:
    net = build_net()
    arguments = {
        **{"output_dir": str(folder), "use_cpu": True, "bf16": False, "save_strategy": "no", "disable_tqdm": True},
        "report_to": [],
        "per_device_train_batch_size": BATCH // case.processes,
        "gradient_accumulation_steps": case.accumulation,
        "train_sampling_strategy": case.sampling,
        "max_steps": case.count if case.length == "max_steps" or case.data == "stream" else -1,
        "learning_rate": RATE,
        "optim": case.optimizer,
        "adam_epsilon": EPSILON,
        "max_grad_norm": case.max_grad_norm,
        "data_seed": case.data_seed,
        "gradient_checkpointing": case.checkpointing,
    }
    options = {"train_dataset": build_data(case, case.data)}
    if case.evaluates:
        options["eval_dataset"] = build_data(case, "list")
    if case.schedule == "own":
        optimizer = torch.optim.SGD(net.parameters(), RATE)
        options["optimizers"] = optimizer, torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9)
    else:
        arguments.update(lr_scheduler_type=case.schedule, warmup_steps=case.warmup)
    if case.trainer == "SFTTrainer":
        import trl

        return trl.SFTTrainer(net, trl.SFTConfig(**arguments), processing_class=build_tokenizer(), **options)
    trainer = transformers.Trainer(net, transformers.TrainingArguments(**arguments), **options)
    if case.trainer == "bypassing":
        trainer.compute_loss = lambda wrapper, inputs, **_: net(**inputs).loss
    return trainer


class Recorder(transformers.TrainerCallback):
    """A callback that appends each completed round to a file. It can crash the site in the third round."""

    def __init__(self, path: Path, crashes: bool = False) -> None:
        self.path, self.crashes, self.rounds = path, crashes, 0

    def on_train_begin(self, *_: Any, model: Any, **__: Any) -> None:
        self.rounds += 1
        self.steps: list[dict[str, Any]] = []
        self.batches: list[list[int]] = []
        self.hook = model.get_input_embeddings().register_forward_pre_hook(
            lambda _, inputs: self.batches.append(inputs[0][:, 0].tolist())
        )

    def on_optimizer_step(self, *_: Any, optimizer: Any, **__: Any) -> None:
        self.steps.append({"batches": self.batches, "rate": optimizer.param_groups[0]["lr"]})
        self.batches = []
        if self.crashes and self.rounds == 3:
            crash()

    def on_train_end(self, *_: Any, **__: Any) -> None:
        self.hook.remove()
        with self.path.open("a") as file:
            print(json.dumps(self.steps), file=file)


def crash() -> None:
    """End this process and its fed as a power cut would."""
    children = psutil.Process().children()
    try:
        for child in children:
            child.kill()
        psutil.wait_procs(children)
    finally:
        os._exit(9)


def main() -> None:
    name, dsn, settings, attempt = sys.argv[1:]
    case, rank = Combination(**json.loads(settings)), int(os.environ.get("RANK", 0))
    if case.processes > 1:
        store = Path(f"store-{attempt}").absolute().as_uri()
        torch.distributed.init_process_group("gloo", store, rank=rank, world_size=case.processes)
    trainer = build_trainer(case, Path("output"))
    trainer.add_callback(Recorder(Path(f"steps-{rank}"), crashes=attempt == "crashing" and rank == 0))
    federated.Island(name, dsn=dsn, state_dir="state").run(name, trainer, until_done=True)
