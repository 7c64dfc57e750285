"""Builds the context of a site's recipe from its settings."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from ..errors import FederatedError
from ..recipes.context import SiteContext
from .gate import Gate
from .settings import Baseline, Settings


def context_of(settings: Settings, cache_file: Path | None = None) -> SiteContext:
    adjusts, needs_crowd = adjustment_of(settings)
    return SiteContext(
        layout=layout_of(settings, settings),
        system=settings.system,
        cache_file=cache_file,
        split_salt=settings.split_salt,
        masks=settings.masks,
        redacts=settings.redacts,
        drops_rare_words=settings.drops_rare_words,
        has_always_redacted=settings.has_always_redacted,
        learns_expected_words=settings.learns_expected_words and not settings.is_always_noisy,
        freed_fields=frozenset(settings.freed_fields),
        mask_patterns=settings.mask_patterns,
        keep=settings.keep,
        public_answers=settings.public_answers or (),
        redacts_tuning=settings.redact_tuning,
        small_cells=settings.small_cells,
        adjusts=adjusts,
        needs_crowd=needs_crowd,
    )


def adjustment_of(settings: Settings) -> tuple[bool, bool]:
    """Ask the gate only for a recipe that can adjust for site. A policy that cannot be read allows nothing."""
    if settings.spec.descriptor.is_exact or settings.spec.is_custom:
        with suppress(FederatedError):
            return Gate(settings).adjustment
    return False, False


def layout_of(settings: Settings, member: Baseline | None) -> dict[str, str] | None:
    """Return the site's layout with a member's decisions. Tenants share their columns, but not their scales."""
    return None if settings.layout is None else {**settings.layout, **(member.decisions if member else {})}
