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
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch

from .._client.display import one_line
from .._comparison.report import audit, comparison, memorisation_note, shortfall, verdict
from .._comparison.training import Alone, recipe_trainer, weights_of
from .._connections.coordinator import Coordinator
from ..errors import FederatedError
from ..models.adapters import module_model
from ..models.model import Arrays
from ..recipes import recipe_of
from ..results.origins import write_origin
from . import comparing, consent, dataset
from .home import Home
from .models import TUNED_FILE, fingerprint, keep, kept


def session_of(way: Coordinator, version: Mapping[str, Any]) -> tuple[dict[str, Any], int, int]:
    """The config of the session that made a version, its number of rounds, and that of the sessions before it."""
    facts = way.ask("statement", version_id=version["version_id"])
    session = (facts["training"] or {}).get("session") or {}
    # The version may be that of an earlier round than the last.
    done = [row["rounds_done"] for row in way.rows("sessions", id=session["id"])] if session else []
    rounds = max([*done, version["round"] or 0]) or comparing.USUAL_ROUNDS
    return session.get("config", {}), rounds, sum(one.get("rounds", 0) for one in facts["lineage"][:-1])


class LocalTraining:
    """For the version that the site has installed."""

    def __init__(self, home: Home) -> None:
        self.home, self.settings, self.folder = home, home.settings, comparing.folder_of(home)
        self.installed = kept(home.models) or {}
        data = fingerprint(self.settings)
        self.recipe = recipe_of(self.installed["training"], self.settings.get("split_salt"))
        self.recipe.cache_file = home.cache_file
        reading = self.read()
        config, self.rounds, self.earlier_rounds = self.download()
        self.patience = config.get("patience") or self.rounds
        torch.manual_seed(0)
        self.model = module_model(self.recipe.build())
        self.base = weights_of(self.model, self.model.travels())
        self.model.restore(self.folder / "joint.safetensors")
        self.joint = weights_of(self.model, self.base)
        self.trainer = recipe_trainer(self.recipe, self.model, reading.examples, config, home.host_id, self.folder)
        how = [self.settings["answers"], self.recipe.split_salt, consent.definition(self.installed["training"])]
        text = json.dumps([reading.digest(), *how, self.trainer.config], sort_keys=True)
        self.key = hashlib.sha256(text.encode()).hexdigest()
        self.state = comparing.saved_state(home, self.installed)
        if self.state.get("key") != self.key:
            self.state = comparing.identity(self.installed)
        self.save(key=self.key, data=data)

    def read(self) -> dataset.Reading:
        if not self.recipe.has_example_losses:
            raise FederatedError("the recipe does not define example_losses; join with --compare no --use joint")
        file = Path(self.settings["file"])
        reading = dataset.Reading(file, *dataset.load(self.recipe, file, self.settings["answers"]))
        if change := consent.data_change(self.settings, self.home.summary, reading):
            raise FederatedError(f"the data have changed and need new consent: {change}")
        if not reading.examples.held_out:
            raise FederatedError("there are no held-out examples")
        return reading

    def download(self) -> tuple[dict[str, Any], int, int]:
        """The installed model is merged with its base, so the version's own file is needed once more."""
        way, number = self.home.coordinator(), self.installed["version"]
        for version in way.rows("versions", workload=self.settings["workload"], version=number):
            if self.installed.get("digest") in (None, version["digest"]):
                file = self.folder / "joint.safetensors"
                way.fed("model", "export", str(version["workload_id"]), str(file), "--version", str(number))
                return session_of(way, version)
        raise FederatedError(f"the coordinator no longer has version {number}")

    def save(self, **facts: Any) -> None:
        self.state = {key: value for key, value in {**self.state, **facts}.items() if value is not None}
        self.home.write(self.folder / "state.json", json.dumps(self.state, indent=2) + "\n")

    def say(self, text: str) -> None:
        print(one_line(f"{self.home.host_id}: {text}"), flush=True)

    def run(self) -> None:
        must_compare = self.settings.get("compare") and "result" not in self.state
        work = "tuning and training alone" if must_compare else "tuning"
        time_needed = comparing.extra_training(self.settings, self.earlier_rounds + self.rounds if must_compare else 0)
        self.say(f"{work} for version {self.installed['version']} ({time_needed}). Sessions take priority.")
        if must_compare and "memorisation" not in self.state:
            self.save(memorisation=audit(self.trainer, self.joint, self.trainer.scores(self.joint)))
            if self.state["memorisation"]["alarm"]:
                self.say(memorisation_note(self.state["memorisation"]))
        tuned = self.tuned()
        if must_compare:
            alone = self.alone()
            scores = self.trainer.scores(self.joint), self.trainer.scores(tuned)
            result = comparison(alone, *scores, self.trainer.held_out_groups)
            result["models"]["tuned"]["rounds"] = self.state["tuning_rounds"]
            self.save(result=result, progress=None)
            in_use = self.settings.get("use", "joint")
            self.say(" ".join(filter(None, (verdict(result, in_use), shortfall(result, in_use), "See fed status."))))

    def tuned(self) -> Arrays:
        """Also installs the tuned model, if the site uses it."""
        file, version = self.home.folder / TUNED_FILE, str(self.installed["version"])
        is_new = "tuning_rounds" not in self.state or not file.exists()
        if is_new:
            _, rounds = self.trainer.tune(self.joint)
            new = file.with_suffix(".new.safetensors")
            self.model.save(new)
            # Not the version's digest, which would let this file pass for the joint model.
            write_origin(new, {"workload": self.installed["workload"], "version": version, "digest": "tuned"})
            new.replace(file)
            self.save(tuning_rounds=rounds)
        if self.settings.get("use") == "tuned" and (is_new or "joint" not in self.installed):
            told = {"FED_MODEL": str(file), "FED_WORKLOAD": self.installed["workload"], "FED_VERSION": version}
            told["FED_DIGEST"] = self.installed.get("digest")
            found = keep(self.home.models, None, self.installed["training"], told, self.settings, is_tuned=True)
            self.say(f"version {version} was fine-tuned on this site's data and is now in use: {found['use']}")
        self.model.restore(file)
        return weights_of(self.model, self.base)

    def alone(self) -> Alone:
        """A later session with the same data and settings only adds its rounds to the checkpoint."""
        file, rounds = self.folder / "alone.npz", self.earlier_rounds + self.rounds
        alone = Alone.load(file, self.key) or Alone.start(self.trainer, self.base)
        for done in alone.train(self.trainer, rounds, self.patience):
            alone.save(file, self.key)
            self.save(progress=[done, rounds])
        return alone


def end_with_island() -> None:
    """The Island holds the other end of the standard input, however it ends."""
    os.read(0, 1)
    os.killpg(os.getpid(), signal.SIGKILL)


def main(host_id: str) -> None:
    threading.Thread(target=end_with_island, daemon=True).start()
    try:
        LocalTraining(Home(host_id)).run()
    except (FederatedError, OSError) as error:
        sys.exit(one_line(str(error)))


if __name__ == "__main__":
    main(sys.argv[1])
