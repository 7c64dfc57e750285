"""Finds and follows the links from each message of a log to the message that it answers."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from heapq import heappop, heappush
from typing import NamedTuple

from ..column_names import field_name

LINK_NAME = re.compile(r"(reply|response) to|parent")
# Any column of counts or codes has values that are also IDs of this form.
SMALL_NUMBER = re.compile(r"\d{1,6}")
MIN_LINKED = 5


class Links(NamedTuple):
    reply_to: str
    message_id: str


def find_links(cells: Mapping[str, Sequence[str]], roles: Sequence[str], given: str | None) -> Links | None:
    """Return the two columns that link the most agents' messages. `given` is the user's column of links."""
    agents = [index for index, role in enumerate(roles) if role == "assistant"]
    scores = {}
    for message_id in (name for name, ids in cells.items() if len({*ids} - {""}) >= 0.95 * len(ids)):
        for reply_to in (name for name in ([given] if given else cells) if name != message_id):
            parents = parents_of(cells[reply_to], cells[message_id])
            linked = sum(index in parents for index in agents)
            links = Links(reply_to, message_id)
            if linked and (given or (2 * linked >= len(agents) and are_replies(links, parents, cells, roles))):
                scores[links] = linked
    return max(scores, key=scores.__getitem__, default=None)


def parents_of(targets: Sequence[str], ids: Sequence[str]) -> dict[int, int]:
    """Return the index of the message that each message answers, if the log has it."""
    places = {one: index for index, one in enumerate(ids) if one}
    return {index: places[target] for index, target in enumerate(targets) if places.get(target, index) != index}


def are_replies(
    links: Links, parents: Mapping[int, int], cells: Mapping[str, Sequence[str]], roles: Sequence[str]
) -> bool:
    """Tell links from numbers that equal some IDs by chance, and leave most first messages without a reply."""
    answered = set(parents.values())
    roots = [index for index in range(len(roles)) if index not in parents]
    threads = sum(index in answered for index in roots)
    has_small_ids = all(SMALL_NUMBER.fullmatch(cells[links.message_id][index]) for index in answered)
    is_named = bool(LINK_NAME.search(field_name(links.reply_to)))
    return threads >= MIN_LINKED and (is_named or not has_small_ids or threads >= 0.7 * len(roots))


def chains(parents: Mapping[int, int], roles: Sequence[str]) -> Iterator[list[int]]:
    """Yield the indexes of each conversation, with every message after the one that it answers."""
    replies: dict[int, list[int]] = {}
    for index, parent in parents.items():
        replies.setdefault(parent, []).append(index)
    unreached = set(parents)
    for root in (index for index in range(len(roles)) if index not in parents):
        # Forums link all messages of a thread to its first one.
        is_flat = roles[root] == "user" and not any(index in replies for index in replies.get(root, ()))
        for chain in [[root, *replies.get(root, ())]] if is_flat else branches(root, replies, parents, roles):
            unreached.difference_update(chain)
            yield chain
    # These links form a cycle.
    yield from ([index] for index in sorted(unreached))


def branches(
    root: int, replies: Mapping[int, list[int]], parents: Mapping[int, int], roles: Sequence[str]
) -> list[list[int]]:
    """Split a tree of replies. One to an earlier turn may be another customer's, so it starts a new conversation."""
    found: list[list[int]] = []
    # The conversation and the turn of each message. A turn is a run of messages from one side.
    places: dict[int, tuple[list[int], int]] = {}
    waiting = [root]
    while waiting:
        index = heappop(waiting)
        chain, turn = places.get(parents.get(index, -1), ([], 0))
        last_turn = places[chain[-1]][1] if chain else 0
        continues_turn = bool(chain) and (roles[index] == "user") == (roles[chain[-1]] == "user")
        # An agent may answer one question in several messages.
        first_open_turn = last_turn - 1 if continues_turn and roles[index] != "user" else last_turn
        if not chain or turn < first_open_turn:
            found.append(chain := [])
        chain.append(index)
        places[index] = chain, last_turn if continues_turn else last_turn + 1
        for reply in replies.get(index, ()):
            heappush(waiting, reply)
    return found
