"""Compares a proposal with the stored consent, and stops a command that may not accept the changes."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from ..._read.conversations.units import UNIT
from ..._read.formats.decoding import sample_line
from ..._read.sheet import GROUP
from ..._util.text import one_line
from .. import encoding, new_rows, runner, service
from ..consent import local_training, units
from ..consent.changes import sharing_changes, source_changes, workload_change
from ..gate import not_agreed
from ..settings import Settings
from ..site import Site
from ..status import State
from .proposal import Proposal
from .request import Approver, Request

OR_WITH_INVITATION = (
    ", or use the invitation in a terminal without --yes, or with --accept-changes; the code is still valid"
)


@dataclass(frozen=True)
class Change:
    """Describes a difference from the stored consent. The journal keeps the text, so it must not quote the data."""

    text: str
    # --yes does not accept it, because it would be hard to undo.
    needs_deliberation: bool = False
    # The options that cause it. They are not saved without a consent, so the next command must repeat them.
    options: Sequence[str] = ()
    is_of_workload: bool = False
    # A line that helps to judge it, and may quote the data.
    evidence: str | None = None


def changes_of_terms(
    stored: Settings | None, terms: Settings, workload: Mapping[str, Any] | None, request: Request
) -> list[Change]:
    """Return the changes that are known before any data are read."""
    if stored is None:
        return []
    changes = [Change(text, needs_deliberation=True) for text in stored.pending_changes]
    # An invitation asks for consent to everything, so it needs to point out only what --yes does not cover.
    if request.is_invited:
        return changes
    # Without a screen, the text goes into an error and into the status.
    limit = 3 if request.approver is Approver.NOBODY else None
    if workload and (text := workload_change(stored, workload, limit)):
        changes.append(Change(text, is_of_workload=True))
    return changes + [Change(text) for text in (*source_changes(stored, terms), *sharing_changes(stored, terms))]


@dataclass(frozen=True)
class Review:
    """Adds the changes that only the data show to those of the terms."""

    proposal: Proposal
    # The terms before any question was answered.
    requested: Settings
    of_terms: Sequence[Change]

    @property
    def changes(self) -> list[Change]:
        return [*self.of_terms, *self.of_data]

    @property
    def needs_screen(self) -> bool:
        request = self.proposal.request
        return request.is_invited or request.is_dry_run or bool(self.changes)

    @cached_property
    def of_data(self) -> list[Change]:
        stored, request = self.proposal.stored, self.proposal.request
        if stored is None:
            return []
        changes = list(self.of_split(stored))
        if request.is_invited:
            return changes
        if (self.proposal.terms.layout or {}).get(UNIT) != (stored.layout or {}).get(UNIT):
            changes.append(Change("record-level privacy would protect its conversations instead of single rows"))
        changes += map(Change, self.proposal.data.changes)
        if request.seeks_changes and not request.is_dry_run and self.losses:
            changes.append(Change("its new rows lose more than the rows that you agreed to"))
        # Any consent screen lists these contents, so the owner has to hear of them whenever there is one.
        if (self.of_terms or changes or request.seeks_changes) and (withheld := not_agreed(self.proposal.terms)):
            changes.append(Change(f"it would also send {', '.join(withheld)}"))
        return changes

    def of_split(self, stored: Settings) -> Iterator[Change]:
        """Yield the changes that can move rows between the training and held-out sets."""
        terms, data, request = self.proposal.terms, self.proposal.data, self.proposal.request
        # An invitation for another file starts without the stored answers.
        is_comparable = not request.is_invited or stored.file == terms.file
        if is_comparable and (text := encoding.encoding_change(data, stored)):
            sample = sample_line(data.largest.reading.sheet)
            options = "--answer", f"encoding={terms.answers.get('encoding', '')}"
            evidence = f"With that encoding, {sample}." if sample else None
            yield Change(text, needs_deliberation=True, options=options, evidence=evidence)
        if self.proposal.has_new_split:
            key = f'the column "{column}"' if (column := self.proposal.group_column) else "row"
            text = (
                f"its data would be split by {key}, and it will not evaluate the versions that were trained before, or"
                " that descend from them"
            )
            given = ("--group", request.answers[GROUP]) if GROUP in request.answers else ()
            yield Change(one_line(text), needs_deliberation=True, options=given)

    @cached_property
    def losses(self) -> list[str]:
        """The alerts about new rows. They do not stop a site."""
        members = self.proposal.data.members.values()
        return [line for one in members for line in new_rows.judge(one.member.folder, one.reading)[0].alerts]

    def remarks(self) -> Iterator[str]:
        """Yield what the owner of a site that resumes should know besides the changes."""
        request, terms, name = self.proposal.request, self.proposal.terms, self.proposal.data.site.name
        if request.is_invited:
            return
        if request.seeks_changes:
            yield from new_rows.shortened(self.losses)
        if units.offered_key(terms, self.proposal.data.largest.reading) and "conversation" not in request.answers:
            yield units.offer(name)
        if self.needs_screen:
            return
        if request.options.get("--compare") is not None or request.options.get("--use"):
            yield from local_training.describe(terms)


def require_approver(changes: Sequence[Change], site: Site, stored: Settings | None, request: Request) -> None:
    """Stop a command that may not accept all of these changes to the unsaved `site`."""
    if stored is None or request.approver.is_deliberate:
        return
    if not any(change.needs_deliberation or request.approver is Approver.NOBODY for change in changes):
        return
    other_way = OR_WITH_INVITATION if request.is_invited else ""
    if stored.pending_changes:
        raise runner.NeedsOwner(waiting_notice(Site(site.folder, stored)) + other_way)
    reason = ", and ".join(change.text for change in changes)
    options = [word for change in changes for word in change.options]
    if request.is_invited:
        # The invitation may be for a new workload of the same name, which --resume refuses.
        file = [] if site.settings.file == stored.file else [site.settings.file]
        raise runner.NeedsOwner(f"{runner.NeedsConsent(site, reason, *file, *options)}{other_way}")
    # A change that only this command's options bring is not the state of the saved site.
    is_same_source = (site.settings.file, site.settings.tenants) == (stored.file, stored.tenants)
    is_stored_site = is_same_source and not options and not sharing_changes(stored, site.settings)
    if is_stored_site and site.status.state is not State.LEFT:
        workload_changed = any(change.is_of_workload for change in changes)
        with contextlib.suppress(OSError):
            site.update_status(state=State.NEEDS_CONSENT, reason=reason, workload_changed=workload_changed)
    raise runner.NeedsConsent(site, reason, *options)


def waiting_notice(site: Site) -> str:
    """Say why a site with pending changes does not start, and how to agree to them."""
    command = f"fed join --resume {site.name}"
    background = " --background" if service.unit_of(site).exists() else ""
    return (
        f'{site.name} needs new consent for "{one_line(site.settings.workload)}":'
        f" {', and '.join(site.settings.pending_changes)}. Preview that with {command} --dry-run, and agree with"
        f" {command} --accept-changes{background}"
    )
