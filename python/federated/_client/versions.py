"""One set of weights on a coordinator."""

from __future__ import annotations

import math
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, SupportsIndex, TypeVar

from .._connections.coordinator import Coordinator
from .._values import whole
from ..bases import Base, base_of, terms
from ..errors import FederatedError
from ..models import adapt
from ..results.cards import card_of, libraries
from ..results.forms import FORMS, open_model, unpack
from ..results.origins import FACTS, refuse_strangers, replace_export, write_origin
from ..results.predictor import RECIPE, write_training

M = TypeVar("M")

# Of files that somebody may expect.
FILES = (".bin", ".ckpt", ".h5", ".npy", ".npz", ".onnx", ".pkl", ".pt", ".pth", ".safetensor", ".zip")


class Version:
    """A version of a workload's model. Its facts are in `facts`."""

    def __init__(self, server: Any, facts: dict[str, Any]) -> None:
        # The class Server knows this one, so its type is not named here.
        self.server = server
        self.way: Coordinator = server.way
        self.facts = facts
        self.workload: str = facts["workload"]
        self.number: int = facts["version"]

    def __repr__(self) -> str:
        return f'<version {self.number} of workload "{self.workload}">'

    @property
    def card(self) -> str:
        """The model card, in Markdown."""
        return str(self.way.ask("model_card", version_id=self.facts["version_id"]))

    @property
    def statement(self) -> dict[str, Any]:
        """The facts that the card is written from: lineage, sites, rounds, metrics, privacy."""
        found: dict[str, Any] = self.way.ask("statement", version_id=self.facts["version_id"])
        return found

    @property
    def training(self) -> dict[str, Any]:
        """How this version was trained, if the workload says so: recipe, base model and options."""
        return training_at(self.way.rows("workloads", id=self.facts["workload_id"])[0], self.number)

    def export(self, path: Path) -> None:
        if self.facts.get("status") == "retired":
            rows = self.way.rows("versions", workload_id=self.facts["workload_id"], status="ready")
            kept = ", ".join(map(str, sorted(row["version"] for row in rows)[-10:]))
            raise FederatedError(
                f'version {self.number} of workload "{self.workload}" is retired: its weights were deleted, as'
                f" keep_versions of its session says. The newest versions with weights are {kept}"
            )
        self.way.fed("model", "export", self.workload, str(path), "--version", str(self.number))

    def load(self, model: M) -> M:
        """Puts the weights into a model, which is returned."""
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "model.safetensors")
            self.export(path)
            adapt(model).restore(path)
        return model

    def save(self, path: str | Path, form: str | None = None, base: str | None = None) -> Path:
        """Writes a file NAME.safetensors, or a folder with a model card that PEFT or transformers load.

        In a `form` the folder has all that it needs to run: "peft" the adapter and a tokenizer, "merged" a whole model,
        "ollama" the same with a Modelfile. `base` is the model that was tuned, as a folder or NAME[@REVISION] of the
        Hugging Face Hub, where the workload does not know it.
        """
        path = Path(path)
        if form is not None:
            return self.save_as(form, path, base)
        if path.suffix in FILES:
            raise FederatedError(f'save() writes a folder, or a file NAME.safetensors, and no "{path.suffix}"')
        if path.suffix == ".safetensors":
            self.export(path)
            return path
        path.mkdir(parents=True, exist_ok=True)
        self.export(path / "model.safetensors")
        unpack(path)
        write_training(path, self.training)
        self.write_card(path)
        return path

    def write_card(self, folder: Path, base: Base | None = None) -> None:
        try:
            statement = self.statement
        except FederatedError:
            # A server of version 0.2.0 has none.
            statement = {}
        known = statement.get("base") or {}
        if base is not None:
            known = {**(known if known.get("name") == base.name else {"name": base.name}), **terms(base.folder)}
        elif not known and (own := base_of(None, None, folder / "adapter_config.json")):
            known = {"name": own.name, "revision": own.revision}
        statement["base"] = known
        if self.server.cluster is not None and self.facts["session_id"]:
            # A simulation, whose Islands are here.
            statement["libraries"] = libraries()
        (folder / "README.md").write_text(card_of(folder, self.card, statement))

    def base(self, given: str | None, source: Path) -> Base:
        """What was tuned. `source` is a folder that save() has written."""
        if not any((source / name).exists() for name in ("adapter_config.json", "config.json", RECIPE)):
            raise FederatedError(
                f'workload "{self.workload}" is not a model of transformers or PEFT: save it without a form'
            )
        found = base_of(given, self.training, source / "adapter_config.json")
        if found is None:
            raise FederatedError(
                f'workload "{self.workload}" does not name the model that was tuned: give base, or --base'
            )
        return found

    def save_as(self, form: str, path: Path, base: str | None) -> Path:
        if form not in FORMS:
            raise FederatedError(f"form is {form!r:.80}, but must be one of {', '.join(FORMS)}")
        if path.suffix in (*FILES, ".safetensors"):
            raise FederatedError(f'the form "{form}" is a folder, and "{path}" the name of a file')
        refuse_strangers(path)
        if self.training.get("recipe") == "table":
            if form != "merged" or base is not None:
                raise FederatedError(f'workload "{self.workload}" is a table model without a base: its form is merged')
            return self.save(path)
        with tempfile.TemporaryDirectory() as folder:
            source = self.save(folder)
            tuned = self.base(base, source)
            path.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=path) as new:
                FORMS[form](source, Path(new), tuned)
                write_training(Path(new), self.training)
                write_origin(Path(new), {name: str(self.facts[name]) for name in FACTS})
                self.write_card(Path(new), tuned)
                replace_export(path, Path(new))
        return path

    def open(self, base: str | None = None, trained: bool = True) -> tuple[Any, Any]:
        """The model as transformers has it, and its tokenizer. `trained=False`: the base, to compare with."""
        with tempfile.TemporaryDirectory() as folder:
            source = self.save(folder)
            return open_model(source, self.base(base, source), trained)

    def note_held_out(self, metrics: Mapping[str, float]) -> None:
        """Keeps measures on the server, for whoever looks at the session later."""
        finite = {name: value for name, value in metrics.items() if math.isfinite(value)}
        # A server of version 0.2.0 keeps none, and somebody else's version is not ours to describe.
        with suppress(FederatedError):
            if finite:
                self.way.tell("set_held_out", version_id=self.facts["version_id"], metrics=finite)

    def publish(self) -> Version:
        """Makes it what the workload's next session starts from."""
        now = find_version(self.server, self.facts["workload_id"], self.number)
        if now.facts["current"]:
            return now
        if now.facts["published_at"] is not None:
            self.way.tell("rollback", workload_id=self.facts["workload_id"], version=self.number)
        else:
            with tempfile.TemporaryDirectory() as folder:
                path = Path(folder, "model.safetensors")
                self.export(path)
                self.way.fed("model", "import", self.workload, str(path))
        return find_version(self.server, self.facts["workload_id"])


def training_at(workload: Mapping[str, Any], version: int) -> dict[str, Any]:
    """The definition by which a version is read. Later labels or ranges would change what its outputs mean."""
    earlier = [one["training"] for one in workload.get("earlier_trainings", ()) if one["last_version"] >= version]
    return earlier[0] if earlier else workload.get("training") or {}


def find_version(server: Any, workload_id: int, number: SupportsIndex | None = None) -> Version:
    """One version of a workload; without a number the current one."""
    wanted: dict[str, object] = {"current": True} if number is None else {"version": whole(number, "number")}
    found = server.way.rows("versions", workload_id=workload_id, **wanted)
    if not found:
        name = server.way.rows("workloads", id=workload_id)[0]["name"]
        raise FederatedError(f'workload "{name}" has no {"current version" if number is None else f"version {number}"}')
    return Version(server, found[0])
