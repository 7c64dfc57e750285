"""Words a comparison by the loss, for the terminal and for the page."""

from __future__ import annotations

from collections.abc import Iterator

from ..._evaluate.audit import chat_notes
from ..._evaluate.comparison import ALL_SITES, POOLED, UNTESTED, ComparisonResult
from ..._evaluate.losses import scale_of
from ..._evaluate.page import Section, page
from ..._evaluate.plots import gain_chart
from ..._evaluate.verdict import (
    ALONE,
    CANNOT_TELL,
    DOES_NOT_PAY,
    FEDERATED,
    GAINS,
    LOSES,
    PAYS,
    TRIVIAL,
    TUNED,
    direction,
    is_ruled_out,
)
from ..._util.statistics.intervals import Figure, Figures
from ..._util.tables import Table, table_rows
from ..._util.text import first_sentence, short_list
from .result import StudyResult

HEADINGS = {"accuracy": "accuracy", "auc": "AUC", "mae": "mean absolute error", "loss": "loss"}
RELATIONS = {1: "clearly better than", 0: "not clearly different from", -1: "clearly worse than"}
AXIS = "Gain: the loss alone minus the model's loss. Right of 0, federation is better."
BY_SITE = "Does each site gain? The loss on its own test rows (lower is better)"
METHOD = (
    "A fifth of each site's rows were set aside before any training, and chose nothing. A model gains if its loss is"
    " clearly below both that of training alone and that of the {trivial}, and loses if it is clearly above that of"
    " training alone. The 95% intervals cover the choice of test rows, not the variation between trainings.",
    "The loss is the error that training minimises. For classes and answers it is the log loss, which punishes"
    " confident mistakes. For a number it is the squared error on the model's own scale, not in the column's unit.",
    "The sites ran on one machine (simulated: no privacy guarantee). README.md describes the model and its training,"
    " and comparison.json has all figures.",
)


def figure_text(found: Figure) -> str:
    digits = 3 if abs(found["value"] or 0) < 100 else 0
    value, low, high = ("?" if part is None else f"{part:,.{digits}f}" for part in found.values())
    return f"{value} ({low} to {high})"


def figure_cells(figures: Figures) -> dict[str, str]:
    return {heading: figure_text(figures[key]) for key, heading in HEADINGS.items() if key in figures}


def figures_text(figures: Figures) -> str:
    return ", ".join(f"{heading} {text}" for heading, text in figure_cells(figures).items())


def loss_text(site: ComparisonResult, role: str) -> str:
    loss = site.figures[role]["loss"]["value"]
    return "diverged" if loss is None else f"{loss:#.3g}"


def site_table(result: StudyResult) -> Table:
    """Return the verdict and the losses of each site. The last row has the sites' rows together."""
    headings = {TRIVIAL: result.trivial, ALONE: ALONE, FEDERATED: FEDERATED, TUNED: "federated, tuned"}
    table = Table()
    for name, site in [*result.losses.sites.items(), (ALL_SITES, result.losses.whole or UNTESTED)]:
        verdict = "" if site is result.losses.whole else site.verdict
        row = {"site": name, "verdict": verdict, "test rows": f"{site.rows:,}"}
        row |= {headings[role]: loss_text(site, role) for role in site.figures}
        for role, gain in site.gains.items():
            if gain.verdict != CANNOT_TELL:
                row[headings[role]] += f" ({gain.verdict})"
        table.append(row)
    return table


def evidence(result: StudyResult) -> str:
    """Give the reason for the verdict on the federation."""
    whole, verdict = result.losses.whole, result.losses.verdict
    assert whole is not None
    if verdict == CANNOT_TELL:
        rows = f"{whole.rows:,} test rows"
        if whole.groups < 0.8 * whole.rows:
            rows += f", which count as {whole.groups:,.0f} independent ones,"
        return f"{rows} show no clear gain, and cannot rule one out"
    if verdict == DOES_NOT_PAY:
        if whole.verdict == LOSES:
            return "the sites do better alone, and tuning shows no clear gain either"
        if is_ruled_out(whole.gains, TRIVIAL):
            return f"the model is hardly better than the {result.trivial}"
        return "the sites do about as well alone"
    alone, federated, tuned = (loss_text(whole, role) for role in (ALONE, FEDERATED, TUNED))
    if verdict == PAYS:
        joined = federated if whole.gains[FEDERATED].verdict == GAINS else tuned
        return f"on the sites' own rows, the loss falls from {alone} alone to {joined}"
    return f"on the sites' own rows, the loss is {alone} alone and {federated} federated"


def caveats(result: StudyResult) -> Iterator[str]:
    """Advise the sites that the federated model would harm, and repeat the warnings without their advice."""
    tuning: list[str] = []
    declining: list[str] = []
    for site, gains in result.losses.site_gains.items():
        if gains[FEDERATED].verdict == LOSES:
            # An interval can be too wide to show that the tuned model is no remedy.
            tuned, untuned = (gains[role].over_alone["value"] for role in (TUNED, FEDERATED))
            helps = gains[TUNED].verdict != LOSES and tuned is not None and tuned > untuned / 2
            (tuning if helps else declining).append(site)
    if tuning:
        yield f"At {short_list(tuning)}, use the federated model only after tuning it there: fed join --use tuned"
    if declining:
        yield f"At {short_list(declining)}, tuning does not make up for the loss, so keep training alone."
    yield from map(first_sentence, result.warnings)


def standing(result: StudyResult, rival: str) -> int:
    """Return 1 if the federated model is clearly better than a rival on all rows, and -1 if it is clearly worse."""
    figures = result.losses.figures
    scale = scale_of(figures[rival]["loss"], figures[result.trivial]["loss"])
    return direction(result.losses.leads[rival]["loss"], scale)


def elsewhere(result: StudyResult) -> tuple[str, Table, list[str]]:
    """Return the title, the table and the remarks about all models on the rows of all sites."""
    rows = result.losses.rows
    title = f"How good is each model elsewhere? On the same {rows:,} test rows of all sites, with 95% intervals"
    table = Table(
        {"model": name, "rows": f"{size:,}", **figure_cells(result.losses.figures[name])}
        for name, size in result.training_rows.items()
    )
    lines = [f"By its loss, the federated model is {RELATIONS[standing(result, POOLED)]} the model of all data pooled."]
    if standing(result, result.trivial) <= 0:
        lines.append(f"It is not clearly better than the {result.trivial}.")
    return title, table, [*lines, *result.facts["notes"]]


def estimate_to_quote(result: StudyResult) -> Section:
    federated, trivial = (result.losses.figures[name] for name in (FEDERATED, result.trivial))
    key = next(key for key in ("auc", "accuracy", "mae", "loss") if key in federated)
    estimate = f"{HEADINGS[key]} {figure_text(federated[key])} on {result.losses.rows:,} test rows of all sites"
    lines = [f"The {result.trivial} has {figure_text(trivial[key])}. The plots below show the same rows."]
    if standing(result, result.trivial) <= 0:
        lines.append(f"Warning: by its loss, the model is not clearly better than the {result.trivial}.")
    return Section("The estimate to quote", [*lines, *result.plots], f"The federated model has {estimate}.")


def loss_page(result: StudyResult) -> str:
    title, table, lines = elsewhere(result)
    sections = [
        Section(BY_SITE, [site_table(result), gain_chart(result.losses, AXIS)]),
        estimate_to_quote(result),
        Section(title, [table, *lines]),
    ]
    if result.chat:
        sections.append(Section("Memorisation and forgetting", chat_notes(result.chat)))
    sections.append(Section("Method", [line.format(trivial=result.trivial) for line in METHOD]))
    return page(result.losses.headline(evidence(result)), caveats(result), sections)


def loss_summary(result: StudyResult) -> Iterator[str]:
    title, table, lines = elsewhere(result)
    yield from ("", f"{BY_SITE}:", *table_rows(site_table(result), "  "))
    yield from (result.losses.headline(evidence(result)), *caveats(result))
    yield from ("", f"{title}:", *table_rows(table, "  "), *lines)
