"""Chooses for each language model how its rows are computed: replayed as a graph, packed, or padded."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from weakref import WeakKeyDictionary, finalize

from torch import Tensor

from .gradients import FlatGradient
from .graphs import GraphCache
from .losses import LossCap
from .memory import MemoryBudget, has_checkpointing, transformer_of
from .model import LanguageModel
from .packing import ScoredRow, UnpackableError, max_packed_length, packed_lengths, packed_logits
from .precision import device_of
from .step import EvaluationStep, GraphedPass, TrainingStep


class ModelRunner:
    """Holds what a model has proved able to do, and its graphs. By default, it packs nothing."""

    def __init__(self, max_packed_length: float = 0) -> None:
        self.max_packed_length = max_packed_length
        self.graphs = GraphCache()
        # A session may train other parameters in each round.
        self.gradients: dict[tuple[int, ...], FlatGradient] = {}

    def release(self) -> None:
        self.graphs.disable()
        self.gradients.clear()

    def packed_lengths(self, groups: Iterable[Sequence[ScoredRow]]) -> Iterator[int]:
        """Yield the tokens that each group of rows adds to one packed sequence. Stop at one that must be padded."""
        return packed_lengths(groups, self.max_packed_length) if self.max_packed_length else iter(())

    def can_pack(self, rows: Sequence[ScoredRow]) -> bool:
        return bool(rows) and any(self.packed_lengths([rows]))

    def packed_logits(self, net: LanguageModel, rows: Sequence[ScoredRow]) -> Tensor | None:
        """Return the rows' logits from one packed sequence, or None if they must be padded instead."""
        if not self.can_pack(rows):
            return None
        try:
            return packed_logits(net, rows)
        except UnpackableError:
            # The model treats long sequences differently from those of the trial.
            self.max_packed_length = 0
            return None

    def has_graphs(self, net: LanguageModel) -> bool:
        is_usable = self.max_packed_length > 0 and self.graphs.is_enabled
        # Checkpointing saves the state of the random generator, which a capture forbids.
        return is_usable and device_of(net) == "cuda" and not has_checkpointing(transformer_of(net))

    def evaluation(self, net: LanguageModel, budget: MemoryBudget) -> GraphedPass | None:
        """Begin an evaluation with graphs, or return None if the model has none."""
        if not self.has_graphs(net):
            return None
        return GraphedPass(net, self.graphs, EvaluationStep(), budget, self.can_pack)

    def training(
        self, net: LanguageModel, budget: MemoryBudget, cap: LossCap, is_isolated: bool = False
    ) -> GraphedPass | None:
        """Begin a round with graphs, or return None if the model has none."""
        if not self.has_graphs(net):
            return None
        trained = {name: one for name, one in net.named_parameters() if one.requires_grad}
        if (key := tuple(map(id, trained.values()))) not in self.gradients:
            with self.graphs.giving_up_on_failure():
                self.gradients[key] = FlatGradient(trained)
        if not self.graphs.is_enabled:
            return None
        step = TrainingStep(self.gradients[key], cap)
        return GraphedPass(net, self.graphs, step, budget, self.can_pack, is_isolated)


# The recipes of all tenants share a model, and with it its runner.
RUNNERS = WeakKeyDictionary[LanguageModel, ModelRunner]()


def runner_of(net: LanguageModel) -> ModelRunner:
    """Return a model's runner. The first call tries whether its rows can be packed."""
    if net not in RUNNERS:
        RUNNERS[net] = runner = ModelRunner(max_packed_length(net))
        # A recipe outlives its model, and still refers to the runner.
        finalize(net, runner.release).atexit = False
    return RUNNERS[net]
