"""Records which values of a table do not reach the model as they are, so that any subset of rows can be judged."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from .cells import Array


class Kind(StrEnum):
    LEFT_OUT = "left out"
    UNKNOWN = "treated as missing"
    OUTSIDE = "clamped or out of range"
    MISSING = "missing"


@dataclass(frozen=True)
class Loss:
    """Describes one kind of loss in one column. A row is affected if its code is among the keys of `reasons`."""

    kind: Kind
    column: str
    codes: Array
    reasons: Mapping[int, str]

    @property
    def key(self) -> str:
        return f"{self.kind.name}:{self.column}"


@dataclass(frozen=True)
class RowLosses:
    """Holds the losses of some rows, and a 32-bit fingerprint of each row's content."""

    fingerprints: Array
    losses: Sequence[Loss]
