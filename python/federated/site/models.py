"""A folder with the model that a site uses."""

from __future__ import annotations

import hashlib
import json
import math
import shlex
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._bases import base_of
from .._data.folders import files_in
from .._results.cards import card_of
from .._results.forms import FORMS, unpack
from .._results.ollama import into_ollama, model_names
from .._results.origins import origin_of, refuse_strangers, replace_export, write_origin
from .._results.predictor import PREDICTING, load, write_training
from ..errors import FederatedError
from . import dataset

# Lies beside the models, for those who ask how to use them.
NEWEST = "newest.json"
# What is not complete yet. No model has this name.
NEW = ".new"
# In the Island's folder: the weights of its tuned model, in the form of a workload's file.
TUNED_FILE = "comparison/tuned.safetensors"
TUNED_CARD = """# {workload}, version {version}, tuned at one site

This is the joint model after further training on the data of one site.

**It has no privacy guarantee.** It was tuned without noise, so no epsilon of the joint model applies to it, and it may
reveal that site's data. It is never sent to the coordinator. Protect it like the data themselves, and do not share it.
"""


def keep(
    folder: Path,
    base: str | None,
    training: Mapping[str, Any] | None,
    told: Mapping[str, str],
    settings: Mapping[str, Any] | None = None,
    is_tuned: bool = False,
) -> dict[str, Any]:
    """Makes a model ready for use, and returns what kept() says now.

    The model before it is removed once the new one is complete. A site that has joined, with `settings`, keeps that
    one as the previous model. A tuned model follows the joint one of its version, which stays too.
    """
    folder, workload = folder.absolute(), told["FED_WORKLOAD"]
    before = kept(folder) or {}
    folders, made = before.get("folders", {}), before.get("ollama", {})
    new = folder / NEW
    can_answer = write(Path(told["FED_MODEL"]), new, base, training)
    about: dict[str, Any] = {"workload": workload, "version": int(told["FED_VERSION"]), "training": training}
    if (training or {}).get("recipe") in PREDICTING and settings and "file" in settings and "tenants" not in settings:
        about["held_out"] = held_out_report(new, settings)
    if is_tuned:
        write_tuned_card(new, about)
    places = (folder / f"{name}-{told['FED_VERSION']}{'-tuned' * is_tuned}" for name in model_names(workload))
    ours = {folders.get(workload), *earlier_folders(before)} - {None}
    place = next(place for place in places if not place.exists() or place.name in ours or is_tuned)
    use = f"the model is in {place}"
    if (training or {}).get("recipe") == "image":
        use += f"; try it with fed ask {shlex.quote(workload)} FOLDER"
    elif can_answer:
        # Of an Island that has joined, fed ask knows the place.
        use += f'; try it with fed ask {shlex.quote(workload if training else str(place))} "TEXT"'
    elif (training or {}).get("recipe") == "table":
        use = f"fed ask {shlex.quote(workload)} --file NEW.csv"
    if can_answer and "Classification" not in (new / "config.json").read_text() and shutil.which("ollama"):
        try:
            made = {**made, workload: into_ollama(new, workload, made.get(workload))}
            use = f"ollama run {made[workload][0]}"
        except FederatedError as error:
            use += f"; Ollama could not import it: {error}"
    if settings:
        joint = Path(before.get("joint", before["folder"])) if is_tuned else place
        about |= {"digest": told.get("FED_DIGEST"), "previous": previous_of(before, joint)}
        about |= {"joint": str(joint)} if is_tuned else {}
        ours -= earlier_folders(about)
    shutil.rmtree(place, ignore_errors=True)
    new.rename(place)
    found = {**about, "folder": str(place), "use": use, "folders": {**folders, workload: place.name}, "ollama": made}
    about_new = (folder / NEWEST).with_suffix(".new")
    about_new.write_text(json.dumps(found, indent=2) + "\n")
    about_new.replace(folder / NEWEST)
    for name in ours - {place.name}:
        shutil.rmtree(folder / str(name), ignore_errors=True)
    return found


def earlier_folders(model: Mapping[str, Any]) -> set[str]:
    """The names of those that are kept beside a model: the previous model, and the joint one of a tuned model."""
    return {Path(path).name for path in (model.get("previous", {}).get("folder"), model.get("joint")) if path}


def previous_of(before: Mapping[str, Any], place: Path) -> dict[str, Any]:
    """The model that was in use before the joint model at `place`; empty if there was none."""
    if Path(before.get("joint") or before.get("folder", place)).name == place.name:
        return dict(before.get("previous", {}))
    if Path(before["folder"]).exists():
        # A folder of version 0.3.0 does not say how its model was trained.
        write_training(Path(before["folder"]), before["training"])
    accuracy = before.get("held_out", {}).get("metrics", {}).get("accuracy")
    return {"version": before["version"], "folder": before["folder"], "accuracy": accuracy}


def fingerprint(settings: Mapping[str, Any]) -> str:
    """Changes with the site's file and with how it is read. A query is not run for this."""
    if "tenant" in settings:
        return str(settings.get("sha256"))
    try:
        content = listing(path) if (path := Path(settings["file"])).is_dir() else path.read_bytes()
    except OSError:
        content = b""
    how = json.dumps([settings["file"], settings["answers"], settings.get("connection") or {}], sort_keys=True)
    return hashlib.sha256(how.encode() + content).hexdigest()


def listing(folder: Path) -> bytes:
    """Changes with any file in the folder, without reading them."""
    files = ((path, path.stat()) for path in files_in(folder) if path.is_file())
    return json.dumps([[str(path), facts.st_size, facts.st_mtime_ns] for path, facts in files]).encode()


def held_out_report(model: Path, settings: Mapping[str, Any]) -> dict[str, Any]:
    """How a model that predicts does on this site's held-out rows, for fed status. The model is kept in any case."""
    data = fingerprint(settings)
    try:
        predictor = load(model)
        predictor._recipe.split_salt = settings.get("split_salt")
        _, examples = dataset.load(predictor._recipe, Path(settings["file"]), settings["answers"])
    except (FederatedError, OSError) as error:
        return {"error": str(error), "data": data}
    report: dict[str, Any] = predictor._report(examples.held_out)
    report["metrics"] = {name: value for name, value in report["metrics"].items() if math.isfinite(value)}
    return {**report, "groups": len(set(examples.held_out_groups)) or len(examples.held_out), "data": data}


def kept(folder: Path) -> dict[str, Any] | None:
    """What keep() has found out of the newest model there."""
    about = folder / NEWEST
    return dict(json.loads(about.read_text())) if about.exists() else None


def write_tuned_card(folder: Path, model: Mapping[str, Any]) -> None:
    card = card_of(folder, TUNED_CARD.format(**model), {"base": model["training"].get("base")})
    (folder / "README.md").write_text(card)


def export_tuned(file: Path, model: Mapping[str, Any], folder: Path, form: str, base: str | None) -> None:
    """Writes the tuned model in an export format. `file` has its weights."""
    if "base" not in model["training"] and (form != "merged" or base is not None):
        raise FederatedError(f'workload "{model["workload"]}" has no base model; export it in the format "merged"')
    refuse_strangers(folder)
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as new:
        write(file, Path(new, NEW), base, model["training"], form)
        write_tuned_card(Path(new, NEW), model)
        replace_export(folder, Path(new, NEW))


def write(
    model: Path, folder: Path, base: str | None, training: Mapping[str, Any] | None, form: str = "merged"
) -> bool:
    """Whether it has all that it needs to answer: the base has to be known."""
    # Of a run that was cut short.
    shutil.rmtree(folder, ignore_errors=True)
    with tempfile.TemporaryDirectory() as temporary:
        source = Path(temporary)
        shutil.copy(model, source / "model.safetensors")
        unpack(source)
        tuned = base_of(base, training, source / "adapter_config.json")
        if tuned is None:
            shutil.copytree(source, folder)
            write_training(folder, training)
            return False
        folder.mkdir(parents=True)
        FORMS[form](source, folder, tuned)
        write_training(folder, training)
        write_origin(folder, origin_of(source))
        return True
