"""Scores a chat model on held-out examples, in one pass and without generating."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from torch import Tensor

from ..._compute.losses import losses_and_hits
from ..._read.example import Example
from ..._util.progress import tracked
from ..loop import micro_batches
from ..protocol import RecipeProtocol
from .computation import ChatComputation
from .redaction.redactor import Redactor


class ExampleScore(NamedTuple):
    example: Example
    # The sum over the example's scored tokens.
    loss: float
    # Each answer has a tensor that says which of its tokens are the likeliest ones.
    hits: Sequence[Tensor]

    @property
    def tokens(self) -> int:
        return sum(map(len, self.hits))

    @property
    def exact_answers(self) -> int:
        """Count the answers that greedy decoding would give. One that hides a value is never right."""
        return 0 if self.example.hides_value else sum(bool(answer.all()) for answer in self.hits)


def example_scores(
    recipe: RecipeProtocol, computation: ChatComputation, redactor: Redactor, net: Any, examples: Sequence[Example]
) -> Iterator[ExampleScore]:
    """Yield a score for each example, in the order of the micro-batches."""
    graphed = computation.runner.evaluation(net, computation.budget)
    for part in tracked(list(micro_batches(recipe, examples)), "evaluating"):
        replayed = graphed.replay(computation.token_batch(part)) if graphed else None
        outputs = replayed or losses_and_hits(*recipe.logits_and_labels(net, part) or ())
        # A GPU computes meanwhile.
        views = [redactor.evaluated(example) for example in part]
        losses, hits = (output.cpu() for output in outputs)
        lengths = [computation.encoding.answer_lengths(example) for example in part]
        by_example = computation.limited_by_example(views, losses), hits.split([*map(sum, lengths)])
        for example, own_lengths, own_losses, own_hits in zip(part, lengths, *by_example, strict=True):
            yield ExampleScore(example, own_losses.sum().item(), own_hits.split(own_lengths) if own_lengths else ())


def metrics_of(scores: Sequence[ExampleScore]) -> dict[str, float]:
    tokens, answers = sum(one.tokens for one in scores), [answer for one in scores for answer in one.hits]
    return {
        "loss": sum(one.loss for one in scores) / tokens,
        "num_examples": len(scores),
        "token_accuracy": sum(int(answer.sum()) for answer in answers) / tokens,
        "exact_match": sum(one.exact_answers for one in scores) / len(answers),
    }


def mean_losses(scores: Sequence[ExampleScore], examples: Sequence[Example]) -> list[float]:
    """Return the loss per token of each example, in the order of `examples`."""
    means = {id(one.example): one.loss / max(1, one.tokens) for one in scores}
    return [means[id(example)] for example in examples]
