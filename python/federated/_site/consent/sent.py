"""Writes the consent screen's lines on what leaves a site, from the gate's table."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import groupby
from typing import TYPE_CHECKING, Any

from ..._text import size_text
from ..._training import RECIPE_CONTENTS
from ..data import SiteData
from ..gate import Disclosure, Gate

if TYPE_CHECKING:
    from .dry_run import DryRun

ANSWER_SCORES = ("token_accuracy", "exact_match")


def calibration_cells(found: DryRun) -> int:
    return sum(found.tensors.get("calibration.running_mean", ()))


def update_size(found: DryRun, rules: Mapping[str, Any]) -> str:
    # Secure aggregation adds a 128-bit integer for each cell of the calibration histogram.
    plain, masked = size_text(found.size), size_text(found.size + 16 * calibration_cells(found))
    is_certain = plain == masked or "secure_aggregation" in rules.get("require", ())
    return masked if is_certain else f"{plain}, or {masked} with secure aggregation"


def details(data: SiteData, found: DryRun, rules: Mapping[str, Any]) -> dict[str, str | bool]:
    """Return the amount of each content at this site, or else whether the site has it. It has all that are not here."""
    settings, recipe, examples = data.site.settings, data.recipe, data.largest.reading.examples
    summary, total = data.summary(found.seconds), len(examples) + len(examples.held_out)
    metrics = [name for name in found.metrics if name != "num_examples" and name in rules.get("metrics", [name])]
    uses_all = settings.validate_only or not examples.held_out
    evaluated = f"all {total:,}" if uses_all else f"{len(examples.held_out):,} held out"
    return {
        **{name: name in settings.spec.contents for name in RECIPE_CONTENTS},
        **dict.fromkeys(("noisy_accuracy", "noisy_evaluated"), bool(recipe.privacy and recipe.class_names)),
        **dict.fromkeys(("tenant_count", "pseudonyms"), settings.tenants is not None),
        "weights": update_size(found, rules) + ", trained with noise" * bool(recipe.privacy),
        "samples": f"{total if settings.validate_only else len(examples):,}",
        "steps": "fixed" if recipe.privacy else not recipe._fits_all_rows,
        "settings": any("lora_" in name for name in found.tensors),
        "training_metrics": "loss" in rules.get("metrics", ["loss"]),
        "metrics": ", ".join(name for name in metrics if name not in ANSWER_SCORES),
        "answer_scores": any(name in metrics for name in ANSWER_SCORES),
        "evaluated": "num_examples" in found.metrics and evaluated,
        "counts": recipe._has_sums,
        "calibration": calibration_cells(found) > 0,
        "labels": "labels" in summary,
        "missing": "missing" in summary,
    }


class Sent:
    """Describes the contents that a site has and that its terms let out."""

    def __init__(self, data: SiteData, found: DryRun, gate: Gate) -> None:
        self.gate, self.details = gate, details(data, found, gate.rules)
        self.contents = [one for one in gate.contents.values() if self.details.get(one.name, True)]

    def phrase(self, content: Disclosure) -> str:
        amount = self.details.get(content.name)
        remarks = ([amount] if isinstance(amount, str) else []) + ["only masked"] * (content.action == "mask")
        return content.label + f" ({'; '.join(remarks)})" * bool(remarks)

    def overview(self) -> Iterator[str]:
        """Yield one line for each occasion on which something is sent."""
        for when, contents in groupby(self.contents, lambda one: one.when):
            yield f"Sent {when}: {', '.join(map(self.phrase, contents))}."

    def notes(self) -> Iterator[str]:
        """Yield the table's notes on the contents that --share does not govern."""
        for one in self.contents:
            if one.note and not one.share:
                yield f"{one.label[0].upper()}{one.label[1:]}: {one.note}"
        adjusts, needs_crowd = self.gate.adjustment
        if needs_crowd:
            yield "With fewer than four sites, you withhold the sums that adjust for site, unless you add --adjust yes."
        elif self.gate.settings.spec.is_adjusted and not adjusts and not self.gate.settings.validate_only:
            yield "Not sent: the sums that adjust for site, so all sites get only the pooled fit (--adjust)."
        if self.gate.settings.has_record_privacy:
            yield "Not sent: the number of examples, the counts of labels, and any other metric."
        yield "Also sent: a new public key, the keys that you verify, your terms, and how many evaluations are left."

    def shares(self) -> Iterator[str]:
        """Yield a line for each word of --share that takes effect."""
        limit = f"You evaluate at most {self.gate.settings.max_evaluations:,} versions a year (--max-evaluations)."
        additions = {"validation": [limit], "cohort": ["Study reports describe your cohort, with your number of rows."]}
        for word in self.gate.shared:
            if notes := [one.note or "" for one in self.contents if one.share == word] + additions.get(word, []):
                yield f"{word}: {' '.join(notes)}"
