"""Finds the punctuation of an answer that reveals a value's presence or type, and therefore belongs to the value.

A model chooses between a text, a number, a list and null at the first token after the colon, and decides on a further
item at a list's comma or closing bracket.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from ..._workload.field_paths import Steps
from .scalars import Scalar


def revealing_places(
    answer: str, places: Mapping[Scalar, range], learned: Collection[Scalar], present: Collection[Steps]
) -> Iterator[range]:
    """Yield the punctuation of the parts that have no learned value, unless their presence may be taught.

    `places` has all keys and values of the answer, in order.
    """
    # The shape of the whole answer is public.
    visible = {(), *present, *(steps for one in learned if not one.is_key for steps in one.lineage)}
    for position, owner in owners(answer, places):
        if owner not in visible:
            yield range(position, position + 1)


def owners(answer: str, places: Mapping[Scalar, range]) -> Iterator[tuple[int, Steps]]:
    """Yield the position of each revealing character, with the steps to its value, list or object."""
    before: Steps = ()
    start = depth = 0
    gaps = [(one.steps, place.start, place.stop + len(one.quote)) for one, place in places.items()]
    for after, end, next_start in [*gaps, ((), len(answer), len(answer))]:
        # A key's quote, and the comma before it, reveal only what the key itself does.
        is_at_value = False
        for position in range(start, end):
            character = answer[position]
            if character in "])}":
                depth -= 1
                if character != "}":
                    yield position, before[:depth]
            elif character == ":":
                is_at_value = True
            else:
                if character == ",":
                    is_at_value = is_list(after, depth)
                if is_at_value:
                    yield position, after[:depth]
                if character in "[({":
                    depth += 1
                    is_at_value = character != "{"
        before, start = after, next_start


def is_list(steps: Steps, depth: int) -> bool:
    return 0 < depth <= len(steps) and isinstance(steps[depth - 1], int)
