"""Opens a model by its folder, its downloaded file or the name of a workload that this machine has joined."""

from __future__ import annotations

import contextlib
import json
import tempfile
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from safetensors import SafetensorError, safe_open

from ..._bases.contents import json_object
from ..._use.origins import PREFIX, metadata_of, origin_of
from ..._use.predictors import loading
from ..._use.predictors.chat import GenerativePredictor
from ..._use.predictors.loading import AnyPredictor
from ..._use.predictors.prompts import PromptReader
from ..._use.predictors.public import public_predictor
from ..._use.predictors.table import TablePredictor
from ..._use.training_file import COLUMNS, RECIPE, training_of
from ..._use.unmerged import UNMERGED
from ..._workload.training import TrainingSpec, descriptor_of
from ...errors import FederatedError
from ..site import all_sites, readable_sites
from .install import installed, site_answers, write_model
from .lookup import model_in_use, site_of, tenant_model


def load(folder: str | Path, tenant: str | None = None, *, fallback: bool = False, site_maps: bool = True) -> Any:
    """Load the model of any built-in recipe, and return its predictor. Needs no coordinator.

    Every predictor has `predict()`, `target`, `class_names` and `net`. See `Predictor` and `ChatPredictor`.

    Args:
        folder: A model's folder, a downloaded file, or the name of a workload that a site on this machine has joined.
        tenant: With a workload's name, load the model that is tuned on this tenant's data.
        fallback: Load the joint model if the site has not seen the tenant, instead of raising an error.
        site_maps: Read a table's rows as the site does, with its `--map`, column names and number formats. Pass False
            if the rows already have the workload's names and codes.
    """
    with local_model(str(folder), None if tenant is None else str(tenant), fallback) as found:
        if isinstance(folder, str) and tenant is None and all_sites(folder) and (problem := name_clash(folder)):
            warnings.warn(problem, stacklevel=2)
        if found is None and not Path(folder).exists() and (sites := readable_sites()):
            joined = ", ".join(sorted({site.settings.workload for site in sites}))
            raise FederatedError(f'there is no model "{folder}" here; this machine has joined {joined}')
        return public_predictor(load_folder(found or Path(folder), site_maps))


def load_folder(folder: Path, site_maps: bool = True) -> AnyPredictor:
    """Return a folder's predictor. A site's own table model gets the maps that the site has now."""
    loaded = loading.load(folder)
    if isinstance(loaded, GenerativePredictor) and site_maps:
        loaded.reader = prompt_reader(training_of(folder), folder)
    if not isinstance(loaded, TablePredictor):
        return loaded
    if not site_maps:
        loaded.site_answers = {}
    elif site := site_of(folder):
        loaded.site_answers = site_answers(loaded.training, site.settings)
    return loaded


def prompt_reader(training: dict[str, Any], folder: Path | None) -> PromptReader:
    """Return the reader of a chat model's prompts, with the column names of its site or its simulation."""
    task = TrainingSpec.parse(training).declaration
    if folder and (site := site_of(folder)):
        return PromptReader(task, site.settings.answers)
    return PromptReader(task, json_object(folder / COLUMNS) if folder else {})


@contextlib.contextmanager
def local_model(name: str, tenant: str | None = None, fallback: bool = False) -> Iterator[Path | None]:
    """Provide a model's folder, which may exist only within the block, or None if this machine has no such model."""
    path = Path(name)
    if tenant is not None:
        with tenant_model(name, tenant, fallback) as folder:
            yield folder
    elif is_weights_file(path):
        with tempfile.TemporaryDirectory() as temporary:
            write_model(path, folder := Path(temporary, path.stem), None, training_in(path))
            yield folder
    else:
        yield saved_model(path) or model_in_use(name)


def is_weights_file(path: Path) -> bool:
    """Recognize an export by its content, because it can have any name. Another file may be named after a workload."""
    if not path.is_file():
        return False
    if path.suffix == ".safetensors":
        return True
    try:
        with safe_open(path, "np"):
            return True
    except OSError, SafetensorError:
        return False


def name_clash(name: str) -> str | None:
    """Return the problem if a folder or file hides the workload of the same name, and may have another model."""
    path = Path(name)
    folder, kind = (path, "file") if is_weights_file(path) else (saved_model(path), "folder")
    if "/" in name or folder is None or site_of(folder):
        return None
    origin, sites = origin_of(folder), all_sites(name)
    in_use = [installed(site.folder.models) or {} for site in sites]
    if any(origin and origin["digest"] == model.get("digest") and "joint" not in model for model in in_use):
        return None
    if not sites and origin.get("workload") != name:
        return None
    content = f"version {origin['version']}" if origin else "a saved model"
    return (
        f'"{name}" is a workload, but also a {kind} with {content}, which {"is not" if sites else "may not be"} the'
        f' model in use. Write "./{name}" for the {kind}, or rename the {kind} to get the workload\'s model'
    )


def saved_model(path: Path) -> Path | None:
    if not path.is_dir():
        return None
    if found := installed(path):
        return Path(found["folder"])
    # The link to the model in use may change between the reading of two files.
    path = path.resolve() if path.is_symlink() else path
    if any((path / name).exists() for name in ("config.json", RECIPE, UNMERGED)):
        return path
    # An installed table model may have none of these files.
    return path if (path / "model.safetensors").exists() and training_of(path) else None


def training_in(file: Path) -> dict[str, Any]:
    """Return the training settings that a downloaded file has from the coordinator, or from the workload's creator."""
    metadata = metadata_of(file)
    with contextlib.suppress(KeyError, TypeError, ValueError):
        if descriptor_of(training := dict(json.loads(metadata[PREFIX + "training"]))).trainer:
            return training
    raise FederatedError(
        f'"{file}" has weights, but does not name a built-in recipe; export the model with'
        " fed model export WORKLOAD DIR --as merged"
    )
