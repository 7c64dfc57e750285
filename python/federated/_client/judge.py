"""Measures a session's models on data that no Island has."""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .._models import Model
from .._models.task import numbers
from .._values import need_function
from ..errors import FederatedError
from .versions import Version


def less_is_better(metric: str) -> bool:
    """As the server tells it."""
    return metric == "mae" or any(word in metric for word in ("loss", "error", "perplexity"))


def named(metrics: Mapping[str, float]) -> dict[str, float]:
    """As the rows of a session have them."""
    return {f"held_out_{name}".replace("held_out_held_out", "held_out"): value for name, value in metrics.items()}


class Judge:
    """Measures each version on data that no Island has."""

    def __init__(self, measure: Callable[[Any], Any], model: Model, patience: int | None) -> None:
        need_function(measure, "held_out", ("net",))
        self.measure = measure
        self.model = model
        self.patience = patience
        self.found: dict[int, dict[str, float]] = {}
        self.has_decided = False

    def look_at(self, version: Version) -> None:
        """Measures a version. One that cannot be measured is worse than any other, and no reason to end."""
        metrics: dict[str, float] = {}
        try:
            version.load(self.model)
            metrics = numbers(self.model.measure(self.measure), self.measure, also_infinite=True)
            if not metrics:
                raise FederatedError(
                    "held_out must return a number or a dict of numbers. The first number is used to rank the models"
                )
        except Exception as error:
            if not self.found:
                # A mistake in the function, and nothing is lost yet.
                raise
            warnings.warn(f"held_out could not evaluate {version}: {error}", stacklevel=2)
        self.found[version.facts["version_id"]] = named(metrics)
        version._note_held_out(metrics)

    def remember(self, versions: Iterable[Mapping[str, Any]]) -> None:
        """What was measured before, perhaps by another process."""
        known = {one["version_id"]: one["held_out"] for one in versions if one.get("held_out")}
        self.found = {**{version_id: named(metrics) for version_id, metrics in known.items()}, **self.found}

    def score(self, version_id: int) -> float:
        """More is better."""
        metric = next(iter(next(iter(self.found.values()))))
        value = self.found[version_id].get(metric, math.nan)
        return -math.inf if math.isnan(value) else -value if less_is_better(metric) else value

    def best(self) -> int:
        """Id of the best version; of equal ones the first."""
        return max(sorted(self.found), key=self.score)

    def is_tired(self) -> bool:
        """Whether so many versions came since the best one that it is enough."""
        return (
            self.patience is not None
            and bool(self.found)
            and sorted(self.found).index(self.best()) < len(self.found) - self.patience
        )
