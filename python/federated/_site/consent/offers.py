"""Names the terms that a site runs without until its owner agrees, which --accept-changes does."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..gate import not_agreed
from ..settings import Settings


def open_terms(settings: Settings) -> list[str]:
    """Return what the site would also do, each beginning with a verb."""
    terms = []
    if contents := not_agreed(settings):
        terms.append(f"send {', '.join(contents)}")
    if settings.could_learn_expected_words:
        terms.append("learn frequent and copied words that the model nearly expects")
    return terms


def describe(name: str, terms: Sequence[str]) -> Iterator[str]:
    if terms:
        yield (
            f"{name} does not {' or '.join(terms)}, because your consent does not cover that."
            f" To agree, run fed join --resume {name} --accept-changes"
        )
