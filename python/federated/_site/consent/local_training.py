"""Describes the training that a site does for itself between sessions, and estimates its time."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ..._evaluate.training import MAX_TUNING_ROUNDS
from ..._util.notes import briefly
from ..._util.text import duration
from ..settings import Settings
from .forms import detail, summary

USUAL_ROUNDS = 10
LONG_COMPARISON_SECONDS = 3600


def local_rounds(tuning: int, session_rounds: int) -> int:
    """Count the rounds of tuning, of the twin that chooses their number, and of the three models that train alone."""
    return tuning + min(tuning + 1, MAX_TUNING_ROUNDS) + 3 * (session_rounds + tuning) * (session_rounds > 0)


def is_long_comparison(round_seconds: float) -> bool:
    return round(round_seconds) * local_rounds(MAX_TUNING_ROUNDS, USUAL_ROUNDS) > LONG_COMPARISON_SECONDS


def extra_time(settings: Settings, rounds: int) -> str:
    """Describe the time of local training as a range, because tuning goes on for as long as it helps."""
    fewest, most = (local_rounds(tuning, rounds if settings.compare else 0) for tuning in (1, MAX_TUNING_ROUNDS))
    if (seconds := settings.summary.get("seconds_a_round")) is None:
        return f"as long as {fewest} to {most} rounds"
    shortest, longest = (duration(count * max(1, seconds)) for count in (fewest, most))
    return shortest if shortest == longest else f"{shortest} to {longest.removeprefix('about ')}"


def describe(settings: Settings) -> Iterator[str]:
    """Describe the training that the site does for itself between sessions."""
    time_needed = f"{extra_time(settings, USUAL_ROUNDS)} after a session of {USUAL_ROUNDS} rounds"
    if settings.compare:
        line = summary(
            "To show whether joining helps, this machine also trains a model on your data alone and tunes each new"
            f" version. This takes {time_needed}. The results are not sent. To turn this off, pass --compare no.",
            f"Comparing with training alone takes {time_needed} (--compare no skips it).",
        )
        usual_time = extra_time(settings, USUAL_ROUNDS)
        yield briefly(line, f"After each session, a comparison takes {usual_time} (--compare no skips it).")
    elif settings.use == "tuned":
        yield summary(f"This machine tunes each new version on your data. This takes {time_needed}.")
    can_compare = not (settings.compare or settings.validate_only or settings.spec.is_custom)
    if can_compare and is_long_comparison(settings.summary.get("seconds_a_round", 0)):
        yield (
            "The comparison with training alone is off. It would take"
            f" {extra_time(replace(settings, compare=True), USUAL_ROUNDS)} after a session of {USUAL_ROUNDS} rounds."
            " To turn it on, pass --compare yes."
        )
    if settings.use == "tuned":
        how = "fed ask --tenant ID uses that tenant's" if settings.tenants else "After tuning, you use the"
        yield f"{how} tuned model. It has no privacy guarantee and is never sent."
        yield detail("If tuning raises the loss on the held-out examples, the joint model stays in use.")
    elif settings.compare:
        yield detail("You will use the joint model. To switch to the model tuned on your data, pass --use tuned.")
