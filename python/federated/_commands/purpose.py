"""--purpose and --until: the terms that a workload's owner states to its sites."""

from __future__ import annotations

import argparse
from datetime import UTC, date, datetime
from typing import TYPE_CHECKING

from .._util.text import one_line
from .options import Parser

if TYPE_CHECKING:
    from .._client.connections.coordinator import Coordinator

# federated.check_purpose() has the same limit.
MAX_LENGTH = 300
NONE = "none"


def add_options(parser: Parser) -> None:
    add = parser.add_argument
    add("--purpose", metavar="TEXT", type=purpose, help="what the model is for; sites consent to this purpose only")
    add("--until", metavar="DATE", type=last_day, help="the last day of training (UTC), as YYYY-MM-DD, or none")


def purpose(text: str) -> str:
    if not 1 <= len(text.strip()) <= MAX_LENGTH or one_line(text) != text:
        raise argparse.ArgumentTypeError(f"must be one line of 1 to {MAX_LENGTH} characters")
    return text.strip()


def last_day(text: str) -> str:
    if text == NONE:
        return text
    try:
        day = date.fromisoformat(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f'must be a date such as 2030-12-31, or none, but is "{text}"') from None
    if day < datetime.now(UTC).date():
        raise argparse.ArgumentTypeError(f'must not be in the past, but is "{text}"')
    return day.isoformat()


def apply(coordinator: Coordinator, workload_id: int, args: argparse.Namespace) -> list[str] | None:
    """Store the options that were given. Return the sites that must agree to them, or None without such options."""
    if args.purpose is None and args.until is None:
        return None
    stated = coordinator.call("partners", workload_id=workload_id)
    ends_on = None if args.until == NONE else args.until or stated["ends_on"]
    terms = {"purpose": args.purpose or stated["purpose"], "ends_on": ends_on}
    return list(coordinator.call("set_purpose", workload_id=workload_id, **terms)["needs_consent"])
