"""Resumes sites, and finds out which of their rows they train on and which they hold out."""

from __future__ import annotations

from dataclasses import dataclass

from machine import COMMANDS, Ended
from trial import Trial

# No command lists a site's rows, so this watches the documented methods of its recipe.
WATCH = """
import copy, importlib.util, json, sys
from federated.recipes import Recipe

def report(**facts):
    sys.stdout.write(f"\\n{json.dumps(facts)}\\n")

def watched_attribute(recipe, name):
    def examples(sheet):
        split = found(sheet)
        # A text classifier would show its rows without their rare words, and so could not tell them apart.
        whole = copy.copy(recipe)
        whole._last_redaction = None
        report(trained=sorted(map(whole.show, split.trained)), held_out=sorted(map(whole.show, split.held_out)))
        return split

    def hold_out(sheet, examples, left_out):
        split = found(sheet, examples, left_out)
        report(lines=sorted(line for line in examples if any(examples[line] is one for one in split.held_out)))
        return split

    found = object.__getattribute__(recipe, name)
    return {"examples": examples, "hold_out": hold_out}.get(name, found)

Recipe.__getattribute__ = watched_attribute
# In earlier releases, the built-in recipes are subclasses of Recipe.
if importlib.util.find_spec("federated.recipes.trainer"):
    from federated.recipes.trainer import RecipeTrainer
    RecipeTrainer.__getattribute__ = watched_attribute
"""
LEGEND = "(The loss covers only the text between ⟦ and ⟧.)"


@dataclass
class Reading:
    """The result of starting a site. The examples are as the model sees them, with seeded redactions."""

    output: str
    trained: list[str]
    held_out: list[str]
    # Redaction makes the examples of a chat site look alike.
    held_out_lines: list[int]


def reading_of(site: Ended) -> Reading:
    """Join a site's distinct readings. It has one for each tenant, and may have another for sessions with noise."""
    readings = {str(reading): reading for reading in site.documents}.values()

    def examples(side: str) -> list[str]:
        return sorted(" ".join(text.removesuffix(LEGEND).split()) for one in readings for text in one.get(side, []))

    lines = {line for one in readings for line in one.get("lines", [])}
    return Reading(site.words, examples("trained"), examples("held_out"), sorted(lines))


def read_sites(trial: Trial, package: dict[str, str], workloads: list[str], widened: list[str]) -> dict[str, Reading]:
    """Start the sites of these workloads. Only the widened ones are given new consent."""
    options = {name: ["--accept-changes"] if name in widened else [] for name in workloads}
    if "notes" in options:
        # This site was never asked, so it would now redact, and learn other text than the release did.
        options["notes"].append("--redact=no")
    sites = trial.visit_sites(package, options, code=WATCH + COMMANDS)
    return {name: reading_of(site) for name, site in sites.items()}
