"""The public class `Version`. The package itself uses `StoredVersion`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from .stored_versions import StoredVersion


class Version:
    """A model version: one set of a workload's weights, stored on the coordinator.

    Attributes:
        workload: The name of the workload.
        number: The version number.
        facts: The coordinator's record of the version, with its digest, status and session.
        server: The `Server` that stores the version.
    """

    def __init__(self, server: Any, inner: StoredVersion) -> None:
        # The module of Server imports this one, so its type cannot be named here.
        self.server = server
        self._inner = inner
        self.facts = inner.facts
        self.workload = inner.workload
        self.number = inner.number

    def __repr__(self) -> str:
        return repr(self._inner)

    @property
    def card(self) -> str:
        """The model card, in Markdown."""
        return self._inner.card

    @property
    def provenance(self) -> dict[str, Any]:
        """The facts behind the model card: lineage, sites, rounds, metrics and privacy."""
        return self._inner.provenance

    @property
    def training(self) -> dict[str, Any]:
        """The recipe, base model and options of this version. Empty if the workload uses no recipe."""
        return self._inner.training

    def load[M](self, model: M) -> M:
        """Load the weights into a model in place, and return the model.

        Args:
            model: A model with the same architecture as the one that was trained.
        """
        return self._inner.load(model)

    def save(self, path: str | Path, format: str | None = None, base: str | None = None) -> Path:
        """Download the version to a file or folder, and return the path.

        Args:
            path: A file NAME.safetensors for the weights alone, or a folder. A folder also gets a model card, and
                PEFT or transformers can load it.
            format: An export format, for a self-contained folder: "peft" for the adapter and tokenizer, "merged" for
                a complete model, or "ollama" for a complete model with a Modelfile.
            base: The base model, as a folder or as NAME[@REVISION] on the Hugging Face Hub. Defaults to the one that
                the workload names.
        """
        return self._inner.save(path, format, base)

    def open(self, base: str | None = None, trained: bool = True) -> tuple[Any, Any]:
        """Load the version with transformers, and return the model and its tokenizer.

        Args:
            base: The base model, as a folder or as NAME[@REVISION] on the Hugging Face Hub. Defaults to the one that
                the workload names.
            trained: Pass False to load the base model instead, for comparison.
        """
        return self._inner.open(base, trained)

    def publish(self) -> Version:
        """Make this the workload's current version, from which the next session starts, and return it."""
        return Version(self.server, self._inner.publish())
