"""Decides whether a site keeps its model, because its own rows show that the current version is clearly worse there."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import numpy as np

from ..._bases.memory import free_memory
from ..._client.connections.coordinator import Coordinator
from ..._client.stored_versions import training_at
from ..._evaluate.scores import Scores, recipe_scores
from ..._evaluate.scoring.measures import LABELS, difference, mean_score, row_share
from ..._evaluate.verdict import direction
from ..._island.models import Model, adapt
from ..._read.cells import Array
from ..._util.statistics.intervals import mean_figure
from ..._workload.declaration import TEXT
from ...errors import FederatedError
from ...recipes.persons import person_numbers
from .. import service
from ..consent.changes import definition
from ..data import SiteData
from ..gate import can_score, has_only_loss_sums
from ..score_sums import MIN_PERSONS, metric_of
from ..site import Site
from ..status import DeclinedVersion
from .splits import has_old_split

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer
    from ..task_test import SiteTest


def may_keep(site: Site, workload: Mapping[str, Any], current: Mapping[str, Any], own: Mapping[str, Any]) -> bool:
    """Return whether the site's rows decide between the current version and its own, given the rows of both."""
    settings = site.settings
    # The coordinator denies it after a rollback, an import, make_current always, or the deletion of that version.
    if not own.get("may_keep") or settings.accept_version == current["version"]:
        return False
    # Tenants share one model. With record-level privacy, no exact figure may steer what the coordinator can observe.
    if settings.tenants or settings.is_always_noisy:
        return False
    if any(has_old_split(site.folder.models, one["digest"], settings) for one in (current, own)):
        return False
    # The site's rows are examples of today's task only.
    trainings = (training_at(workload, one["version"]) for one in (current, own))
    return all(definition(training) == definition(settings.training) for training in trainings)


def keeping_notice(site: Site, declined: DeclinedVersion, kept: int) -> str:
    return (
        f"{site.name} keeps version {kept}, because the current version, {declined.version}, is clearly worse here:"
        f" {declined.reason}. To install it anyway, run {service.resume_command(site)}"
        f" --accept-version {declined.version}"
    )


class VersionTrial:
    """Compares two versions on a site's held-out and test rows. It sends nothing."""

    def __init__(self, data: SiteData, coordinator: Coordinator) -> None:
        self.data, self.site, self.coordinator = data, data.site, coordinator
        self.member, self.examples = data.largest, data.largest.reading.evaluated
        self.persons = person_numbers(self.examples.held_out_groups, len(self.examples.held_out))

    def declined(self, current: Mapping[str, Any], own: Mapping[str, Any]) -> DeclinedVersion | None:
        """Return the evidence against the current version, or None unless it is clearly worse than the site's own."""
        # Data that await consent may be the wrong ones.
        if self.member.changes or not self.member.recipe.has_example_losses or len(set(self.persons)) < MIN_PERSONS:
            return None
        try:
            with tempfile.TemporaryDirectory(prefix="download-", dir=self.site.folder.path) as folder:
                files = Path(folder, "current.safetensors"), Path(folder, "own.safetensors")
                for version, file in zip((current, own), files, strict=True):
                    self.site.connection.download(self.coordinator, version, file)
                reason = self.objection(*files)
        except FederatedError, OSError:
            raise
        except Exception as error:
            # The libraries fail on a damaged model with any exception, which must not stop the training.
            raise FederatedError(f"{type(error).__name__}: {error!s:.300}") from None
        finally:
            if vars(self).pop("model", None) and "base" in self.site.settings.training:
                free_memory()
        rows = self.member.reading.evaluated_digest
        return DeclinedVersion(current["version"], current["digest"], own["digest"], rows, reason) if reason else None

    @cached_property
    def model(self) -> Model:
        """A model of its own, because that of the sessions may have state that no task replaces."""
        return adapt(self.data.load_net())

    def net_of(self, file: Path) -> Any:
        self.model.restore(file)
        return self.model.target

    def objection(self, new: Path, old: Path) -> str | None:
        """Describe how the new version is clearly worse. For conversations, an unclear score leaves it to the loss."""
        if can_score(self.site.settings) and (test := self.data.task_test(self.member)).can_decide:
            reason = self.by_answers(test, new, old)
            if reason or self.site.settings.spec.declaration or self.by_answers(test, old, new):
                return reason
        return self.by_predictions(new, old)

    def by_answers(self, test: SiteTest, *files: Path) -> str | None:
        task, training = self.site.settings.spec.declaration, self.site.settings.training
        new, old = (test.scores(file, training, partial(self.net_of, file)) for file in files)
        counts = slice(None) if task else np.array(new.kinds) != TEXT
        columns = (np.array(one)[counts] for one in (new.values, old.values, new.persons))
        return lower_score(metric_of(task) if task else "exact_match", *columns)

    def example_scores(self, net: Any) -> Scores:
        recipe, rows = cast("ChatTrainer", self.member.recipe), self.examples.held_out
        if not has_only_loss_sums(self.site.settings):
            return recipe_scores(recipe, net, rows)
        # A session's loss allows for the words that redaction never teaches.
        recipe.score(net, rows)
        return Scores.of_losses(recipe.evaluated_losses, [recipe.example_weight(one) for one in rows])

    def by_predictions(self, *files: Path) -> str | None:
        """Compare by accuracy if there is one, as the coordinator does, and otherwise by the loss."""
        results = []
        for file in files:
            self.model.restore(file)
            results.append(self.model.measure(self.example_scores))
        new, old = results
        if np.isfinite(new.correct).all() and np.isfinite(old.correct).all():
            return lower_score("accuracy", new.correct, old.correct, self.persons)
        after, before = new.mean_losses[0], old.mean_losses[0]
        gain = mean_figure(old.losses[:, 0] - new.losses[:, 0], new.weights, self.persons)
        has_diverged = np.isfinite(before) and not np.isfinite(after)
        if has_diverged or direction(gain, abs(before)) < 0:
            return f"its loss on {len(self.persons):,} of your rows is {after:.3g} instead of {before:.3g}"
        return None


def lower_score(metric: str, new: Array, old: Array, persons: Array) -> str | None:
    """Describe a fall in a score of each row, if the interval of fed ask --compare excludes 0."""
    if len(set(persons)) < MIN_PERSONS:
        return None
    measure = mean_score if metric == "rouge_l" else row_share
    if direction(difference(measure(new, persons), measure(old, persons))) >= 0:
        return None
    return f"its {LABELS[metric]} on {len(new):,} of your rows is {new.mean():.3f} instead of {old.mean():.3f}"
