"""Evaluates the model in use on the site's own held-out rows."""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..._read.folders import files_in
from ..._use.predictors.base import BasePredictor
from ..._use.predictors.loading import load
from ..._workload.training import descriptor_of
from ...errors import FederatedError
from .. import dataset, testset
from ..context import context_of
from ..folder import Folder
from ..releases.history import RowHistory
from ..releases.readings import without_trained_groups
from ..settings import Settings
from .splits import OLD_SPLIT, has_old_split

# Fewer held-out rows say nothing about a model.
LEAST_ROWS = 10


def fingerprint(settings: Settings) -> str:
    """Return a digest of the site's files and of how they are read. A query is not run for this."""
    how = json.dumps([settings.file, settings.answers, settings.connection or {}], sort_keys=True).encode()
    own = digest_of(Path(settings.file), how)
    return digest_of(Path(settings.test), own.encode()) if settings.test else own


def digest_of(path: Path, how: bytes) -> str:
    try:
        return hashlib.sha256(how + listing(path)).hexdigest() if path.is_dir() else dataset.file_digest(path, how)
    except OSError:
        return hashlib.sha256(how).hexdigest()


def listing(folder: Path) -> bytes:
    """Return the names, sizes and times of a folder's files, without reading them."""
    files = ((path, path.stat()) for path in files_in(folder) if path.is_file())
    return json.dumps([[str(path), facts.st_size, facts.st_mtime_ns] for path, facts in files]).encode()


def held_out_report(model: Path, settings: Settings) -> dict[str, Any]:
    """Evaluate a model for fed status. A failure becomes part of the report, because the model is installed anyway."""
    data = fingerprint(settings)
    if settings.closed_reason:
        return {"error": "the site is closed, so its held-out rows are unknown", "data": data}
    try:
        predictor = load(model)
        assert isinstance(predictor, BasePredictor), "a chat model has no report"
        # Nothing is sent, so no cell is too small.
        predictor.recipe.bind_context(replace(context_of(settings), small_cells=(0, 0)))
        file = Path(settings.file)
        reading = dataset.Reading(file, *dataset.load(predictor.recipe, file, settings.answers))
        # The model is in the site's folder of models.
        history = RowHistory(Folder(model.parents[1]))
        reading.examples = without_trained_groups(reading.examples, predictor.recipe, history)
        examples = testset.with_test_rows(reading, predictor.recipe, settings, history).evaluated
    except (FederatedError, OSError) as error:
        return {"error": str(error), "data": data}
    report: dict[str, Any] = predictor.report(examples.held_out or examples.trained)
    report |= {} if examples.held_out else {"all_rows": True}
    report["metrics"] = {name: value for name, value in report["metrics"].items() if math.isfinite(value)}
    return {**report, "groups": len(set(examples.held_out_groups)) or report["examples"], "data": data}


def current_report(model: Mapping[str, Any], settings: Settings, renew: bool = False) -> dict[str, Any] | None:
    """Return the report on the data as they are now, if there is one.

    `renew` evaluates a table's file again. A text model would load its base, perhaps beside a training Island, and a
    query might run with another connection than the Island's.
    """
    if has_old_split(Path(model["folder"]).parent, model.get("digest"), settings):
        return {"error": OLD_SPLIT}
    if "held_out" in model and model["held_out"].get("data") == fingerprint(settings):
        return dict(model["held_out"])
    is_cheap = renew and descriptor_of(model["training"]).is_tabular and not dataset.is_query(settings.file)
    return held_out_report(Path(model["folder"]), settings) if is_cheap else None


def weakness(report: Mapping[str, Any], previous: Mapping[str, Any]) -> str | None:
    """Describe how a report speaks against its model. Differences that a few rows would explain do not count."""
    metrics, rows = report.get("metrics", {}), report.get("examples", 0)
    if "accuracy" not in metrics or rows < LEAST_ROWS:
        return None
    # The largest standard error that a proportion of so many rows can have.
    accuracy, error = metrics["accuracy"], 0.5 / math.sqrt(rows)
    measured = f"the model's accuracy on your {rows:,} {'held-out ' * ('all_rows' not in report)}rows is {accuracy:.3g}"
    if accuracy < metrics["majority_accuracy"] - error:
        return f"{measured}, below the majority-class baseline of {metrics['majority_accuracy']:.3g}"
    if accuracy < (previous.get("accuracy") or 0) - max(0.1, 2 * error):
        return f"{measured}, down from {previous['accuracy']:.3g} for version {previous['version']}"
    return None
