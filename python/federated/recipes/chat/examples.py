"""Takes a site's rows through the steps that make a chat model's examples: read, identify, fit, split and protect."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..._bases.loss_mask import Unlearnable
from ..._protect.detectors.site_patterns import slow_rows
from ..._read import Sheet
from ..._read.conversations import missing_ids
from ..._read.conversations.messages import learned, with_system
from ..._read.example import Example, Report
from ..._read.findings import Findings
from ..._read.sheet import ALSO_TRAINED
from ..._read.split import Examples, RowSources
from ..protocol import RecipeProtocol
from .encoding import TooLong
from .redaction.redactor import Redactor
from .report import system_notes

# The examples of a file before the split, by their lines.
type Rows = Mapping[int, Example]

# The length of a conversation is checked after this many answers, and again whenever their number has doubled.
FIRST_ANSWERS = 16


class ExampleMaker(ABC):
    """Holds the order of the steps, and those that are the same for conversations and for a declared task."""

    def __init__(self, recipe: RecipeProtocol, redactor: Redactor) -> None:
        self.recipe, self.context = recipe, recipe.site_context
        self.redactor, self.encoding = redactor, redactor.encoding

    def from_rows(self, sheet: Sheet) -> Examples:
        """Take the rows through all steps. Those after the reading return their findings, which are recorded here."""
        rows, reading = self.read(sheet)
        rows, sources, findings = self.identify(sheet, rows, self.recipe.group_column(sheet))
        findings.record_in(sheet)
        rows, grouping = self.with_privacy_units(rows, sources)
        fitted, fitting = self.fit(sheet, rows)
        fitting.findings.record_in(sheet)
        rows = {line: rows[line] for line in fitted}
        split = self.hold_out(sheet, rows, fitted, reading.left_out | grouping.left_out | fitting.left_out)
        data, protection = self.redactor.protect(sheet, replace(split, sources=sources))
        protection.findings.record_in(sheet)
        data, findings = self.without_trained_conversations(data)
        used = {line: one for line, one in rows.items() if line not in data.left_out}
        findings.warn(*self.warnings(sheet, used, [one.line for one in split.held_out]))
        findings.record_in(sheet)
        system = system_notes(rows.values()) if self.context.system else ()
        return replace(data, notes=[*fitting.notes, *system, *protection.notes])

    @abstractmethod
    def read(self, sheet: Sheet) -> tuple[Rows, Report]:
        """Return an example for each usable row."""

    @abstractmethod
    def identify(self, sheet: Sheet, rows: Rows, group: str | None) -> tuple[Rows, RowSources, Findings]:
        """Give the rows their keys and persons, and find their conversations."""

    def with_privacy_units(self, rows: Rows, sources: RowSources) -> tuple[Rows, Report]:
        """Mark the rows that record-level privacy protects together. One without its ID could belong to any unit."""
        units = sources.conversations if self.recipe.privacy and not self.recipe.protects_persons else {}
        left_out = {line: missing_ids.REASON for line, unit in units.items() if unit == ""}
        marked = {line: replace(rows[line], conversation=unit) for line, unit in units.items() if unit != ""}
        return marked if units else rows, Report(left_out)

    def fit(self, sheet: Sheet, rows: Rows) -> tuple[Rows, Report]:
        """Return the rows as the base can learn them, with the site's system message."""
        self.encoding.cache.clear()
        contents = ((line, [example.messages, dict(example.cells)]) for line, example in rows.items())
        fitted, left_out, remarks = {}, slow_rows(self.context.mask_patterns, contents), Counter[str]()
        for line, example in rows.items():
            if line in left_out:
                continue
            try:
                messages, changes = self.fitted(with_system(example.messages, self.context.system))
            except Unlearnable as reason:
                left_out[line] = str(reason)
                continue
            fitted[line] = example if messages is example.messages else replace(example, messages=messages)
            remarks.update(changes)
        return fitted, replace(self.describe(sheet, fitted, remarks), left_out=left_out)

    def hold_out(self, sheet: Sheet, rows: Rows, fitted: Rows, left_out: Mapping[int, str]) -> Examples:
        # The oldest workloads hash the messages themselves, as they were before they were fitted to the base.
        data = self.recipe.hold_out(sheet, rows, left_out)
        trained, held_out = ([fitted[one.line] for one in side] for side in (data.trained, data.held_out))
        return replace(data, trained=trained, held_out=held_out)

    def without_trained_conversations(self, data: Examples) -> tuple[Examples, Findings]:
        """Leave out the held-out rows of a trained conversation. Training on them would widen what a site learns."""
        findings = Findings()
        if self.recipe.protects_persons:
            return data, findings
        keys = data.sources.conversations
        seen = {key for one in data.trained if (key := keys.get(one.line))}
        dropped = {one.line: ALSO_TRAINED for one in data.held_out if keys.get(one.line) in seen}
        if not dropped:
            return data, findings
        kept = [index for index, one in enumerate(data.held_out) if one.line not in dropped]
        # A session that chooses record-level privacy evaluates no chat model.
        if not kept and (not self.recipe.privacy or self.recipe.spec.privacy):
            findings.warn(
                "every held-out row belongs to a conversation that is also trained on, so this site's figures are too"
                " good. To hold out whole conversations, name their column with --group COLUMN."
            )
            return data, findings
        sides = data.held_out, data.held_out_groups, data.held_out_lines
        held_out, groups, lines = (side and [side[index] for index in kept] for side in sides)
        left_out = dict(sorted({**data.left_out, **dropped}.items()))
        data = replace(data, held_out=held_out, held_out_groups=groups, held_out_lines=lines, left_out=left_out)
        return data, findings

    @abstractmethod
    def describe(self, sheet: Sheet, rows: Rows, remarks: Counter[str]) -> Report:
        """Describe the fitted rows for the consent screen."""

    @abstractmethod
    def warnings(self, sheet: Sheet, rows: Rows, held_lines: Sequence[int]) -> Iterable[str | None]:
        """Yield a warning for rows that may teach something else than the site expects."""

    @abstractmethod
    def fitted(self, messages: list[Any]) -> tuple[list[Any], list[str]]:
        """Return as much of a conversation as the base can learn, and the remarks on what it has lost."""

    def encoding_problem(self, messages: list[Any]) -> Unlearnable | None:
        """Explain why the base cannot learn a conversation, either as it is or with its surrogates."""
        # Each answer has a prompt of its own, so encoding all of a long conversation would take quadratic time.
        ends, count = learned(messages), FIRST_ANSWERS
        while count < len(ends):
            reason = self.encoding.length_problem(messages[: ends[count - 1] + 1])
            if isinstance(reason, TooLong):
                return TooLong(reason.length, reason.limit, is_partial=True)
            if reason:
                return reason
            count *= 2
        if (reason := self.encoding.length_problem(messages)) or not self.context.masks:
            return reason
        return self.encoding.length_problem(self.redactor.stored(Example.of(messages)).messages)
