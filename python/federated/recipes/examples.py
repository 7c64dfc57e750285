"""A site's examples, and their split into a training set and a held-out tenth."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .._data.summary import by_cause
from ..errors import FederatedError

# Of the 256 values of a digest's first byte.
HELD_OUT = 26


@dataclass
class Examples:
    """A site's data, ready for training. `left_out` has the reason by line, `note` what people should know."""

    trained: Sequence[Any]
    held_out: Sequence[Any]
    left_out: Mapping[int, str]
    note: str = ""
    # The group, such as a patient, of each training and each held-out example. Empty if each is its own group.
    groups: Sequence[Any] = ()
    held_out_groups: Sequence[Any] = ()
    # Whether the split is fit for differential privacy: see split().
    is_independent: bool = False

    def __len__(self) -> int:
        return len(self.trained)


def split(
    examples: Iterable[Any],
    left_out: Mapping[int, str],
    keys: Iterable[Any] | None = None,
    is_independent: bool = False,
) -> Examples:
    """Holds out about a tenth by a hash, so that an example stays on its side when the file grows.

    Examples with equal `keys` stay together. Without keys the examples themselves are hashed, as in version 0.3.0.
    With `is_independent`, as differential privacy needs it, no example changes sides because of another one.
    """
    examples = list(examples)
    if len(examples) < 10:
        reasons = "; ".join(by_cause(left_out.items())[:3])
        raise FederatedError(
            f"found only {len(examples)} examples; at least 10 are needed"
            + (f". Left out: {reasons}" if reasons else "")
        )
    digests = [hashlib.sha256(json.dumps(key, default=str).encode()).digest() for key in keys or examples]
    order = sorted(range(len(examples)), key=digests.__getitem__)
    held = max(1, sum(digest[0] < HELD_OUT for digest in digests))
    if is_independent and not min(digests)[0] < HELD_OUT <= max(digests)[0]:
        raise FederatedError(
            f"found only {len(set(digests))} distinct rows or persons, too few for record-level privacy"
        )
    if keys is not None:
        if len(set(digests)) == 1:
            raise FederatedError("all rows belong to one group, so none can be held out; choose another group column")
        # Each side gets at least one whole group.
        held = min(max(held, digests.count(min(digests))), len(digests) - digests.count(max(digests)))
    ordered = [examples[index] for index in order]
    groups = sorted(digests)
    return Examples(ordered[held:], ordered[:held], left_out, "", groups[held:], groups[:held], is_independent)
