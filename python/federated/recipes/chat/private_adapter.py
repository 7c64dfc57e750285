"""Implements the recipe `chat` for a workload whose record-level sessions train the adapter.

Version 1 learns the public examples. Sessions then train only the matrices B, by DP-SGD with plain SGD. Unlike a
correction of the output layer, this can teach any token, as free text needs it. The matrices A stay frozen, so that the
noise in one factor is never multiplied by noise in the other.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

from torch import Tensor

from ..._bases.weight_size import weight_rms
from ..._island.task import Task
from ..._read.split import Examples
from ..clipping import Descent, Unit, clipped_sum, trainable
from ..privacy import frozen
from ..warm_start import PUBLIC_RATE, REFERENCE_WIDTH, public_task, warm_start
from .noise_rate import sgd_for_noise
from .trainer import ChatTrainer

# The constants suit an adapter of this rank on SmolLM2-135M, whose weights have this RMS.
REFERENCE_RMS, REFERENCE_RANK = 0.188, 8
# The part of a step that is not noise has at most this norm.
MAX_SIGNAL_STEP = 1.0
# The rate falls by this share over a session, so that the last steps of a large site settle.
DECAY = 0.5
# Smaller batches would let a few public examples of free text be learned by heart.
MIN_PUBLIC_BATCH = 4


def base_scale(net: Any) -> float:
    """Return the factor for steps in the adapter of this base. Small weights and wide layers need small steps."""
    size = min(1, (weight_rms(net) or REFERENCE_RMS) / REFERENCE_RMS)
    width = net.get_output_embeddings().weight.shape[1]
    return math.sqrt(size * min(1, REFERENCE_WIDTH / width))


class PrivateAdapterChat(ChatTrainer):
    recipe_revision = ChatTrainer.recipe_revision
    # The learning rate is the standard deviation of the noise that a session leaves in a weight of B, before scaling.
    # A step passes each sampled row through the whole model, so a round has few of them.
    private_training = {"learning_rate": 0.04, "clip_norm": 1.0, "steps": 2}

    def learn_public(self, net: Any, examples: Examples) -> None:
        warm_start(self, net, public_task(examples, PUBLIC_RATE * base_scale(net), MIN_PUBLIC_BATCH))

    def descent(self, net: Any, task: Task, mechanism: Mapping[str, Any]) -> Descent:
        resting = [parameter for name, parameter in net.named_parameters() if ".lora_B." not in name]

        with frozen(resting):
            weights, replay = trainable(net), self.computation.begin_replays(net, is_isolated=True)

        def summed(units: Sequence[Unit]) -> list[Tensor]:
            with frozen(resting):
                clip_norm = mechanism["clip_norm"]
                return clipped_sum(self, net, units, clip_norm, is_rowwise=False, sums_losses=True, replay=replay)

        scale = base_scale(net)
        # The noise in a layer's output grows with the root of the rank.
        noise = mechanism["learning_rate"] * scale * math.sqrt(REFERENCE_RANK / self.given["rank"])
        return Descent(weights, sgd_for_noise(weights, task, mechanism, noise, MAX_SIGNAL_STEP * scale, DECAY), summed)
