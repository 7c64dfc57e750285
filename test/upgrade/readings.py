"""Resumes sites, and finds out which of their rows they train on and which they hold out."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass

from machine import COMMANDS, SEPARATOR, Ended
from trial import Trial

# No command lists a site's rows, so this watches the documented methods of its recipe.
WATCH = """
import json, sys
from federated.recipes import Recipe

output = open(json.loads(sys.argv[1])[0][0] + ".readings", "w", buffering=1)

def watched_attribute(recipe, name):
    def examples(sheet):
        split = found(sheet)
        shown = {side: sorted(map(recipe.show, getattr(split, side))) for side in ("trained", "held_out")}
        print(json.dumps(shown), file=output)
        return split

    def hold_out(sheet, examples, left_out):
        split = found(sheet, examples, left_out)
        lines = [line for line in examples if any(examples[line] is held for held in split.held_out)]
        print(json.dumps({"held_out_lines": sorted(lines)}), file=output)
        return split

    found = object.__getattribute__(recipe, name)
    return {"examples": examples, "hold_out": hold_out}.get(name, found)

Recipe.__getattribute__ = watched_attribute
"""
LEGEND = "(The loss covers only the text between ⟦ and ⟧.)"


@dataclass
class Reading:
    """The result of starting a site. The examples are as the model sees them, with seeded redactions."""

    is_ready: bool
    output: str
    trained: list[str]
    held_out: list[str]
    # Redaction makes the examples of a chat site look alike.
    held_out_lines: list[int]


def reading_of(trial: Trial, workload: str) -> Reading:
    """Join a site's distinct readings. It has one for each tenant, and may have another for sessions with noise."""
    readings = [json.loads(line) for line in set((trial.folder / f"{workload}.readings").read_text().splitlines())]

    def examples(side: str) -> list[str]:
        return sorted(" ".join(text.removesuffix(LEGEND).split()) for one in readings for text in one.get(side, []))

    lines = {line for one in readings for line in one.get("held_out_lines", [])}
    output = Ended(0, trial.sites[workload].log.read_text().partition(SEPARATOR)[0]).words
    return Reading(not trial.has_ended(workload), output, examples("trained"), examples("held_out"), sorted(lines))


def read_sites(trial: Trial, package: dict[str, str], workloads: Iterable[str], *options: str) -> dict[str, Reading]:
    """Resume the sites of these workloads, and stop each when it is ready for a session."""
    found = {}
    for workload in workloads:
        trial.resume(package, workload, *options, code=WATCH + COMMANDS)
    for workload in trial.sites:
        trial.wait_for_start(workload)
        found[workload] = reading_of(trial, workload)
    trial.stop_sites()
    return found
