"""Finds the punctuation of an answer that reveals a value's presence or type, and therefore belongs to the value.

A model chooses between a text, a number, a list and null at the first token after the colon, and decides on a further
item at a list's comma or closing bracket. In an object with optional keys, it does the same at a comma or brace.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping

from ..._workload.field_paths import Steps
from .scalars import Scalar

# No part of an answer has this step.
NO_KEY = -1
# A tokenizer joins these to the quote before them.
CLOSING = re.compile(r"""["'][\])},]*""")


def revealing_places(
    answer: str,
    places: Mapping[Scalar, range],
    learned: Collection[Scalar],
    present: Collection[Steps],
    open_objects: Collection[Steps],
) -> Iterator[range]:
    """Yield the punctuation of the parts that have no learned value, unless their presence may be taught.

    `places` has all keys and values of the answer, in order. Commas and braces reveal a key only in `open_objects`.
    """
    # The shape of the whole answer is public.
    visible = {(), *present, *(steps for one in learned if not one.is_key for steps in one.lineage)}
    # Without a loss on this token, a model would not learn where a copied text ends.
    closings = (CLOSING.match(answer, places[one].stop) for one in learned if one.quote and not one.is_key)
    text_ends = {position for closing in closings if closing for position in range(*closing.span())}
    for position, owner, is_before_key in owners(answer, places):
        if is_before_key and (owner[:-1] not in open_objects or position in text_ends):
            continue
        if owner not in visible:
            yield range(position, position + 1)


def owners(answer: str, places: Mapping[Scalar, range]) -> Iterator[tuple[int, Steps, bool]]:
    """Yield the position of each revealing character, with the steps to its value, list or object.

    The flag marks an object's comma, which belongs to the next key, and its closing brace, which stands for no key.
    """
    before: Steps = ()
    start = depth = 0
    gaps = [(one.steps, place.start, place.stop + len(one.quote)) for one, place in places.items()]
    for after, end, next_start in [*gaps, ((), len(answer), len(answer))]:
        is_at_value = False
        for position in range(start, end):
            character = answer[position]
            if character in "])}":
                depth -= 1
                if character == "}":
                    yield position, (*before[:depth], NO_KEY), True
                else:
                    yield position, before[:depth], False
            elif character == ":":
                is_at_value = True
            else:
                if character == ",":
                    is_at_value = is_list(after, depth)
                if is_at_value or character == ",":
                    yield position, after[:depth], not is_at_value
                if character in "[({":
                    depth += 1
                    is_at_value = character != "{"
        before, start = after, next_start


def is_list(steps: Steps, depth: int) -> bool:
    return 0 < depth <= len(steps) and isinstance(steps[depth - 1], int)
