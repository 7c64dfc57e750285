"""Runs the trial on each device, and compares the outcome with that of the CPU in float32."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import torch

from ..._bases.loading import device_name, has_native_bf16
from ..._bases.memory import is_out_of_memory
from ..._compute.graphs import LOG
from .anonymous import anonymous, error_text
from .trial import Outcome, run_trial
from .verdict import Check


class Tolerance(NamedTuple):
    """Holds the relative errors that rounding explains: of the first loss, and of any tensor's gradient."""

    loss: float
    gradient: float


# On a CPU, bfloat16 gives errors of about 0.001 and 0.02. TF32, which some containers turn on, is eight times as exact.
FLOAT32, BFLOAT16 = Tolerance(0.001, 0.01), Tolerance(0.01, 0.08)
# Training lowers the loss from about 7 to below 0.01. Rounding changes its path, so the end is not compared exactly.
MAX_LAST_LOSS = 0.05


@contextmanager
def using(device: str) -> Iterator[None]:
    """Choose the device, and keep FEDERATED_BASE from replacing the tiny base."""
    saved = {name: os.environ.pop(name) for name in ("FEDERATED_DEVICE", "FEDERATED_BASE") if name in os.environ}
    os.environ["FEDERATED_DEVICE"] = device
    try:
        yield
    finally:
        del os.environ["FEDERATED_DEVICE"]
        os.environ.update(saved)


def outcomes_on(device: str) -> Iterator[Outcome]:
    """Yield the outcome for a base in float32, and in bfloat16 if the device would keep that type."""
    with using(device):
        stored_types = ["float32", "bfloat16"] if has_native_bf16() else ["float32"]
    for stored_type in stored_types:
        with using(device), tempfile.TemporaryDirectory(prefix="fed-doctor-") as folder, LOG.collecting() as failures:
            outcome = run_trial(Path(folder), stored_type)
        if device == "cuda" and not outcome.has_graphs:
            failures.append("the tiny model cannot be captured")
        yield replace(outcome, graph_failure=anonymous(failures[0])) if failures else outcome


def run_checks(gpus: Sequence[str]) -> Iterator[Check]:
    """Yield each check when it is finished. The first one is the reference, without which no other can be judged."""
    reference = None
    for device in ("cpu", *gpus):
        name = "the GPU"
        try:
            name = device_name(device)
            for outcome in outcomes_on(device):
                yield (check := compare(device, name, outcome, reference))
                if reference is None and check.failures:
                    return
                reference = reference or outcome
        except Exception as error:
            # A broken driver or library fails with any exception.
            failure = "out_of_memory" if is_out_of_memory(error) else "error"
            yield Check(device, name, failures=[failure], error=error_text(error))
            if reference is None:
                return


def compare(device: str, name: str, outcome: Outcome, reference: Outcome | None) -> Check:
    check = Check(device, name, outcome.precision, outcome.first_loss, outcome.last_loss)
    check.answers, check.right_answers = len(outcome.answers), outcome.right_answers
    check.tokens_per_second = round(outcome.tokens_per_second)
    check.has_graphs, check.graph_failure = outcome.has_graphs, outcome.graph_failure
    # Each condition is false for NaN.
    passes = {}
    if reference:
        tolerance = FLOAT32 if outcome.precision == "float32" else BFLOAT16
        check.loss_error = abs(outcome.first_loss / reference.first_loss - 1)
        pairs = zip(outcome.gradients, reference.gradients, strict=True)
        check.gradient_error = float(torch.stack([(own - right).norm() / right.norm() for own, right in pairs]).max())
        passes = {"loss": check.loss_error <= tolerance.loss, "gradients": check.gradient_error <= tolerance.gradient}
    passes |= {"training": outcome.last_loss <= MAX_LAST_LOSS, "answers": check.right_answers == check.answers}
    check.failures = [part for part, has_passed in passes.items() if not has_passed]
    return check
