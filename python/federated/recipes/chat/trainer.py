"""Trains LoRA on a causal language model, with the loss on the answers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import SystemRandom
from typing import Any, Self

import torch

from ..._bases.layers import language_model_class
from ..._bases.loss_mask import Tokens
from ..._island.task import Task
from ..._protect.detectors.identifiers import Detector
from ..._protect.masking import identifiers
from ..._read import Sheet
from ..._read.conversations.messages import ANSWERS, CONVERSATIONS, QUESTIONS, learned
from ..._read.example import Example
from ..._read.file_sheet import FileSheet
from ..._read.split import Examples
from ..._read.text_files import read_texts, without_copies
from ..._util.text import one_line
from ..._workload.declared import read_declared
from ..._workload.schema import new_schema
from ..context import SiteContext
from ..loop import micro_batches, trained_indexes, within_memory
from ..public import MAX_CORRECTED_TOKENS
from ..trainer import RecipeTrainer, with_own_containers
from . import scoring
from .computation import ChatComputation, labels_of
from .declared import DeclaredExampleMaker
from .encoding import ChatEncoding
from .model import ChatModel
from .options import OPTIONS, check_options
from .redaction.redactor import Redactor
from .redaction.reference import ask_base


class ChatTrainer(RecipeTrainer):
    """Passes each call of the protocol to a part: an example maker, `redactor`, `encoding`, `computation` or scoring.

    The protocol's examples can be a user's lists of messages, which `Example.of()` converts for the parts.
    """

    columns: Sequence[str] = (*CONVERSATIONS, "prompt", "completion", "text", "role", *QUESTIONS, *ANSWERS)
    recipe_revision = 2
    options = OPTIONS
    # With more local epochs each site overfits its own data before the updates are averaged.
    config = {"local_epochs": 1, "learning_rate": 5e-4, "batch_size": 4}
    tuning_rate = 2e-4
    computation: ChatComputation
    # The mean loss of each example in the last evaluation. Paired sums need no second pass with it.
    evaluated_losses: Sequence[float] = ()

    @classmethod
    def stored_options(cls, options: Mapping[str, Any]) -> dict[str, Any]:
        stored = super().stored_options(options)
        return {**stored, "schema": new_schema(stored["schema"])} if "schema" in stored else stored

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        check_options(self.spec, self.options, self.given)
        if self.spec.descriptor.adapts_chat_template and (task := self.spec.declaration):
            self.columns = task.columns

    def make_parts(self) -> None:
        self.model = ChatModel(self.spec, self.given, self.placement)
        self.encoding = ChatEncoding(self.model)
        self.redactor = Redactor(self.encoding, SiteContext())
        self.computation = ChatComputation(self.encoding)

    def copied(self) -> Self:
        own = super().copied()
        own.encoding = own.computation.encoding = with_own_containers(self.encoding)
        return own

    def bind_context(self, context: SiteContext) -> None:
        super().bind_context(context)
        self.redactor = Redactor(self.encoding, self.site_context, bool(self.privacy), self.redactor.hidden)

    @property
    def tokenizer(self) -> Any:
        return self.encoding.tokenizer

    # Creating a workload

    def resolved_adapter(self) -> dict[str, Any] | None:
        return self.model.resolved_adapter()

    def creation_notes(self) -> Iterable[str]:
        return self.model.creation_notes(int(min(self.encoding.max_length, self.encoding.context_length)))

    def trial_examples(self) -> Sequence[Any]:
        question = {"role": "user", "content": "Is it here?"}
        examples = [Example.of([question, {"role": "assistant", "content": one}]) for one in ("Yes.", "No, not yet.")]
        return [one for one in examples if self.encoding.padded_length(one) <= self.encoding.context_length]

    def answer_texts(self, example: Any) -> list[str]:
        messages = Example.of(example).original.messages
        return [messages[index]["content"] for index in learned(messages) if messages[index].get("content")]

    def answer_tokens(self, examples: Sequence[Any]) -> list[int]:
        """Return the tokens that a correction gets from these examples: the most frequent ones of their answers."""
        counts = Counter(label for example in examples for label in labels_of(self.sequences(example)))
        return sorted(token for token, _ in counts.most_common(MAX_CORRECTED_TOKENS))

    def identifiers(self, example: Example, detector: Detector) -> dict[str, str]:
        return identifiers(example.messages, detector)

    # Reading and protecting

    def read_rows(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        if self.spec.declaration:
            return read_declared(path, self.columns, answers)
        return without_copies(read_texts(path, self.columns, answers, self.cache_file))

    def examples(self, sheet: Sheet) -> Examples:
        if task := self.spec.declaration:
            return DeclaredExampleMaker(self, self.redactor, task).from_rows(sheet)
        # A declared task does without the helpdesk's rules.
        from .undeclared import UndeclaredExampleMaker

        maker = UndeclaredExampleMaker(self, self.redactor)
        return maker.from_documents(sheet) if isinstance(sheet, FileSheet) else maker.from_rows(sheet)

    def restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        # A row that waits must not be the fifth that makes a phrase frequent.
        trained, held_out = ([one.original for one in side] for side in (examples.trained, examples.held_out))
        data, protection = self.redactor.protect(sheet, replace(examples, trained=trained, held_out=held_out))
        protection.findings.record_in(sheet)
        return data

    def split_keys(self, examples: Iterable[Any]) -> Iterable[Any]:
        # A document's text and a user's list of messages are their own keys.
        return [one.key if isinstance(one, Example) else one for one in examples]

    def show(self, example: Any) -> str:
        shown = Example.of(example)
        if self.redactor.drops_rare_phrases or self.spec.declaration:
            shown = self.redactor.shown(shown)
        return "\n".join(map(one_line, self.encoding.shown_lines(shown)))

    def before_and_after(self, example: Any) -> tuple[Sequence[str], Sequence[str]]:
        stored = Example.of(example)
        return last_exchange(stored.original), last_exchange(self.redactor.shown(stored))

    def prepare_steps(self, net: Any, task: Task) -> None:
        if self.redactor.drops_rare_phrases:
            ask_base(self, self.redactor, net, [Example.of(task.data.trained[at]) for at in trained_indexes(task)])

    def redrawn(self, examples: Sequence[Any]) -> Sequence[Any]:
        return [view for one in examples for view in self.redactor.redrawn(Example.of(one), SystemRandom())]

    # Encoding and computing

    def sequences(self, example: Any) -> list[Tokens]:
        return self.encoding.sequences(Example.of(example))

    def example_length(self, example: Any) -> int:
        return self.encoding.padded_length(Example.of(example))

    def example_weight(self, example: Any) -> float:
        return self.encoding.scored_tokens(Example.of(example))

    def build(self) -> torch.nn.Module:
        assert self.encoding.encoder, "a base without a usable chat template fails here, before there are sites"
        base = self.load_base(language_model_class(self.folder), may_lack=lambda _: self.spec.revision == 1)
        net: torch.nn.Module = self.model.with_adapter(base)
        return net

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        trained = [parameter for parameter in net.parameters() if parameter.requires_grad]
        # The default takes many more operations for an adapter's hundreds of small tensors.
        return torch.optim.AdamW(trained, learning_rate, fused=self.device != "mps" or None)

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor]:
        typed = [*map(Example.of, examples)]
        rows = self.computation.rows(typed)
        if (logits := self.computation.packed_logits(net, rows)) is None:
            # A micro-batch that was sized for packing is computed in parts.
            size = len(next(micro_batches(self, examples)) if self.is_built_in else examples)
            logits = self.computation.padded_logits(net, typed, size)
        return logits, self.computation.labels(rows)

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        logits, labels = self.logits_and_labels(net, examples)
        sizes = [int(self.example_weight(one)) for one in examples]
        return self.computation.mean_losses(logits, labels, [*map(Example.of, examples)], sizes)

    # Scoring

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        return self.score(net, [*map(Example.of, task.data.held_out)])

    def score(self, net: Any, examples: Sequence[Example]) -> dict[str, float]:
        """Return the metrics on these examples, and keep their `evaluated_losses`."""
        run = partial(scoring.example_scores, self, self.computation, self.redactor, net, examples)
        scores = within_memory(self, net, examples, lambda: list(run()))
        self.evaluated_losses = scoring.mean_losses(scores, examples)
        return scoring.metrics_of(scores)

    def loss_cap(self, examples: Sequence[Any]) -> Callable[[torch.Tensor], torch.Tensor] | None:
        if not self.redactor.drops_rare_phrases:
            return None
        views = [self.redactor.evaluated(Example.of(one)) for one in examples]
        return lambda losses: torch.cat(self.computation.limited_by_example(views, losses))


def last_exchange(example: Example) -> list[str]:
    turns = [part for part in example.messages if part["role"] not in ("system", "developer")]
    return [str(part.get("content") or "") for part in turns[-2:]]
