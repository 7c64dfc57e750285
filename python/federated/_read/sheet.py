"""Tables whose rows keep their line numbers, and questions to the user about ambiguous data."""

from __future__ import annotations

import math
import re
import unicodedata
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import TYPE_CHECKING, Any

import numpy as np

from .._util.notes import WARNING as WARNING
from .._util.notes import with_text
from .._util.text import shell_words, short_list
from ..errors import FederatedError
from .cells import Array, Cells
from .cells import Row as Row
from .losses import RowLosses
from .memory import BYTES_PER_CELL, require_memory

if TYPE_CHECKING:
    from .arrow import ArrowTable

# Answers that describe the whole file. Every other answer names a column, or starts with one of the PREFIXES.
FILE_ANSWERS = (
    "column-order",
    "date-epoch",
    "date-order",
    "decimal",
    "encoding",
    "header",
    "separator",
    "sheet",
    "documents",
)
MAP, PERCENT, INTERNAL, VALUES = PREFIXES = "map:", "percent:", "internal:", "values:"
# The answer that names the column that identifies persons or customers, and its value if no column does.
GROUP, NO_GROUP = "group-column", "none"
# With fewer values, a column can look wrong by chance, so it gets only a warning.
MIN_DOUBTED_VALUES = 30
# The answers to a doubt about a column's values. Only the first one settles it.
RIGHT, WRONG = "right", "wrong"
# In `found`, this prefix marks a column that only keeps rows out of the training, for one of these reasons.
FILTER = "filter:"
BAD_ANSWER = "all of its answers are excluded from training (weight 0, label false or a bad rating)"
ONLY_NOTES = "no answer, only internal notes"
ALSO_TRAINED = "held out, but not evaluated, because other rows of its conversation are trained on"


class Question(FederatedError):
    """An ambiguity in the data that the user must resolve. The next read looks up the answer under `key`."""

    def __init__(self, key: str, text: str, choices: Iterable[str]) -> None:
        self.key, self.text, self.choices = key, text, list(choices)
        options = short_list([shell_words(f"{key}={choice}") for choice in self.choices], " or ")
        super().__init__(f"{text} Answer with {options}")


class Doubt(Question):
    """A question that reading does not raise, but leaves in `Sheet.doubts` for the command to act on.

    A user who is present is asked. Otherwise the command stops if `stops` is set, or stores the `safe_answer` and
    reads again. With neither, the rows have been read in the safe way. `problem` names the options that settle the
    doubt, and quotes no message, because it is logged.
    """

    def __init__(self, question: Question, problem: str, stops: bool = False, safe_answer: str | None = None) -> None:
        super().__init__(question.key, question.text, question.choices)
        self.problem, self.stops, self.safe_answer = problem, stops, safe_answer


class FileLine(int):
    """The line number of a row that represents a file. Reports show the file name instead of the number."""

    name: str


class Percent(float):
    """A cell that a workbook shows as a percentage. Its value is the stored fraction: 0.6 for 60%."""


def plain_name(name: str) -> str:
    """Normalize the case and punctuation of a column name."""
    return re.sub(r"[\W_]+", " ", unicodedata.normalize("NFKC", name).casefold()).strip()


def signs_of(name: str) -> list[str]:
    """Return the symbols that distinguish column names, as in NEUT# and NEUT%, or CD4+ and CD4-."""
    return re.findall(r"[#%+<>]|-(?!\s*\w)", unicodedata.normalize("NFKC", name).replace("\u2212", "-"))


def text_of_cell(cell: Any) -> str:
    """Return a cell's text as a spreadsheet displays it, such as "1" for a stored 1.0."""
    if isinstance(cell, Percent):
        return f"{100 * cell:.12g}%"
    if isinstance(cell, (float, Decimal)) and Decimal(cell).is_finite() and math.isfinite(cell) and cell == int(cell):
        return str(int(cell))
    return "" if cell is None else str(cell)


def yes_or_no(answers: Mapping[str, str], key: str) -> bool | None:
    """Return the answer to a yes/no question, or None if it is unanswered."""
    answer = answers.get(key)
    if answer not in (None, "yes", "no"):
        raise FederatedError(f'the answer to {key} must be yes or no, but got "{answer}"')
    return None if answer is None else answer == "yes"


def values_key(name: str) -> str:
    return VALUES + name.replace("=", " ")


def confirming_option(name: str) -> str:
    """Return the option which says that the values of a column are right as they are."""
    return shell_words("--answer", f"{values_key(name)}={RIGHT}")


@dataclass
class Sheet:
    """A table, with the user's `answers` to questions about it and the `separator` of its file.

    A large table is stored as columns until `rows` is first used, which needs several times as much memory.
    """

    columns: list[str]
    rows: list[Row]
    answers: Mapping[str, str] = field(default_factory=dict)
    separator: str = ","
    # Without a header the columns are named "column 1", "column 2" and so on.
    has_header: bool = True
    # Rows that do not fit the header, with the reason. They are not in `rows`.
    rejected: list[tuple[Row, str]] = field(default_factory=list)
    # Notes on how the file was read, where the user might expect something else.
    notes: list[str] = field(default_factory=list)
    # The original header name of each column that was renamed because it is a duplicate.
    renamed: dict[str, str] = field(default_factory=dict)
    # The column that find() has returned for each key, so that unused columns and answers can be reported.
    found: dict[str, str] = field(default_factory=dict)
    # The digest of the rows and their image files. Empty if a single file holds all the data.
    digest: str = ""
    # The code behind each value label of an SPSS, Stata or SAS file, by column. The cells have the labels.
    codes: dict[str, dict[str, Any]] = field(default_factory=dict)
    # The faults that the caller of a prediction accepts with a warning.
    allowed: Collection[str] = ()
    # The open questions about these rows. Each also has a warning among the notes.
    doubts: list[Doubt] = field(default_factory=list)
    # The classes of each column whose order the file declares.
    orders: dict[str, list[Any]] = field(default_factory=dict)
    # How a message log was read, in the form of answers. A site stores this when it agrees.
    layout: dict[str, str] = field(default_factory=dict)
    # The stored decisions that settle any doubt which later rows raise about the same matter.
    standing: Mapping[str, str] = field(default_factory=dict, kw_only=True, compare=False)
    # Why an answer does not fit these rows, by its key.
    refusals: dict[str, str] = field(default_factory=dict)
    # The columns in which the reader has trimmed the indentation of a cell.
    unindented: set[str] = field(default_factory=set, kw_only=True, compare=False)
    # The cells that do not reach the model as they are. Only recipes for tables set this.
    losses: RowLosses | None = field(default=None, kw_only=True, compare=False, repr=False)

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name != "rows" or "_table" not in vars(self):
                raise AttributeError(f"'Sheet' object has no attribute '{name}'")
            self._require_memory_by_cell()
            self.rows = list(vars(self).pop("_table").rows())
            return self.rows

    def _require_memory_by_cell(self) -> None:
        """Refuse to make a Python object of each cell if they cannot fit."""
        what = f"processing {self.row_count:,} rows of {len(self.columns):,} columns row by row"
        require_memory(BYTES_PER_CELL * self.row_count * len(self.columns), what)

    @property
    def row_count(self) -> int:
        return len(self.lines if stored_table(self) else self.rows)

    @property
    def lines(self) -> Array:
        """The line number of each row."""
        table = stored_table(self)
        return table.lines if table else np.array([line for line, _ in self.rows], np.int64)

    def head(self, count: int) -> list[Row]:
        """Return the first rows."""
        table = stored_table(self)
        return list(table.rows(count)) if table else self.rows[:count]

    def cells(self, column: str) -> Cells:
        """Return a column's cells. Those of a column that the table lacks are all None."""
        table = stored_table(self)
        return table.cells(column) if table else Cells([row.get(column) for _, row in self.rows])

    @property
    def warnings(self) -> list[str]:
        """The notes that are warnings, including those of the doubts."""
        return [note for note in self.notes if note.startswith(WARNING)]

    def warn(self, problem: str | None) -> None:
        """Add a warning, if there is a problem. Unlike a Question, it does not stop a site that runs unattended."""
        # A file is read once for each model that is asked.
        if problem and WARNING + problem not in self.notes:
            self.notes.append(with_text(problem, WARNING + problem))

    def doubt(self, question: Question, problem: str, stops: bool = False) -> None:
        """Record an open question. `stops` says that the rows have no safe reading without its answer."""
        if all(doubt.problem != problem for doubt in self.doubts):
            self.doubts.append(Doubt(question, problem, stops))
        self.warn(problem)

    def are_values_confirmed(self, name: str) -> bool:
        """Return whether the user has answered that the values of this column of the workload are right."""
        key = values_key(name)
        if (answer := self.answers.get(key)) is None:
            return False
        if answer not in (RIGHT, WRONG):
            raise FederatedError(f'the answer to {key} must be {RIGHT} or {WRONG}, but is "{answer}"')
        self.found[key] = ""
        return answer == RIGHT

    def doubt_values(self, name: str, signs: Sequence[str], count: int, only_warns: bool = False) -> None:
        """Record the signs, if any, that the `count` values of a column mean something else than in the workload."""
        if self.are_values_confirmed(name) or not signs:
            return
        if count < MIN_DOUBTED_VALUES or only_warns:
            for sign in signs:
                self.warn(sign)
            return
        problem = " Also, ".join(signs)
        question = Question(values_key(name), f"Check {name}: {problem} Are its values right?", [RIGHT, WRONG])
        self.doubt(question, f"{problem} If the values are right, add {confirming_option(name)}.", stops=True)

    def find(self, key: str, *names: str) -> str | None:
        """Return the column for `key`: the one that its answer names, or else one named `key` or one of `names`."""
        column = self.answered(key) if key in self.answers else self.named(key, [key, *names])
        if column is not None:
            self.found[key] = column
        return column

    def need(self, key: str, what: str, *names: str) -> str:
        column = self.find(key, *names)
        if column is None:
            raise self.which_column(key, what)
        return column

    def refuse_unused_answers(self, keys: Collection[str] | None = None) -> None:
        """Raise if an answer, or one of those with these keys, belongs to no question. It is most likely mistyped."""
        for key in (one for one in self.answers if keys is None or one in keys):
            if key in self.refusals:
                raise FederatedError(self.refusals[key])
            if key.startswith(MAP) and key not in self.found:
                raise FederatedError(
                    f'--map refers to "{key.removeprefix(MAP)}", which is not a column that the workload uses'
                )
            if key not in self.found and key not in FILE_ANSWERS:
                valid = [*(key for key in self.found if not key.startswith((*PREFIXES, FILTER))), *FILE_ANSWERS]
                raise FederatedError(f'--answer "{key}" does not apply to this file; valid keys: {", ".join(valid)}')

    def name_columns(self, names: Sequence[str]) -> None:
        """Name the columns of a file that has no header."""
        self.codes = {new: self.codes[old] for old, new in zip(self.columns, names, strict=True) if old in self.codes}
        self.columns, self.has_header = list(names), True
        if table := stored_table(self):
            store_table(self, table.renamed(names))
        else:
            self.rows = [Row(line, dict(zip(names, values.values(), strict=True))) for line, values in self.rows]
        self.rejected = [
            (Row(line, dict(zip(names, values.values(), strict=True))), reason)
            for (line, values), reason in self.rejected
        ]

    def which_column(self, key: str, what: str) -> Question:
        first = next((values for _, values in self.head(1)), {})
        sample = short_list([f"{column}: {text_of_cell(first.get(column))[:40]}" for column in self.columns], "; ")
        prefix = "" if self.has_header else "The file has no header. "
        text = f"{prefix}Which column has {what}? The first row is: {sample}.{self.separator_hint(what)}"
        return Question(key, text, self.columns)

    def separator_hint(self, name: str) -> str:
        """Return advice if a wanted name is a word of the only column's name. Spaces are never assumed to separate."""
        words = self.columns[0].casefold().split() if len(self.columns) == 1 else []
        is_spaced = len(words) > 1 and name.casefold().partition(" ")[0] in words
        return " If spaces separate the columns, add --answer separator=space." if is_spaced else ""

    def answered(self, key: str) -> str:
        answer = self.answers[key]
        column = answer if answer in self.columns else self.named(key, [answer])
        if column is None:
            raise FederatedError(f'there is no column "{answer}"; the columns are {short_list(self.columns)}')
        return column

    def named(self, key: str, names: Iterable[str]) -> str | None:
        """Return the column that matches the earliest of these names, or None."""
        for name in names:
            matches = self.matches(name)
            if len(matches) > 1:
                raise Question(key, f'Several columns could be "{name}". Which one is it?', matches)
            if matches:
                return matches[0]
        return None

    def matches(self, name: str) -> list[str]:
        """Return the closest columns: by exact name, or else by another spelling, or else ignoring a symbol like %."""
        titles = {column: self.renamed.get(column, column) for column in self.columns}
        if exact := [column for column, title in titles.items() if title == name]:
            return exact
        plain, signs = plain_name(name), signs_of(name)
        similar = {column: signs_of(title) for column, title in titles.items() if plain_name(title) == plain}
        alike = [column for column, own in similar.items() if own == signs]
        return alike or [column for column, own in similar.items() if not own or not signs]


def store_table(sheet: Sheet, table: ArrowTable) -> None:
    """Replace the rows of a sheet by columns."""
    vars(sheet).pop("rows", None)
    vars(sheet)["_table"] = table


def stored_table(sheet: Sheet) -> ArrowTable | None:
    """Return the columns of a sheet, unless it has rows instead. The recipe of a user sees only rows."""
    return None if "rows" in vars(sheet) else vars(sheet).get("_table")
