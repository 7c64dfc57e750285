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
from functools import cached_property
from pathlib import Path
from typing import Any

import torch

from .._comparison.report import audit, comparison, memorisation_note, shortfall, verdict
from .._comparison.training import Alone, recipe_trainer, weights_of
from .._connections.coordinator import Coordinator
from .._data import Sheet
from .._models.adapters import module_model
from .._models.model import Arrays
from .._results.origins import write_origin
from .._text import one_line
from ..errors import FederatedError
from ..recipes import Recipe, recipe_of
from . import comparing, consent, dataset
from .home import Home, State
from .models import TUNED_FILE, fingerprint, keep, kept
from .tenants.homes import TenantHome, islands_of, source_of
from .turns import SharedModel


def session_of(way: Coordinator, version: Mapping[str, Any]) -> tuple[dict[str, Any], int, int]:
    """The config of the session that made a version, its number of rounds, and that of the sessions before it."""
    facts = way.ask("statement", version_id=version["version_id"])
    session = (facts["training"] or {}).get("session") or {}
    # The version may be that of an earlier round than the last.
    done = [row["rounds_done"] for row in way.rows("sessions", id=session["id"])] if session else []
    rounds = max([*done, version["round"] or 0]) or comparing.USUAL_ROUNDS
    return session.get("config", {}), rounds, sum(one.get("rounds", 0) for one in facts["lineage"][:-1])


class LocalTraining:
    """For the version that the site has installed. All Islands of the site use one copy of the model."""

    def __init__(self, home: Home) -> None:
        self.home, self.settings = home, home.settings
        self.installed = kept(home.models) or {}
        recipe = recipe_of(self.installed["training"])
        if not recipe.has_example_losses:
            raise FederatedError("the recipe does not define example_losses; join with --compare no --use joint")
        self.file = comparing.folder_of(home) / "joint.safetensors"
        self.config, self.rounds, self.earlier_rounds = self.download()
        torch.manual_seed(0)
        self.shared = SharedModel(recipe)
        self.model = module_model(self.shared.net)
        self.base = weights_of(self.model, self.model.travels())
        self.model.restore(self.file)
        self.joint = weights_of(self.model, self.base)

    def download(self) -> tuple[dict[str, Any], int, int]:
        """The installed model is merged with its base, so the version's own file is needed once more."""
        way, number = self.home.coordinator(), self.installed["version"]
        with self.home.reading(way):
            for version in way.rows("versions", workload=self.settings["workload"], version=number):
                if self.installed.get("digest") in (None, version["digest"]):
                    way.fed("model", "export", str(version["workload_id"]), str(self.file), "--version", str(number))
                    return session_of(way, version)
        raise FederatedError(f"the coordinator no longer has version {number}")

    @cached_property
    def tenant_sheets(self) -> Mapping[str, Sheet | FederatedError]:
        names = {home.settings["tenant"] for home in islands_of(self.home)}
        return source_of(self.settings, self.shared.recipe.columns).divide(lambda name: name not in names).sheets

    def read(self, recipe: Recipe, settings: Mapping[str, Any]) -> dataset.Reading:
        file = Path(settings["file"])
        if "tenant" not in settings:
            recipe.cache_file = self.home.cache_file
            return dataset.Reading(file, *dataset.load(recipe, file, settings["answers"]))
        sheet = self.tenant_sheets.get(settings["tenant"], Sheet([], []))
        return dataset.part_of(recipe, file, sheet)

    def run(self) -> None:
        if not self.home.has_tenants:
            IslandTraining(self, self.home).run()
            return
        waiting = [home for home in islands_of(self.home) if comparing.has_work(home, self.installed)]
        print(
            f"{self.home.host_id}: tuning version {self.installed['version']} for {len(waiting):,} tenants.", flush=True
        )
        failures = []
        for home in waiting:
            try:
                if home.state is not State.LEFT:
                    IslandTraining(self, home).run()
            except Exception as error:
                # The other tenants still get their models.
                failures.append(f'tenant "{home.settings["tenant"]}": {error}')
            if isinstance(home, TenantHome) and home.state is State.LEFT:
                # It has opted out meanwhile.
                home.forget_data()
        if failures:
            raise FederatedError(f"{len(failures):,} of {len(waiting):,} tenants, such as {failures[0]}")
        print(f"{self.home.host_id}: the tenants' models are ready. See fed status.", flush=True)


class IslandTraining:
    """On the data of one Island."""

    def __init__(self, site: LocalTraining, home: Home) -> None:
        self.site, self.model, self.installed = site, site.model, site.installed
        self.home, self.settings, self.folder = home, home.settings, comparing.folder_of(home)
        self.is_tenant = isinstance(home, TenantHome)
        data, recipe = fingerprint(self.settings), site.shared.recipe_for(self.settings.get("split_salt"))
        reading = site.read(recipe, self.settings)
        if change := consent.data_change(self.settings, home.summary, reading):
            raise FederatedError(f"the data have changed and need new consent: {change}")
        if not reading.examples.held_out:
            raise FederatedError("there are no held-out examples")
        self.folder.mkdir(exist_ok=True)
        site.shared.begin_turn(recipe, home.host_id.encode())
        self.trainer = recipe_trainer(recipe, self.model, reading.examples, site.config, home.host_id, self.folder)
        how = [self.settings["answers"], recipe.split_salt, consent.definition(self.installed["training"])]
        text = json.dumps([reading.digest(), *how, self.trainer.config], sort_keys=True)
        self.key = hashlib.sha256(text.encode()).hexdigest()
        self.state = comparing.saved_state(home, self.installed)
        if self.state.get("key") != self.key:
            self.state = comparing.identity(self.installed)
        self.save(key=self.key, data=data)

    def save(self, **facts: Any) -> None:
        self.state = {key: value for key, value in {**self.state, **facts}.items() if value is not None}
        self.home.write(self.folder / "state.json", json.dumps(self.state, indent=2) + "\n")

    def say(self, text: str) -> None:
        """For tenants, fed status sums it up."""
        if not self.is_tenant:
            print(one_line(f"{self.home.host_id}: {text}"), flush=True)

    def run(self) -> None:
        must_compare = self.settings.get("compare") and "result" not in self.state
        work = "tuning and training alone" if must_compare else "tuning"
        time_needed = comparing.extra_training(
            self.settings, self.site.earlier_rounds + self.site.rounds if must_compare else 0
        )
        self.say(f"{work} for version {self.installed['version']} ({time_needed}). Sessions take priority.")
        if must_compare and "memorisation" not in self.state:
            self.save(memorisation=audit(self.trainer, self.site.joint, self.trainer.scores(self.site.joint)))
            if self.state["memorisation"]["alarm"]:
                self.say(memorisation_note(self.state["memorisation"]))
        tuned = self.tuned()
        if must_compare:
            alone = self.alone()
            scores = self.trainer.scores(self.site.joint), self.trainer.scores(tuned)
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
            _, rounds = self.trainer.tune(self.site.joint)
            new = file.with_suffix(".new.safetensors")
            self.model.save(new)
            # Not the version's digest, which would let this file pass for the joint model.
            write_origin(new, {"workload": self.installed["workload"], "version": version, "digest": "tuned"})
            new.replace(file)
            self.save(tuning_rounds=rounds)
        if self.settings.get("use") == "tuned" and not self.is_tenant and (is_new or "joint" not in self.installed):
            told = {"FED_MODEL": str(file), "FED_WORKLOAD": self.installed["workload"], "FED_VERSION": version}
            told["FED_DIGEST"] = self.installed.get("digest")
            found = keep(self.home.models, None, self.installed["training"], told, self.settings, is_tuned=True)
            self.say(f"version {version} was fine-tuned on this site's data and is now in use: {found['use']}")
        self.model.restore(file)
        return weights_of(self.model, self.site.base)

    def alone(self) -> Alone:
        """A later session with the same data and settings only adds its rounds to the checkpoint."""
        file, rounds = self.folder / "alone.npz", self.site.earlier_rounds + self.site.rounds
        alone = Alone.load(file, self.key) or Alone.start(self.trainer, self.site.base)
        for done in alone.train(self.trainer, rounds, self.site.config.get("patience") or self.site.rounds):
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
