"""Measures a session's models on data that no Island has."""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from .._island.models import Model
from .._island.task import numbers
from .._util.values import need_function
from .._workload.metrics import less_is_better
from ..errors import FederatedError
from .stored_versions import TEST_ROWS, StoredVersion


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
        # The first metric that the function returns ranks the versions.
        self.metric = ""
        self.has_decided = False
        # A round that closes while the best model is being nominated must not change the choice.
        self.last_version = math.inf

    def look_at(self, version: StoredVersion) -> None:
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
            if not self.metric:
                # A mistake in the function, and nothing is lost yet.
                raise
            warnings.warn(f"held_out could not evaluate {version}: {error}", stacklevel=2)
        self.metric = self.metric or next(iter(metrics), "")
        self.found[version.facts["version_id"]] = named(metrics)
        version.note_held_out(metrics)

    def remember(self, versions: Sequence[StoredVersion]) -> None:
        """Take over the stored evaluations of a session's versions."""
        # The figures of a recorded test are no results of the user's function.
        known = [one for one in versions if one.facts.get("held_out") and TEST_ROWS not in one.facts["held_out"]]
        self.found |= {one.facts["version_id"]: named(one.facts["held_out"]) for one in known}
        # The coordinator does not keep the order of the metrics, so one evaluation has to show it.
        if ready := [one for one in known if len(one.facts["held_out"]) > 1 and one.facts["status"] == "ready"]:
            self.look_at(ready[0])
        elif known:
            self.metric = next(iter(known[-1].facts["held_out"]))

    def score(self, version_id: int) -> float:
        """Return a number that is higher for a better version."""
        (column,) = named({self.metric: 0})
        value = self.found[version_id].get(column, math.nan)
        return -math.inf if math.isnan(value) else -value if less_is_better(self.metric) else value

    def best(self) -> int:
        """Id of the best version; of equal ones the first."""
        return max((one for one in sorted(self.found) if one <= self.last_version), key=self.score)

    def is_tired(self) -> bool:
        """Whether so many versions came since the best one that it is enough."""
        return (
            self.patience is not None
            and bool(self.found)
            and sorted(self.found).index(self.best()) < len(self.found) - self.patience
        )
