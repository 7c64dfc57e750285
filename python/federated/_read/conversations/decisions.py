"""Records what was inferred from all rows together, such as the scale of the ratings.

A site stores these decisions for each member. Under record-level privacy they replace the inference, so that a new
row changes only its own unit. A site that expects such sessions also falls back on them in its ordinary reading,
because a stop there would withhold all of its units. They are the entries of a layout whose keys have a prefix.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import replace

from ..sheet import Sheet

DECIDED = "decided:"
# The digest of the answers with which the decisions were made. Other answers can change what a column means.
BASIS = f"{DECIDED}answers"


def decisions_in(layout: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in layout.items() if key.startswith(DECIDED)}


def without_decisions(layout: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in layout.items() if not key.startswith(DECIDED)}


def completed(stored: Mapping[str, str], layout: Mapping[str, str]) -> dict[str, str]:
    """Return the stored decisions, with those that a reading has made for the first time."""
    return {**decisions_in(layout), **(stored if stored.get(BASIS) == layout.get(BASIS) else {})}


def with_decisions(sheet: Sheet, stored: Mapping[str, str], is_private: bool, expects_noise: bool) -> Sheet:
    """Return a view with the decisions that stand. Under record-level privacy they are also among its answers."""
    sheet.layout[BASIS] = hashlib.sha256(json.dumps(sorted(sheet.answers.items())).encode()).hexdigest()[:16]
    if stored.get(BASIS) != sheet.layout[BASIS]:
        return sheet
    if is_private:
        return replace(sheet, standing=stored, answers={**stored, **sheet.answers})
    return replace(sheet, standing=stored) if expects_noise else sheet


def standing_decision(sheet: Sheet, name: str) -> str | None:
    """Return the stored decision that settles a doubt, or None if the doubt needs an answer."""
    return sheet.standing.get(DECIDED + name)


def decide(sheet: Sheet, name: str, infer: Callable[[], str]) -> str:
    """Return the binding decision of this name, or else infer it. Record it in the sheet's layout."""
    key = DECIDED + name
    sheet.layout[key] = sheet.answers[key] if key in sheet.answers else infer()
    return sheet.layout[key]


def decide_whether(sheet: Sheet, name: str, inferred: bool) -> bool:
    return decide(sheet, name, lambda: "yes" if inferred else "no") == "yes"
