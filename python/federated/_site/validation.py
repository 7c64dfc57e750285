"""The rows that a task uses and the counts that it sends, within the site's consent to validation.

An evaluation of chosen weights is a query on the site's rows. Each answer is therefore stored before it is sent, a
repeated question gets the same answer, and the answers of a year are capped.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Callable, Mapping
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import numpy as np

from .._island.task import Task, numbers, state_of
from .._island.task_state import TaskState
from .._island.worker import Declined, Evaluate
from .._util.text import say
from ..recipes.protocol import ExactFit
from . import base_losses
from .consent.policy import in_force
from .dataset import Reading, file_digest
from .folder import Folder, read_json, write_file
from .gate import has_only_loss_sums, offers_pairs
from .model.folds import keep_fold
from .model.splits import note_session
from .score_sums import SLOT_COUNT, decoys
from .settings import Settings

if TYPE_CHECKING:
    from ..recipes import Examples
    from ..recipes.chat.trainer import ChatTrainer
    from ..recipes.protocol import RecipeProtocol
    from ..recipes.sums import Predictions

YEAR_SECONDS = 365 * 86400
MAX_FOLDS = 20
# Returns the sums that compare the task's model with the version of this number, if there are any.
type Score = Callable[[int], dict[str, float] | None]


def evaluations_this_year(folder: Folder) -> int:
    return sum(time.time() - file.stat().st_mtime < YEAR_SECONDS for file in folder.evaluations.glob("*.json"))


class Turn:
    """Applies the site's terms to one task of one member. The coordinator's own checks are not trusted."""

    def __init__(
        self, settings: Settings, folder: Folder, recipe: RecipeProtocol, reading: Reading, files: Mapping[str, str]
    ) -> None:
        self.settings, self.folder, self.recipe, self.reading = settings, folder, recipe, reading
        self.model, self.document = Path(files["FED_MODEL"]), json.loads(Path(files["FED_TASK"]).read_text())
        config = self.document["config"]
        self.trains = self.document["kind"] == "train"
        part = config.get("validation") or {}
        self.fold = (int(part["fold"]), int(part["parts"])) if "fold" in part else None
        self.validates = self.fold is not None or (self.document.get("total_rounds") == 0 and not self.trains)
        self.is_external = self.validates and not self.fold and self.document.get("external") is True
        # The model has seen rows that the site's new split holds out. An exact fit begins afresh, and holds out none.
        self.has_old_split = self.document.get("old_split") is True and not isinstance(recipe, ExactFit)
        # fed writes a masked round's task itself, from the text that it enforces. Any other task has a round_id.
        self.is_masked = "round_id" not in self.document and config.get("secagg_metrics") == "masked"

    def check(self) -> None:
        """Raise Declined for the limits that need the site's rows or earlier answers. fed's gate checks the rest."""
        if self.fold and not 1 <= self.fold[0] <= self.fold[1] <= MAX_FOLDS:
            raise Declined("no_validation")
        if self.trains and "local_steps" in self.document["config"]:
            self.check_steps(self.document["config"])
        if not self.validates:
            if not self.has_old_split and "session_id" in self.document:
                note_session(self.folder, self.document["session_id"], self.settings)
            return
        if self.has_old_split:
            raise Declined("old_split")
        if (
            self.fold
            and isinstance(self.recipe, ExactFit)
            and (refusal := self.recipe.fold_refusal(self.reading.examples, self.fold[1]))
        ):
            # The details name rare values, so they stay at the site.
            say(f"Declined a cross-validation: {refusal}.")
            raise Declined("small_folds")
        answer = {} if self.trains else read_json(self.answer_file)
        if answer and answer["rows"] != self.rows:
            raise Declined("already_evaluated")
        if not answer and evaluations_this_year(self.folder) >= self.settings.max_evaluations:
            raise Declined("evaluation_limit")

    def check_steps(self, config: Mapping[str, Any]) -> None:
        """Decline at once what fed, which learns the number of examples from the result, would refuse afterwards."""
        count, limit = len(self.examples()), in_force(self.settings).get("max_local_epochs")
        if limit and config["local_steps"] > (most := limit * count // min(count, config["batch_size"])):
            say(f"Declined a round of {config['local_steps']} steps: --max-epochs {limit} allows {most} here.")
            raise Declined("too_many_steps")

    @property
    def rows(self) -> str:
        return "fold {} of {}".format(*self.fold) if self.fold else "all" if self.is_external else "held out"

    @cached_property
    def answer_file(self) -> Path:
        state = json.dumps([self.reading.evaluated_digest, self.settings.answers, self.recipe.given], sort_keys=True)
        return self.folder.evaluations / f"{file_digest(self.model, hashlib.sha256(state.encode()).digest())}.json"

    def examples(self) -> Examples:
        from .._read.split import all_held_out, fold_of

        # A fold trains on held-out rows too, so it must not get the test rows.
        data = self.reading.examples if self.fold else self.reading.evaluated
        uses_all_rows = self.is_external or (isinstance(self.recipe, ExactFit) and not self.trains)
        data = fold_of(data, *self.fold) if self.fold else all_held_out(data) if uses_all_rows else data
        if not len(data):
            raise Declined("data")
        return data

    def rows_digest(self) -> str | None:
        """Identify the rows for fed's history of masked sums, or return None if the recipe cannot tell them apart.

        The digest covers only the persons behind the examples, so that neither a change elsewhere in the file nor
        the coordinator's choice of a fold makes the same rows look new.
        """
        groups = self.reading.examples.groups if self.trains else self.reading.evaluated.held_out_groups
        if not len(groups) or not self.document["config"].get("secure_aggregation"):
            return None
        return hashlib.sha256("\n".join(sorted(map(str, groups))).encode()).hexdigest()

    def evaluation(self, evaluate: Evaluate, score: Score = lambda _: None) -> Evaluate | None:
        """Return the task's evaluation function. A fold's rows stay unseen until its training has ended."""

        def evaluate_with_sums(net: Any, task: Task) -> Any:
            wants_sums = self.document.get("sum_slots")
            is_waiting = self.reading.holds_out_rows and not len(task.data.held_out)
            if not self.validates and not wants_sums and not self.has_old_split and not is_waiting:
                return evaluate(net, task)
            answer = (self.answer_once if self.validates else self.answer)(evaluate, net, task)
            state = state_of(task)
            state.sums = answer.get("sums" if self.is_masked else "merged_sums") if wants_sums else None
            if state.sums and self.has_room_for_scores:
                self.add_scores(state, score)
            return answer["metrics"]

        return None if (self.fold or isinstance(self.recipe, ExactFit)) and self.trains else evaluate_with_sums

    @property
    def has_room_for_scores(self) -> bool:
        is_final = not self.trains and not self.validates
        return is_final and has_only_loss_sums(self.settings) and self.document.get("sum_slots") == SLOT_COUNT

    def add_scores(self, state: TaskState, score: Score) -> None:
        """Score the answers if the task asks for it. If the gate releases the scores, they replace the decoys."""
        if type(rival := self.document.get("score_against")) is int and not self.has_old_split:
            state.scores = score(rival)
        if self.is_masked:
            state.sums = {**decoys(), **(state.sums or {})}
            state.scores = state.scores and dict.fromkeys(decoys(), 0) | state.scores

    def answer(self, evaluate: Evaluate, net: Any, task: Task) -> dict[str, Any]:
        from ..recipes.sums import header, sums_of

        recipe, data = self.recipe, task.data
        # A site that must not evaluate answers like one without held-out rows, so it does not count as a drop-out.
        evaluates = len(data.held_out) > 0 and not self.has_old_split
        answer: dict[str, Any] = {"metrics": numbers(evaluate(net, task), evaluate) if evaluates else {}}
        if not recipe.has_sums and not self.wants_pairs:
            return answer
        found = recipe.predictions(net, data.held_out) if recipe.has_sums and evaluates else None
        empty = header(len(recipe.class_names), recipe.positive, recipe.is_multi_label)
        pairs = self.pairs(data, found) if self.wants_pairs and evaluates else {}
        # A stored answer may be asked for again, with or without secure aggregation.
        for merges in (True, False) if self.validates else (not self.is_masked,):
            sums = sums_of(found, data.held_out_groups, merges) if found else empty
            answer["merged_sums" if merges else "sums"] = sums and sums | pairs
        return answer

    @property
    def wants_pairs(self) -> bool:
        """Return whether the task has a spare slot for paired sums. A masked task has one only if all sites pair."""
        from ..recipes.sums import FIRST_COUNT

        is_asked = (self.document.get("sum_slots") or 0) > self.settings.summary.get("sum_slots", FIRST_COUNT)
        return is_asked and offers_pairs(self.settings) and not self.validates and not self.recipe.privacy

    def pairs(self, data: Examples, found: Predictions | None) -> dict[str, float]:
        """Pair the losses of the model that was just evaluated with those of the session's first round."""
        from ..recipes.pairs import by_person, paired_sums

        if found:
            result = by_person(found.losses, data.held_out_groups)
        else:
            weights = np.array([self.recipe.example_weight(one) for one in data.held_out])
            result = by_person(
                np.array(cast("ChatTrainer", self.recipe).evaluated_losses), data.held_out_groups, weights
            )
        # Losses on other rows must not be paired.
        rows = self.reading.evaluated_digest
        state = json.dumps([self.document["session_id"], rows, self.settings.answers], sort_keys=True)
        file = self.folder.base_losses / hashlib.sha256(state.encode()).hexdigest()
        if self.trains and self.document["round"] == 1:
            base_losses.store(file, result.losses)
        return paired_sums(result, base_losses.load(file, len(result.losses)), self.is_masked)

    def answer_once(self, evaluate: Evaluate, net: Any, task: Task) -> dict[str, Any]:
        if not (answer := read_json(self.answer_file)):
            answer = {"rows": self.rows, **self.answer(evaluate, net, task)}
            self.folder.evaluations.mkdir(exist_ok=True)
            write_file(self.answer_file, json.dumps(answer), is_durable=True)
        # The folds of a changed training say nothing about the version that the site uses.
        if self.fold and self.settings.compare and "changed" not in self.document["config"]["validation"]:
            keep_fold(self.folder, self.model, self.document, self.reading.digest)
        return answer
