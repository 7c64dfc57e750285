"""Provides the shared parts of the recipes that classify on a pretrained encoder."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, ClassVar, Self

import numpy as np
import torch
from torch import Tensor

from ..._bases.loading import from_files
from ..._island.task import Task, declare_content, view_of
from ..._read.split import Examples
from ..._util.progress import tracked
from ..._util.text import short_list
from ..hooks import Statistic
from ..loop import is_exact_mean, micro_batches, round_seed, within_memory
from ..persons import person_numbers
from ..targets import label_losses
from .base import BaseClassifier, Example
from .calibration import CountedStatistics, LabelSetStatistics
from .centring import RADII, Centre, CentredHead, SessionCentre
from .head import LOGIT_SCALE, Head, Statistics
from .network import Network
from .public_head import SCALE_RATE
from .rare_labels import SharedLabels, shared_labels

# So large that the noise of a later differentially private session leaves the statistics intact, yet within float16.
STATISTICS_FACTOR = 2**15
# Of the head's learning rate. Whitening amplifies each change of the encoder.
ADAPTER_RATE = 0.1
# The mean embedding of fewer persons would reveal much of their texts or images.
MIN_PERSONS = 5
STATISTICS_NOTE = (
    "The first round sends the proportion and mean embedding of each label, and the embeddings' covariance."
)


class Classifier(BaseClassifier):
    """Trains a head on embeddings, which are computed once. With the option `rank` it also trains LoRA."""

    smallest: ClassVar[Mapping[str, int]] = {"rank": 0}
    config: ClassVar[Mapping[str, Any]] = {"local_epochs": 2, "learning_rate": 1e-3, "batch_size": 32}
    private_training: ClassVar[Mapping[str, float]] = {"learning_rate": 0.005, "clip_norm": LOGIT_SCALE}
    # Whether the embeddings are so nearly parallel that DP-SGD first estimates their centre.
    _needs_centre: ClassVar[bool] = False

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        self.is_frozen = self.given["rank"] == 0
        # Of the frozen encoder, by input.
        self.embeddings: dict[Any, Tensor] = {}

    @property
    def is_rowwise(self) -> bool:
        return bool(self.is_frozen)

    def with_privacy(self) -> Self:
        own = super().with_privacy()
        # These were computed in padded batches, so other rows may have changed them.
        own.embeddings = {}
        return own

    @property
    def statistics(self) -> type[Statistics]:
        if self.is_multi_label:
            return LabelSetStatistics
        return Statistics if self.spec.descriptor.has_uncalibrated_start else CountedStatistics

    @abstractmethod
    def network(self, for_export: bool) -> Network:
        """An export is in float32, whatever the device."""

    @abstractmethod
    def encode(self, inputs: Sequence[Any]) -> Mapping[str, Tensor]:
        """The arguments of the encoder for a batch."""

    @abstractmethod
    def input_length(self, given: Any) -> int:
        """Its size in tokens."""

    def build(self) -> Network:
        net: Network = self.network(for_export=False).to(self.device)
        return net

    def labelled_config(self) -> Any:
        """The base's config with the workload's labels."""
        from transformers import AutoConfig

        config = from_files(AutoConfig, self.folder)
        config.id2label = dict(enumerate(self.class_names))
        config.label2id = {name: index for index, name in config.id2label.items()}
        config.problem_type = f"{'multi' if self.is_multi_label else 'single'}_label_classification"
        return config

    def save_embeddings(self, embeddings: Mapping[Any, Tensor]) -> None:
        """Gets each new batch of the frozen encoder. A recipe with a slow encoder keeps them on the disk."""

    def example_length(self, example: Example) -> int:
        return 1 if example[0] in self.embeddings else self.input_length(example[0])

    def embed(self, net: Any, examples: Sequence[Example]) -> Tensor:
        """In the order of the examples. Gradients need examples that fit one micro-batch."""
        found = self.embeddings if self.is_frozen else {}
        new = list({example[0]: example for example in examples if example[0] not in found}.values())
        if new:
            found.update(self.run_encoder(net, new))
        # The model may have left the GPU since some of them were computed.
        device = self.device
        return torch.stack([found[given].to(device) for given, _ in examples])

    def encoder_batches(self, examples: Sequence[Example]) -> list[Sequence[Example]]:
        """Return micro-batches. With privacy they have no padding, which changes the embeddings of some encoders."""
        parts = list(micro_batches(self, examples))
        return (
            [list(same) for part in parts for _, same in groupby(part, self.example_length)] if self.privacy else parts
        )

    def run_encoder(self, net: Any, examples: Sequence[Example]) -> Iterator[tuple[Any, Tensor]]:
        """Yield each input with its embedding."""
        parts = self.encoder_batches(examples)
        for part in tracked(parts, "computing embeddings") if self.is_frozen else parts:
            inputs = [given for given, _ in part]
            with self.autocast():
                batch = dict(zip(inputs, net.embed(**self.encode(inputs)), strict=True))
            if self.is_frozen:
                self.save_embeddings(batch)
            yield from batch.items()

    def logits(self, net: Any, examples: Sequence[Example]) -> Tensor:
        logits: Tensor = net.head(self.embed(net, examples))
        return logits

    def prepare(self, net: Any, examples: Sequence[Example]) -> None:
        if self.is_frozen:
            within_memory(self, net, examples, lambda: self.embed(net, examples))
        else:
            super().prepare(net, examples)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        adapter = [parameter for parameter in net.encoder.parameters() if parameter.requires_grad]
        head = dict(net.head.named_parameters())
        scale = head.pop("public.scale.weight", None)
        groups: list[dict[str, Any]] = [
            {"params": list(head.values())},
            {"params": adapter, "lr": ADAPTER_RATE * learning_rate},
        ]
        if scale is not None:
            groups.append({"params": [scale], "lr": SCALE_RATE * learning_rate})
        return torch.optim.AdamW(groups, learning_rate)

    def make_private_optimizer(self, net: Any, learning_rate: float) -> torch.optim.Optimizer:
        return self.make_optimizer(net, learning_rate, 0)

    def private_statistic(self, net: Any, task: Task) -> Statistic | None:
        # At least two rounds are left for training.
        is_early = task.round <= min(len(RADII), task.total_rounds - 2)
        if not (self._needs_centre and is_early and can_sum(task)):
            return None
        head = net.head
        centre: Centre | SessionCentre
        if isinstance(head, CentredHead) and head.can_centre:
            centre = head.statistics
        elif isinstance(head, Head) and SessionCentre.is_due(head, task.round):
            centre = SessionCentre(head, task.round, statistics_factor(task))
        else:
            return None
        return Statistic(centre.size, lambda unit: centre.contributions(self.embed(net, unit)), centre.store)

    def train(self, net: Any, task: Task) -> None:
        if not (net.head.is_untrained and can_sum(task)):
            return super().train(net, task)
        examples = task.data.trained
        shared = self._shared_labels(task.data, 1 if self.site_context.is_tuning else MIN_PERSONS)
        if not len(shared.rows):
            return super().train(net, task)
        self.prepare(net, examples)
        with torch.no_grad():
            embeddings = self.embed(net, examples)
            loss = label_losses(net.head(embeddings), self.truth(examples)).mean()
            # The coordinator weights this site by all its examples, so each measured one must count as one of those.
            factor = statistics_factor(task) * len(shared.rows) / len(examples)
            net.head.statistics.measure(embeddings[shared.rows], shared.labels, factor, round_seed(task))
        declare_content(task, "class_means", shared.fewest_persons)
        # This round takes no step, so there is nothing to add the term to.
        task.proximal(net)
        task.log(loss=float(loss))

    def _shared_labels(self, data: Examples, min_persons: int) -> SharedLabels:
        labels = np.array([label for _, label in data.trained], int)
        return shared_labels(labels, person_numbers(data.groups, len(data)), min_persons)

    def disclosures(self, examples: Examples) -> Iterator[str]:
        # The screen already lists the statistics among the things that are sent.
        return (note for note in self.notes_on_statistics(examples) if note is not STATISTICS_NOTE)

    def notes_on_statistics(self, examples: Examples) -> Iterator[str]:
        """Say what the first round reveals, for the consent screen."""
        if self.privacy:
            return
        yield STATISTICS_NOTE
        if rare := self._shared_labels(examples, MIN_PERSONS).rare_labels:
            yield (
                f"Labels that are left out of these statistics, because a mean would describe fewer than {MIN_PERSONS}"
                f" persons: {short_list([self.class_names[index] for index in rare], limit=10)}."
                " Later rounds train on them."
            )


def statistics_factor(task: Task) -> float:
    # Secure aggregation clamps what is larger than its range.
    factor: float = task.config.get("secagg_range", 1) if task.config.get("secure_aggregation") else STATISTICS_FACTOR
    return min(factor, STATISTICS_FACTOR)


def can_sum(task: Task) -> bool:
    """Whether the statistics would arrive undistorted. If not, the session trains the head without them."""
    view = view_of(task)
    resting = set(view.received) - set(view.active)
    return is_exact_mean(task) and not any(name.startswith("head.statistics.") for name in resting)
