"""Holds what a step has found out about a sheet. The step returns it, and leaves the sheet as it is."""

from __future__ import annotations

from dataclasses import dataclass, field

from .._util.notes import WARNING, with_text
from .sheet import FILTER, Doubt, Question, Sheet


@dataclass
class Findings:
    """Has the additions to the fields of `Sheet` with the same names."""

    found: dict[str, str] = field(default_factory=dict)
    layout: dict[str, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    doubts: list[Doubt] = field(default_factory=list)

    def __add__(self, later: Findings) -> Findings:
        notes, doubts = self.notes + later.notes, self.doubts + later.doubts
        return Findings(self.found | later.found, self.layout | later.layout, notes, doubts)

    def use(self, *columns: str) -> None:
        """Count columns as used, although the model does not see them."""
        self.found.update({f"{FILTER}{column}": column for column in columns})

    def warn(self, *problems: str | None) -> None:
        self.notes += [with_text(problem, WARNING + problem) for problem in problems if problem]

    def doubt(self, question: Question, problem: str, stops: bool = False) -> None:
        """Add an open question. `stops` says that the rows have no safe reading without its answer."""
        self.doubts.append(Doubt(question, problem, stops))
        self.warn(problem)

    def record_in(self, sheet: Sheet) -> None:
        """Add the findings to a sheet. One that is read again does not get the same warning or doubt twice."""
        sheet.found.update(self.found)
        sheet.layout.update(self.layout)
        for note in self.notes:
            if not (note.startswith(WARNING) and note in sheet.notes):
                sheet.notes.append(note)
        for doubt in self.doubts:
            if all(doubt.problem != earlier.problem for earlier in sheet.doubts):
                sheet.doubts.append(doubt)
