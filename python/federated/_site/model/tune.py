"""The background process that tunes a site's model and compares it with training alone. It sends nothing.

It may be killed at any moment, so each step saves its result atomically, and is skipped once that result exists.
"""

from __future__ import annotations

import hashlib
import json
import os
import signal
import sys
import threading
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import torch
from safetensors.numpy import load_file

from ..._bases.memory import free_memory
from ..._client.connections.coordinator import Coordinator
from ..._evaluate.audit import audit, forgetting, forgetting_note, memorisation_note, recital, with_recitals
from ..._evaluate.held_out import Fold, compare_folds, tuned_fold
from ..._evaluate.report import shortfall, verdict
from ..._evaluate.training import Alone, LocalTrainer, recipe_trainer, replica_start, weights_of
from ..._island.models.adapters import module_model
from ..._island.models.model import Arrays
from ..._protect.free_text.limit import MAX_NATS
from ..._read.split import fold_of
from ..._use.origins import write_origin
from ..._util.collector import defer_full_collections
from ..._util.text import one_line, say
from ...errors import FederatedError
from ...recipes.context import rebind
from ..consent.changes import definition
from ..consent.local_training import USUAL_ROUNDS, extra_time
from ..data import MemberData
from ..folder import write_json
from ..memorised import KNOWN, SHARED, add_strings
from ..site import Site, open_site
from ..tenants.data import data_of
from .answers import AnswerSample
from .compare import Comparison, identity, pending_comparisons
from .folds import complete_run, fold_model
from .install import ModelFile, install, installed

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

# This process holds several sets of weights beside the idle Island. Smaller micro-batches make up for that memory.
MICRO_BATCH_SHARE = 0.5
# Identifies the definition of the stored scores of generated answers.
SCORING_RULES = 12


def session_of(coordinator: Coordinator, version: Mapping[str, Any]) -> tuple[dict[str, Any], int, int]:
    """Return the config of the session that made a version, its number of rounds, and that of earlier sessions."""
    provenance = coordinator.ask("statement", version_id=version["version_id"])
    session = (provenance["training"] or {}).get("session") or {}
    # The version may be that of an earlier round than the last.
    done = [row["rounds_done"] for row in coordinator.rows("sessions", id=session["id"])] if session else []
    rounds = max([*done, version["round"] or 0]) or USUAL_ROUNDS
    return session.get("config", {}), rounds, sum(one.get("rounds", 0) for one in provenance["lineage"][:-1])


class LocalTraining:
    """Works on the version that the site has installed. All members use one copy of the model."""

    def __init__(self, site: Site) -> None:
        self.site, self.installed = site, installed(site.folder.models) or {}
        self.data = data_of(Site(site.folder, site.settings.with_training(self.installed["training"])))
        rebind(self.data.recipe, is_tuning=True)
        if not self.data.recipe.has_example_losses:
            raise FederatedError("the recipe does not define example_losses; join with --compare no --use joint")
        self.file = site.folder.comparison / "joint.safetensors"
        self.config, self.rounds, self.earlier_rounds = self.download()
        self.public_start = self.download_public_start()
        self.replica = None if self.public_start else replica_start(self.data.recipe)
        self.to_install: ModelFile | None = None
        self.load()

    def load(self) -> None:
        torch.manual_seed(0)
        self.model = module_model(self.data.shared.load())
        if self.public_start:
            self.model.restore(self.public_start)
        self.base = weights_of(self.model, self.model.travels())
        self.model.restore(self.file)
        self.joint = weights_of(self.model, self.base)

    def download(self) -> tuple[dict[str, Any], int, int]:
        """Download the version's own file once more, because the installed model is merged with its base."""
        coordinator, number = self.site.connection.open(), self.installed["version"]
        with self.site.members.acting(coordinator):
            for version in coordinator.rows("versions", workload=self.site.settings.workload, version=number):
                if self.installed.get("digest") in (None, version["digest"]):
                    self.site.connection.download(coordinator, version, self.file)
                    return session_of(coordinator, version)
        raise FederatedError(f"the coordinator no longer has version {number}")

    def download_public_start(self) -> Path | None:
        """Download the version that has learned only the public examples, which would help a site alone too."""
        site, file = self.site, self.site.folder.comparison / "public.safetensors"
        if not (facts := site.settings.spec.public_examples) or not site.settings.compare:
            return None
        with site.members.acting(coordinator := site.connection.open()):
            for version in coordinator.rows("versions", workload=site.settings.workload, version=facts["version"]):
                site.connection.download(coordinator, version, file)
                return file
        say(f"{site.name} may not read version {facts['version']}, so it trains alone without the public examples.")
        return None

    def run(self) -> None:
        self.data.read()
        self.train_pending()
        if self.to_install:
            self.install_tuned(self.to_install)
            if pending_comparisons(self.site):
                self.load()
                self.train_pending()

    def install_tuned(self, file: ModelFile) -> None:
        """Install the tuned model. That may load the base, so the copy for training is freed first."""
        site, self.to_install = self.site, None
        del self.model
        self.data.shared.release()
        free_memory()
        self.installed = install(site.folder.models, file, None, self.installed["training"], site.settings)
        use = self.installed["use"]
        say(f"{site.name}: version {file.version} was fine-tuned on this site's data and is now in use: {use}")

    def train_pending(self) -> None:
        pending = pending_comparisons(self.site)
        self.data.for_each([one.member for one in pending], lambda data: MemberTraining(self, data).run())


class MemberTraining:
    """Trains on the data of one member."""

    def __init__(self, local: LocalTraining, data: MemberData) -> None:
        self.local, self.model, self.installed = local, local.model, local.installed
        self.member, self.settings, self.folder = data.member, local.site.settings, data.member.folder.comparison
        self.data = data
        recipe, examples, host_id = data.recipe, data.reading.examples, data.member.host_id
        if data.changes:
            raise FederatedError(f"the data have changed and need new consent: {data.changes[0]}")
        if not examples.held_out:
            raise FederatedError("there are no held-out examples")
        self.folder.mkdir(exist_ok=True)
        local.data.shared.begin_turn(recipe, host_id.encode())
        rebind(recipe, micro_batch_share=MICRO_BATCH_SHARE)
        rounds = local.earlier_rounds + local.rounds
        self.trainer = recipe_trainer(recipe, self.model, examples, local.config, host_id, self.folder, rounds)
        training = definition(self.installed["training"])
        inputs: list[object] = [self.settings.answers, recipe.split_salt, training, self.trainer.config]
        context = recipe.site_context
        if context.redacts or context.system:
            inputs += [context.redacts, context.redacts_tuning, context.keep, context.system]
        if context.redacts:
            # Stored losses are comparable only under the same cap.
            inputs.append(MAX_NATS)
        if context.redacts and context.learns_expected_words:
            inputs.append("expected words")
        if context.freed_fields:
            inputs.append(sorted(context.freed_fields))
        if self.trainer.schedule:
            inputs += [self.trainer.schedule, rounds]
        self.key = hashlib.sha256(json.dumps([data.reading.digest, *inputs], sort_keys=True).encode()).hexdigest()
        saved = Comparison(local.site, self.member, self.installed)
        self.state = saved.state if saved.state.get("key") == self.key else identity(self.installed)
        self.save(key=self.key, data=saved.data_fingerprint)
        self.may_compare = self.settings.compare and not saved.has_old_split
        self.basis, self.cross_validation = saved.basis, complete_run(self.member.folder, self.installed["version"])
        if self.cross_validation.get("data") != data.reading.digest:
            # A changed row may have moved to a fold whose model has seen it.
            self.cross_validation = {}

    def save(self, **facts: Any) -> None:
        self.state = {key: value for key, value in {**self.state, **facts}.items() if value is not None}
        write_json(self.folder / "state.json", self.state)

    def say(self, text: str) -> None:
        """Print progress, unless the member is one of many, which fed status sums up."""
        if self.member.owns_site_model:
            say(f"{self.local.site.name}: {text}")

    def run(self) -> None:
        must_compare = self.may_compare and self.state.get("basis") != self.basis
        work = "tuning and training alone" if must_compare else "tuning"
        if must_compare and "tuning_rounds" in self.state:
            work = "training alone"
        rounds = (self.local.earlier_rounds + self.local.rounds) * self.cross_validation.get("folds", 1)
        time_needed = extra_time(self.settings, rounds if must_compare else 0)
        self.say(f"{work} for version {self.installed['version']} ({time_needed}). Sessions take priority.")
        generates_text = self.data.recipe.spec.descriptor.generates_text
        if (must_compare or generates_text) and "memorisation" not in self.state:
            found = audit(self.trainer, self.local.joint, self.trainer.scores(self.local.joint))
            self.save(memorisation=self.with_recital(found) if generates_text else found)
            if self.state["memorisation"]["alarm"]:
                self.say(memorisation_note(self.state["memorisation"], protection=self.settings.protection))
        tuned = self.tune()
        if generates_text and "forgetting" not in self.state:
            self.save(forgetting=self.forgetting({"joint": self.local.joint, "tuned": tuned}))
            self.say(forgetting_note(self.state["forgetting"]))
        if must_compare and not self.local.to_install:
            result = self.cross_validate() if self.cross_validation else self.compare_held_out(tuned)
            if generates_text:
                self.score_answers()
            self.save(result=result, basis=self.basis, untested=self.untested_labels(), progress=None)
            in_use = Comparison(self.local.site, self.member, self.installed).wanted
            self.say(" ".join(filter(None, (verdict(result, in_use), shortfall(result, in_use), "See fed status."))))

    @property
    def chat(self) -> ChatTrainer:
        """The recipe, for the checks that only a chat model gets."""
        return cast("ChatTrainer", self.data.recipe)

    def with_recital(self, found: dict[str, Any]) -> dict[str, Any]:
        """Test all examples for recital, and keep the memorised strings for the owner."""
        examples = self.data.reading.examples
        recited = recital(self.chat, self.model, examples.trained, examples.held_out)
        add_strings(self.member.folder, KNOWN, recited.strings)
        add_strings(self.member.folder, SHARED, recited.labels)
        return with_recitals(found, [recited])

    def forgetting(self, models: Mapping[str, Arrays]) -> dict[str, int]:
        return forgetting(self.chat, self.model, self.data.reading.examples.trained, models)

    def score_answers(self) -> None:
        """Score generated answers. After a cross-validation alone, no model was trained on the usual split here."""
        alone = Alone.load(self.folder / "alone.npz", self.key)
        models = {"base": self.local.base, "alone": alone.best_weights if alone else {}, "joint": self.local.joint}
        sample = AnswerSample(self.chat, self.model.target, self.data.reading.examples)
        earlier = self.state.get("answer_scores", {})
        # An interrupted comparison may have scores by other rules, which one table must not mix with these.
        scored = earlier["models"] if earlier.get("scoring_rules") == SCORING_RULES else {}
        for name, weights in models.items():
            if weights and sample.prompts and name not in scored:
                self.model.load(weights)
                scored[name] = self.model.measure(lambda _: sample.figures())
                self.save(answer_scores={**sample.summary(), "scoring_rules": SCORING_RULES, "models": scored})

    def tune(self) -> Arrays:
        """Return the tuned weights, and have them installed if the site uses them and they do no harm."""
        file, model = self.member.folder.tuned_weights, self.installed
        is_new = "tuning_rounds" not in self.state or not file.exists()
        if is_new:
            tuned, rounds = self.trainer.tune(self.local.joint)
            new = file.with_suffix(".new.safetensors")
            self.model.save(new)
            # The version's digest would let this file pass for the joint model.
            write_origin(new, {"workload": model["workload"], "version": str(model["version"]), "digest": "tuned"})
            new.replace(file)
            self.save(tuning_rounds=rounds, tuning_harm=self.trainer.tuning_harm(self.local.joint, tuned))
        self.model.restore(file)
        tuned = weights_of(self.model, self.local.base)
        if "tuning_harm" not in self.state:
            # The stored tuning has not been checked yet.
            self.save(tuning_harm=self.trainer.tuning_harm(self.local.joint, tuned))
        if rejection := Comparison(self.local.site, self.member, model).rejection:
            self.say(f"{rejection}.")
        elif self.settings.use == "tuned" and self.member.owns_site_model and (is_new or "joint" not in model):
            self.local.to_install = ModelFile(
                file, model["workload"], model["version"], model.get("digest"), is_tuned=True
            )
        return tuned

    def untested_labels(self) -> list[str]:
        recipe, reading = self.data.recipe, self.data.reading
        tested = reading.labels(recipe) if self.cross_validation else recipe.count_labels(reading.examples.held_out)
        return [name for name in recipe.class_names if name not in tested] if tested else []

    def compare_held_out(self, tuned: Arrays) -> dict[str, Any]:
        local, trainer = self.local, self.trainer
        fold = Fold(trainer, trainer.scores(local.joint), trainer.scores(tuned), self.state["tuning_rounds"])
        patience = local.config.get("patience") or local.rounds
        return compare_folds([fold], partial(self.train_alone, local.earlier_rounds + local.rounds, patience))

    def cross_validate(self) -> dict[str, Any]:
        folds, rounds = list(self.folds()), self.cross_validation["rounds"]
        return {**compare_folds(folds, partial(self.train_alone, rounds, rounds)), "folds": len(folds)}

    def folds(self) -> Iterator[Fold]:
        count, rounds, member = self.cross_validation["folds"], self.cross_validation["rounds"], self.member
        for fold in range(1, count + 1):
            if len((examples := fold_of(self.data.reading.examples, fold, count)).held_out):
                (folder := member.folder.folds / str(fold)).mkdir(exist_ok=True)
                trainer = recipe_trainer(
                    self.data.recipe, self.model, examples, self.local.config, member.host_id, folder, rounds
                )
                yield tuned_fold(trainer, load_file(fold_model(member.folder, fold)))

    def train_alone(self, rounds: int, patience: int, trainer: LocalTrainer, tuning: int) -> Alone:
        """Continue from the checkpoint, so that a later session on the same data only adds its rounds."""
        file = trainer.folder / "alone.npz"
        alone = Alone.load(file, self.key) or Alone.start(trainer, self.local.base, self.local.replica)
        for done in alone.train(trainer, rounds + tuning, patience + tuning):
            alone.save(file, self.key)
            self.save(progress=[done, rounds + tuning])
        return alone


def end_with_island() -> None:
    """Wait for the end of the standard input, which the Island holds open for as long as it lives."""
    os.read(0, 1)
    os.killpg(os.getpid(), signal.SIGKILL)


def main(name: str) -> None:
    defer_full_collections()
    threading.Thread(target=end_with_island, daemon=True).start()
    try:
        LocalTraining(open_site(name)).run()
    except (FederatedError, OSError) as error:
        sys.exit(one_line(str(error)))


if __name__ == "__main__":
    main(sys.argv[1])
