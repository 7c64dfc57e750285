"""Carries a site's decisions to its recipe."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Protocol

from .._workload.training import TrainingSpec


@dataclass(frozen=True, kw_only=True)
class SiteContext:
    """Holds all that a site has decided. The defaults are for a program that uses a recipe without a site."""

    # Reading
    # The stored layout of conversations, with its decisions. With None, it is inferred from the file.
    layout: Mapping[str, str] | None = None
    # Whether the site expects record-level privacy. Its stored decisions then settle the doubts of later rows.
    expects_noise: bool = False
    system: str | None = None
    cache_file: Path | None = None

    # Splitting
    split_salt: str | None = None

    # Protecting
    masks: bool = False
    redacts: bool = False
    # Whether a text classifier's updates leave out the words that fewer than five persons have.
    drops_rare_words: bool = True
    # False if the site may have trained without the rule of rare phrases, so that a model can have those from it.
    has_always_redacted: bool = True
    # Whether redaction also teaches frequent and copied words that the model nearly knows.
    learns_expected_words: bool = True
    # The paths, such as drugs[], that the schema proposes and the site has confirmed to be free of personal details.
    freed_fields: frozenset[str] = frozenset()
    mask_patterns: Sequence[str] = ()
    keep: Sequence[str] = ()
    public_answers: Sequence[str] = ()
    # Whether a model that stays at the site follows the rule of rare phrases.
    redacts_tuning: bool = True
    # The fewest rows in a class, and for each term of an exact fit.
    small_cells: tuple[int, int] = (3, 3)
    # Whether the sums that adjust such a fit for site are sent, and whether only among four or more sites.
    adjusts: bool = True
    needs_crowd: bool = False

    # Training
    # Whether the model stays at the site.
    is_tuning: bool = False
    micro_batch_share: float = 1.0

    def with_requirements(self, spec: TrainingSpec) -> SiteContext:
        """Add the safeguards that a workload requires, which no context can turn off. Redaction includes masking."""
        required = spec.options if spec.descriptor.generates_text else {}
        redacts = self.redacts or required.get("redact") is True
        return replace(self, redacts=redacts, masks=redacts or self.masks or required.get("mask") is True)


class HasContext(Protocol):
    site_context: SiteContext

    def bind_context(self, context: SiteContext) -> None: ...


def rebind(recipe: HasContext, **changes: Any) -> None:
    """Give a recipe a context that differs from its present one only in these fields."""
    recipe.bind_context(replace(recipe.site_context, **changes))
