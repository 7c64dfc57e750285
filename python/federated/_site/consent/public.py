"""Describes a workload's public examples on the consent screen. Nothing that is computed here is sent or stored."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, cast

from ..._read.sheet import WARNING
from ...recipes import Examples
from ...recipes.protocol import RecipeProtocol
from ...recipes.public import MAX_CORRECTED_TOKENS
from ..settings import Settings
from .forms import detail, screen_line

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

# Above this share of answers with a token that cannot be trained, a site is warned.
MANY_UNTRAINABLE = 0.1


def describe(settings: Settings, recipe: RecipeProtocol, examples: Examples) -> Iterator[str]:
    facts, descriptor, public = settings.spec.public_examples, settings.spec.descriptor, settings.public_answers or ()
    if not facts or not descriptor.takes_public_examples:
        return
    yield screen_line(
        f"The owner has trained version {facts['version']} on {facts['examples']:,} public examples from"
        f' "{facts["file"]}". They get no protection, and they cannot change.'
    )
    noun = "answers" if descriptor.generates_text else "labels"
    yield detail(f"They have {len(public):,} distinct {noun}. To read them before you agree, add --dry-run.")
    if settings.spec.has_private_adapter:
        yield detail("Sessions continue from there, and train half of the adapter with noise. It can learn any word.")
        return
    if tokens := settings.spec.correction_tokens:
        yield detail(
            f"A session with record-level privacy trains only a correction of the model's output, for {tokens:,} tokens"
            " of the public answers. It cannot teach the model other tokens. The adapter's part of its updates is zero."
        )
    own = [text for example in (*examples.trained, *examples.held_out) for text in recipe.answer_texts(example)]
    if not own:
        return
    new, with_new_word = uncovered_shares(own, public)
    if new:
        words = f", and {with_new_word:.1%} have a word that no public answer has" if descriptor.generates_text else ""
        yield f"They do not cover {new:.1%} of your examples' {noun}{words}. This is not sent."
    else:
        yield f"They cover all of your examples' {noun}. This is not sent."
    may_be_private = settings.is_always_noisy or settings.budget.session_epsilon
    if tokens and may_be_private and (share := untrainable_share(recipe, own, public)) > MANY_UNTRAINABLE:
        yield (
            f"{WARNING}{share:.0%} of your answers have a token that no public answer has. Record-level sessions"
            " cannot teach the model such a token. Ask the owner for a workload with more public examples."
        )


def untrainable_share(recipe: RecipeProtocol, own: Sequence[str], public: Sequence[str]) -> float:
    """Return the share of answers with a token outside the correction, which has the public answers' commonest."""
    encoder = cast("ChatTrainer", recipe).encoding.encoder
    counts = Counter(token for text in public for token in encoder.continuation(text))
    trained = {token for token, _ in counts.most_common(MAX_CORRECTED_TOKENS)}
    return sum(not trained.issuperset(encoder.continuation(text)) for text in own) / len(own)


def uncovered_shares(own: Sequence[str], public: Sequence[str]) -> tuple[float, float]:
    """Return the shares of answers that are not public, and that have a new word. Only the second suits free text."""
    answers, words = {tuple(text.split()) for text in public}, words_in(" ".join(public))
    new = [text for text in own if tuple(text.split()) not in answers]
    return len(new) / len(own), sum(not words_in(text) <= words for text in new) / len(own)


def words_in(text: str) -> set[str]:
    return set(re.findall(r"\w+", text.casefold()))


def listing(settings: Settings) -> Iterator[str]:
    """Yield the schema and each public answer. Runs of spaces could make such a text wrap into a line like ours."""
    if (task := settings.spec.declaration) and task.schema:
        yield from ("", "Schema:", f"    {screen_line(json.dumps(json.loads(task.schema), ensure_ascii=False))}")
    if settings.public_answers:
        yield from ("", "Public answers:" if settings.spec.descriptor.generates_text else "Public labels:")
        yield from (f"    {screen_line(text)}" for text in settings.public_answers)
