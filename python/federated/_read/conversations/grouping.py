"""Groups the rows of a message log into conversations: by an ID, by reply links, or else by the change of speaker."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cached_property
from itertools import pairwise

from ..._util.text import shell_words
from ...errors import FederatedError
from .. import Question, Row, Sheet
from ..id_patterns import THREADS, is_thread_name
from ..sheet import GROUP, yes_or_no
from . import missing_ids
from .cleaning import is_event
from .layout import Layout, doubt
from .links import Links, chains, find_links, parents_of
from .messages import ROLES, id_text, is_empty, role_of, text_of
from .order import by_time, is_timestamp, likely_first_part, sort_key
from .thread_ids import ThreadColumn, is_contested, thread_columns
from .units import NONE

ID_NAMES = (*(f"{name}{end}" for name in THREADS for end in (" id", "id", "")), "id")


class Grouping:
    """Decides how a log's rows form conversations, and records that in the sheet's layout."""

    def __init__(self, sheet: Sheet, layout: Layout, person: str | None) -> None:
        self.sheet, self.layout, self.person, self.role = sheet, layout, person, sheet.found["role"]
        self.people: dict[str, list[Row]] = {}
        for row in sorted([*sheet.rows, *(row for row, _ in sheet.rejected)], key=lambda row: row.line):
            self.people.setdefault(text_of(row.values.get(person)) if person else "", []).append(row)
        self.rows = [row for own in self.people.values() for row in own]
        self.roles = self.roles_of(self.rows)
        sheet.found.update({key: "" for key in ("conversation", "reply-to", "newest-first") if key in sheet.answers})

        self.column = self.named_column()
        self.links = self.choose_links()
        if "conversation" not in sheet.answers:
            self.column = self.choose_column()
        self.is_reversed = not self.column and not self.links and self.choose_direction()
        self.keyless = self.set_keyless_aside()
        self.record()
        self.check_answers()

    @cached_property
    def cells(self) -> dict[str, list[str]]:
        """The texts of the columns that have no other use."""
        used = {self.sheet.found.get(key) for key in ("role", "text", "weight")}
        used |= {self.person, self.sheet.answers.get(GROUP)}
        return {name: texts_of(self.rows, name) for name in self.sheet.columns if name not in used}

    def roles_of(self, rows: list[Row]) -> list[str]:
        return [role_of(row.get(self.role)) for _, row in rows]

    def is_event(self, row: Row) -> bool:
        """Return whether a row is no message, so that grouping and ordering ignore it."""
        speaker, text = row.values.get(self.role), row.values.get(self.sheet.found["text"])
        part = {"role": "" if is_empty(speaker) else role_of(speaker), "content": text}
        return is_event(part)

    def without_events(self, rows: list[Row]) -> list[Row]:
        return [row for row in rows if not self.is_event(row)]

    def named_column(self) -> str | None:
        sheet = self.sheet
        if "conversation" in sheet.answers:
            return None if sheet.answers["conversation"] == NONE else sheet.answered("conversation")
        if "conversation" in self.layout.stored:
            return None
        rows = self.rows
        repeating = [name for name in sheet.columns if len({text_of(row.get(name)) for _, row in rows}) < len(rows)]
        return replace(sheet, columns=repeating).named("conversation", ("conversation", *ID_NAMES))

    def set_keyless_aside(self) -> list[int]:
        """Remove the rows whose own cells name no unit of privacy, and return their lines."""
        if missing_ids.continues_above(self.sheet) or not self.column or self.person:
            return []
        lines = [line for line, row in self.sheet.rows if is_empty(row.get(self.column))]
        self.sheet.warn(missing_ids.warning(self.sheet, self.column, lines))
        if not self.layout.is_private:
            return []
        self.people[""] = [row for row in self.rows if not is_empty(row.values.get(self.column))]
        return lines

    def key_of(self, cell: object) -> str:
        """Return a conversation's key. Under privacy, 17 and 17.0 are one unit, as they are one ID for the split."""
        return id_text(cell) if self.layout.is_private else text_of(cell)

    def choose_links(self) -> Links | None:
        sheet, given = self.sheet, self.sheet.answers.get("reply-to")
        if given == NONE or (not given and self.column and not self.layout.may_regroup):
            return None
        if given and "message-id" in sheet.answers:
            return Links(sheet.answered("reply-to"), sheet.answered("message-id"))
        if given:
            column = sheet.answered("reply-to")
            if links := find_links({**self.cells, column: texts_of(self.rows, column)}, self.roles, column):
                return links
            raise FederatedError(f'no column has the IDs to which "{column}" refers; add --answer message-id=COLUMN')
        links = find_links(self.cells, self.roles, None)
        if links is None or self.layout.may_regroup:
            return links
        problem = (
            f'the column "{links.reply_to}" may name the message that a row answers. It is not used, so answers may be'
            " paired with other customers' questions."
        )
        text = "Which column names the message that a row answers?"
        doubt(sheet, Question("reply-to", text, [links.reply_to, NONE]), problem)
        return None

    def choose_column(self) -> str | None:
        """Return the column of IDs. A known name stands unless only another column repeats as IDs do."""
        # Links tell conversations apart more exactly than a column that may as well name the customer.
        cells = {
            name: values
            for name, values in self.cells.items()
            if not self.links or (is_thread_name(name) and name not in self.links)
        }
        found = thread_columns(cells, self.roles)
        if not found or any(one.name == self.column and one.is_certain for one in found):
            return self.column
        best, *others = found
        is_certain = best.is_certain and not is_contested(best, others)
        if is_certain and self.layout.may_regroup:
            return best.name
        if not self.links and (is_certain or not self.column) and self.would_regroup(best):
            samples = "; ".join(f"{one.name}: {cells[one.name][one.groups[0][0]]:.40}" for one in found)
            text = f"Which column identifies a conversation? These repeat as such a column would: {samples}."
            question = Question("conversation", text, [*(one.name for one in found), self.column or NONE])
            if self.layout.is_open and best.is_interleaved and not self.column:
                raise question
            problem = f'the column "{best.name}" may identify the conversations. It is not used, so they may be mixed.'
            doubt(self.sheet, question, problem)
        return self.column

    def would_regroup(self, candidate: ThreadColumn) -> bool:
        """Return whether a column changes the conversations. Words that only join some are more likely a category."""
        numbers = {self.rows[index].line: number for number, rows in enumerate(candidate.groups) for index in rows}
        present = [{numbers.get(line) for line, _ in rows} for rows in self.split(self.rows, self.column)]
        return any(len(own) > 1 for own in present) or (candidate.has_ids and len(present) > len(candidate.groups))

    def choose_direction(self) -> bool:
        """Return whether a log without IDs is read from its end. Otherwise each answer would get the next question."""
        answers = {**self.layout.stored, **self.sheet.answers}
        if (is_reversed := yes_or_no(answers, "newest-first")) or "newest-first" in self.sheet.answers:
            return bool(is_reversed)
        has_reversed_ends = (self.roles[0], self.roles[-1]) == ("assistant", "user")
        stamped = (name for name, values in self.cells.items() if all(map(is_timestamp, values)))
        if clock := self.sheet.found.get("order") or next(stamped, None):
            first = likely_first_part(self.sheet, clock)
            times = [sort_key(row.get(clock), first) or 0 for _, row in self.rows]
            steps = zip(pairwise(times), pairwise(self.roles), strict=True)
            falls = [one > other for (one, other), sides in steps if sides == ("assistant", "user") and one != other]
            always_falls = sorted(times) != times == sorted(times, reverse=True)
            is_likely = always_falls or (has_reversed_ends and 4 * sum(falls) > 3 * len(falls))
        else:
            is_likely = has_reversed_ends
        if is_likely and clock and self.layout.may_regroup:
            return True
        if is_likely:
            question = Question("newest-first", "Do the newest messages come first?", ["yes", "no"])
            doubt(self.sheet, question, "the newest messages may come first, which would mix the conversations.")
        return False

    def record(self) -> None:
        sheet = self.sheet
        columns = {"conversation": self.column} if self.column else {}
        if self.links:
            columns |= {"reply-to": self.links.reply_to, "message-id": self.links.message_id}
        sheet.found.update(columns)
        sheet.layout.update({"conversation": NONE, **columns, **({"newest-first": "yes"} if self.is_reversed else {})})
        if self.column:
            sheet.notes.append(f'Rows with the same "{self.column}" are one conversation.')
        elif self.links:
            sheet.notes.append(f'Conversations follow the links in "{self.links.reply_to}".')
        else:
            is_declined = NONE in (sheet.answers.get("conversation"), sheet.answers.get("reply-to"))
            reason = "No conversation ID column is used" if is_declined else "No conversation ID column was found"
            sheet.notes.append(
                f"{reason}, so each question that follows an answer starts a new"
                " conversation. To specify the column, add --answer conversation=COLUMN."
            )

    def check_answers(self) -> None:
        """Warn if an answer mixes conversations that the values clearly tell apart."""
        answers = self.sheet.answers
        if "conversation" in answers and not is_thread_name(self.column or ""):
            certain = [one for one in thread_columns(self.cells, self.roles) if one.is_certain]
            is_plausible = any(one.name == self.column for one in certain) and not is_thread_name(certain[0].name)
            if certain and not is_plausible and (self.column or not self.links):
                groups = [[self.rows[index] for index in rows] for rows in certain[0].groups]
                self.warn_if_mixed("conversation", certain[0].name, groups)
        if answers.get("reply-to") == NONE and not self.column and (links := find_links(self.cells, self.roles, None)):
            self.warn_if_mixed("reply-to", links.reply_to, self.follow(self.rows, links, lambda _: None))

    def warn_if_mixed(self, key: str, column: str, groups: Iterable[list[Row]]) -> None:
        numbers = {line: number for number, rows in enumerate(groups) for line, _ in rows}
        present = [
            {numbers[line] for line, _ in rows if line in numbers} for rows in self.conversations(lambda _: None)
        ]
        if mixed := sum(len(own) > 1 for own in present):
            given, better = (shell_words("--answer", f"{key}={name}") for name in (self.sheet.answers[key], column))
            self.sheet.warn(
                f'with {given}, {mixed:,} of {len(present):,} conversations mix messages that "{column}" tells apart.'
                f" To separate them, add {better}."
            )

    def conversations(self, time_of: Callable[[Row], float | None]) -> Iterator[list[Row]]:
        """Yield the rows of each conversation, including those that the reader has rejected."""
        for own in self.people.values():
            if not self.links:
                yield from self.split(own[::-1] if self.is_reversed else own, self.column)
            elif not self.column:
                yield from self.follow(own, self.links, time_of)
            else:
                for rows in self.split(own, self.column):
                    first, *others = self.follow(rows, self.links, time_of)
                    yield rows if others else first

    def follow(self, rows: list[Row], links: Links, time_of: Callable[[Row], float | None]) -> Iterator[list[Row]]:
        parents = parents_of(*(texts_of(rows, name) for name in links))
        is_newest_first = 2 * sum(parent > index for index, parent in parents.items()) > len(parents)
        rows = rows[::-1] if is_newest_first else rows
        rows = by_time(rows, [time_of(row) for row in rows], False)
        parents = parents_of(*(texts_of(rows, name) for name in links))
        return ([rows[index] for index in chain] for chain in chains(parents, self.roles_of(rows)))

    def split(self, rows: list[Row], column: str | None) -> Iterator[list[Row]]:
        groups: dict[object, list[Row]] = {}
        key: object = None
        is_answered = False
        for row in rows:
            if column is not None and not is_empty(row.values.get(column)):
                # An empty cell continues the conversation above it, as merged cells do.
                key = self.key_of(row.values[column])
            elif column is None:
                role = role_of(row.values.get(self.role))
                key = row.line if is_answered and role in ("user", "system") else key
                # A photo opens a conversation as a question does.
                if role in ROLES or not self.is_event(row):
                    is_answered = role == "assistant"
            groups.setdefault(key, []).append(row)
        return iter(groups.values())


def texts_of(rows: list[Row], column: str) -> list[str]:
    return [id_text(row.get(column)) for _, row in rows]
