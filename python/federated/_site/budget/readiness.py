"""Tells a site that has opted into record-level privacy if its data would keep it out of such sessions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..._read.conversations.units import EACH_ROW
from ..gate import Gate
from ..site import Site
from ..status import Readiness, read_status


def has_opted_in(gate: Gate) -> bool:
    """Return whether the site expects sessions with record-level privacy. Most others would merely accept one."""
    return gate.settings.is_always_noisy or bool(gate.dp_sgd_unit and "record_epsilon" in gate.rules)


def last_found(site: Site) -> list[Readiness]:
    """Return the readiness of each member that trains, as of its last reading."""
    return [found for member in site.members.active() if (found := read_status(member.folder).readiness)]


def is_unable(found: Sequence[Readiness]) -> bool:
    """Return whether no member could train in any session with record-level privacy."""
    return bool(found) and all(one.problem for one in found)


def warnings(site: Site, found: Sequence[Readiness]) -> Iterator[str]:
    """Describe the sessions that the site or its tenants would miss, the most general ones first."""
    problems = [one.problem for one in found if one.problem]
    if problems:
        yield (
            f"Warning: {subject(site, len(problems), len(found))} cannot train in sessions with dp_mode record:"
            f" {problems[0].rstrip('.')}. After a correction, restart with fed join --resume {site.name}."
        )
    if count := sum(one.lacks_conversations for one in found):
        yield (
            f"Warning: {subject(site, count, len(found))} cannot train in sessions with dp_unit conversation, because"
            " it is not settled which rows form a conversation. Name their column with fed join --resume"
            f" {site.name} --answer conversation=COLUMN. {EACH_ROW}"
        )


def subject(site: Site, count: int, total: int) -> str:
    return f"{count:,} of {total:,} tenants" if site.settings.tenants else site.name
