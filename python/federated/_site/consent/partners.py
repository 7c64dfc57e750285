"""Describes a workload's purpose, end date and partners, and tells the coordinator what a site has agreed to.

The coordinator enforces the agreement, because only it decides who gets a model.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Any, Self

from ..._client.connections.coordinator import Coordinator
from ..._util.text import shell_words, short_list
from .forms import screen_line

MAX_LISTED = 20


@dataclass(frozen=True)
class Partner:
    name: str
    # "site", "group" or "creator".
    kind: str
    # "joined", "invited" or "inactive".
    status: str
    # The sites that must still agree to it.
    awaited: Sequence[str]

    def __str__(self) -> str:
        remarks = ["with its tenants or devices"] if self.kind == "group" else []
        if self.awaited:
            remarks.append(f"waits for {short_list(self.awaited, ' and ', limit=3)}")
        elif self.status != "joined":
            remarks.append(self.status)
        return f"{self.name} ({', '.join(remarks)})" if remarks else self.name


@dataclass(frozen=True)
class Agreement:
    """Holds the limits of one site's consent."""

    purpose: str | None
    ends_on: str | None
    any_partner: bool = False
    trains_alone: bool = False
    # False if the workload has another purpose or a later end date by now.
    is_current: bool = True


@dataclass(frozen=True)
class WorkloadTerms:
    """Holds the result of federated_partners()."""

    owner: str
    purpose: str | None
    ends_on: str | None
    partners: Sequence[Partner]
    # The site that reads these terms, or None for the owner.
    site: str | None
    # None if the site has never limited its consent.
    agreement: Agreement | None
    # The sites that have yet to agree to the present purpose and end date. Only the owner is told.
    needs_consent: Sequence[str]

    @classmethod
    def parse(cls, document: Mapping[str, Any]) -> Self:
        partners = [Partner(one["name"], one["kind"], one["status"], one["awaited"]) for one in document["partners"]]
        agreed = document["agreement"]
        agreement = agreed and Agreement(*(agreed[name] for name in Agreement.__dataclass_fields__))
        stated = document["owner"], document["purpose"], document["ends_on"]
        return cls(*stated, partners, document["site"], agreement, document.get("needs_consent") or ())

    @classmethod
    def fetch(cls, coordinator: Coordinator, workload_id: int) -> Self:
        return cls.parse(coordinator.call("partners", workload_id=workload_id))

    @property
    def others(self) -> list[Partner]:
        return [one for one in self.partners if one.name != self.site]

    @property
    def awaited(self) -> Sequence[str]:
        """Return the sites that must still agree to the one that reads these terms."""
        return next((one.awaited for one in self.partners if one.name == self.site), ())

    @property
    def covers_new_sessions(self) -> bool:
        """Return whether the coordinator may invite the site that reads these terms to its next session."""
        last_days = filter(None, (self.ends_on, last_agreed_day(self)))
        has_ended = any(date.fromisoformat(day) < datetime.now(UTC).date() for day in last_days)
        return not self.awaited and not has_ended and (self.agreement is None or self.agreement.is_current)

    def purpose_line(self) -> str:
        purpose = f'"{self.purpose}"' if self.purpose else "not stated"
        return screen_line(f"Purpose: {purpose}. End date: {self.ends_on or 'none'}.")

    def partners_line(self) -> str:
        line = f"Partners: {short_list(list(map(str, self.others)), limit=MAX_LISTED) or 'none yet'}."
        if self.site is None:
            return screen_line(line)
        if self.agreement is None or self.agreement.any_partner:
            return screen_line(f"{line} Your consent covers any new one.")
        return screen_line(f"{line} Once you have trained, a new one needs your agreement.")

    def lines(self) -> Iterator[str]:
        yield from (self.purpose_line(), self.partners_line())
        if self.awaited:
            yield screen_line(f"You get no model and no task until these sites agree: {short_list(self.awaited)}.")

    def alone_line(self) -> str:
        may = "may" if self.agreement is None or self.agreement.trains_alone else "may not"
        return f"A session {may} select your site without the others."

    def questions(self, command: Sequence[str]) -> Iterator[str]:
        """Yield what the site has yet to decide. `command` is fed partners with the arguments that name the site."""
        if self.agreement and not self.agreement.is_current:
            before = f'"{self.agreement.purpose}"' if self.agreement.purpose else "no stated purpose"
            yield screen_line(
                f"The purpose or the end date has changed. You agreed to {before}, until"
                f" {self.agreement.ends_on or 'you leave'}. To take part in new sessions, run"
                f" {shell_words(*command, '--accept-changes')}"
            )
        for partner in self.others:
            if self.site in partner.awaited:
                yield screen_line(
                    f"A new partner, {partner.name}, would get the model that has your updates. To agree, run"
                    f" {shell_words(*command, '--agree', partner.name)}"
                )


def last_agreed_day(terms: WorkloadTerms | None) -> str | None:
    """Return the day on which a consent ends. The workload's own end date is no promise, as its owner can move it."""
    return terms.agreement.ends_on if terms and terms.agreement else None


def consent_request(sites: Sequence[str]) -> str:
    """Tell the owner which sites have yet to agree to a new purpose or end date."""
    return (
        "These sites stay out of new sessions until they agree to the purpose and the end date:"
        f" {short_list(sites, limit=MAX_LISTED)}. Ask each to run fed partners ISLAND."
    )


def agree(coordinator: Coordinator, workload_id: int, agreement: Agreement) -> WorkloadTerms:
    document = coordinator.call(
        "agree_to_terms",
        workload_id=workload_id,
        purpose=agreement.purpose,
        ends_on=agreement.ends_on,
        any_partner=agreement.any_partner,
        trains_alone=agreement.trains_alone,
    )
    return WorkloadTerms.parse(document)
