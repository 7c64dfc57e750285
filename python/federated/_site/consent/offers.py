"""Names the terms that a site runs without until its owner agrees, which --accept-changes does."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..gate import not_agreed
from ..settings import Settings

# One term covers the phrases of free text, and the keys and values of JSON.
EXPECTED_WORDS = "rare phrases and values that the model nearly expects"


def open_terms(settings: Settings) -> list[str]:
    """Return what the site would also do, each beginning with a verb."""
    terms = []
    if contents := not_agreed(settings):
        terms.append(f"send {', '.join(contents)}")
    if settings.could_learn_expected_words:
        terms.append(f"learn {EXPECTED_WORDS}")
    return terms


def describe(name: str, terms: Sequence[str]) -> Iterator[str]:
    if terms:
        yield (
            f"{name} does not {' or '.join(terms)}, because your consent does not cover that."
            f" To agree, run fed join --resume {name} --accept-changes"
        )
