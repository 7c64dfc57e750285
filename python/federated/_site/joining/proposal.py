"""Reads a site's data under its terms, and derives the settings that a consent would store. It saves no consent."""

from __future__ import annotations

import copy
import secrets
import time
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING

from ..._read.conversations.decisions import decisions_in
from ..._read.sheet import GROUP, MAP
from ...errors import FederatedError
from .. import dataset, encoding, runner
from ..consent import gaps
from ..consent.local_training import is_long_comparison
from ..consent.sent import metric_names
from ..data import SiteData
from ..deadline import round_seconds
from ..gate import Gate
from ..members import Member
from ..settings import Settings
from ..site import Site
from ..tenants.data import data_of
from .request import Request

if TYPE_CHECKING:
    from ..consent.dry_run import DryRun


@dataclass(frozen=True)
class Proposal:
    """Holds terms and the data that were read under them. Only a consent screen needs the costly properties."""

    request: Request
    # The settings of the last consent, or None if the site joins for the first time.
    stored: Settings | None
    terms: Settings
    data: SiteData
    # The one tenant that comes back. Its consent leaves the site's settings as they are.
    tenant: Member | None = None

    @property
    def group_column(self) -> str | None:
        return self.data.largest.reading.sheet.found.get(GROUP) or None

    @cached_property
    def has_new_split(self) -> bool:
        """Return whether the stored answer would group the rows by another column. Without one, the recipe chooses."""
        if self.stored is None or self.stored.answers.get(GROUP) == self.terms.answers.get(GROUP):
            return False
        before = copy.copy(self.data.largest.reading.sheet)
        before.answers, before.found, before.notes = self.stored.answers, {}, []
        try:
            return self.data.largest.recipe.group_column(before) != self.group_column
        except FederatedError:
            # The file no longer has that column.
            return True

    @cached_property
    def trial(self) -> DryRun:
        """The measurements of a few training steps."""
        return self.data.dry_run()

    @cached_property
    def gate(self) -> Gate:
        """The gate whose table the screen shows and the consent stores."""
        metrics = metric_names(self.trial)
        if self.tenant:
            return Gate(self.terms, metrics=metrics)
        settings = self.with_baseline(self.trial.seconds, self.trial.first_seconds, self.trial.seconds_a_test_row)
        if self.has_new_split:
            settings = replace(settings, split_changed_at=time.time())
        return Gate(settings, is_proposal=True, metrics=metrics)

    @cached_property
    def site(self) -> Site:
        """The unsaved site as it is once the owner has agreed."""
        if self.tenant:
            return self.data.site
        consent = replace(
            self.gate.as_agreed(),
            compare=self.terms.compare and not self.skips_comparison,
            consent=secrets.token_hex(8),
        )
        return Site(self.data.site.folder, consent)

    @property
    def skips_comparison(self) -> bool:
        """Return whether a new chat site goes without a long comparison that it has not asked for."""
        is_open = self.stored is None and self.request.options.get("--compare") is None
        return is_open and self.terms.spec.descriptor.generates_text and is_long_comparison(self.trial.seconds)

    def with_baseline(self, round_time: float, startup_time: float, test_row_time: float) -> Settings:
        """Return the terms with this reading as the one that later ones are compared with."""
        reading = self.data.largest.reading
        return replace(
            self.data.site.settings,
            summary=self.data.summary(round_time, test_row_time),
            columns=reading.columns,
            missing=reading.missing,
            connection=dataset.query_connection(reading.file),
            startup_seconds=dataset.startup_of(startup_time),
            timed_samples=self.data.samples,
            seconds_a_test_row=test_row_time,
        )

    def with_scaled_baseline(self) -> Settings:
        """Take a new baseline without a trial, by scaling the stored times to the present number of examples."""
        assert self.stored is not None
        growth, old = self.data.growth, self.stored
        return self.with_baseline(round_seconds(old, growth), old.startup_seconds * growth, old.seconds_a_test_row)


def propose(site: Site, stored: Settings | None, request: Request) -> Proposal:
    """Read the data under the site's unsaved terms. This raises a `Question` or `InDoubt` if they need an answer."""
    data = data_of(site)
    if request.is_dry_run:
        # Reading other data would drop the cached results for the present ones.
        data.recipe.cache_file = None
    data.read()
    refuse_obsolete_split(data, request)
    refuse_unused_answers(data, request)
    encoding.refuse_undecodable(data)
    if request.options.get("--dataset"):
        gaps.refuse_second_name(site, data.largest.reading)
    terms = replace(site.settings, is_encoding_unchecked=False)
    if not data.recipe.has_example_losses or terms.validate_only:
        terms = without_local_training(terms, request)
    data.adopt(data.with_layout(terms))
    return Proposal(request, stored, terms, data)


def refuse_obsolete_split(data: SiteData, request: Request) -> None:
    """Close a site whose custom recipe turns out to read conversations. The stored decisions tell fed status so."""
    if data.site.settings.has_obsolete_split and (decisions := decisions_in(data.largest.reading.sheet.layout)):
        folder = data.site.folder
        closed = Site(folder, replace(Site(folder).settings, decisions=decisions))
        if not request.is_dry_run:
            closed.save()
        raise runner.Closed(closed)


def refuse_unused_answers(data: SiteData, request: Request) -> None:
    """Refuse an answer of this command that fits the rows of no member. Stored ones may be about an earlier file."""
    sheet = data.largest.reading.sheet
    for other in data.members.values():
        sheet.refusals = {key: why for key, why in sheet.refusals.items() if key in other.reading.sheet.refusals}
    # A custom recipe need not ask the sheet for its answers.
    if not data.site.settings.spec.is_custom or any(key == GROUP or key.startswith(MAP) for key in request.answers):
        sheet.refuse_unused_answers(request.answers)


def without_local_training(terms: Settings, request: Request) -> Settings:
    if request.options.get("--compare") or request.options.get("--use") == "tuned":
        raise FederatedError(
            "the recipe does not define example_losses(), so it does not support --compare yes or --use tuned"
        )
    return replace(terms, compare=False, use="joint")
