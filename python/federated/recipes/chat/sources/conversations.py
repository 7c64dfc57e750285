"""Settles which rows are one conversation, in a file that has an answer or a list of messages in each row.

All rows are judged once, when the site consents. After that, a row's own cells decide its conversation.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import accumulate

from ...._protect.free_text.copies import conversation_ids, overlaps
from ...._read import Question, Sheet
from ...._read.conversations import missing_ids
from ...._read.conversations.decisions import BASIS, DECIDED
from ...._read.conversations.id_columns import answered_column, column_named
from ...._read.conversations.messages import problem
from ...._read.conversations.origins import MIN_IDS, opening_of, origin_of, raw_texts
from ...._read.conversations.units import EACH_ROW, GROUP_JOINS, NO_UNIT_NOTE, NONE, OPENING, UNIT, fit_key
from ...._read.example import Example, Message
from ...._read.findings import Findings
from ...._read.id_patterns import filled_down
from ...._read.person_columns import IdColumn
from ...._read.sheet import GROUP
from ...._read.split import RowSources
from ...._util.notes import NoteCode, coded
from ...._util.text import shell_words
from ...context import SiteContext

type Keys = Mapping[int, Hashable]
# If IDs or the user tell the conversations apart, this share of the rows may overlap by chance.
CHANCE_SHARE = 0.1


def divided_rows(groups: Keys, keys: Keys) -> set[int]:
    """Return the lines of the groups whose rows have more than one key."""
    found = defaultdict[Hashable, set[Hashable]](set)
    for line in groups.keys() & keys.keys():
        found[groups[line]].add(keys[line])
    return {line for line, group in groups.items() if len(found[group]) > 1}


def groups_of(column: IdColumn) -> Keys:
    """Return the groups that a column suggests. Merged cells leave a ticket's ID only in its first row."""
    cells = filled(column) if column.names_tickets else column.cells
    return {line: cell for line, cell in cells.items() if cell}


def filled(column: IdColumn) -> Keys:
    return dict(zip(column.cells, accumulate(column.cells.values(), filled_down), strict=True))


class ConversationFinder:
    """Chooses and applies the unit, which is a column of IDs, OPENING, or NONE if each row is a conversation."""

    def __init__(
        self,
        sheet: Sheet,
        talks: Mapping[int, Example],
        columns: Mapping[str, IdColumn],
        unused: Sequence[IdColumn],
        context: SiteContext,
        has_epsilon: bool = False,
    ) -> None:
        self.sheet, self.talks, self.columns, self.has_epsilon = sheet, talks, columns, has_epsilon
        self.findings = Findings()
        self.stored, self.answer = context.layout or {}, sheet.answers.get("conversation")
        # A site that replaces its message log by such a file has to consent again.
        self.is_open = context.layout is None or "role" in self.stored
        self.group, self.fills_down = columns.get(sheet.found.get(GROUP, "")), missing_ids.continues_above(sheet)
        # A site's --group may be the ticket's ID.
        unused = [*unused, self.group] if self.group else unused
        # A ticket's number repeats more than that of a row.
        self.tickets = sorted((one for one in unused if one.names_tickets), key=lambda one: len(one.counts))
        self.suspects = [one for one in unused if one.may_join_rows]

    def find(self) -> tuple[dict[int, Example], RowSources, Findings]:
        """Return the examples with their keys, their conversations, and what a site stores and is told of them."""
        return self.with_split_keys(), self.sources(), self.findings

    def sources(self) -> RowSources:
        unit = self.unit
        if unit is None or not self.has_evidence(unit):
            return self.unsettled()
        was_settled, fits = self.stored.get(fit_key(unit)) == "yes", self.fits(unit)
        if unit == NONE and self.group_joins_rows():
            was_settled = fits = False
        self.record(unit, was_settled or fits)
        if not fits:
            self.ask(unit, was_settled)
        elif unit == OPENING and not self.answer and self.mixes_openings:
            self.findings.warn(
                "some conversations now begin with the same question and answer, so they count as one. To tell them"
                " apart, export their IDs and add --answer conversation=COLUMN."
            )
        return RowSources(
            conversation_key=unit if was_settled or fits else None,
            offered_key=unit if fits and not was_settled and not self.is_open else None,
            conversations={} if unit == NONE else self.keys(unit),
        )

    def has_evidence(self, unit: str | None) -> bool:
        """Return whether more than a failed search for IDs speaks for a unit. A list of messages is a conversation."""
        return unit != NONE or NONE in (self.answer, self.stored.get(UNIT)) or "messages" in self.sheet.found

    def unsettled(self) -> RowSources:
        self.ask(NONE)
        if self.has_evidence(self.inferred_unit):
            return RowSources(offered_key=self.inferred_unit)
        self.findings.notes.append(NO_UNIT_NOTE)
        return RowSources()

    def group_joins_rows(self) -> bool:
        """Decide once whether the group contradicts single rows as the unit, so that no later row changes that."""
        if self.group is None:
            return False
        stored = self.stored.get(GROUP_JOINS) if self.stored.get(BASIS) == self.sheet.layout.get(BASIS) else None
        self.findings.layout[GROUP_JOINS] = stored or ("yes" if self.group.name in self.conflicts(NONE)[0] else "no")
        return self.findings.layout[GROUP_JOINS] == "yes"

    def column(self, unit: str | None) -> IdColumn | None:
        return None if unit is None or unit in (NONE, OPENING) else column_named(self.sheet, self.columns, unit)

    @cached_property
    def unit(self) -> str | None:
        if self.answer in (NONE, OPENING):
            return self.answer
        if self.answer is not None:
            return answered_column(self.sheet, self.columns, "conversation").name
        if self.is_open:
            return self.inferred_unit
        unit = self.stored.get(UNIT)
        if unit in (None, NONE, OPENING) or self.column(unit):
            return unit
        problem = f'the file no longer has "{unit}", so record-level privacy protects only single rows.'
        self.findings.warn(coded(NoteCode.PRIVACY_UNIT, problem))
        return None

    @cached_property
    def inferred_unit(self) -> str | None:
        """The unit that the values leave no doubt about, or None."""
        units = (*(one.name for one in self.tickets if one.is_ticket_id), NONE, OPENING)
        unit = next(filter(self.fits, units), None)
        return None if unit == OPENING and self.mixes_openings else unit

    def keys(self, unit: str) -> Keys:
        """Return each row's conversation, which is empty for a row that lacks its ID."""
        if column := self.column(unit):
            return filled(column) if self.fills_down else column.cells
        if unit == OPENING:
            return {line: tuple(opening_of(talk.raw)) for line, talk in self.talks.items()}
        return {line: (line,) for line in self.talks}

    @cached_property
    def readable(self) -> dict[int, list[Message]]:
        return {line: talk.messages for line, talk in self.talks.items() if not problem(talk.messages)}

    @cached_property
    def overlaps(self) -> list[Keys]:
        lines = list(self.readable)
        return [{lines[at]: key for at, key in kind.items()} for kind in overlaps(list(self.readable.values()))]

    @cached_property
    def mixes_openings(self) -> bool:
        """Return whether rows begin alike and then differ, as those of different customers do after a greeting."""
        ids = dict(zip(self.readable, conversation_ids(list(self.readable.values())), strict=True))
        return bool(divided_rows(self.keys(OPENING), ids))

    def conflicts(self, unit: str) -> tuple[list[str], int]:
        """Return the columns that join rows of different units, and how many rows overlap with another unit."""
        if (column := self.column(unit)) and 2 * len(column.counts) <= len(self.talks):
            return [], 0
        keys, is_named = self.keys(unit), bool(column or self.answer)
        suspects = [one for one in self.suspects if one is not column and (one.is_ticket_id or not is_named)]
        count = len(set[int]().union(*(divided_rows(kind, keys) for kind in self.overlaps)))
        is_chance = is_named and count <= CHANCE_SHARE * len(self.talks)
        return [one.name for one in suspects if divided_rows(groups_of(one), keys)], 0 if is_chance else count

    def fits(self, unit: str) -> bool:
        return not any(self.conflicts(unit))

    def ask(self, unit: str, was_settled: bool = False) -> None:
        """Say why the rows of one conversation seem to lie in several units, if they do."""
        names, count = self.conflicts(unit)
        if not names and not count:
            return
        evidence = f'"{names[0]}" may join several rows' if names else f"{count:,} rows share turns with other rows"
        choices = [*names, OPENING] if count and not self.conflicts(OPENING)[1] else names
        option = shell_words("--answer", f"conversation={choices[0] if choices else 'COLUMN'}")
        effect = "record-level privacy protects only single rows, not conversations"
        if was_settled:
            effect = "a conversation may now count several times under record-level privacy"
        problem = f"{evidence}, so {effect}. To keep the rows of a conversation together, add {option}."
        # If the rows may be single messages, the question about their speakers comes first.
        may_be_log = self.sheet.layout.get(f"{DECIDED}log") == "yes"
        if self.answer == NONE and not was_settled:
            self.findings.notes.append(problem)
        elif self.answer or may_be_log or not choices:
            self.findings.warn(coded(NoteCode.PRIVACY_UNIT, problem if self.answer else f"{problem} {EACH_ROW}"))
        else:
            opening = f", or {OPENING} for the first question and answer" if OPENING in choices else ""
            text = f"{evidence}. Which column identifies a conversation? Choose {NONE} if each row is one{opening}."
            warning = coded(NoteCode.PRIVACY_UNIT, f"{problem} {EACH_ROW}")
            # A settled unit stands, or one new row would withhold all other units.
            stops = self.has_epsilon and not was_settled
            self.findings.doubt(Question("conversation", text, [*choices, NONE]), warning, stops)

    def record(self, unit: str, is_settled: bool) -> None:
        findings = self.findings
        findings.layout.update({UNIT: unit, fit_key(unit): "yes" if is_settled else "no"})
        if column := self.column(unit):
            findings.use(column.name)
            lines = [line for line, cell in column.cells.items() if not cell]
            findings.warn(missing_ids.warning(self.sheet, column.name, lines))
        if unit != NONE:
            shared = f'"{column.name}"' if column else "first question and answer"
            findings.notes.append(f"Rows with the same {shared} are one conversation.")
        elif is_settled:
            findings.notes.append("Each row counts as a whole conversation. If not, add --answer conversation=COLUMN.")

    def with_split_keys(self) -> dict[int, Example]:
        """Key the examples by the unit with which the site has joined. Only an answer changes that."""
        unit, keyed = self.unit, {}
        if self.is_open or self.answer:
            split = unit or next((one.name for one in self.tickets if len(one.counts) >= MIN_IDS), NONE)
        else:
            split = self.stored.get("split", NONE)
        self.findings.layout["split"] = split
        if column := self.column(split):
            self.findings.use(column.name)
        for line, talk in self.talks.items():
            texts = opening_of(talk.raw) if split == OPENING else raw_texts(talk.raw)
            keyed[line] = replace(talk, key=origin_of([column.cells[line]] if column else [], texts))
        return keyed
