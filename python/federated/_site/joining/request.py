"""Holds the options of one `fed join`, and says who may agree to its result."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import Any

from ..._read import Question
from ..consent.partners import WorkloadTerms


class Approver(Enum):
    """Identifies who consents. Only the owner also answers questions: no option does that on the owner's behalf."""

    # There is neither a terminal nor an option that consents.
    NOBODY = auto()
    YES = auto()
    ACCEPT_CHANGES = auto()
    # The owner is at a terminal.
    OWNER = auto()
    # A dry run shows every change, and agrees to none.
    DRY_RUN = auto()

    @property
    def is_deliberate(self) -> bool:
        """Return whether the owner sees or means to accept a change. --yes does not count: restart scripts have it."""
        return self not in (Approver.NOBODY, Approver.YES)


@dataclass(frozen=True)
class Request:
    """Holds the options of `fed join`, and the functions that put questions to the owner."""

    # By the names in `settings.option()`. None leaves a setting as it is.
    options: Mapping[str, Any]
    answers: Mapping[str, str]
    approver: Approver
    # Adds the answer to a question, or raises an error if there is no terminal.
    settle: Callable[[Question, dict[str, str]], None]
    # Asks the owner for consent.
    confirm: Callable[[], bool]
    # The code of an invitation. A site that resumes has none.
    code: str | None = None
    recipe: str | None = None
    # The coordinator's new address.
    address: str | None = None
    ca: str | None = None
    background: bool = False
    # The site ends when no task is due.
    once: bool = False
    # The file to which a dry run writes the page for a data protection officer.
    report: Path | None = None
    # The purpose and the partners for the consent screen. None while the coordinator is unreachable.
    workload_terms: WorkloadTerms | None = None

    @property
    def is_invited(self) -> bool:
        return self.code is not None

    @property
    def is_dry_run(self) -> bool:
        return self.approver is Approver.DRY_RUN

    @property
    def has_owner(self) -> bool:
        return self.approver is Approver.OWNER

    @property
    def seeks_changes(self) -> bool:
        """Return whether the command is about changes, so that it also proposes those that can wait."""
        return self.approver in (Approver.ACCEPT_CHANGES, Approver.DRY_RUN) and not self.is_invited
