"""Treats doubts about a simulation's data as fed join does at a real site."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping

from ..._read.sheet import Doubt
from ...errors import FederatedError


def raise_open_doubt(doubts: Iterable[Doubt], answers: Mapping[str, str]) -> None:
    """Raise the next question for a user at a terminal, or else an error for a doubt that has no safe answer."""
    for doubt in doubts:
        if sys.stdin.isatty() and doubt.choices and doubt.key not in answers:
            raise doubt
        if doubt.stops:
            raise FederatedError(doubt.problem)
