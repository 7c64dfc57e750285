"""Holds the result of a check, and derives the verdict and its remedy. This needs no PyTorch."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from ..._bases.nvidia import INSTALL_DRIVER, MIN_DRIVER, Card, GpuProblem, is_too_old
from ...errors import NEEDED
from .anonymous import anonymous, error_text

OK = "ok"
NO_DRIVER = GpuProblem(
    "this machine has an NVIDIA card, but nvidia-smi does not report it",
    f"{INSTALL_DRIVER}, and restart the machine. A container or a job must also be given the GPU.",
)
REPORT = "If the check still fails, report a bug with this output."


@dataclass
class Check:
    """Holds one device's result in one precision. The errors are relative to the CPU's result in float32."""

    device: str
    name: str
    precision: str | None = None
    first_loss: float | None = None
    last_loss: float | None = None
    loss_error: float | None = None
    gradient_error: float | None = None
    answers: int = 0
    right_answers: int = 0
    tokens_per_second: int | None = None
    has_graphs: bool = False
    graph_failure: str | None = None
    # Any of loss, gradients, training and answers, or else error or out_of_memory.
    failures: list[str] = field(default_factory=list)
    error: str | None = None


class Verdict(NamedTuple):
    code: str
    summary: str
    remedy: str | None = None


def missing_libraries(error: Exception, cards: Sequence[Card], has_torch: bool) -> Verdict:
    remedy = NEEDED
    if cards and not has_torch and not is_too_old(cards[0]):
        if cards[0].driver_branch < MIN_DRIVER:
            remedy += f". {INSTALL_DRIVER} to use the GPU"
        remedy += ". With pip, first get the build of PyTorch for this GPU: pip install torch"
    summary = f"No device was checked, because a library cannot be loaded ({error_text(error)})."
    return Verdict("missing_libraries", summary, remedy)


def failure_verdict(check: Check) -> Verdict:
    if "out_of_memory" in check.failures:
        summary = f"Even a tiny model does not fit in the free memory of {check.name}."
        return Verdict("failed", summary, "Stop other programs that use it, and run fed doctor again.")
    summary = f"Do not train on {check.name}: it {'fails with an error' if check.error else 'computes wrongly'}."
    if check.device == "cpu":
        return Verdict("failed", summary, f"Reinstall PyTorch, transformers and PEFT. {REPORT}")
    remedy = f"Pass --device cpu or set FEDERATED_DEVICE=cpu for now. Update the driver and PyTorch. {REPORT}"
    return Verdict("failed", summary, remedy)


def verdict_of(checks: Sequence[Check], problem: GpuProblem | None, has_hidden_gpu: bool) -> Verdict:
    if failed := [check for check in checks if check.failures]:
        return failure_verdict(failed[0])
    if problem:
        summary = f"The CPU works, but the GPU cannot be used, because {anonymous(problem.reason)}."
        return Verdict("gpu_unusable", summary, problem.remedy)
    if slow := next((check for check in checks if check.graph_failure), None):
        summary = f"Training and answering work on {slow.name}, but slowly, because CUDA graphs fail there."
        return Verdict("graphs_unusable", summary, f"Update the driver and PyTorch. {REPORT}")
    if checks[-1].device != "cpu":
        return Verdict(OK, f"Training and answering work on {checks[-1].name}, and agree with the CPU.")
    absence = "CUDA_VISIBLE_DEVICES hides the GPU" if has_hidden_gpu else "No NVIDIA GPU was found"
    return Verdict(OK, f"Training and answering work on the CPU. {absence}.")
