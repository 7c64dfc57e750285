"""Finds internal notes in columns of any name, and asks about those that are doubtful."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from ..._util.text import shell_words, short_list
from .. import Question, Sheet
from ..column_names import field_name
from ..sheet import FILTER, INTERNAL
from .helpdesk import MAX_SCALE, NOTE_MARKS, NOTES, YES
from .layout import Layout
from .messages import text_of
from .sides import EMPTY, Sides, Thread, public_values, value_of
from .units import NONE

# A layout stores the values that may mark notes under this prefix, so that they stay left out until there is an answer.
SUSPECTED = "suspected:"

# The values that mark a note, by column.
type Marks = dict[str, set[str]]
# The columns that mark each message of a conversation as a note.
type Markers = Sequence[Sequence[str]]


def values_in(answer: str, present: Collection[str] = ()) -> set[str]:
    """Return the values that an answer lists. A comma is part of the value if the column has such a value."""
    listed = answer.removesuffix(f",{NONE}")
    if listed == NONE:
        return set()
    return {value_of(listed)} if value_of(listed) in present else set(map(value_of, listed.split(",")))


def only(values: Collection[str]) -> str:
    """Return the answer which says that these values mark notes, and no others do."""
    return ",".join([*sorted(values), NONE])


def quoted(value: str) -> str:
    return "an empty cell" if value == EMPTY else f'"{value}"'


def key_of(column: str) -> str:
    return INTERNAL + column.replace("=", " ")


def option(column: str, value: str) -> str:
    return shell_words("--answer", f"{key_of(column)}={value}")


class NoteFinder:
    """Combines the user's answers, the stored layout and the values into marks, and asks about the doubtful ones.

    `known` has the notes that a column of a known name marks. `unused` has the columns that are judged by their values.
    """

    def __init__(
        self,
        sheet: Sheet,
        layout: Layout,
        threads: Sequence[Thread],
        known: Sequence[Markers],
        unused: Sequence[str],
    ) -> None:
        self.sheet, self.layout, self.threads, self.note_counts = sheet, layout, threads, Counter[str]()
        self.fields = list(dict.fromkeys([*sheet.columns, *unused]))
        is_off = sheet.answers.get("internal") == NONE
        self.marks = {} if is_off else {name: values_in(text) for name, text in self.by_column(layout.stored).items()}
        self.chosen = self.apply_chosen_column()
        self.given = self.by_column(sheet.answers)
        self.marks |= {column: self.given_values(column) for column in self.given}
        self.check_answers()
        self.answered = {self.chosen, *self.given}
        self.unused = [] if is_off else [name for name in unused if name not in self.answered]
        flags = (name for name in self.fields if self.given.get(name) != NONE)
        self.flags = {name: values for name in flags if (values := public_values(name))}

        asked = [pair for pair in zip(threads, known, strict=True) if any(part["role"] == "user" for part in pair[0])]
        if layout.is_open or not layout.is_private:
            for column, values in self.clear_marks([without(*pair) for pair in asked]).items():
                self.marks[column] = self.marks.get(column, set()) | values
        self.suspected: Marks = {}
        unsettled = [name for name in unused if self.given.get(name, "").rpartition(",")[2] != NONE]
        if unsettled and not is_off:
            self.raise_doubts(unsettled, [(thread, self.markers(thread, own)) for thread, own in asked])
        sheet.layout.update({key_of(name): ",".join(sorted(own)) for name, own in self.marks.items() if own})
        sheet.layout.update({SUSPECTED + name: ",".join(sorted(own)) for name, own in self.suspected.items()})

    def column_of(self, name: str) -> str | None:
        similar = (field for field in self.fields if field_name(field) == field_name(name))
        return name if name in self.fields else next(similar, None)

    def by_column(self, answers: Mapping[str, str]) -> dict[str, str]:
        named = {key.removeprefix(INTERNAL): text for key, text in answers.items() if key.startswith(INTERNAL)}
        return {column: text for name, text in named.items() if (column := self.column_of(name))}

    def given_values(self, column: str) -> set[str]:
        """Return the values of a column's answer. Later rows do not change how a stored answer is read."""
        stored = self.marks.get(column, set())
        if (values := values_in(self.given[column], stored)) <= stored:
            return values
        return values_in(self.given[column], Sides(column, self.threads).agents)

    def apply_chosen_column(self) -> str | None:
        """Mark notes in the column of --answer internal=COLUMN, where the customers' messages show the public side."""
        if (name := self.sheet.answers.get("internal", NONE)) == NONE:
            return None
        column = self.column_of(name) or self.sheet.answered("internal")
        if column not in self.marks:
            is_fixed = self.layout.is_private and not self.layout.is_open
            fixed = NOTE_MARKS.get(field_name(column), YES | NOTES)
            self.marks[column] = fixed if is_fixed else Sides(column, self.threads).likely_values()
        return column

    def check_answers(self) -> None:
        """Record why an answer cannot be right. A site's saved answer stands, because a later file may lack notes."""
        sheet = self.sheet
        for key, answer in sheet.answers.items():
            if key != "internal" and not key.startswith(INTERNAL):
                continue
            column = self.chosen if key == "internal" else self.column_of(key.removeprefix(INTERNAL))
            sheet.found[key] = column if column and answer != NONE else ""
            if answer == NONE:
                continue
            given = shell_words("--answer", f"{key}={answer}")
            if column is None:
                sheet.refusals[key] = f"{given} names no column; the columns are {short_list(self.fields)}"
                continue
            sides, values = Sides(column, self.threads), self.marks[column]
            remedy = (
                f"the agents' messages have {short_list(sorted(sides.agents), limit=MAX_SCALE)}."
                f" Name the notes' value with {option(column, 'VALUE')}"
            )
            if sides.is_usual(values - {EMPTY}):
                sheet.refusals[key] = f"{given} would leave out the customers' messages; {remedy}"
            elif not values & sides.agents.keys() or (key != "internal" and values - sides.agents.keys()):
                sheet.refusals[key] = f"{given} matches no row; {remedy}"
            elif 2 * sum(turn.values <= values for turn in sides.turns) > len(sides.turns):
                sheet.warn(f"{given} leaves most questions without an answer, so it may name the replies; {remedy}.")

    def raise_doubts(self, columns: Sequence[str], marked: Sequence[tuple[Thread, Markers]]) -> None:
        """Ask about each column that contradicts a flag, or that divides the remaining answers."""
        rest = [without(*pair) for pair in marked]
        notes = [(part, names) for pair in marked for part, names in zip(*pair, strict=True) if names]
        for column in columns:
            own = [part for part, names in notes if column in names and part["role"] == "assistant"]
            found = {value_of(part.get(column)) for part in own}
            disputed = [part for part in own if (flags := self.public_flags(part)) and not self.answered & flags]
            if disputed and column not in self.answered:
                self.ask_about_dispute(column, found, disputed)
                continue
            sides, stored = Sides(column, rest), self.stored_suspects(column)
            if stored:
                self.suspected[column] = stored
            if doubtful := sides.doubtful_values() | (stored & sides.agents.keys()):
                self.suspect(sides, doubtful)
                self.ask_about_values(sides, found, doubtful)

    def stored_suspects(self, column: str) -> set[str]:
        """Return the values that the site was told would be left out, unless it has answered since."""
        text = None if column in self.answered else self.layout.stored.get(SUSPECTED + column)
        return set(text.split(",")) if text else set()

    def suspect(self, sides: Sides, doubtful: set[str]) -> None:
        """Leave out the agents' messages with these values, if the others are known to be replies."""
        # Under record-level privacy, the rows of a site that has joined must not change how the others are read.
        may_change = self.layout.is_open or not self.layout.is_private
        others = sides.agents.keys() - doubtful
        are_replies = (sides.shows_public_side() and doubtful <= sides.hidden) or all(map(sides.is_reply, others))
        if may_change and others and are_replies:
            self.suspected[sides.column] = self.suspected.get(sides.column, set()) | doubtful

    def ask_about_values(self, sides: Sides, found: set[str], doubtful: set[str]) -> None:
        """Offer each side that may be the notes. An answer replaces the column's marks, so it repeats those `found`."""
        column, is_sided = sides.column, sides.shows_public_side() and doubtful <= sides.hidden
        listed = sorted(doubtful if is_sided else sides.agents, key=lambda value: (sides.agents[value], value))
        groups = [listed] if is_sided and len(listed) > 1 else []
        groups += [[value] for value in listed]
        choices = [",".join([*sorted(found), *group]) for group in groups]
        usual = sides.customers.most_common(1)[0][0]
        shown = (
            f'The column "{column}" divides the agents\' messages. {sides.samples()}'
            f' The customers\' messages have "{usual}".'
        )
        question = Question(key_of(column), f"{shown} Which value marks an internal note?", [*choices, only(found)])
        remedies = " ".join(
            f"If the notes have {' or '.join(map(quoted, group))}, add {option(column, choice)}."
            for group, choice in zip(groups, choices, strict=True)
        )
        is_left_out = doubtful <= self.suspected.get(column, set())
        problem = f'the column "{column}" may mark internal notes.'
        if is_left_out:
            values = " or ".join(map(quoted, sorted(doubtful)))
            problem += f" Until you answer, the agents' messages with {values} are left out."
        remedies += f" Otherwise add {option(column, only(found))}."
        self.doubt(question, f"{problem} {remedies}", shown, stops=not is_left_out)

    def ask_about_dispute(self, column: str, found: set[str], disputed: Thread) -> None:
        flag = min(self.public_flags(disputed[0]))
        notes, replies = ",".join(sorted(found)), only(found - {value_of(part.get(column)) for part in disputed})
        fact = f'"{column}" marks {len(disputed):,} messages as internal notes, but "{flag}" says that they are public.'
        shown = f'One on which they disagree reads "{" ".join(text_of(disputed[0]["content"]).split()):.80}".'
        question = Question(key_of(column), f'{fact} {shown} Which values of "{column}" mark notes?', [notes, replies])
        remedies = f"If they are notes, add {option(column, notes)}. If not, add {option(column, replies)}."
        self.doubt(question, f"{fact} They are left out. {remedies}", shown)

    def doubt(self, question: Question, problem: str, shown: str, stops: bool = False) -> None:
        """Keep the quoted messages out of the warning, which is logged. The consent screen shows them as a note."""
        self.sheet.doubt(question, problem, stops)
        self.sheet.notes.append(shown)

    def clear_marks(self, threads: Sequence[Thread]) -> Marks:
        return {column: values for column in self.unused if (values := Sides(column, threads).clear_values())}

    def public_flags(self, part: Mapping[str, Any]) -> set[str]:
        """Return the flags which say that a message is public."""
        return {name for name, values in self.flags.items() if value_of(part.get(name)) in values}

    def markers(self, thread: Thread, known: Markers) -> Markers:
        """Return the columns that mark each message as a note. An answer replaces the marks of a known name."""
        marks = list(self.marks.items())
        if self.layout.is_private:
            # A conversation's own values may decide, because no other unit depends on them.
            marks += self.clear_marks([thread]).items()
        return [
            [name for name in names if name not in self.given or part["role"] in NOTES]
            + [name for name, values in marks if has_mark(part, name, values)]
            for part, names in zip(thread, known, strict=True)
        ]

    def classify(self, thread: Thread, known: Markers) -> list[bool]:
        """Return which messages are notes. Count those that no column of a known name marks."""
        are_notes = []
        for part, columns, own in zip(thread, self.markers(thread, known), known, strict=True):
            if columns and part["role"] == "assistant" and self.answered & self.public_flags(part):
                # The flag that the user has named overrules the columns that the user has not.
                columns = [name for name in columns if name in self.answered]
            suspects = [name for name, values in self.suspected.items() if is_suspect(part, name, values)]
            self.sheet.found.update({f"{FILTER}{name}": name for name in suspects})
            are_notes.append(bool(columns or suspects))
            if own and not are_notes[-1] and not self.public_flags(part):
                # The answer may be older than these rows.
                self.sheet.warn(f'messages that "{own[0]}" marks as internal are learned, because of an --answer.')
            if columns and not own:
                self.sheet.found[f"{FILTER}{columns[0]}"] = columns[0]
                self.note_counts[columns[0]] += 1
        return are_notes

    def report(self) -> list[str]:
        return [
            f'Messages that "{name}" marks as notes: {count:,}. If they are not, add {option(name, NONE)}.'
            for name, count in self.note_counts.items()
        ]


def has_mark(part: Mapping[str, Any], column: str, values: set[str]) -> bool:
    value = value_of(part.get(column))
    return value in values and (value != EMPTY or part["role"] == "assistant")


def is_suspect(part: Mapping[str, Any], column: str, values: set[str]) -> bool:
    return part["role"] in ("assistant", "text") and value_of(part.get(column)) in values


def without(thread: Thread, markers: Markers) -> Thread:
    return [part for part, columns in zip(thread, markers, strict=True) if not columns]
