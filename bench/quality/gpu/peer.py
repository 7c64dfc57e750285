"""Measures TRL's SFTTrainer on the rows of the recipe chat, with the same LoRA."""

import tempfile
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any

import torch

from quality.gpu.bases import Base
from quality.gpu.meters import clock, gigabytes, peak_memory
from quality.gpu.rows import Conversation, conversations
from quality.gpu.tables import TRAINING, Result
from quality.gpu.training import BATCH_SIZE, count_tokens, measured_rows

PADDING_FREE = {"padding_free": True, "max_length": None}
# The arguments of SFTConfig in which the settings differ.
SETTINGS: dict[str, dict[str, Any]] = {
    "padded": {"max_length": None},
    "padding-free": PADDING_FREE,
    "liger": {**PADDING_FREE, "use_liger_kernel": True},
}
TITLES = {"liger": "padding-free with Liger"}
# Each step of the warm-up: its batch, and whether cuDNN's attention is on. The first two steps load the kernels.
# The others try both kinds of attention on the same new shapes, for each of which cuDNN must make a plan.
WARM_UP = [(0, True), (0, False), (1, True), (2, True), (1, False), (2, False)]
TRIAL_WITH_CUDNN, TRIAL_WITHOUT_CUDNN = slice(2, 4), slice(4, 6)


def settings_for(base: Base) -> list[str]:
    """Return the settings that can be the fastest. Liger has no kernels for GraniteMoeHybrid, and none for a CPU."""
    has_liger = base.name == "llama" and torch.cuda.is_available() and find_spec("liger_kernel") is not None
    return ["padded", "liger" if has_liger else "padding-free"]


def warm_up_rows(row_set: str) -> list[Conversation]:
    rows = conversations(row_set, 3 * BATCH_SIZE, seed=1)
    return [row for batch, _ in WARM_UP for row in rows[batch * BATCH_SIZE : (batch + 1) * BATCH_SIZE]]


def new_timer() -> Any:
    from transformers import TrainerCallback

    class Timer(TrainerCallback):  # type: ignore[misc]
        """Chooses the faster attention in the warm-up, and times the steps after it."""

        def __init__(self) -> None:
            self.warm_up_seconds: list[float] = []
            self.began = self.seconds = 0.0
            self.uses_cudnn = False

        def on_step_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
            if state.global_step < len(WARM_UP):
                self.uses_cudnn = WARM_UP[state.global_step][1]
            elif state.global_step == len(WARM_UP):
                self.uses_cudnn = sum(self.warm_up_seconds[TRIAL_WITH_CUDNN]) < sum(self.warm_up_seconds[TRIAL_WITHOUT_CUDNN])
            else:
                return
            torch.backends.cuda.enable_cudnn_sdp(self.uses_cudnn)
            self.began = clock()

        def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
            if state.global_step <= len(WARM_UP):
                self.warm_up_seconds.append(clock() - self.began)
            elif state.global_step == state.max_steps:
                self.seconds = clock() - self.began
            # The trainer logs the mean loss since its previous entry, so the last entry leaves out the warm-up.
            control.should_log = state.global_step in (len(WARM_UP), state.max_steps)

    return Timer()


def measure_peer(base: Base, setting: str, row_set: str) -> Iterator[Result]:
    from datasets import Dataset
    from peft import LoraConfig
    from transformers import PrinterCallback
    from trl.trainer.sft_config import SFTConfig
    from trl.trainer.sft_trainer import SFTTrainer

    has_gpu, rows, timer = torch.cuda.is_available(), measured_rows(base, row_set), new_timer()
    train_set = Dataset.from_list([{"prompt": row[:-1], "completion": row[-1:]} for row in warm_up_rows(row_set) + rows])
    loading = {"dtype": "bfloat16", "device_map": "cuda"} if has_gpu else {"dtype": "float32"}
    options = {**SETTINGS[setting], "bf16": has_gpu, "use_cpu": not has_gpu, "model_init_kwargs": loading}
    options |= {"report_to": "none", "save_strategy": "no", "logging_strategy": "no", "disable_tqdm": True}
    options |= {"num_train_epochs": 1, "learning_rate": 0, "activation_checkpointing": False}
    options |= {"per_device_train_batch_size": BATCH_SIZE, "train_sampling_strategy": "sequential"}
    adapter = LoraConfig(r=8, lora_alpha=16, target_modules="all-linear", task_type="CAUSAL_LM")
    with tempfile.TemporaryDirectory() as folder:
        trainer: Any = SFTTrainer(str(base.folder), SFTConfig(folder, **options), train_dataset=train_set, peft_config=adapter, callbacks=[timer])
        trainer.remove_callback(PrinterCallback)
        trainer.train()
    losses = [entry["loss"] for entry in trainer.state.log_history if "loss" in entry]
    figures = [f"{count_tokens(base, rows) / timer.seconds:,.0f}", f"{losses[-1]:.3f}", gigabytes(peak_memory())]
    title = f"{base.title}, {row_set}: TRL, {TITLES.get(setting, setting)}"
    yield Result(TRAINING, [title, "", *figures, "on" if timer.uses_cudnn else "off"])
