"""Compares a simulation's federated model with the baselines, and prints each result as soon as it exists."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from ..._evaluate.baselines import Baselines, concatenated
from ..._evaluate.comparison import BASE, POOLED, Scoreboard, alone_name
from ..._evaluate.losses import LossScorer
from ..._evaluate.plots import model_plots
from ..._evaluate.scores import Scores
from ..._evaluate.training import DEFAULTS
from ..._evaluate.verdict import FEDERATED, TRIVIAL, TUNED
from ..._island.models.model import Arrays
from ..._util.text import say
from ..._workload.training import descriptor_of
from ...recipes import Examples
from .answering import TaskAnswers
from .effort import Effort, effort_of, pooled_config
from .loss_report import figures_text
from .result import StudyResult
from .task_report import model_line, site_line
from .timeline import CHECKING, TUNING, Timeline, answering_stage, training_stage

TRIVIAL_BASELINE = "trivial baseline"


def unredacted(data: Examples) -> Examples:
    trained, held_out = ([talk.original for talk in part] for part in (data.trained, data.held_out))
    return replace(data, trained=trained, held_out=held_out)


@dataclass
class ModelComparison:
    """Holds each site's training examples and test examples. A site may have none of the latter.

    Every model is scored by its loss. With a declared `task`, it also answers the test rows, and the answers decide.
    """

    sites: Mapping[str, Examples]
    tests: Mapping[str, Examples]
    task: TaskAnswers | None = None
    timeline: Timeline = field(default_factory=lambda: Timeline({}))
    # Receives a task's result after each model, because answering takes long enough to be interrupted.
    save: Callable[[StudyResult], None] = lambda _: None

    def __post_init__(self) -> None:
        self.test = concatenated(list(self.tests.values()))
        persons = {site: test.held_out_groups for site, test in self.tests.items()}
        self.losses = Scoreboard(LossScorer(), self.sites, persons)
        self.trivial_name = TRIVIAL_BASELINE
        self.tuning_rounds: dict[str, int] = {}
        self.efforts: dict[str, Effort] = {}
        self.chat: dict[str, Any] = {}

    def prepared(self, data: Examples) -> Examples:
        """Give a task's baselines and tests the rows as they are, since training alone would need no redaction."""
        return unredacted(data) if self.task else data

    def score(self, name: str, models: Baselines, weights: Arrays, temperature: int = 0) -> None:
        self.timeline.begin(answering_stage(name))
        self.losses.models[name] = models.test(weights, self.prepared(self.test).held_out, temperature)
        if self.task:
            self.task.answer(name, models.model.target, self.timeline)
            self.save(self.result())
            say(f"  {model_line(name, self.task.scorer.main_score, self.task.board.figures(name))}")

    def test_federated(self, models: Baselines, joint: Arrays) -> None:
        """Do all that needs the federated model, whose layers may differ from those of the baselines."""
        self.timeline.begin(answering_stage(FEDERATED))
        self.test_trivial(models)
        self.score(FEDERATED, models, joint)
        if not self.task:
            say(f"  on {len(self.losses.groups):,} test rows: {figures_text(self.losses.figures(FEDERATED))}")
        if models.recipe.is_built_in and descriptor_of(models.recipe.training).generates_text:
            self.examine_chat(models, joint)
        if self.task:
            self.save(self.result())
        else:
            self.tune(models, joint)

    def test_trivial(self, models: Baselines) -> None:
        examples = self.prepared(self.test).held_out
        is_constant = models.outcomes(examples[:1]) is not None
        if not is_constant:
            self.trivial_name = BASE if descriptor_of(models.recipe.training).generates_text else "untrained model"
        self.losses.models[self.trivial_name] = trivial = models.trivial(concatenated([*self.sites.values()]), examples)
        for site, rows in self.losses.rows.items():
            own = models.trivial(self.sites[site], self.tests[site].held_out) if is_constant else trivial.take(rows)
            self.losses.own[site][TRIVIAL] = own

    def examine_chat(self, models: Baselines, joint: Arrays) -> None:
        from .chat import examine

        self.timeline.begin(CHECKING)
        federated = self.losses.models[FEDERATED]
        if self.task and models.recipe.site_context.masks:
            # The test for memorisation compares examples as the sites have trained on them.
            federated = models.test(joint, self.test.held_out)
        self.chat = examine(models, joint, self.sites, self.tests, Scores.of_losses(federated.losses))

    def tune(self, models: Baselines, joint: Arrays) -> None:
        """Tune the federated model at each site, as fed join --use tuned does."""
        say("Training for the comparison:")
        self.timeline.begin(TUNING)
        for site, test in self.tests.items():
            data, tuned = self.sites[site], joint
            # Tuning validates on whole groups, so it needs two.
            if len(set(data.groups)) != 1:
                tuned, self.tuning_rounds[site] = (trainer := models.trainer(data)).tune(joint)
                if harm := trainer.tuning_harm(joint, tuned):
                    tuned = joint
                    say(f"  {site} keeps the federated model, because {harm}")
            self.losses.own[site][TUNED] = found = models.test(tuned, test.held_out)
            say(f"  federated, tuned at {site}: loss {found.mean_loss:#.3g} on its own test rows")

    def train_alone(self, baselines: Baselines, rounds: int) -> None:
        for site, data in self.sites.items():
            # A site alone also gets the rounds of tuning, so that more training is not taken for a gain.
            self.train(alone_name(site), baselines, data, rounds + self.tuning_rounds.get(site, 0))
            if site not in self.tests:
                continue
            if self.task:
                say(f"    {site_line(self.task.board.site_result(site))}")
            else:
                own = self.losses.models[alone_name(site)].take(self.losses.rows[site])
                say(f"  {site} alone: loss {own.mean_loss:#.3g} on its own test rows")

    def train_pooled(self, baselines: Baselines, rounds: int) -> None:
        config = baselines.plan.config
        if self.task or "local_steps" in config:
            # With the same steps and batches as one site, the pooled model would see only a part of the examples.
            config = pooled_config({**DEFAULTS, **baselines.recipe.config, **config}, map(len, self.sites.values()))
        self.train(POOLED, baselines, concatenated(list(self.sites.values())), rounds, config)

    def train(
        self, name: str, baselines: Baselines, data: Examples, rounds: int, config: Mapping[str, Any] | None = None
    ) -> None:
        def on_round(number: int) -> None:
            self.timeline.begin(training_stage(name), number, rounds)

        if self.task:
            self.efforts[name] = effort_of(config or baselines.plan.config, len(data), rounds)
        trainer = baselines.trainer(self.prepared(data), config)
        self.score(name, baselines, *baselines.train(trainer, rounds, on_round))

    def result(self) -> StudyResult:
        sizes = {alone_name(site): len(data) + len(data.held_out) for site, data in self.sites.items()}
        total = sum(sizes.values())
        trivial = total if self.trivial_name == TRIVIAL_BASELINE else 0
        sizes = {self.trivial_name: trivial, **sizes, FEDERATED: total, POOLED: total}
        plots = model_plots(self.losses.models[FEDERATED], self.losses.models[self.trivial_name], self.trivial_name)
        return StudyResult(
            training_rows={name: size for name, size in sizes.items() if name in self.losses.models},
            trivial=self.trivial_name,
            losses=self.losses.evaluation(),
            task=self.task.result(self.efforts) if self.task else None,
            chat=self.chat,
            plots=list(filter(None, plots)),
        )
