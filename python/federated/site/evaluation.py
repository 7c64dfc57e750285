"""How the model in use does on the site's own held-out rows."""

from __future__ import annotations

import contextlib
import json
import math
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .dataset import is_query
from .home import Home
from .models import fingerprint, held_out_report, kept

# Fewer held-out rows say nothing about a model.
LEAST_ROWS = 10


def current(home: Home, renew: bool = False) -> dict[str, Any] | None:
    """The report on the data as they are now, if there is one.

    `renew` evaluates a table's file again. A text model would load its base, perhaps beside a training Island, and a
    query might run with another connection than the Island's.
    """
    model, settings, file = kept(home.models), home.settings, home.folder / "held-out.json"
    if not model or "held_out" not in model:
        return None
    data, of_model = fingerprint(settings), [model["version"], model.get("digest")]
    if model["held_out"].get("data") == data:
        return dict(model["held_out"])
    with contextlib.suppress(OSError, ValueError):
        if (saved := json.loads(file.read_text()))["data"] == data and saved["model"] == of_model:
            return dict(saved)
    if not renew or model["training"]["recipe"] != "table" or is_query(settings["file"]):
        return None
    report = {**held_out_report(Path(model["folder"]), settings), "model": of_model}
    with contextlib.suppress(OSError):
        home.write(file, json.dumps(report))
    return report


def warning(home: Home) -> str | None:
    """That the site's own measurement speaks against its model."""
    return weakness(current(home) or {}, (kept(home.models) or {}).get("previous", {}))


def weakness(report: Mapping[str, Any], previous: Mapping[str, Any]) -> str | None:
    """Differences that a few rows would explain do not count."""
    metrics, rows = report.get("metrics", {}), report.get("examples", 0)
    if "accuracy" not in metrics or rows < LEAST_ROWS:
        return None
    # The largest standard error that a proportion of so many rows can have.
    accuracy, error = metrics["accuracy"], 0.5 / math.sqrt(rows)
    measured = f"the model's accuracy on your {rows:,} held-out rows is {accuracy:.3g}"
    if accuracy < metrics["majority_accuracy"] - error:
        return f"{measured}, below the majority-class baseline of {metrics['majority_accuracy']:.3g}"
    if accuracy < (previous.get("accuracy") or 0) - max(0.1, 2 * error):
        return f"{measured}, down from {previous['accuracy']:.3g} for version {previous['version']}"
    return None
