"""Compares the models of a declared task by their generated answers, and saves each result as soon as it exists."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from .._evaluate.scores import Scores
from .._evaluate.statistics.means import numbered
from .._evaluate.training import weights_of
from .._models.model import Arrays
from .._results.predictions import Prediction
from .._results.scoring.measures import differences, figures_of
from .._text import say
from ..recipes import Examples
from .answering import SiteQuestions, answer_key, places_of
from .baselines import Baselines, concatenated
from .chat import examine
from .effort import Effort, effort_of, pooled_config
from .figures import BASE, FEDERATED, POOLED, Tested, alone_name, comparison_of
from .task_report import model_line, site_line
from .task_verdict import overall_verdict, site_verdict
from .timeline import CHECKING, Timeline, answering_stage, training_stage
from .verdict import ALONE, TRIVIAL, TUNED, SiteTest, verdicts_of


def unredacted(data: Examples) -> Examples:
    trained, held_out = ([getattr(talk, "original", talk) for talk in part] for part in (data.trained, data.held_out))
    return replace(data, trained=trained, held_out=held_out)


@dataclass
class TaskComparison:
    """Holds each site's training examples, test examples and test file. A site may have only the first."""

    sites: Mapping[str, Examples]
    tests: Mapping[str, Examples]
    questions: Mapping[str, SiteQuestions]
    kind: str | None
    timeline: Timeline
    # Receives the content of comparison.json whenever it has grown.
    save: Callable[[dict[str, Any]], None]
    losses: dict[str, Tested] = field(default_factory=dict)
    answers: dict[str, list[Prediction]] = field(default_factory=dict)
    efforts: dict[str, Effort] = field(default_factory=dict)
    chat: dict[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.key = answer_key(self.questions, self.kind)
        self.test = concatenated(list(self.tests.values()))
        self.groups = numbered(self.test.held_out_groups)

    def score(self, name: str, models: Baselines, weights: Arrays) -> None:
        """Answer the test rows, and print and save the scores."""
        self.timeline.begin(answering_stage(name))
        losses, answers = models.test(weights, unredacted(self.test).held_out), []
        for number, site in enumerate(self.questions.values(), 2):
            self.timeline.advance(number, len(self.questions) + 1)
            answers += site.answer(models.model.target)
        self.losses[name], self.answers[name] = losses, answers
        self.save(self.content())
        say(f"  {model_line(name, self.key.main_score, figures_of(self.key.measures(answers)))}")

    def test_federated(self, models: Baselines) -> None:
        """Score and examine the weights that the model has now."""
        joint = weights_of(models.model, models.initial)
        self.timeline.begin(answering_stage(FEDERATED))
        self.losses[BASE] = models.test(models.initial, unredacted(self.test).held_out)
        self.score(FEDERATED, models, joint)
        self.timeline.begin(CHECKING)
        # The test for memorisation compares examples as the sites have trained on them.
        masks = models.recipe._site_context.masks
        losses = (models.test(joint, self.test.held_out) if masks else self.losses[FEDERATED]).losses
        self.chat = {"chat": examine(models, joint, self.sites, self.tests, Scores.of_losses(losses))}
        self.save(self.content())

    def train_baselines(self, baselines: Baselines, rounds: int, keeps_best: bool) -> None:
        """Train each site alone and all data pooled, on the rows as they are: neither would need redaction."""
        for site, data in self.sites.items():
            self.train(alone_name(site), baselines, data, baselines.config, rounds, keeps_best)
            if site in self.tests:
                say(f"    {site_line(self.content(), site)}")
        config = pooled_config(baselines.config, map(len, self.sites.values()))
        self.train(POOLED, baselines, concatenated(list(self.sites.values())), config, rounds, keeps_best)

    def train(
        self, name: str, baselines: Baselines, data: Examples, config: Mapping[str, Any], rounds: int, keeps_best: bool
    ) -> None:
        """Train as a site does in the session, and keep the last round or, as the session did, the best one."""
        trainer, weights = baselines.trainer(unredacted(data), config), baselines.start
        kept, lowest = weights, np.inf
        for number in range(1, rounds + 1):
            self.timeline.begin(training_stage(name), number, rounds)
            weights = trainer.one_round("baseline", weights, number, baselines.rounds)
            if (loss := trainer.scores().mean_losses[0] if keeps_best else 0) <= lowest:
                kept, lowest = weights, loss
        self.efforts[name] = effort_of(config, len(data), rounds)
        self.score(name, baselines, kept)

    def content(self) -> dict[str, Any]:
        """Return the results so far. The losses keep the keys that they have for every recipe."""
        sizes = {alone_name(site): len(data) + len(data.held_out) for site, data in self.sites.items()}
        sizes = {BASE: 0, **sizes, **dict.fromkeys((FEDERATED, POOLED), sum(sizes.values()))}
        found = comparison_of(
            {name: self.losses[name] for name in sizes if name in self.losses}, sizes, self.groups, BASE
        )
        for row in found["models"]:
            if row["model"] in self.answers:
                row |= self.model_scores(row["model"])
        summary = {"main_score": self.key.main_score, "test_examples": len(self.key.references)}
        return {**found, **summary, **self.verdicts(), **self.chat, "is_complete": POOLED in self.answers}

    def model_scores(self, name: str) -> dict[str, Any]:
        own, federated = (self.key.measures(self.answers[model]) for model in (name, FEDERATED))
        if name == FEDERATED:
            return {"scores": figures_of(own), "thresholds": self.key.thresholds(self.answers[name])}
        effort = {"steps": self.efforts[name].steps, "examples_seen": self.efforts[name].examples}
        return {"scores": figures_of(own), "gain_of_federated": differences(federated, own), **effort}

    def loss_test(self, site: str) -> SiteTest | None:
        if site not in self.tests:
            return None
        rows = places_of({name: len(test.held_out) for name, test in self.tests.items()})[site]
        # No site tunes the model, which would take as long as training alone.
        names = {TRIVIAL: BASE, ALONE: alone_name(site), FEDERATED: FEDERATED, TUNED: FEDERATED}
        return SiteTest({key: self.losses[name].take(rows) for key, name in names.items()}, self.groups[rows])

    def verdicts(self) -> dict[str, Any]:
        """Return the sites that have trained alone, and "federation" once all have."""
        alone = {site: self.answers[alone_name(site)] for site in self.sites if alone_name(site) in self.answers}
        if not alone.keys() & self.tests.keys():
            return {"sites": []}
        found, score = verdicts_of({site: self.loss_test(site) for site in alone}), self.key.main_score
        tested = [site for site in found["sites"] if site["site"] in self.tests]
        for site in tested:
            scores = self.key.compared(self.answers[FEDERATED], alone[site["site"]], self.key.rows[site["site"]])
            add_scores(site, scores, score)
        if len(alone) < len(self.sites):
            return {"sites": found["sites"]}
        add_scores(whole := found["federation"], self.key.compared_at_home(self.answers[FEDERATED], alone), score)
        whole["verdict"] = overall_verdict(whole["scores"], [site["scores"] for site in tested], score)
        return found


def add_scores(site: dict[str, Any], scores: Mapping[str, Any], main_score: str) -> None:
    """Add the scores of the answers to a site's losses, and replace the verdicts that rest on those."""
    site["scores"] = scores
    for holder in (site, site["models"][FEDERATED], site["models"][TUNED]):
        holder["verdict"] = site_verdict(scores, main_score)
