"""Runs the simulation of a language model: states its cost, and then trains and compares under one progress display."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from ..._client.session import Session
from ..._client.stored_versions import StoredVersion
from ..._evaluate.baselines import BaselinePlan, KeptRound
from ..._evaluate.memorisation.forgetting import has_quiz
from ..._util.progress import hiding_progress, progress
from ..._util.text import say
from .answering import SiteQuestions, TaskAnswers, token_counts
from .comparing import ModelComparison, unredacted
from .effort import effort_of
from .forecast import Forecast, measure_speed
from .result import StudyResult, write_result
from .study import Study
from .task_report import task_page, task_summary
from .timeline import Timeline

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer


class LanguageStudy:
    """Times the machine, and plans the baselines after `plan`, which is the coordinator's plan of the session."""

    def __init__(self, study: Study, plan: Mapping[str, Any], rounds: int, takes_turns: bool) -> None:
        self.study, self.plan, self.rounds, self.takes_turns = study, plan, rounds, takes_turns
        self.sites = study.examples
        self.task, self.recipe = study.recipe.spec.declaration, study.recipe
        # With noise for each record, the session's settings suit only clipped and noisy gradients.
        self.has_record_noise = "dp_record" in plan["config"]
        self.config = {**study.recipe.config, **({} if self.has_record_noise else plan["config"])}
        self.keeps_best = not self.task or plan["config"].get("publish") == "best"
        kept = KeptRound.BEST if self.keeps_best else KeptRound.LAST
        self.baseline_plan = BaselinePlan(rounds, self.config, kept)
        self.questions: dict[str, SiteQuestions] = {}
        self.cost: dict[str, float] = {}

    def forecast(self) -> Forecast:
        study, baselines = self.study, self.study.model(self.baseline_plan)
        if self.task:
            net = baselines.model.target
            recipe = cast("ChatTrainer", self.recipe)
            self.questions = {name: SiteQuestions(recipe, study.test_readings[name], net) for name in study.tests}
        lengths = token_counts(self.questions.values())
        sites = [unredacted(data) if self.task else data for data in self.sites.values()]
        speed = measure_speed(baselines, sites, lengths, has_baselines=bool(study.tests))
        session = (self.plan["expected_duration"] or {}).get("seconds")
        test_rows = sum(len(test.held_out) for test in study.tests.values())
        plan = self.rounds, self.config, self.keeps_best, session
        quiz = has_quiz(cast("ChatTrainer", self.recipe))
        return Forecast(speed, self.sites, *plan, test_rows, lengths, study.shares_base, self.takes_turns, quiz)

    def state_cost(self) -> Timeline:
        """Print what the whole run will take, and return its stages."""
        if note := self.plan["settings_note"]:
            say(f"Note: {note['text']}.")
        with progress("timing a few steps"), hiding_progress():
            forecast = self.forecast()
        memory = forecast.memory(self.recipe.device)
        self.cost = {name: round(seconds, 1) for name, seconds in forecast.parts().items()} | {"memory": int(memory)}
        say(*forecast.lines(self.recipe.device, memory))
        if not (self.study.shares_base and self.questions):
            self.study.release()
        return Timeline(forecast.stages())

    def session_facts(self, session: Session, version: StoredVersion) -> dict[str, Any]:
        """Describe the federation's training and protection, for the part "session" of comparison.json."""
        document, context = session.document, self.study.recipe.site_context
        config, rounds = document["config"], min(self.rounds, document["current_round"])
        protections = {
            "redaction": context.redacts,
            "masking": context.masks and not context.redacts,
            "record_privacy": self.has_record_noise,
            "site_privacy": "dp_sigma" in config,
            "secure_aggregation": config.get("secure_aggregation"),
        }
        is_matched = not self.has_record_noise and config.get("participation_fraction", 1) == 1
        seen = sum(effort_of(self.config, len(data), rounds).examples for data in self.sites.values())
        return {
            "base": Path(name).name if Path(name := version.training["base"]["name"]).is_absolute() else name,
            "columns": self.task and {"inputs": list(self.task.inputs), "target": self.task.target},
            "rounds": rounds,
            "protections": [name for name, is_on in protections.items() if is_on],
            "epsilon": config.get("dp_record", config).get("epsilon_budget"),
            "is_matched": is_matched,
            "examples_seen": seen if is_matched else None,
        }

    def compare_answers(self, session: Session, version: StoredVersion, timeline: Timeline, out: Path) -> None:
        """Compare a declared task's models. The folder always has the results so far."""
        study, session_facts = self.study, self.session_facts(session, version)

        def completed(result: StudyResult) -> StudyResult:
            times = {"forecast": self.cost, "seconds": round(timeline.elapsed, 1)}
            facts = {"session": session_facts, **times, "test_lines": study.test_lines}
            return replace(result, warnings=study.notes.warnings, facts=facts)

        def save(result: StudyResult) -> None:
            result = completed(result)
            write_result(result, task_page(result), out)

        assert self.task
        task = TaskAnswers(self.sites, self.questions, self.task.kind)
        comparison = ModelComparison(self.sites, study.tests, task, timeline, save)
        result = study.compare(comparison, version, self.baseline_plan, session_facts["rounds"])
        say(*task_summary(completed(result)))
