"""Installs model versions in a folder, ready for use."""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from ..._bases import base_of, fetch
from ..._bases.contents import weights_of
from ..._bases.memory import free_memory
from ..._read import Sheet
from ..._read.sheet import MAP, PERCENT, VALUES
from ..._use.exports.cards import card_of
from ..._use.exports.formats import FORMS, can_stay_adapter, unpack, write_local_adapter
from ..._use.exports.ollama import into_ollama, model_names
from ..._use.exports.system_message import write_system
from ..._use.origins import origin_of, refuse_strangers, replace_export, write_origin
from ..._use.predictors.table import FORMATS, SITE_ANSWERS
from ..._use.training_file import RECIPE, training_of, write_training
from ..._use.unmerged import write_unmerged
from ..._util.markdown import markdown
from ..._util.text import shell_words, warn
from ..._workload.training import Input, TrainingSpec, descriptor_of
from ...errors import FederatedError
from ...recipes import schema_of
from ..dataset import is_query
from ..folder import Folder, read_json, write_json
from ..settings import Settings
from .evaluate import held_out_report
from .splits import OLD_SPLIT, has_old_split

# Describes the model in use.
NEWEST = "newest.json"
# The folder of an incomplete model. No model has this name.
NEW = ".new"
# The symbolic link to the model in use.
CURRENT = "current"
# Begins the name of the folder in which fed ask merges a tenant's tuned model.
TENANT_PREFIX = ".tenant-"
# Above this size of a base, a new site installs only the adapter. It would otherwise hold three merged copies.
MAX_MERGED_BYTES = 2 * 10**9
# The form of an adapter that names the site's copy of its base.
LOCAL_ADAPTER = "local adapter"
TUNED_CARD = """# {workload}, version {version}, tuned at one site

This is the joint model after further training on the data of one site.

**It has no privacy guarantee.** It was tuned without noise, so no epsilon of the joint model applies to it, and it may
reveal that site's data. It is never sent to the coordinator. Protect it like the data themselves, and do not share it.
"""


@dataclass(frozen=True)
class ModelFile:
    """The weights of a model version."""

    path: Path
    workload: str
    version: int
    digest: str | None
    is_tuned: bool = False


def install(
    folder: Path, file: ModelFile, base: str | None, training: Mapping[str, Any] | None, settings: Settings | None
) -> dict[str, Any]:
    """Make a model ready for use, and return its description.

    The model before it is removed once the new one is complete. A site that has joined, with `settings`, keeps that
    one as the previous model. A tuned model follows the joint one of its version, which stays too.
    """
    folder, workload = folder.absolute(), file.workload
    before, new = installed(folder) or {}, folder / NEW
    folders, ollama = before.get("folders", {}), before.get("ollama", {})
    form = form_in_use(settings, training)
    has_base = write_model(file.path, new, base, training, form)
    if settings:
        write_site_answers(new, settings)
        write_system(new, settings.system)
    if file.digest and not file.is_tuned and descriptor_of(training).is_tabular:
        # An imported version arrives without its number, which an SQL export needs.
        write_origin(new, {"workload": workload, "version": str(file.version), "digest": file.digest})
    model: dict[str, Any] = {"workload": workload, "version": file.version, "training": training}
    if descriptor_of(training).has_predictor and settings and settings.file and not settings.tenants:
        if has_base:
            free_memory()
        is_old = has_old_split(folder, file.digest, settings)
        model["held_out"] = {"error": OLD_SPLIT} if is_old else held_out_report(new, settings)
    if file.is_tuned:
        write_tuned_card(new, model)
    places = (folder / f"{name}-{file.version}{'-tuned' * file.is_tuned}" for name in model_names(workload))
    ours = {folders.get(workload), *earlier_folders(before)} - {None}
    place = next(place for place in places if not place.exists() or place.name in ours or file.is_tuned)
    use = usage(place, workload, training, has_base)
    is_merged = has_base and (new / "config.json").exists()
    if is_merged and "Classification" not in (new / "config.json").read_text() and shutil.which("ollama"):
        try:
            ollama = {**ollama, workload: into_ollama(new, workload, ollama.get(workload))}
            use = f"ollama run {ollama[workload][0]}"
        except FederatedError as error:
            use += f"; Ollama could not import it: {error}"
    if settings:
        joint = Path(before.get("joint", before["folder"])) if file.is_tuned else place
        if has_old_split(folder, before.get("digest"), settings):
            # A figure from the old split is too good, and would make every honest one look like a decline.
            before.pop("held_out", None)
        model |= {"digest": file.digest, "previous": previous_of(before, joint)}
        model |= {"joint": str(joint)} if file.is_tuned else {}
        ours -= earlier_folders(model)
    move_into_use(new, place)
    model |= {"folder": str(place), "use": use, "folders": {**folders, workload: place.name}, "ollama": ollama}
    # Other users may read the folder of fed install-model.
    write_json(folder / NEWEST, model, mode=0o666)
    for name in ours - {place.name}:
        shutil.rmtree(folder / str(name), ignore_errors=True)
    return model


def move_into_use(new: Path, place: Path) -> None:
    """Move a complete model to its place. The link names a complete model at every moment."""
    link, spare = place.with_name(CURRENT), place.with_name(".replaced")
    if place.exists() and link.resolve() == place.resolve():
        shutil.rmtree(spare, ignore_errors=True)
        shutil.copytree(place, spare)
        link_current(spare)
    shutil.rmtree(place, ignore_errors=True)
    new.rename(place)
    link_current(place)
    shutil.rmtree(spare, ignore_errors=True)


def link_current(place: Path) -> None:
    link, new = place.with_name(CURRENT), place.with_name(f".{CURRENT}")
    # The folder of fed install-model may hold a user's own "current", or be on a file system without links.
    if (link.exists() and link.resolve().parent != place.resolve().parent) or (link.exists() and not link.is_symlink()):
        return
    if link.resolve() != place.resolve():
        new.unlink(missing_ok=True)
        try:
            new.symlink_to(place.name)
        except OSError as error:
            warn(f'the link "{link}" cannot be created: {error.strerror}')
        else:
            new.replace(link)


def refresh(folder: Path, settings: Settings) -> None:
    """Give the model in use its link and the site's maps and system message, after an upgrade, crash or change."""
    if (model := installed(folder)) and (place := folder / Path(model["folder"]).name).is_dir():
        # A damaged model is reported when it is used, and must not stop the training.
        with contextlib.suppress(FederatedError, OSError):
            link_current(place)
            write_site_answers(place, settings)
            for own in {place, folder / Path(model.get("joint", place)).name}:
                write_system(own, settings.system)


def site_answers(training: Mapping[str, Any], settings: Settings) -> dict[str, str]:
    """Return the maps, units and column names with which a site reads the inputs of a table model."""
    if not settings.answers and not is_query(settings.file):
        return {}
    inputs = schema_of(training).inputs
    # The reader matches names loosely, but SQL needs the exact ones.
    table = Sheet(list(settings.columns or ()) if is_query(settings.file) else [], [])
    return {name: found for name in inputs for found in table.matches(name) if found != name} | {
        key: value
        for key, value in settings.answers.items()
        if key.startswith((MAP, PERCENT, VALUES)) or key in (*inputs, *FORMATS)
    }


def write_site_answers(model: Path, settings: Settings) -> None:
    """Store a site's answers in the folder of a table model, so that it reads the same rows wherever it goes."""
    training = training_of(model)
    if descriptor_of(training).is_tabular and (own := site_answers(training, settings)) != training.get(
        SITE_ANSWERS, {}
    ):
        write_json(model / RECIPE, {**training, SITE_ANSWERS: own}, mode=0o666)


def form_in_use(settings: Settings | None, training: Mapping[str, Any] | None) -> str:
    if settings is None:
        return "merged"
    settings = replace(settings, training=training or {})
    if settings.keeps_adapter:
        return "unmerged"
    if not settings.spec.descriptor.generates_text or "base" not in settings.training or settings.install == "merged":
        return "merged"
    if settings.install == "peft":
        return LOCAL_ADAPTER
    is_large = sum(path.stat().st_size for path in weights_of(fetch(settings.training["base"]))) > MAX_MERGED_BYTES
    # Ollama imports only a merged model.
    return LOCAL_ADAPTER if is_large and not shutil.which("ollama") else "merged"


def usage(place: Path, workload: str, training: Mapping[str, Any] | None, has_base: bool) -> str:
    """Say how to use a model. At a site that has joined, fed ask finds it by its workload."""
    recipe, ask = descriptor_of(training), f"fed ask {shell_words(workload if training else str(place))}"
    if TrainingSpec.parse(training).declaration:
        return f"the model is in {place}; try it with {ask} --file NEW.csv"
    if recipe.is_classifier or has_base:
        return f"the model is in {place}; try it with {ask} " + ("FOLDER" if recipe.input is Input.IMAGES else '"TEXT"')
    return f"{ask} --file NEW.csv" if recipe.is_tabular else f"the model is in {place}"


def earlier_folders(model: Mapping[str, Any]) -> set[str]:
    """Return the folders that are kept beside a model: the previous model, and the joint one of a tuned model."""
    return {Path(path).name for path in (model.get("previous", {}).get("folder"), model.get("joint")) if path}


def previous_of(before: Mapping[str, Any], place: Path) -> dict[str, Any]:
    """Describe the model that was in use before the joint model at `place`, if there was one."""
    if Path(before.get("joint") or before.get("folder", place)).name == place.name:
        return dict(before.get("previous", {}))
    if Path(before["folder"]).exists() and not Path(before["folder"], RECIPE).exists():
        # Once newest.json describes another model, only the folder can say how this one was trained.
        write_training(Path(before["folder"]), before["training"])
    accuracy = before.get("held_out", {}).get("metrics", {}).get("accuracy")
    return {"version": before["version"], "folder": before["folder"], "accuracy": accuracy}


def installed(folder: Path) -> dict[str, Any] | None:
    """Return the description of the model in use."""
    return read_json(folder / NEWEST) or None


def remove_leftovers(folder: Path) -> None:
    """Remove the tenants' models that a killed fed ask has left in a site's folder of models."""
    for path in folder.glob(f"{TENANT_PREFIX}*"):
        if not Folder(path).is_running():
            shutil.rmtree(path, ignore_errors=True)


def write_tuned_card(folder: Path, model: Mapping[str, Any]) -> None:
    text = TUNED_CARD.format(workload=markdown(model["workload"]), version=model["version"])
    card = card_of(folder, text, {"base": model["training"].get("base")})
    (folder / "README.md").write_text(card)


def export_tuned(file: Path, model: Mapping[str, Any], folder: Path, form: str, base: str | None) -> None:
    """Write the tuned model in an export format. `file` has its weights."""
    if "base" not in model["training"] and (form != "merged" or base is not None):
        raise FederatedError(f'workload "{model["workload"]}" has no base model; export it in the format "merged"')
    refuse_strangers(folder)
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as new:
        write_model(file, Path(new, NEW), base, model["training"], form)
        write_tuned_card(Path(new, NEW), model)
        replace_export(folder, Path(new, NEW))


def write_model(
    model: Path, folder: Path, base: str | None, training: Mapping[str, Any] | None, form: str = "merged"
) -> bool:
    """Write a model as a folder, and return whether it has a known base model."""
    # An interrupted run may have left it.
    shutil.rmtree(folder, ignore_errors=True)
    if training and form == "unmerged":
        write_unmerged(model, folder, training)
        write_training(folder, training)
        return True
    # If this process is killed, the copy of a tenant's weights must be where remove_leftovers() finds it.
    is_of_tenant = folder.parent.name.startswith(TENANT_PREFIX)
    with tempfile.TemporaryDirectory(dir=folder.parent if is_of_tenant else None) as temporary:
        source = Path(temporary)
        shutil.copy(model, source / "model.safetensors")
        unpack(source, training)
        base_model = base_of(base, training, source / "adapter_config.json")
        # An imported adapter names its base as its author's machine had it, so it is merged only into a given one.
        is_only_named = base is None and not (training or {}).get("base") and (source / "model.safetensors").exists()
        if base_model is None or is_only_named:
            shutil.copytree(source, folder)
            write_training(folder, training)
            return False
        folder.mkdir(parents=True)
        if form == LOCAL_ADAPTER and can_stay_adapter(source):
            write_local_adapter(source, folder, base_model)
        else:
            FORMS["merged" if form == LOCAL_ADAPTER else form](source, folder, base_model)
        write_training(folder, training)
        write_origin(folder, origin_of(source))
        return True
