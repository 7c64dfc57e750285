"""Writes the consent screen's lines on what leaves a site, from the gate's table."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import groupby
from typing import TYPE_CHECKING, Any

from ..._util.text import size_text
from ..._workload.training import DESCRIPTORS, RECIPE_CONTENTS
from ...recipes.protocol import ExactFit
from ..data import SiteData
from ..gate import Disclosure, Gate, can_score, has_only_loss_sums, offers_pairs
from ..settings import Settings
from .forms import detail, summary

if TYPE_CHECKING:
    from ...recipes.protocol import RecipeProtocol
    from .dry_run import DryRun

ANSWER_SCORES = ("token_accuracy", "exact_match")
LOSS_SUMS_NOTE = (
    "Each evaluation sends sums of your held-out examples' losses and relative lengths, and paired sums of the changes"
    " in loss since the session began. With few examples they can reveal a single one's loss, but no text."
)
SCORE_SUMS = "sums of right answers, their squares, wins, losses and errors by field"
KIND_SUMS = "sums of right answers, their squares, wins, losses and errors, by kind of answer"
PAIRS_NOTE = (
    "It also sends paired sums of the changes in loss since the session began. With few held-out rows or persons, they"
    " can reveal each one's change."
)
# The words for each key of the terms that a site sends with its summary. An unknown key fails the screen.
TERMS = {
    **dict.fromkeys(("share", "sum_slots", "validate_only", "pairs", "scores"), "your terms (such as --share)"),
    "evaluations_left": "the evaluations left",
    "epsilon_left": "your limit on epsilon, as the most that is left",
    "split_changed_at": "when your split changed",
    "conversations": "whether epsilon protects your conversations",
}


def calibration_cells(found: DryRun) -> int:
    return sum(found.tensors.get("calibration.running_mean", ()))


def update_size(found: DryRun, rules: Mapping[str, Any]) -> str:
    # Secure aggregation adds a 128-bit integer for each cell of the calibration histogram.
    plain, masked = size_text(found.size), size_text(found.size + 16 * calibration_cells(found))
    is_certain = plain == masked or "secure_aggregation" in rules.get("require", ())
    return masked if is_certain else f"{plain}, or {masked} with secure aggregation"


def tensor_contents(recipe: RecipeProtocol) -> set[str]:
    """Return what the updates hold besides weights. A custom recipe has the contents of its built-in ancestors."""
    if not recipe.spec.is_custom:
        return set(recipe.spec.contents)
    ancestors = {kind.__name__ for kind in type(recipe).__mro__}
    known = [one for revisions in DESCRIPTORS.values() for one in revisions]
    known += [one.without_base for one in known if one.without_base]
    return {name for one in known if one.trainer.partition(":")[2] in ancestors for name in one.contents}


def details(data: SiteData, found: DryRun, gate: Gate) -> dict[str, str | bool]:
    """Return the amount of each content at this site, or else whether the site has it. It has all that are not here."""
    settings, recipe, examples = gate.settings, data.recipe, data.largest.reading.evaluated
    figures, total = settings.summary, len(examples) + len(examples.held_out)
    uses_all = settings.validate_only or not data.largest.reading.holds_out_rows
    evaluated = f"all {total:,}" if uses_all else f"{len(examples.held_out):,} held out"
    held, is_noisy = tensor_contents(recipe), settings.is_always_noisy
    return {
        **{name: name in held for name in RECIPE_CONTENTS},
        **dict.fromkeys(("noisy_accuracy", "noisy_evaluated"), bool(is_noisy and recipe.class_names)),
        **dict.fromkeys(("tenant_count", "pseudonyms"), settings.tenants is not None),
        "weights": update_size(found, gate.rules) + ", trained with noise" * is_noisy,
        "samples": f"{total if settings.validate_only else len(examples):,}",
        "steps": "fixed" if is_noisy else not isinstance(recipe, ExactFit),
        "settings": any("lora_" in name for name in found.tensors),
        "metrics": bool(metric_names(found)),
        "answer_scores": any(name in found.metrics for name in ANSWER_SCORES),
        "evaluated": "num_examples" in found.metrics and evaluated,
        "counts": recipe.has_sums or has_only_loss_sums(settings),
        "task_scores": can_score(settings) and (SCORE_SUMS if settings.spec.declaration else KIND_SUMS),
        "test_size": "test_seconds" in figures,
        "calibration": calibration_cells(found) > 0,
        "row_counts": "and the number of training examples of each" if settings.tenants else True,
        "labels": "labels" in figures,
        "missing": "missing" in figures,
    }


def metric_names(found: DryRun) -> list[str]:
    return [name for name in found.metrics if name not in ("num_examples", *ANSWER_SCORES)]


class Sent:
    """Describes the contents that a site has, and which of them its terms let out."""

    def __init__(self, data: SiteData, found: DryRun, gate: Gate) -> None:
        self.gate, self.details = gate, details(data, found, gate)
        self.evaluates_all_rows = not data.largest.reading.holds_out_rows
        self.has_tenants = gate.settings.tenants is not None
        table = [one for one in gate.tables.specific if self.details.get(one.name, True)]
        self.sums = "The counts are by outcome and predicted risk; the sums are of targets and errors"
        if has_only_loss_sums(gate.settings):
            self.sums = "The sums are of held-out losses and relative lengths, with paired sums of changes in loss"
            table = [replace(one, note=LOSS_SUMS_NOTE) if one.name == "counts" else one for one in table]
        elif offers_pairs(gate.settings):
            self.sums += ", with paired sums of changes in loss"
            table = [replace(one, note=f"{one.note} {PAIRS_NOTE}") if one.name == "counts" else one for one in table]
        self.contents = [one for one in table if one.is_sent]
        self.withheld = [one for one in table if not one.is_sent]
        # A content reveals label counts if the safeguard that hides them would remove all or part of it.
        has_exact_labels = self.details["labels"] and not gate.settings.is_always_noisy
        harmless = gate.tables.hiding_labels if has_exact_labels else table
        self.revealing = [one for one in self.contents if one not in harmless]

    def has(self, *names: str) -> bool:
        """Return whether any of these contents is sent."""
        return any(one.name in names for one in self.contents)

    def phrase(self, content: Disclosure) -> str:
        amount = ", ".join(content.keys) if content.name == "metrics" else self.details.get(content.name)
        remarks = [amount] if isinstance(amount, str) else []
        if content.action == "mask":
            remarks.append("only with secure aggregation")
        return f"{content.label} ({'; '.join(remarks)})" if remarks else content.label

    def occasion(self, content: Disclosure) -> str:
        if not self.has_tenants:
            return content.when
        return f"{content.when}, for {'all tenants together' if content.is_total else 'each tenant'}"

    def overview(self) -> Iterator[str]:
        """Name everything that is sent, with one line for each occasion. Both forms of the screen begin with this."""
        for occasion, contents in groupby(self.contents, self.occasion):
            yield summary(f"Sent {occasion}: {', '.join(map(self.phrase, contents))}.")
        keys = list(self.gate.terms(evaluations_used=0))
        if self.gate.settings.reads_conversations:
            # The absence of this key tells as much as its presence.
            keys.append("conversations")
        others = ["a new public key", "the keys that you verify", *dict.fromkeys(TERMS[key] for key in keys)]
        yield summary(f"Also sent: {', '.join(others)}.")
        if self.has("counts"):
            yield summary(f"{self.sums}.")

    def batch_jobs(self) -> Iterator[str]:
        """Name what fed batch sends. Running that command is the consent to it, and it says so when it starts."""
        if not self.has_tenants:
            yield detail("If you run fed batch, it also sends your --max-wait, and whether a job is queued.")

    def label_counts(self) -> Iterator[str]:
        if self.revealing:
            whose = "each tenant's" if self.has_tenants else "your"
            labels = ", ".join(one.label for one in self.revealing)
            line = f"Unless secure aggregation hides them, these reveal {whose} label counts: {labels}."
            # This is no news to a site that sends these very counts openly.
            yield detail(line) if self.has("labels") and not self.has_tenants else line

    def not_sent(self) -> Iterator[str]:
        """Name the withheld contents, except those that can be computed from what is sent."""
        included = {name for one in self.contents for name in one.includes}
        if self.revealing:
            included.add("labels")
        if self.evaluates_all_rows and self.has("metrics", "counts"):
            included.add("validation")
        labels = [one.label for one in self.withheld if one.name not in included]
        if self.has_tenants and self.details["labels"] and not self.revealing:
            labels.append("each tenant's exact label counts")
        if labels:
            yield detail(f"Not sent: {', '.join(labels)}.")

    def content_notes(self) -> Iterator[str]:
        """Yield the table's notes on the contents that --share does not govern."""
        for one in self.contents:
            # Such a note can name parts of its content, so the short screen has it too.
            if one.note and not one.share:
                yield f"{one.label[0].upper()}{one.label[1:]}: {one.note}"

    def notes(self) -> Iterator[str]:
        """Yield those notes, and the contents that stay."""
        yield from (*self.content_notes(), *self.not_sent())
        if self.gate.adjustment[1]:
            yield "With fewer than four sites, you withhold the sums that adjust for site, unless you add --adjust yes."
        elif self.details["adjusted_sums"] and self.has("hessian") and not self.has("adjusted_sums"):
            yield "Without your sums that adjust for site, all sites get only the pooled fit (--adjust)."

    def shares(self) -> Iterator[str]:
        """Yield a line for each word of --share that takes effect."""
        limit = f"You evaluate at most {self.gate.settings.max_evaluations:,} versions a year (--max-evaluations)."
        additions = {"validation": [limit], "cohort": ["Study reports describe your cohort, with your number of rows."]}
        has_own_limit = self.gate.settings.max_evaluations != Settings.max_evaluations
        for word in self.gate.shared:
            if notes := [one.note or "" for one in self.contents if one.share == word] + additions.get(word, []):
                yield detail(f"{word}: {' '.join(notes)}", limit if limit in notes and has_own_limit else "")
