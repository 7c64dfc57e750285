"""The consent screen."""

from __future__ import annotations

import json
import math
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..._bases import files
from ..._bases.contents import weights_of
from ..._bases.loading import stored_weights
from ..._read.conversations.units import NO_UNIT_NOTE
from ..._read.sheet import WARNING
from ..._util.notes import briefly
from ..._util.terminal import terminal_size
from ..._util.text import duration, fitted, one_line, say, size_text
from ..._workload.training import RECIPE_CONTENTS, TrainingSpec
from ...errors import FederatedError
from .. import testset
from ..budget import accounts, describe, readiness, repair
from ..data import SiteData
from ..dataset import ALL_COLUMNS_USED, Reading, account, startup_of
from ..gate import Gate
from ..joining.proposal import Proposal
from ..model.install import form_in_use
from ..score_sums import MIN_PERSONS
from ..settings import Settings
from . import brief, fields, gaps, local_training, policy, public, wording
from .forms import detail, full_form, screen_line, short_form, summary, terminal_form
from .partners import last_agreed_day
from .sent import Sent
from .units import unit_word

if TYPE_CHECKING:
    from ...recipes.protocol import RecipeProtocol
    from .dry_run import DryRun

# The dry run names the tensors of an update only if a reader can take them in.
MAX_LISTED_TENSORS = 10
# A checkpoint has the weights and two moments, and exists twice while it is replaced. A task and tuning add the rest.
WORKING_COPIES = 12
# test_audience.py compares this sentence with the privileges of the coordinator's roles.
AUDIENCE = (
    "Viewers and auditors can see what you report and when,\n"
    "other sites can get the model, and the administrators, the workload's owner and the creators whom the owner"
    " allows can do both."
)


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


def show(proposal: Proposal) -> None:
    """Print the consent screen of the site or of one tenant.

    A terminal gets what an owner needs in order to decide. A log also lists everything that is sent, because it is the
    record of an unattended consent. A dry run adds methods and advice. The consent always covers the full terms.
    """
    data, gate, settings = proposal.data, proposal.gate, proposal.site.settings
    if settings.can_free_fields:
        paths = settings.proposed_fields if proposal.request.is_dry_run else settings.freed_fields
        fields.show_examples(settings, data.sheets, paths)
    file, *about_file = training_data(data, gate)
    header, tenants = ([], []) if proposal.tenant else (list(data.screen_header()), list(data.screen_footer()))
    sent = Sent(data, proposal.trial, gate)
    overview = [*sent.overview(), *sent.label_counts(), *audience(sent)]
    parties = list(stated.lines()) if (stated := proposal.request.workload_terms) else []
    sections = {"Your data:": about_file, **terms(proposal, sent)}
    if proposal.request.is_dry_run:
        say(
            *parties, *header, file, *overview, *full_form({"Tenants:": tenants, **sections}), *public.listing(settings)
        )
        say("", "Tensors:", *indented(tensor_lines(proposal.trial)))
        say(*data.recipe.preview(data.largest.reading.examples, data.site.host_id), "", *scope(proposal))
    elif size := terminal_size(sys.stdout):
        say(*parties, *terminal_screen(proposal, sent, [*header, *tenants, *chain(*sections.values())], size))
    else:
        lines = [*parties, *overview, *header, *tenants, file, *chain(*sections.values()), *scope(proposal)]
        choice = " To send less, pass --share LIST or none." if gate.shared else ""
        say(*short_form([*lines, f"To read the full terms, add --dry-run.{choice}"]))


def terminal_screen(proposal: Proposal, sent: Sent, lines: list[str], size: os.terminal_size) -> list[str]:
    """Sum up the terms. Whatever the file adds to the notes, the warnings and what is sent stay near the question."""
    settings, shown = proposal.site.settings, proposal.data.largest
    notes, warnings = terminal_form(lines)
    disk = disk_space(settings, shown.recipe.folder, proposal.trial.size) if settings.spec.base else None
    last_day = last_agreed_day(proposal.request.workload_terms)
    period = f"until {last_day} or fed leave" if last_day else "until you run fed leave"
    last = [
        brief.sent_line(sent),
        brief.audience_line(sent),
        brief.cost_line(settings, proposal.trial, disk),
        f"You accept the full terms (--dry-run) {period}. Nothing sent can be taken back.",
    ]
    # The question takes the last row.
    if len(list(fitted([*warnings, *last], size.columns))) >= size.lines:
        last.append("Scroll up to read all warnings.")
    return [brief.rows_line(shown.reading), *notes, *warnings, *last]


def tensor_lines(trial: DryRun) -> list[str]:
    if len(trial.tensors) > MAX_LISTED_TENSORS:
        return [f"{len(trial.tensors):,} tensors with {sum(map(math.prod, trial.tensors.values())):,} values in all"]
    return [f"{name}  {' x '.join(map(str, shape))}" for name, shape in trial.tensors.items()]


def terms(proposal: Proposal, sent: Sent) -> dict[str, list[str]]:
    """Return the lines that follow the description of the data, by their heading in a dry run."""
    settings, recipe, reading = proposal.site.settings, proposal.data.recipe, proposal.data.largest.reading
    return {
        "Public examples:": list(public.describe(settings, recipe, reading.examples)),
        "What the things that you send can reveal:": [
            *sent.notes(),
            *sent.batch_jobs(),
            *(recipe.disclosures(reading.examples) if sent.has(*RECIPE_CONTENTS) else ()),
            *(exposure(settings, sent.gate.rules) if sent.has("weights") else ()),
        ],
        "You also agree to each of these. To choose, pass --share with a list, or none:": list(sent.shares()),
        "Protections, and whether this machine guarantees them:": list(protections(proposal, sent)),
        "On this machine:": [*local_work(settings, recipe, proposal.trial), *test_cost(settings, sent)],
    }


def scope(proposal: Proposal) -> Iterator[str]:
    """Say how long the consent lasts, and how to end it."""
    settings, stated = proposal.site.settings, proposal.request.workload_terms
    condition = "if they train nothing" if settings.validate_only else "with any number of rounds"
    covered = "evaluations" if settings.validate_only else "sessions"
    last_day = last_agreed_day(stated)
    period = f"until {last_day}, or until you run fed leave" if last_day else "until you run fed leave"
    yield summary(
        f"Your consent covers all later sessions of this workload, {condition}, {period}.",
        f"Your consent covers all later {covered} of this workload {period}. You cannot take back what was sent.",
    )
    yield detail("It is bound to the purpose, the end date and the partners as fed partners shows them.")
    if stated and not settings.validate_only:
        yield detail(stated.alone_line())
    yield detail("Leaving does not take back the updates and results that you have sent.")


def audience(sent: Sent) -> Iterator[str]:
    """Say in two lines who sees what is sent."""
    if not sent.has("weights"):
        opening = "You join only to validate, and send neither rows nor weights."
    elif "secure_aggregation" in sent.gate.rules.get("require", ()):
        opening = "Your rows are not sent. The coordinator sees only the sum of the sites' updates."
    else:
        opening = "Your rows are not sent. The coordinator can see your updates."
    yield from map(summary, f"{opening} {AUDIENCE}".split("\n"))


def training_data(data: SiteData, gate: Gate) -> Iterator[str]:
    """Describe the file as the site's sessions read it. Those with record-level noise redact much less."""
    settings, shown, private = data.site.settings, data.largest, None
    notes = []
    if gate.dp_sgd_unit and readiness.has_opted_in(gate):
        try:
            # This reading stays out of the cache, because the settings are not final yet.
            private = shown.read_privately()
        except FederatedError as error:
            notes.append(one_line(f"{WARNING}your data cannot be used in sessions with dp_mode record: {error}"))
    if private and settings.redacts and settings.requires_record_noise:
        shown = private
    elif private and settings.redacts:
        from ..._protect.fields.report import private_session_notes

        notes += private_session_notes(private.reading.examples.notes)
        difference = "Sessions with dp_mode record replace only identifiers, not names."
        notes.append(briefly(f"{difference} There the model will see:", difference))
        notes += map(briefly, indented(private.recipe.show(private.reading.examples.trained[0]).split("\n")))
    has_epsilon = settings.is_always_noisy or "record_epsilon" in gate.rules
    for line in account(data.largest.reading.sheet, shown.reading.examples):
        is_needless = line == ALL_COLUMNS_USED or (line == NO_UNIT_NOTE and not has_epsilon)
        yield detail(line) if is_needless else line
    yield from testset.account(data.largest.reading)
    yield from (*fields.describe(settings), *example(shown.recipe, shown.reading), *notes)


def example(recipe: RecipeProtocol, reading: Reading) -> Iterator[str]:
    if len(labels := reading.labels(recipe)) == 1 and not recipe.is_multi_label:
        yield (
            f'{WARNING}all examples have the label "{min(labels)}".'
            " The model can learn the other labels only from other sites."
        )
    # The indent keeps the creator's and the data's text apart from ours.
    lines = ["The model will see:", *indented(recipe.show(reading.examples.trained[0]).split("\n"))]
    if not recipe.spec.descriptor.generates_text:
        yield from map(detail, lines)
        return
    # A chat model can recite what it learns, so its site always sees which text that is.
    size = terminal_size(sys.stdout)
    yield briefly(lines[0], *(brief.example_lines(recipe, reading.examples.trained, size.columns) if size else ()))
    yield from map(briefly, lines[1:])


def protections(proposal: Proposal, sent: Sent) -> Iterator[str]:
    site, data, only = proposal.site, proposal.data, proposal.tenant
    recipe, reading = data.recipe, data.largest.reading
    # Each member has a budget of its own, so the screen shows the one that has the least left.
    by_dataset = {one.member.dataset: one.member for one in data.members.values()}
    member = only or by_dataset.get(accounts.most_spent(by_dataset) or "") if recipe.privacy else None
    yield from describe.describe(site.settings, member.dataset if member else site.settings.budget.dataset, member)
    own = only if site.settings.tenants else data.largest.member
    in_sessions = accounts.session_account(site, own, is_proposal=only is None)
    yield from describe.describe_sessions(site, own, in_sessions)
    if recipe.privacy or in_sessions:
        yield from wording.exceptions(wording.exceptions_of(site.settings))
    yield from guarantees(recipe, sent)
    yield from (*gaps.voided_guarantees(site, reading), *repair.stale_ledger(site), *gaps.shared_budget(site))
    if path := site.settings.policy:
        yield f"Your policy in {path} applies: {json.dumps(policy.read(path), ensure_ascii=False)}"


def round_cost(found: DryRun) -> str:
    seconds = found.correction_seconds or found.seconds
    line = f"A round takes {duration(seconds)} on this machine and uses {found.memory / 1e9:.1f} GB of memory."
    if found.first_seconds > max(5, seconds) or startup_of(found.first_seconds):
        line += f" The first one after the Island starts takes {duration(found.first_seconds)} longer."
    return line


def test_cost(settings: Settings, sent: Sent) -> Iterator[str]:
    if not sent.has("task_scores"):
        return
    # Tenants have no common number of persons.
    if (persons := settings.summary.get("test_persons", MIN_PERSONS)) < MIN_PERSONS:
        line = f"A score needs held-out rows of {MIN_PERSONS} persons, but you have {persons}."
        line += " Add labelled rows with --test FILE."
        # Without a declared task, the file may be documents, which have no answers to score.
        yield line if settings.spec.declaration else detail(line)
    else:
        yield detail(
            f"Answering your held-out rows takes {duration(settings.summary['test_seconds'])} in each session."
        )


def local_work(settings: Settings, recipe: RecipeProtocol, found: DryRun) -> Iterator[str]:
    if settings.spec.base:
        line = base_line(settings.spec.base, recipe.folder)
        yield briefly(line) if settings.spec.base.get("files") else line
    if not settings.validate_only:
        yield briefly(summary(round_cost(found)))
        yield from found.notes
    if settings.spec.base:
        size = size_text(disk_space(settings, recipe.folder, found.size))
        kept = f"{kept_models(settings)} models and a checkpoint"
        yield briefly(f"Disk space: up to about {size} for {kept}, besides the base model.")
    yield from local_training.describe(replace(settings, summary={"seconds_a_round": round(found.seconds)}))
    if settings.redacts and not settings.redact_tuning:
        yield f"{WARNING}your tuned model learns rare phrases, so it can recite one customer's details to another."
    elif settings.redacts and settings.use == "tuned":
        yield detail(
            "Tuning skips rare phrases too, because the model answers other customers (--redact-tuning no opts out)."
        )


def indented(texts: Iterable[str]) -> Iterator[str]:
    return (f"    {text}" for text in texts)


def base_line(base: Mapping[str, Any], folder: Path) -> str:
    """Describe the files that will be loaded, because the workload's own description could say anything."""
    if files.is_of_hub(folder) and not os.path.isdir(base["name"]) and "FEDERATED_BASE" not in os.environ:
        publisher = base["name"].rpartition("/")[0] or "not stated"
        origin = f"from the Hugging Face Hub, publisher {publisher}, revision {folder.name[:12]}"
    elif files.is_downloaded(folder):
        origin = "from the coordinator, as the workload's owner uploaded it, publisher not verified"
    else:
        origin = f"from your folder {folder.resolve()}, publisher and revision unknown"
    terms = files.terms(folder)
    license_name = terms.get("license_name") or terms.get("license") or "not stated"
    length = sum(path.stat().st_size for path in weights_of(folder))
    unpinned = "" if base.get("files") else " The workload has no digests of its files, so they are not verified."
    return screen_line(
        f'Base model: "{base["name"]}" {origin}; license {license_name:.80};'
        f" {sum(stored_weights(folder).values()):,} parameters, {size_text(length)}.{unpinned}"
    )


def kept_models(settings: Settings) -> int:
    # These are the previous, the current and an incomplete model. A tuned one keeps its joint model beside it.
    return 3 + (settings.use == "tuned" and not settings.tenants)


def disk_space(settings: Settings, base: Path, update: int) -> int:
    """Return the most space that the site's folder takes. `update` is the size of the trained tensors."""
    stored, weights = sum(path.stat().st_size for path in weights_of(base)), sum(stored_weights(base).values())
    merged = 4 * weights if settings.spec.descriptor.has_head else max(stored, 2 * weights)
    model = merged if form_in_use(settings, settings.training) == "merged" else update
    return kept_models(settings) * model + WORKING_COPIES * update


def exposure(settings: Settings, rules: Mapping[str, Any]) -> Iterator[str]:
    """Describe who can learn what from the things that are sent."""
    yield detail("The weights are computed from your rows.")
    if "secure_aggregation" in rules.get("require", ()):
        yield detail("The coordinator's administrators can read the sum of the sites' updates, but not yours alone.")
    else:
        updates = "your noisy updates" if settings.is_always_noisy else "your updates"
        yield detail(f"The coordinator's administrators can read {updates}, unless a session uses secure aggregation.")
        if rules.get("min_cohort", 1) < 2:
            yield detail(
                "You can end up as the only site in a round, if the others are offline, decline or have not joined."
                " The model then reveals your update."
            )
    yield detail("Anyone who gets the model can pass it on, for example to a parent coordinator and its sites.")
    if settings.is_always_noisy:
        yield f"Models can memorise. The noise limits what anybody can learn about one {unit_word(settings)}."
    else:
        yield briefly("Models can memorise: anyone who has the model may be able to extract training examples from it.")
    if settings.drops_rare_words:
        yield "A session with record-level noise does not redact, and chooses its epsilon unless --max-epsilon caps it."
    elif settings.could_drop_rare_words:
        yield f"{WARNING}without redaction, anyone who has the model can ask it for the label of a name in your texts."


def guarantees(recipe: RecipeProtocol, sent: Sent) -> Iterator[str]:
    """Describe the protections that fed enforces on this machine. Only the full terms name those that it does not."""
    rules = sent.gate.rules
    if not sent.has("weights"):
        yield summary("Training: none. This machine declines every round that trains.")
        if "secure_aggregation" in rules.get("require", ()) or not sent.has("site_results"):
            yield summary("Secure aggregation: yes.")
        else:
            yield detail("Secure aggregation: not guaranteed; each session decides.")
        yield detail("Noise: no. Your figures are exact.")
        return
    if recipe.privacy:
        yield summary("Noise: yes. This machine adds the noise and declines any round that would exceed your budget.")
    elif limit := rules.get("max_local_epochs"):
        line = f"Local epochs: at most {limit:g} in a round (--max-epochs)."
        yield detail(line) if limit == policy.default_epoch_limit(sent.gate.settings.training) else line
    else:
        yield "Local epochs: no limit (--max-epochs sets one)."
    if "secure_aggregation" in rules.get("require", ()):
        yield summary("Secure aggregation: yes. It hides your update, but does not protect the model.")
    else:
        yield detail(
            "Secure aggregation: not guaranteed; each session decides (--require secure-aggregation enforces it)."
        )
    if sent.gate.expects_secure_aggregation and not sent.has_tenants:
        yield detail("You decline sessions with secure aggregation until you verify the sites' keys with fed keys.")
    if sent.gate.settings.requires_record_noise:
        yield summary(
            "Noise: yes. This machine adds record-level noise, and declines all other sessions and exact evaluations."
        )
    elif not recipe.privacy:
        yield noise_guarantee(rules)
        if sent.gate.dp_sgd_unit and "record_epsilon" in rules:
            yield "Sessions without record-level noise are outside your epsilon (--require record-noise declines them)."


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
    if not policy.demands_noise(rules):
        return detail("Noise: not guaranteed; each session decides (--require noise enforces it).")
    amount = " and ".join(amounts) or "no minimum (min_noise_multiplier in --policy sets one)"
    # Secure aggregation allows only the noise that the Islands add together.
    is_checked = "differential_privacy" in required or "min_noise_multiplier" in rules
    is_added_here = "local_differential_privacy" in required or ("secure_aggregation" in required and is_checked)
    adder = (
        "This machine adds noise"
        if is_added_here
        else "A session may leave it to the coordinator, which you must trust"
    )
    return summary(f"Noise: yes, for your site as a whole, with {amount}. {adder}.")
