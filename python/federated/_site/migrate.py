"""Gives explicit values to what the folders of earlier releases leave implicit. No other module knows their formats."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .journal import Journal

# Versions 0.3.0 and 0.4.0 wrote no format.
FORMAT = 2
# What a consent before version 0.6.0 covers, as far as the site's other terms allow it. This list never grows.
EARLIER_CONTENTS = (
    *("weights", "hessian", "class_means", "word_counts", "samples", "steps", "settings", "training_metrics"),
    *("metrics", "evaluated", "counts", "calibration", "noisy_accuracy", "noisy_evaluated"),
    *("validation", "folds", "site_results", "row_counts", "labels", "missing", "round_time", "tenant_count"),
    *("pseudonyms", "reason", "trainer_error"),
)


def migrate_settings(values: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Return the content of a settings file in the current format."""
    if "format" in values:
        # Version 0.5.0 did not record whether --share was given. Its defaults were counts alone, or had these two.
        share = set(values.get("share", ["counts"]))
        return {"chose_share": share != {"counts"} and not share >= {"validation", "cohort"}, **values}
    summaries = [] if "summary" in values else [line["told"] for line in journal.events() if "told" in line]
    implicit = {
        # Version 0.3.0 kept the summary only in the journal, and did no training between sessions.
        "summary": summaries[-1] if summaries else {},
        "compare": False,
        # It had no salt, and 0.4.0 stored a null when such a site saw its consent screen, which names more metrics.
        "sends_all_metrics": "split_salt" in values,
        # Its --resume ignored --yes, so the site's restart scripts may have that option without meaning it.
        "yes_accepts_changes": values.get("split_salt") is not None,
    }
    return {**implicit, **values}


def implicit_status(journal: Journal) -> dict[str, Any]:
    """Return the status of a folder that has no status file, as version 0.3.0 left it."""
    return {"state": "left"} if [line.get("event") for line in journal.events()[-1:]] == ["left"] else {}
