"""Loads the model to serve, and replaces it when its site puts another version into use."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event, Thread

from .._bases.memory import free_memory
from .._site.model.install import installed
from .._site.model.loading import load_folder, saved_model
from .._site.model.lookup import folder_in_use, site_of
from .._site.site import Site
from .._use.origins import origin_of
from .._use.predictors.chat import GenerativePredictor
from .._use.predictors.table import TablePredictor
from .._use.predictors.text import BaseTextPredictor
from .._util.text import print_wrapped, warn
from ..errors import FederatedError
from .backends import Backend, TextBackend
from .table_backend import TableBackend

POLL_SECONDS = 1.0
# A version may have failed for a passing reason, such as a lack of memory.
RETRY_SECONDS = 60.0


@dataclass(frozen=True)
class ServedModel:
    name: str
    # An export of an imported version records no number.
    version: int | None
    is_tuned: bool
    backend: Backend
    loaded_at: int

    @property
    def identity(self) -> dict[str, object]:
        return {"model": self.name, "version": self.version, "tuned": self.is_tuned}

    def __str__(self) -> str:
        version = "" if self.version is None else f", version {self.version}"
        return f'"{self.name}"{version}{", tuned" if self.is_tuned else ""}'


@dataclass(frozen=True)
class ModelPlace:
    """Identifies a model. A site also changes a folder in place, for its maps or its system message."""

    folder: Path
    files: frozenset[tuple[str, int]] = frozenset()


def backend_of(folder: Path) -> Backend:
    predictor = load_folder(folder)
    if isinstance(predictor, GenerativePredictor):
        # This module imports PyTorch.
        from .chat_backend import ChatBackend

        return ChatBackend(predictor)
    if isinstance(predictor, TablePredictor):
        return TableBackend(predictor)
    if isinstance(predictor, BaseTextPredictor):
        return TextBackend(predictor)
    # This module imports Pillow.
    from .image_backend import ImageBackend

    return ImageBackend(predictor)


def version_of(folder: Path) -> int | None:
    model = installed(folder.parent) or {}
    if folder.name in [Path(model[key]).name for key in ("folder", "joint") if key in model]:
        return int(model["version"])
    version = origin_of(folder).get("version", "")
    return int(version) if version.isdecimal() else None


class ModelSource:
    """Holds the `current` model. `given` is the user's name or path for it, which has led to `folder`."""

    def __init__(self, given: str, folder: Path) -> None:
        self.path, self.folder = Path(given), folder
        self.site = None if saved_model(self.path) else site_of(folder)
        self.name = given if self.site else self.path.absolute().name.removesuffix(".safetensors")
        self.place = self.locate()
        self.current = self.load(self.place)
        # Why the model in use is not the one that is served.
        self.problem: str | None = None
        self.failed_place: ModelPlace | None = None
        self.retry_at = 0.0

    def locate(self) -> ModelPlace:
        if self.site is None:
            # The path may be a link to the model in use, or the folder of fed install-model.
            return ModelPlace(saved_model(self.path) or self.folder)
        if not (model := installed(self.site.folder.models)):
            raise FederatedError(f"{self.site.name} has no model any more")
        folder = folder_in_use(Site(self.site.folder), model)
        return ModelPlace(folder, frozenset((file.name, file.stat().st_mtime_ns) for file in folder.iterdir()))

    def load(self, place: ModelPlace) -> ServedModel:
        folder = place.folder
        # A user may give an export's folder any name.
        is_tuned = folder.name.endswith("-tuned") and bool(installed(folder.parent))
        return ServedModel(self.name, version_of(folder), is_tuned, backend_of(folder), int(time.time()))

    def refresh(self) -> None:
        """Load the model in use if it has changed. The current one answers meanwhile, and stays if that fails."""
        place = None
        try:
            if (place := self.locate()) == self.place:
                self.problem = None
                return
            if place == self.failed_place and time.monotonic() < self.retry_at:
                return
            self.free_earlier_models()
            model = self.load(place)
            # An installation may have replaced some files while they were read.
            if self.locate() != place:
                return
        except Exception as error:
            problem = f"the model in use cannot be loaded, so {self.current} is still served: {error}"
            if problem != self.problem:
                warn(problem)
            self.problem, self.failed_place, self.retry_at = problem, place, time.monotonic() + RETRY_SECONDS
            return
        self.current, self.place, self.problem = model, place, None
        print_wrapped(f"Now serving {model}.", flush=True)
        self.free_earlier_models()

    def free_earlier_models(self) -> None:
        """Collect the versions that have finished their requests. A network has reference cycles, but a table none."""
        if not isinstance(self.current.backend.predictor, TablePredictor):
            free_memory()

    @contextmanager
    def following(self) -> Iterator[None]:
        ended = Event()

        def follow() -> None:
            while not ended.wait(POLL_SECONDS):
                self.refresh()

        (thread := Thread(target=follow, name="follower", daemon=True)).start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
