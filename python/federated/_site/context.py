"""Builds the context of a site's recipe from its settings."""

from __future__ import annotations

from pathlib import Path

from .._data.conversations.rules import Rules
from ..recipes.context import SiteContext
from .settings import Baseline, Settings


def context_of(settings: Settings, cache_file: Path | None = None) -> SiteContext:
    return SiteContext(
        rules=Rules(settings.reading_rules, settings.split_rules),
        tidies=settings.tidies,
        layout=layout_of(settings, settings),
        system=settings.system,
        cache_file=cache_file,
        split_salt=settings.split_salt,
        masks=settings.masks,
        redacts=settings.redacts,
        mask_patterns=settings.mask_patterns,
        keep=settings.keep,
        public_answers=settings.public_answers or (),
        redacts_tuning=settings.redact_tuning,
        small_cells=settings.small_cells,
    )


def layout_of(settings: Settings, member: Baseline | None) -> dict[str, str] | None:
    """Return the site's layout with a member's decisions. Tenants share their columns, but not their scales."""
    return None if settings.layout is None else {**settings.layout, **(member.decisions if member else {})}
