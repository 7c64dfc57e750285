"""Tells the owner if an unconfirmed guess of who the persons are costs much. Nothing of this leaves the site."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, cast

from .._read.conversations.units import PERSON, person_answer
from .._util.text import shell_words
from . import service
from .dataset import Reading
from .site import Site
from .status import CostlyGuess

if TYPE_CHECKING:
    from ..recipes.chat.trainer import ChatTrainer
    from ..recipes.protocol import RecipeProtocol


def measure(site: Site, recipe: RecipeProtocol, reading: Reading) -> CostlyGuess | None:
    """Redact a member's rows again without the guessed columns. A site that never applies the counts loses nothing."""
    settings = site.settings
    if not reading.examples.sources.guessed_persons or settings.is_always_noisy or settings.validate_only:
        return None
    from ..recipes.chat.redaction.guesses import costly_guesses

    columns, share = costly_guesses(cast("ChatTrainer", recipe), reading.sheet, reading.examples)
    return CostlyGuess(columns, share) if columns else None


def combined(found: Sequence[CostlyGuess], readings: Iterable[Reading]) -> CostlyGuess | None:
    """Merge the members' findings, because one answer applies to all of them."""
    if not found:
        return None
    columns = tuple(dict.fromkeys(name for one in found for name in one.columns))
    inferred = dict.fromkeys(name for reading in readings for name in reading.examples.sources.inferred_persons)
    others = tuple(name for name in inferred if name not in columns)
    return CostlyGuess(columns, max(one.share for one in found), others, len(found))


def describe(site: Site, guess: CostlyGuess | None) -> list[str]:
    """State the loss, and the commands that confirm and reject the guess. Both keep the other counted columns."""
    if guess is None:
        return []
    is_service = service.unit_of(site).exists()

    def command(names: Sequence[str]) -> str:
        words = ["fed", "join", "--resume", site.name, "--answer", f"{PERSON}={person_answer(names)}"]
        if is_service:
            return f"run {shell_words(*words, '--background')}"
        return f"stop {site.name} and run {shell_words(*words)}"

    names = " and ".join(f'"{name}"' for name in guess.columns)
    extent = f"For {guess.members:,} of its tenants, up to" if site.settings.tenants else "As a result,"
    return [
        f"Warning: {site.name} has guessed that persons are identified by {names}, and redaction hides what too few"
        f" persons have. {extent} {guess.share:.0%} of what varies in the answers, or in one of their fields, is not"
        " learned.",
        f"If the guess is right, {command([*guess.others, *guess.columns])}",
        f"If it is wrong, as for articles or categories, {command(guess.others)}",
    ]
