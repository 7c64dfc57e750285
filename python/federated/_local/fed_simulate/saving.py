"""Keeps a simulation's trained weights safe. Its coordinator, which has the only other copy, is deleted at the end."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from ..._bases.contents import model_files
from ..._bases.files import fetch
from ..._client.stored_versions import StoredVersion
from ..._util.text import say, size_text
from ...errors import FederatedError

WEIGHTS = "model.safetensors"
# The report, the card and the tensors' names.
OTHER_BYTES = 2 * 10**6


@dataclass
class ResultFolder:
    path: Path
    # The place of the trained weights, once they are saved: first a file, and then the folder with the whole model.
    kept: Path | None = None

    def refuse_used(self) -> None:
        if not self.path.is_dir() or any(self.path.iterdir()):
            raise FederatedError(f'--out "{self.path}" already exists and is not an empty folder; choose a new one')

    def check_writable(self) -> None:
        if not os.access(self.path, os.W_OK | os.X_OK):
            raise FederatedError(f'--out "{self.path}" is not writable; choose another folder')

    def check_room(self, first: StoredVersion) -> None:
        """Refuse to train a model that could not be saved. A base is merged into it, beside the saved weights."""
        needed = 4 * first.facts["parameters"] + OTHER_BYTES
        if base := first.training.get("base"):
            folder = fetch(base)
            needed += sum((folder / name).stat().st_size for name in model_files(folder))
        if (free := shutil.disk_usage(self.path).free) < needed:
            raise FederatedError(
                f'the model needs {size_text(needed)} in "{self.path}", but only {size_text(free)} is free.'
                " Free some space, or choose another disk with --out"
            )

    def keep_weights(self, version: StoredVersion) -> None:
        """Save only the weights, which are small and need no library. If the folder fails, use a temporary one."""
        try:
            self.refuse_used()
            self.kept = version.save(self.path / WEIGHTS)
        except FederatedError, OSError:
            with suppress(FederatedError, OSError):
                self.kept = version.save(Path(tempfile.mkdtemp(prefix="federated-result-"), WEIGHTS))
            raise

    @contextmanager
    def named_on_failure(self) -> Iterator[None]:
        """Tell the user what an interrupted or failed run has kept."""
        try:
            yield
        except KeyboardInterrupt, Exception:
            if self.kept == self.path and (self.path / "comparison.json").exists():
                say(f"The model and the finished results are kept in {self.path}: see report.html.")
            elif self.kept:
                say(f"The trained weights are kept in {self.kept}.")
            raise
