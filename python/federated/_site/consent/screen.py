"""The consent screen."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..._bases import files
from ..._bases.loading import stored_weights
from ..._text import one_line, say
from ..._training import TrainingSpec
from ..data import SiteData
from ..dataset import Reading, account
from ..members import Member
from ..settings import Settings
from . import budget, gaps, policy

if TYPE_CHECKING:
    from ...recipes import Recipe
    from .dry_run import DryRun

USUAL_ROUNDS = 10


def offer(invitation: Mapping[str, Any]) -> str:
    """Return the first line of the consent screen, which precedes the download of the base model."""
    spec = TrainingSpec.parse(invitation["training"])
    small = "a linear model" if spec.options.get("hidden") == 0 else spec.descriptor.model
    # Defaults are not stored, and recipes with a head have rank 0 by default.
    verb = (
        "trains a classifier on top of" if spec.descriptor.has_head and not spec.options.get("rank") else "fine-tunes"
    )
    task = f'{verb} "{spec.base["name"]}"' if spec.base else f"trains {small}"
    return screen_line(
        f'Workload "{invitation["workload"]}" (owner: {invitation["owner"]}) {task}.'
        f" You join as {invitation['host_id']}."
    )


def screen_line(text: str) -> str:
    """Sanitise a line. With runs of spaces, a creator's text could wrap into a line that looks like ours."""
    return " ".join(one_line(text).split())


def show(data: SiteData, is_dry_run: bool, only: Member | None = None) -> float:
    """Print the consent screen of the site or of one member, and return the seconds that a round takes."""
    site, recipe, reading = data.site, data.recipe, data.largest.reading
    labels, rules = reading.labels(recipe), policy.in_force(site.settings)
    say(*([] if only else data.screen_header()))
    if "base" in recipe.training:
        say(base_line(recipe.training["base"], recipe.folder))
    say(*account(reading.sheet, reading.examples))
    if len(labels) == 1 and not recipe._is_multi_label:
        say(f'All examples have the label "{min(labels)}". The model can learn the other labels only from other sites.')
    # The indent keeps the creator's and the data's text apart from ours.
    say("The model will see:", *indented(recipe.show(reading.examples.trained[0]).split("\n")))
    found = data.dry_run()
    if not site.settings.validate_only:
        say(f"A round takes {duration(found.seconds)} on this machine and uses {found.memory / 1e9:.1f} GB of memory.")
        say(*found.notes)
    say(*sent(site.settings, recipe, reading, found, rules))
    if not site.settings.validate_only:
        say("Your rows are not sent, but the weights are computed from them:", *indented(exposure(recipe, rules)))
    if shared := list(sharing(site.settings, recipe)):
        say("You also agree to each of these. To choose, pass --share with a list, or none:", *indented(shared))
    # Each member has a budget of its own, so the screen shows the one that has the least left.
    by_dataset = {one.member.dataset: one.member for one in data.members.values()}
    member = only or by_dataset.get(budget.most_spent(by_dataset) or "") if recipe.privacy else None
    spending = budget.describe(site.settings, member.dataset if member else site.settings.budget.dataset)
    say("Guaranteed in every session:", *indented([*spending, *guarantees(recipe, rules, site.settings)]))
    say(*gaps.repeated_people(recipe, reading), *gaps.voided_guarantees(site, reading), *gaps.stale_ledger(site))
    say(*gaps.shared_budget(site))
    if path := site.settings.policy:
        say(f"Your policy in {path} applies: {json.dumps(policy.read(path), ensure_ascii=False)}")
    scope = "if they train nothing" if site.settings.validate_only else "with any number of rounds"
    say(f"Your consent covers all later sessions of this workload, {scope}, until you run fed leave.")
    if is_dry_run:
        say("Tensors:", *indented(f"{name}  {' x '.join(map(str, shape))}" for name, shape in found.tensors.items()))
        say(*recipe.preview(reading.examples, site.host_id))
    say(*([] if only else data.screen_footer()))
    return found.seconds


def extra_time(settings: Settings, rounds: int) -> str:
    """Describe the time of local training. Training alone takes three rounds for each of the tuned model's."""
    total, seconds = 3 * (rounds + 1) * (settings.compare and rounds > 0) + 3, settings.summary.get("seconds_a_round")
    return f"as long as {total} rounds" if seconds is None else duration(total * max(1, seconds))


def local_training(settings: Settings) -> Iterator[str]:
    """Describe the training that the site does for itself between sessions."""
    time_needed = f"{extra_time(settings, USUAL_ROUNDS)} after a session of {USUAL_ROUNDS} rounds"
    if settings.compare:
        yield (
            "To show whether joining paid, this machine also trains a model on your data alone and tunes each new"
            f" version. This takes {time_needed}. The results are not sent. To turn this off, pass --compare no."
        )
    elif settings.use == "tuned":
        yield f"This machine tunes each new version on your data. This takes {time_needed}."
    if settings.use == "tuned":
        how = "fed ask --tenant ID uses that tenant's" if settings.tenants else "You are using the"
        yield f"{how} tuned model. It has no privacy guarantee and is never sent."
    elif settings.compare:
        yield "You are using the joint model. To switch to the model tuned on your data, pass --use tuned."


def indented(texts: Iterable[str]) -> Iterator[str]:
    return (f"    {text}" for text in texts)


def base_line(base: Mapping[str, Any], folder: Path) -> str:
    """Describe the files that will be loaded, because the workload's own description could say anything."""
    if files.is_of_hub(folder) and not os.path.isdir(base["name"]) and "FEDERATED_BASE" not in os.environ:
        publisher = base["name"].rpartition("/")[0] or "not stated"
        origin = f"from the Hugging Face Hub, publisher {publisher}, revision {folder.name[:12]}"
    else:
        origin = f"from your folder {folder.resolve()}, publisher and revision unknown"
    terms = files.terms(folder)
    license_name = terms.get("license_name") or terms.get("license") or "not stated"
    length = sum(path.stat().st_size for path in files.weights_of(folder))
    unpinned = "" if base.get("files") else " The workload has no digests of its files, so they are not verified."
    return screen_line(
        f'Base model: "{base["name"]}" {origin}; license {license_name:.80};'
        f" {sum(stored_weights(folder).values()):,} parameters, {size(length)}.{unpinned}"
    )


def sent(
    settings: Settings, recipe: Recipe, reading: Reading, found: DryRun, rules: Mapping[str, Any]
) -> Iterator[str]:
    """Describe everything that leaves the site."""
    if recipe.privacy:
        # Secure aggregation adds a 128-bit integer for each cell of the calibration histogram.
        cells = sum(found.tensors.get("calibration.running_mean", ()))
        plain, masked = size(found.size), size(found.size + 16 * cells)
        is_certain = plain == masked or "secure_aggregation" in rules.get("require", ())
        amount = masked if is_certain else f"{plain} ({masked} with secure aggregation)"
        yield f"Sent in each round: {amount} of weights, trained with noise, and the fixed number of steps."
        if cells:
            yield "Sent in the last round instead: counts by predicted risk and outcome, with noise and within epsilon."
        if recipe.class_names:
            yield "Sent after the last round: the held-out accuracy and the size of the held-out set, both with noise."
        yield "Not sent: the number of examples, the counts of labels, and any other metric."
    else:
        yield from sent_without_noise(settings, reading, found, rules, bool(reading.labels(recipe)))
    yield "Also sent: a new public key, the keys of other sites that you verify, and the reason for declining a task."


def sent_without_noise(
    settings: Settings, reading: Reading, found: DryRun, rules: Mapping[str, Any], has_labels: bool
) -> Iterator[str]:
    data = reading.examples
    if settings.validate_only:
        metrics = sent_metrics(found.metrics, rules, len(data) + len(data.held_out))
        yield f"You join only to validate, and send neither rows nor weights. Sent for each version: {metrics}."
    elif not data.held_out:
        yield f"Sent in each round: {size(found.size)} of weights, the number of rows ({len(data):,}), and their loss."
        metrics = sent_metrics([name for name in found.metrics if name != "num_examples"], rules, 0)
        yield f"Sent after the last round, for the same rows: {metrics}."
    else:
        yield (
            f"Sent in each round: {size(found.size)} of weights, the number of training examples ({len(data):,}), the"
            f" number of steps, and {sent_metrics(found.metrics, rules, len(data.held_out))}."
        )
    of_labels = " of each label" if has_labels else ""
    yield (
        f"Sent when you agree or switch to another file: the number of examples{of_labels}, how many were left out,"
        f" and {'the speed of this machine' if settings.validate_only else 'the round time shown above'}."
    )


def sharing(settings: Settings, recipe: Recipe) -> Iterator[str]:
    """Describe each value of --share that is in force."""
    if settings.shares("counts") and recipe._has_sums:
        yield (
            "counts: each evaluation sends counts by outcome and predicted risk, or sums of targets and errors. Counts"
            " can reveal single rows. Without secure aggregation small bins are merged, which guarantees nothing."
            " They also give your accuracy, AUC and other metrics, even those that your policy does not list."
        )
    if settings.shares("validation"):
        yield (
            f"validation: sessions may evaluate {'' if settings.validate_only else 'and cross-validate '}models on all"
            " your rows. Repeated evaluation is a way to query them, so you evaluate a version once for each state of"
            f" your data, and at most {settings.max_evaluations:,} versions a year (--max-evaluations)."
        )
    if settings.shares("site-results"):
        yield "site-results: validation may send your results unmasked, and study reports show them under your name."
    if settings.shares("cohort"):
        yield "cohort: you send the missing cells by column, and study reports show them with your rows and outcomes."


def sent_metrics(names: list[str], rules: Mapping[str, Any], held_out: int) -> str:
    """Name the metrics that the policy allows."""
    names = [name for name in names if name in rules.get("metrics", names)]
    metrics = ", ".join(name for name in names if name != "num_examples") or "no metrics"
    return metrics + f", with the number of held-out examples ({held_out:,})" * ("num_examples" in names)


def exposure(recipe: Recipe, rules: Mapping[str, Any]) -> Iterator[str]:
    """Describe who can learn what from the things that are sent."""
    yield from recipe._disclosures()
    if "secure_aggregation" in rules.get("require", ()):
        yield "The coordinator's administrators can read the sum of the sites' updates, but not yours alone."
    else:
        updates = "your noisy updates" if recipe.privacy else "your updates"
        yield f"The coordinator's administrators can read {updates}, unless a session uses secure aggregation."
        if rules.get("min_cohort", 1) < 2:
            yield "You may be the only site in a session. In that case, the session's model reveals your update."
    seen = "how long your rounds take, and what you report" if recipe.privacy else "your counts and metrics"
    yield f"A session's creator and the coordinator's administrators and viewers can see {seen}."
    yield "The model is shared with the workload's owner, a session's creator, the administrators and the other sites."
    if recipe.privacy:
        yield f"Models can memorise. The noise limits what anybody can learn about one {recipe.privacy['unit']}."
    else:
        yield "Models can memorise: anyone who has the model may be able to extract training examples from it."


def guarantees(recipe: Recipe, rules: Mapping[str, Any], settings: Settings) -> Iterator[str]:
    """Describe the protections that fed enforces on this machine, and how to get those that it does not."""
    if settings.validate_only:
        yield "Training: none. This machine declines every round that trains."
        masks = "secure_aggregation" in rules.get("require", ()) or not settings.shares("site-results")
        yield f"Secure aggregation: {'yes' if masks else 'not guaranteed; each session decides'}."
        yield "Noise: no. Your figures are exact."
        return
    if recipe.privacy:
        yield "Noise: yes. This machine adds the noise and declines any round that would exceed your budget."
    elif limit := rules.get("max_local_epochs"):
        yield f"Local epochs: at most {limit:g} in a round (--max-epochs)."
    else:
        yield "Local epochs: no limit (--max-epochs sets one)."
    if "secure_aggregation" in rules.get("require", ()):
        yield "Secure aggregation: yes. It hides your update, but does not protect the model."
    else:
        yield "Secure aggregation: not guaranteed; each session decides (--require secure-aggregation enforces it)."
    if not recipe.privacy:
        yield f"Noise: {noise_guarantee(rules)}."


def noise_guarantee(rules: Mapping[str, Any]) -> str:
    required = rules.get("require", ())
    amounts = [
        text.format(rules[key])
        for key, text in (
            ("min_noise_multiplier", "a multiplier of at least {:g}"),
            ("lifetime_epsilon", "epsilon {:g} in all"),
        )
        if key in rules
    ]
    if not amounts and not {"differential_privacy", "local_differential_privacy"} & set(required):
        return "not guaranteed; each session decides (--require noise enforces it)"
    amount = " and ".join(amounts) or "no minimum (min_noise_multiplier in --policy sets one)"
    # Secure aggregation allows only the noise that the Islands add together.
    is_checked = "differential_privacy" in required or "min_noise_multiplier" in rules
    is_added_here = "local_differential_privacy" in required or ("secure_aggregation" in required and is_checked)
    adder = (
        "This machine adds noise"
        if is_added_here
        else "A session may leave it to the coordinator, which you must trust"
    )
    return f"yes, for your site as a whole, with {amount}. {adder}"


def duration(seconds: float) -> str:
    if seconds < 1.5:
        return "less than a second" if seconds < 1 else "about a second"
    return f"about {seconds:.0f} seconds" if seconds < 100 else f"about {seconds / 60:.0f} minutes"


def size(length: float) -> str:
    if length >= 1e9:
        return f"{length / 1e9:.1f} GB"
    return f"{length / 1e6:.1f} MB" if length >= 1e5 else f"{length / 1e3:.1f} kB"
