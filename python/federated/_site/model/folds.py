"""Keeps the models of the latest cross-validation, so that the comparison with training alone can use all rows."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..folder import Folder, read_json, write_json


def fold_model(folder: Folder, fold: int) -> Path:
    return folder.folds / f"{fold}.safetensors"


def keep_fold(folder: Folder, model: Path, task: Mapping[str, Any], data_digest: str) -> None:
    """Store the model of a fold, and discard those of another run or of other data."""
    part, index = task["config"]["validation"], folder.folds / "run.json"
    run = {"run": part["run"], "version": int(part["version"]), "folds": int(part["parts"])}
    run |= {"rounds": task["total_rounds"], "data": data_digest}
    if read_json(index) != run:
        shutil.rmtree(folder.folds, ignore_errors=True)
        folder.folds.mkdir(parents=True)
        write_json(index, run)
    shutil.copyfile(model, folder.folds / "new").replace(fold_model(folder, int(part["fold"])))


def complete_run(folder: Folder, version: int) -> dict[str, Any]:
    """Return the cross-validation of a version if all its folds are here, or else an empty dict."""
    with contextlib.suppress(OSError, ValueError):
        run = read_json(folder.folds / "run.json")
        if run.get("version") == version and all(fold_model(folder, n + 1).exists() for n in range(run["folds"])):
            return run
    return {}
