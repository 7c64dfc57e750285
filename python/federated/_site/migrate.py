"""Reads the folders of earlier releases, and writes folders that they refuse. No other module knows their formats."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._version import VERSION, is_older
from .journal import Journal

# Versions 0.3.0 and 0.4.0 neither write nor read a format. Versions 0.5.0 and 0.6.0 refuse any above SHARED_FORMAT.
FORMAT, SHARED_FORMAT = 3, 2
# Format 3 has these keys under "guarded", because versions 0.3.0 and 0.4.0 fail without them.
GUARDED = ("url", "answers")
# What a consent before version 0.6.0 covers, as far as the site's other terms allow it. This list never grows.
EARLIER_CONTENTS = (
    *("weights", "hessian", "class_means", "word_counts", "samples", "steps", "settings", "training_metrics"),
    *("metrics", "evaluated", "counts", "calibration", "noisy_accuracy", "noisy_evaluated"),
    *("validation", "folds", "site_results", "row_counts", "labels", "missing", "round_time", "tenant_count"),
    *("pseudonyms", "reason", "trainer_error"),
)


def is_too_new(values: Mapping[str, Any]) -> bool:
    return bool(values.get("format", FORMAT) > FORMAT or is_older(VERSION, str(values.get("requires_fed", VERSION))))


def guard(values: Mapping[str, Any], release: str | None) -> dict[str, Any]:
    """Return the content of a settings file that all versions before a release refuse."""
    # Version 0.4.0 takes a null for a value, and sends all metrics if "split_salt" is there at all.
    values = {key: value for key, value in values.items() if value is not None and key != "format"}
    if release is None:
        return {"format": SHARED_FORMAT, "policy": None, **values}
    stored = {"requires_fed": release, **{key: value for key, value in values.items() if key != "answers" or value}}
    # Versions 0.3.0 and 0.4.0 fail without "answers" or "policy", although --policy lets the latter go on.
    stops_earlier = "answers" not in stored or ("policy" not in stored and release == "0.4.0")
    if stops_earlier and is_older(release, "0.6.0"):
        return {"format": SHARED_FORMAT, **stored}
    guarded = {key: stored.pop(key) for key in GUARDED if key in stored}
    return {"format": FORMAT, **stored, "guarded": guarded}


def unguard(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the content of a settings file with the keys that guard() has left out or moved."""
    values = {"answers": {}, "policy": None, **stored}
    guarded = values.pop("guarded", {})
    return {**values, **guarded}


def migrate_settings(values: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Give explicit values to what the settings of earlier releases leave implicit."""
    if "format" in values:
        # Version 0.5.0 did not record whether --share was given. Its defaults were counts alone, or had these two.
        share = set(values.get("share", ["counts"]))
        return {
            "chose_share": share != {"counts"} and not share >= {"validation", "cohort"},
            **implicit_rules(values),
            **values,
        }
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


def implicit_rules(values: Mapping[str, Any]) -> dict[str, str]:
    """Recognise a site that version 0.6.0 ran last. Version 0.7.0 wrote a layout into each folder that it started."""
    if values.get("tidies") and "layout" not in values:
        return {"reading_rules": "0.6.0", "split_rules": "0.6.0"}
    return {}


def implicit_status(journal: Journal) -> dict[str, Any]:
    """Return the status of a folder that has no status file, as version 0.3.0 left it."""
    return {"state": "left"} if [line.get("event") for line in journal.events()[-1:]] == ["left"] else {}
