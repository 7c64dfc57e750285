"""Builds the context of a site's recipe from its settings."""

from __future__ import annotations

from pathlib import Path

from .._data.conversations.rules import Rules
from ..recipes.context import SiteContext
from .settings import Settings


def context_of(settings: Settings, cache_file: Path | None = None) -> SiteContext:
    return SiteContext(
        rules=Rules(settings.reading_rules, settings.split_rules),
        tidies=settings.tidies,
        layout=settings.layout,
        system=settings.system,
        cache_file=cache_file,
        split_salt=settings.split_salt,
        masks=settings.masks,
        redacts=settings.redacts,
        mask_patterns=settings.mask_patterns,
        keep=settings.keep,
        redacts_tuning=settings.redact_tuning,
        small_cells=settings.small_cells,
    )
