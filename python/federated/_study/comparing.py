"""Compares a simulation's federated model with the baselines, and prints each result as soon as it exists."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any, cast

import numpy as np

from .._evaluate.scores import Scores
from .._evaluate.statistics import Array
from .._evaluate.statistics.means import numbered
from .._evaluate.training import DEFAULTS
from .._models.model import Arrays
from .._text import say
from .._training import descriptor_of
from ..recipes import Examples
from ..recipes.examples import all_held_out
from .baselines import Baselines, concatenated
from .effort import pooled_config
from .figures import BASE, FEDERATED, POOLED, Tested, alone_name, comparison_of, figures_of, figures_text
from .homogeneity import MAX_ROWS, are_alike
from .timeline import CHECKING, TUNING, answering_stage, training_stage
from .verdict import ALONE, TRIVIAL, TUNED, SiteTest, verdicts_of

TRIVIAL_BASELINE = "trivial baseline"


@dataclass
class ModelComparison:
    """Holds each site's training examples and test examples. A site may have none of the latter."""

    sites: Mapping[str, Examples]
    tests: Mapping[str, Examples]
    # Whether the federated model has learned from all rows alike, and without noise.
    is_plain_average: bool
    # Receives the name of each stage as it begins.
    begin: Callable[[str], None] = lambda _: None

    def __post_init__(self) -> None:
        self.test = concatenated(list(self.tests.values()))
        self.groups = numbered(self.test.held_out_groups)
        # The results on the rows of all sites, and on each site's own.
        self.models: dict[str, Tested] = {}
        self.own: dict[str, dict[str, Tested]] = {name: {} for name in self.tests}
        self.tuning_rounds: dict[str, int] = {}
        self.are_alike = False

    @cached_property
    def rows(self) -> dict[str, Array]:
        """The places of each site's test examples among all."""
        ends = np.cumsum([len(test.held_out) for test in self.tests.values()])
        return dict(zip(self.tests, np.split(np.arange(ends[-1]), ends[:-1]), strict=True))

    def test_federated(self, baselines: Baselines, joint: Arrays) -> None:
        self.begin(answering_stage(FEDERATED))
        self.models[FEDERATED] = federated = baselines.test(joint, self.test.held_out)
        say(f"  on {len(self.groups):,} test rows: {figures_text(figures_of(federated, self.groups))}")
        parts = [all_held_out(data) for data in self.sites.values()]
        rows, recipe = concatenated(parts).held_out, cast(Any, baselines.recipe)
        if descriptor_of(recipe.training).is_tabular and len(rows) <= MAX_ROWS:
            inputs, found = recipe.tensors_of(rows)[0].cpu().numpy(), baselines.model.measure(recipe._predictions, rows)
            self.are_alike = are_alike(inputs, found, [len(part.held_out) for part in parts])

    def examine_chat(self, baselines: Baselines, joint: Arrays) -> dict[str, Any]:
        from .chat import examine

        self.begin(CHECKING)
        return examine(baselines, joint, self.sites, self.tests, Scores.of_losses(self.models[FEDERATED].losses))

    def tune(self, baselines: Baselines, joint: Arrays) -> None:
        """Tune the federated model at each site, as fed join --use tuned does."""
        self.begin(TUNING)
        for name, test in self.tests.items():
            data, tuned, rounds, harm = self.sites[name], joint, 0, ""
            # Tuning validates on whole groups, so it needs two.
            if len(set(data.groups)) != 1:
                tuned, rounds = (trainer := baselines.trainer(data)).tune(joint)
                harm = trainer.tuning_harm(joint, tuned)
            if harm:
                tuned = joint
                say(f"  {name} keeps the federated model, because {harm}")
            self.own[name][TUNED], self.tuning_rounds[name] = baselines.test(tuned, test.held_out), rounds
            say(f"  federated, tuned at {name}: {self.loss_text(name, TUNED)}")

    def loss_text(self, site: str, model: str) -> str:
        found = self.own[site][model]
        return f"loss {found.losses @ found.weights / found.weights.sum():#.3g} on its own test rows"

    def site_test(self, name: str) -> SiteTest | None:
        if name not in self.tests:
            return None
        models = {key: self.own[name][key] for key in (TRIVIAL, ALONE, FEDERATED, TUNED)}
        return SiteTest(models, self.groups[self.rows[name]])

    def train_alone(self, baselines: Baselines) -> str:
        """Score the trivial baseline and each site alone, and return the name of that baseline."""
        examples, federated = self.test.held_out, self.models.pop(FEDERATED)
        is_constant = baselines.outcomes(examples[:1]) is not None
        generates_text = descriptor_of(baselines.recipe.training).generates_text
        trivial_name = TRIVIAL_BASELINE if is_constant else BASE if generates_text else "untrained model"
        self.models[trivial_name] = trivial = baselines.trivial(concatenated(list(self.sites.values())), examples)
        for name, data in self.sites.items():
            self.begin(training_stage(alone_name(name)))
            alone = baselines.train_and_test(data, examples, self.tuning_rounds.get(name, 0))
            self.models[alone_name(name)] = alone
            if (rows := self.rows.get(name)) is not None:
                own = baselines.trivial(data, self.tests[name].held_out) if is_constant else trivial.take(rows)
                self.own[name] |= {TRIVIAL: own, ALONE: alone.take(rows), FEDERATED: federated.take(rows)}
                say(f"  {name} alone: {self.loss_text(name, ALONE)}")
        self.models[FEDERATED] = federated
        return trivial_name

    def verdicts(self) -> dict[str, Any]:
        return verdicts_of({name: self.site_test(name) for name in self.sites}, self.are_alike, self.is_plain_average)

    def train_baselines(self, baselines: Baselines) -> dict[str, Any]:
        """Train each site alone and all data pooled, and return the content of comparison.json."""
        trivial_name = self.train_alone(baselines)
        self.begin(training_stage(POOLED))
        data, config = concatenated(list(self.sites.values())), baselines.config
        if "local_steps" in config:
            # With the same steps and batches as one site, the pooled model would see only a part of the examples.
            config = pooled_config({**DEFAULTS, **baselines.recipe.config, **config}, map(len, self.sites.values()))
        self.models[POOLED] = baselines.train_and_test(data, self.test.held_out, 0, config)
        sizes = {alone_name(name): len(data) + len(data.held_out) for name, data in self.sites.items()}
        sizes |= dict.fromkeys((FEDERATED, POOLED, TRIVIAL_BASELINE), sum(sizes.values()))
        sizes.setdefault(trivial_name, 0)
        return {**comparison_of(self.models, sizes, self.groups, trivial_name), **self.verdicts()}
