"""Runs the simulation of a language model: states its cost, and then trains and compares under one progress display."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._bases.memory import free_memory
from .._client.run import Run
from .._client.versions import Version
from .._files import replacing
from .._progress import hiding_progress, progress
from .._text import say
from ..recipes import recipe_in
from .answering import SiteQuestions, token_counts
from .baselines import Baselines
from .effort import effort_of
from .forecast import Forecast, measure_speed
from .study import Study, is_plain_average
from .task_comparison import TaskComparison, unredacted
from .task_page import page
from .task_report import summary_lines
from .timeline import Timeline


class LanguageStudy:
    """Holds the one model that times the machine, trains the baselines and answers. `plan` is the coordinator's."""

    def __init__(self, study: Study, plan: Mapping[str, Any], rounds: int, takes_turns: bool) -> None:
        self.study, self.plan, self.rounds, self.takes_turns = study, plan, rounds, takes_turns
        self.sites = {name: reading.examples for name, reading in study.sites.items()}
        self.task, self.recipe = study.recipe._spec.declaration, study.recipe
        # With noise for each record, the session's settings suit only clipped and noisy gradients.
        self.has_record_noise = "dp_record" in plan["config"]
        self.config = {**study.recipe.config, **({} if self.has_record_noise else plan["config"])}
        self.keeps_best = not self.task or plan["config"].get("publish") == "best"
        self.baselines: Baselines | None = None
        self.questions: dict[str, SiteQuestions] = {}
        self.cost: dict[str, float] = {}

    def load_baselines(self) -> Baselines:
        self.baselines = self.baselines or Baselines(self.recipe, self.rounds, self.config, self.study.folder)
        return self.baselines

    def forecast(self) -> Forecast:
        study, baselines = self.study, self.load_baselines()
        if self.task:
            net = baselines.model.target
            self.questions = {name: SiteQuestions(self.recipe, study.test_readings[name], net) for name in study.tests}
        lengths = token_counts(self.questions.values())
        sites = [unredacted(data) if self.task else data for data in self.sites.values()]
        speed = measure_speed(baselines, sites, lengths, has_baselines=bool(study.tests))
        session = (self.plan["expected_duration"] or {}).get("seconds")
        test_rows = sum(len(test.held_out) for test in study.tests.values())
        plan = self.rounds, self.config, self.keeps_best, session
        return Forecast(speed, self.sites, *plan, test_rows, lengths, study.shares_base, self.takes_turns)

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
            self.release()
        return Timeline(forecast.stages())

    def release(self) -> None:
        self.baselines = None
        free_memory()

    def session_facts(self, session: Run, version: Version) -> dict[str, Any]:
        """Describe the federation's training and protection, for the part "session" of comparison.json."""
        document, context = session.document, self.study.recipe._site_context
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

    def compare_answers(self, session: Run, version: Version, timeline: Timeline, out: Path) -> None:
        """Compare a declared task's models. The folder always has the results so far."""
        study, facts = self.study, self.session_facts(session, version)
        is_plain = is_plain_average(version.training, session.document["config"], len(self.sites))

        def completed(content: dict[str, Any]) -> dict[str, Any]:
            content.get("federation", {})["is_plain_average"] = is_plain
            times = {"forecast": self.cost, "seconds": round(timeline.elapsed, 1)}
            remarks = {"warnings": study.notes.warnings, "test_lines": study.test_lines}
            return {**content, "session": facts, **times, **remarks}

        assert self.task
        comparison = TaskComparison(
            self.sites, study.tests, self.questions, self.task.kind, timeline, lambda found: save(completed(found), out)
        )
        comparison.test_federated(self.federated_model(version))
        baselines = self.load_baselines()
        if study.load_start:
            baselines.start_from(study.load_start)
        comparison.train_baselines(baselines, facts["rounds"], self.keeps_best)
        say(*summary_lines(completed(comparison.content())))

    def federated_model(self, version: Version) -> Baselines:
        """Load the session's result. With epsilon it may have other layers."""
        if "privacy" in version.training:
            self.release()
            recipe = recipe_in(self.study.recipe._site_context, version.training)
            models = Baselines(recipe, self.rounds, self.config, self.study.folder)
        else:
            models = self.load_baselines()
        version.load(models.model.target)
        return models


def save(comparison: Mapping[str, Any], out: Path) -> None:
    """Replace both files in one step each, so that an interruption leaves none of them half written."""
    texts = {"comparison.json": json.dumps(comparison, indent=2) + "\n", "report.html": page(comparison)}
    for name, text in texts.items():
        with replacing(out / name) as new:
            new.write_text(text, "utf-8", errors="replace")
