"""Finds the rows that stem from one conversation or document, which the rule of rare phrases counts once."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from itertools import accumulate, pairwise

from ..._read import Sheet
from ..._read.conversations.messages import Message, is_empty, learned, text_of
from ..._read.conversations.origins import id_columns
from ..._read.conversations.units import OPENING
from ..._read.file_sheet import FileSheet
from ..._read.text_files import CONTENT
from .phrases import WORD

SYSTEM_ROLES = ("system", "developer")
# Different customers rarely write the same question of this many words, or the same whole text of the second length.
DISTINCT_QUESTION, DISTINCT_TEXT = 12, 5
# A beginning that more rows share is a script or a prompt with examples.
MAX_BRANCHES = 20


def words_in(text: str) -> tuple[str, ...]:
    """Ignore case, spacing and punctuation."""
    return tuple(re.findall(rf"{WORD}|\w", text.casefold()))


def text_key(text: str) -> int:
    return hash(words_in(text))


def message_keys(talk: Sequence[Message]) -> list[int]:
    return [
        text_key(f"{part['role']} {part['content']} {[call['function'] for call in part.get('tool_calls') or ()]}")
        for part in talk
        if part["role"] not in SYSTEM_ROLES
    ]


def histories(keys: Sequence[int]) -> list[int]:
    """Return a key for each message together with all before it."""
    return list(accumulate(keys, lambda before, key: hash((before, key))))


def conversation_ids(talks: Sequence[Sequence[Message]]) -> list[int]:
    """Give copies the same ID, whatever their system message.

    Some exports have a row for each answer, with the conversation up to it or with its last turns. Those rows get the
    same ID too.
    """
    keys = [message_keys(talk) for talk in talks]
    chains = [histories(own) for own in keys]
    longest = {prefix: chain[-1] for chain in sorted(chains, key=len) for prefix in chain}
    ids = [longest[chain[-1]] for chain in chains]
    openings = {one: tuple(own[:2]) for one, own in zip(ids, keys, strict=True)}
    later = {pair: one for one, own in zip(ids, keys, strict=True) for pair in pairwise(own[1:])}
    counts, parents = Counter(openings.values()), {one: one for one in ids}

    def root(one: int) -> int:
        while parents[one] != one:
            parents[one] = parents[parents[one]]
            one = parents[one]
        return one

    for one, opening in openings.items():
        # A greeting with which many conversations open would join them all.
        if counts[opening] == 1 and opening in later:
            parents[root(one)] = root(later[opening])
    return [root(one) for one in ids]


def plain_texts(talk: Sequence[Message]) -> list[str]:
    """Return the words of each message, with a space after each word."""
    return [" ".join((*words_in(str(part["content"])), "")) for part in talk if part["role"] not in SYSTEM_ROLES]


def snapshot_ids(texts: Sequence[Sequence[str]]) -> list[int]:
    """Give the snapshots of a growing text the same ID. `texts` are the results of plain_texts().

    The first message of a later snapshot begins with that of an earlier one, and contains its other messages.
    """
    ids = list(range(len(texts)))
    order = sorted(ids, key=lambda index: texts[index][0], reverse=True)
    for later, earlier in pairwise(order):
        (first, *others), whole = texts[earlier], texts[later][0]
        is_distinct = sum(text.count(" ") for text in texts[earlier]) >= DISTINCT_TEXT
        is_contained = whole.startswith(first) and all(text in whole[len(first) :] for text in others)
        if texts[earlier] == texts[later] or (is_distinct and is_contained):
            ids[earlier] = ids[later]
    return ids


def overlaps(talks: Sequence[Sequence[Message]]) -> Iterator[dict[int, Hashable]]:
    """Yield groups of rows, by index, that share too much to be different conversations. Short copies do not."""
    texts = [plain_texts(talk) for talk in talks]
    for ids in (conversation_ids(talks), snapshot_ids(texts)):
        variants = Counter(one for one, _ in set(zip(ids, map(tuple, texts), strict=True)))
        yield {index: one for index, one in enumerate(ids) if variants[one] > 1}
    beginnings: dict[int, Hashable] = {}
    for index, own in enumerate(texts):
        if own[0].count(" ") >= DISTINCT_QUESTION:
            beginnings[index] = tuple(own[:2])
        elif len(own) > 2:
            beginnings[index] = tuple(own[:3])
    sizes = Counter(beginnings.values())
    yield {index: one for index, one in beginnings.items() if sizes[one] <= MAX_BRANCHES}


def shared_lengths(talks: Sequence[Sequence[Message]]) -> Iterator[int]:
    """Yield how many messages of each conversation lead up to an answer that an earlier one has after the same turns.

    The branches of a conversation share their beginning, and copies share everything.
    """
    seen = set[int]()
    for talk in talks:
        places = (index for index, part in enumerate(talk) if part["role"] not in SYSTEM_ROLES)
        history = dict(zip(places, histories(message_keys(talk)), strict=True))
        yield max((index + 1 for index in learned(talk) if history[index] in seen), default=0)
        seen.update(history[index] for index in learned(talk))


def ticket_column(sheet: Sheet) -> str | None:
    """Return a repeating column of a known name. It counts also at a site that has not settled its conversations."""
    answer = sheet.answers.get("conversation", OPENING)
    if "role" in sheet.found or answer == "none":
        return None
    if answer != OPENING:
        return sheet.named("conversation", [answer])
    for column in id_columns(sheet):
        cells = [text_of(row[column]) for _, row in sheet.rows if not is_empty(row.get(column))]
        if len(set(cells)) < len(cells):
            return column
    return None


def origins(sheet: Sheet, talks: Sequence[Sequence[Message]], lines: Sequence[int]) -> tuple[list[list[Hashable]], str]:
    """Return the origin of each training example by its text, and also by a column of IDs, which is returned too.

    `lines` are those of the training examples. The held-out ones follow them in `talks`, and may link two of them.
    """
    rows = {line: row for line, row in sheet.rows}
    if isinstance(sheet, FileSheet):
        # Equal passages of different documents are no copies.
        texts = {line: plain_texts([{"role": "text", "content": rows[line][CONTENT]}]) for line in set(lines)}
        keys = dict(zip(texts, snapshot_ids(list(texts.values())), strict=True))
        return [[keys[line] for line in lines]], ""
    found: list[list[Hashable]] = [[*conversation_ids(talks)[: len(lines)]]]
    found.append([*snapshot_ids([plain_texts(talk) for talk in talks])[: len(lines)]])
    if column := ticket_column(sheet):
        found.append([line if is_empty(cell := rows[line].get(column)) else text_of(cell) for line in lines])
    return found, column or ""
