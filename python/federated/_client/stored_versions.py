"""Finds model versions on a coordinator, and downloads, exports and publishes them."""

from __future__ import annotations

import math
import shutil
import tempfile
from collections.abc import Mapping
from contextlib import nullcontext, suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Any, SupportsIndex

from .._bases import Base, base_of, load_tokenizer, terms
from .._bases.files import with_other_files
from .._island.models import adapt
from .._use.exports.cards import card_of, libraries
from .._use.exports.correction import NO_ADAPTER, is_corrected
from .._use.exports.formats import FORMS, open_model, template_of, unpack
from .._use.origins import FACTS, origin_of, refuse_strangers, replace_export, write_origin
from .._use.predictors.loading import table_predictor
from .._use.predictors.table import TablePredictor
from .._use.predictors.text import NgramPredictor
from .._use.training_file import RECIPE, write_training
from .._use.unmerged import can_stay_unmerged, open_unmerged, write_unmerged
from .._util.text import pip_command, warn
from .._util.values import whole
from .._workload.training import TrainingSpec, descriptor_of
from ..errors import FederatedError
from .base_transfer.download import download_base, is_missing
from .connections.coordinator import Coordinator

# This key marks held-out metrics as the scores of a test file, which nothing replaces unasked.
TEST_ROWS = "creator_test_rows"
# The suffixes of model files that a user may expect save() to write.
FILES = (".bin", ".ckpt", ".h5", ".npy", ".npz", ".onnx", ".pkl", ".pt", ".pth", ".safetensor", ".zip")


class StoredVersion:
    """Holds a row of the coordinator's view `versions` as `facts`, and downloads its weights on demand."""

    def __init__(self, coordinator: Coordinator, facts: dict[str, Any]) -> None:
        self.coordinator = coordinator
        self.facts = facts
        self.workload: str = facts["workload"]
        self.number: int = facts["version"]

    def __repr__(self) -> str:
        return f'<version {self.number} of workload "{self.workload}">'

    @property
    def card(self) -> str:
        return str(self.coordinator.ask("model_card", version_id=self.facts["version_id"]))

    @property
    def provenance(self) -> dict[str, Any]:
        found: dict[str, Any] = self.coordinator.ask("statement", version_id=self.facts["version_id"])
        return found

    @property
    def training(self) -> dict[str, Any]:
        """The definition with which this version was trained."""
        return training_at(self.coordinator.rows("workloads", id=self.facts["workload_id"])[0], self.number)

    def export(self, path: Path) -> None:
        if self.facts.get("status") == "retired":
            rows = self.coordinator.rows("versions", workload_id=self.facts["workload_id"], status="ready")
            kept = ", ".join(map(str, sorted(row["version"] for row in rows)[-10:]))
            raise FederatedError(
                f'version {self.number} of workload "{self.workload}" is retired: its weights were deleted because of'
                f" the session's keep_versions setting. The newest versions that still have weights are {kept}"
            )
        self.coordinator.fed("model", "export", self.workload, str(path), "--version", str(self.number))

    def load[M](self, model: M) -> M:
        """Load the weights into a model in place, and return the model."""
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "model.safetensors")
            self.export(path)
            adapt(model).restore(path)
        return model

    def predictor(self) -> NgramPredictor | TablePredictor:
        """Return the predictor of a version that has no base."""
        with tempfile.TemporaryDirectory() as folder:
            self.export(path := Path(folder, "model.safetensors"))
            if descriptor_of(self.training).uses_ngrams:
                return NgramPredictor(self.training, path)
            predictor = table_predictor(self.training)
            predictor.restore(path)
        # An imported file is exported unchanged, so its metadata may describe another version.
        predictor.origin = {name: str(self.facts[name]) for name in FACTS}
        return predictor

    def save(self, path: str | Path, format: str | None = None, base: str | None = None) -> Path:
        """Write the weights, a folder or an export, as `Version.save()` describes it."""
        path = Path(path)
        if format is not None:
            return self.save_as(format, path, base)
        if path.suffix in FILES:
            raise FederatedError(
                f'save() cannot write a "{path.suffix}" file; pass a folder or a file named NAME.safetensors'
            )
        if path.suffix == ".safetensors":
            self.export(path)
            return path
        return self.save_folder(path, is_for_user=True)

    def save_folder(self, path: Path, is_for_user: bool = False) -> Path:
        path.mkdir(parents=True, exist_ok=True)
        self.export(file := path / "model.safetensors")
        if is_for_user and is_corrected(file):
            file.unlink()
            raise FederatedError(NO_ADAPTER)
        unpack(path, self.training)
        write_training(path, self.training)
        self.write_card(path)
        return path

    def write_card(self, folder: Path, base: Base | None = None) -> None:
        statement = self.provenance
        known = statement.get("base") or {}
        if base is not None:
            known = {**(known if known.get("name") == base.name else {"name": base.name}), **terms(base.folder)}
        elif not known and (own := base_of(None, None, folder / "adapter_config.json")):
            known = {"name": own.name, "revision": own.revision}
        statement["base"] = known
        if self.coordinator.private_cluster is not None and self.facts["session_id"]:
            # A simulation's Islands have trained with the libraries of this process.
            statement["libraries"] = libraries()
        (folder / "README.md").write_text(card_of(folder, self.card, statement))

    def tuned_base(self, given: str | None, source: Path) -> Base:
        """Return the base that was tuned. `source` is a folder that save_folder() has written."""
        if not any((source / name).exists() for name in ("adapter_config.json", "config.json", RECIPE)):
            raise FederatedError(
                f'workload "{self.workload}" is not a transformers or PEFT model; save it without an export format'
            )
        training = self.training
        if given is None and is_missing(base := training.get("base") or {}):
            download_base(lambda: nullcontext(self.coordinator), self.workload, base, self.number)
        found = base_of(given, training, source / "adapter_config.json")
        if found is None:
            raise FederatedError(
                f'workload "{self.workload}" does not specify its base model; pass base= in Python, or --base to fed'
            )
        return found

    def save_as(self, form: str, path: Path, base: str | None) -> Path:
        if form not in FORMS:
            raise FederatedError(f"the export format must be one of {', '.join(FORMS)}, but is {form!r:.80}")
        if path.suffix in (*FILES, ".safetensors"):
            raise FederatedError(f'the export format "{form}" writes a folder, but "{path}" is a file name')
        refuse_strangers(path)
        if (spec := TrainingSpec.parse(self.training)).descriptor.has_no_base:
            if form != "merged" or base is not None:
                raise FederatedError(
                    f'workload "{self.workload}" is a {spec.recipe} model, which has no base model;'
                    ' export it in the format "merged"'
                )
            return self.save(path)
        with tempfile.TemporaryDirectory() as folder:
            source = self.save_folder(Path(folder))
            tuned = self.tuned_base(base, source)
            path.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=path) as new:
                FORMS[form](source, Path(new), tuned)
                write_training(Path(new), self.training)
                write_origin(Path(new), {name: str(self.facts[name]) for name in FACTS})
                self.write_card(Path(new), tuned)
                # safetensors ignores the umask, so a server of another user could not read the weights.
                for weights in Path(new).glob("*.safetensors"):
                    shutil.copymode(Path(new, "adapter_config.json" if form == "peft" else "config.json"), weights)
                replace_export(path, Path(new))
        return path

    def open(self, base: str | None = None, trained: bool = True) -> tuple[Any, Any]:
        """Load the version or else its base with transformers, and return the model and its tokenizer."""
        with tempfile.TemporaryDirectory() as folder:
            source = self.save_folder(Path(folder))
            return open_model(source, self.tuned_base(base, source), trained)

    def open_as_trained(self, base: str | None, trained: bool = True) -> tuple[Any, Any]:
        """Do as `open()`, but keep the base in 4 bits if the sites train it so and this machine can."""
        if not can_stay_unmerged(self.training):
            return self.open(base, trained)
        if find_spec("bitsandbytes") is None:
            warn(f"the model is not loaded in 4 bits, so it takes more memory. Run: {pip_command('bitsandbytes')}")
            return self.open(base, trained)
        with tempfile.TemporaryDirectory() as folder:
            tuned = self.tuned_base(base, self.save_folder(Path(folder)))
            self.export(file := Path(folder, "version.safetensors"))
            write_unmerged(file, unmerged := Path(folder, "unmerged"), self.training)
            net, tokenizer = open_unmerged(unmerged, tuned.folder)
        if not tuned.has_head:
            tokenizer.chat_template = template_of(tuned, load_tokenizer(tuned.folder))
        if not trained:
            net.disable_adapter_layers()
        return net, tokenizer

    def note_held_out(self, metrics: Mapping[str, float]) -> None:
        """Store the metrics on the coordinator, so that a later reader of the session has them."""
        finite = {name: value for name, value in metrics.items() if math.isfinite(value)}
        # The coordinator refuses this for another user's version.
        with suppress(FederatedError):
            if finite and TEST_ROWS not in (self.facts.get("held_out") or {}):
                self.coordinator.call("set_held_out", version_id=self.facts["version_id"], metrics=finite)

    def publish(self) -> StoredVersion:
        """Make this the workload's current version, and return the version that then is current."""
        now = find_version(self.coordinator, self.facts["workload_id"], self.number)
        if now.facts["current"]:
            return now
        # An import of a fold's weights would hide from the coordinator what they are.
        if now.facts["published_at"] is not None or now.facts.get("kind") == "fold":
            self.coordinator.call("rollback", workload_id=self.facts["workload_id"], version=self.number)
        else:
            with tempfile.TemporaryDirectory() as folder:
                path = Path(folder, "model.safetensors")
                self.export(path)
                self.coordinator.fed("model", "import", self.workload, str(path))
        return find_version(self.coordinator, self.facts["workload_id"])


def training_at(workload: Mapping[str, Any], version: int) -> dict[str, Any]:
    """Return a version's own definition. Later labels or ranges would change what its outputs mean."""
    earlier = [one["training"] for one in workload.get("earlier_trainings", ()) if one["last_version"] >= version]
    current = workload.get("training") or {}
    return with_other_files(earlier[0], current) if earlier else current


def find_version(coordinator: Coordinator, workload_id: int, number: SupportsIndex | None = None) -> StoredVersion:
    """Return a version of a workload, by default the current one."""
    wanted: dict[str, object] = {"current": True} if number is None else {"version": whole(number, "number")}
    found = coordinator.rows("versions", workload_id=workload_id, **wanted)
    if not found:
        name = coordinator.rows("workloads", id=workload_id)[0]["name"]
        if number is None:
            raise FederatedError(
                f'workload "{name}" has no current version that you may read. A site may read it once its partners'
                " have agreed and it has taken part in a session; see fed status"
            )
        raise FederatedError(f'workload "{name}" has no version {number}')
    return StoredVersion(coordinator, found[0])


def named_version(coordinator: Coordinator, workload: str, number: SupportsIndex | None = None) -> StoredVersion:
    """Return a version of the workload that a user has named."""
    return find_version(coordinator, coordinator.workload_id(workload), number)


def trace_export(coordinator: Coordinator, path: str | Path) -> StoredVersion:
    """Return the version from which a file or folder was exported."""
    origin = origin_of(Path(path))
    if not origin:
        raise FederatedError(f'"{path}" does not record which model version it was exported from')
    found = [StoredVersion(coordinator, facts) for facts in coordinator.rows("versions", digest=origin["digest"])]
    if not found:
        raise FederatedError(
            f'"{path}" was exported from version {origin["version"]} of workload "{origin["workload"]}", but its'
            f" digest does not match any version that you can access (digest {origin['digest']})"
        )
    # The same weights may have been imported twice.
    return max(found, key=lambda one: (one.workload == origin["workload"], str(one.number) == origin["version"]))
