"""Presents a simulation's comparison in the terminal, as JSON, and as an HTML page without scripts or other files."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import jinja2

from .._evaluate.gain import direction
from .._notes import WARNING
from .._tables import Table, table_rows
from .._text import first_sentence, say
from .figures import FEDERATED, HEADINGS, POOLED, comparison_table, figure_text
from .plots import Plot, gain_chart
from .verdict import advice_to_losers, headline, scale_of, site_table

TEMPLATES = jinja2.Environment(
    loader=jinja2.FileSystemLoader(Path(__file__).with_name("templates")),
    autoescape=True,
    undefined=jinja2.StrictUndefined,
    trim_blocks=True,
    keep_trailing_newline=True,
)
TEMPLATES.globals["WARNING"] = WARNING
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


def gap_to_pooled(comparison: Mapping[str, Any]) -> int:
    """Return 1 if the federated model is clearly better than the pooled one, and -1 if it is clearly worse."""
    pooled = next(row for row in comparison["models"] if row["model"] == POOLED)
    return direction(pooled["loss_above_federated"], scale_of(pooled, comparison["trivial"]))


def has_skill(comparison: Mapping[str, Any]) -> bool:
    trivial = comparison["trivial"]
    return direction(trivial["loss_above_federated"], scale_of(trivial, trivial)) > 0


def verdict_lines(comparison: Mapping[str, Any]) -> list[str]:
    """Return the verdict and its caveats. A warning's advice was given when the data were read."""
    return [headline(comparison), *advice_to_losers(comparison), *map(first_sentence, comparison["warnings"])]


def elsewhere_title(comparison: Mapping[str, Any]) -> str:
    rows = comparison["test_rows"]
    return f"How good is each model elsewhere? On the same {rows:,} test rows of all sites, with 95% intervals"


def elsewhere_lines(comparison: Mapping[str, Any]) -> Iterator[str]:
    relation = {1: "clearly better than", 0: "not clearly different from", -1: "clearly worse than"}
    yield f"By its loss, the federated model is {relation[gap_to_pooled(comparison)]} the model of all data pooled."
    if not has_skill(comparison):
        yield f"It is not clearly better than the {comparison['trivial']['model']}."
    yield from comparison["notes"]


def indented(table: Table) -> list[str]:
    return table_rows(table, "  ")


def estimate_to_quote(comparison: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Return the federated model's main figure, and the lines that put it in context."""
    federated, trivial = next(row for row in comparison["models"] if row["model"] == FEDERATED), comparison["trivial"]
    key = next(key for key in ("auc", "accuracy", "mae", "loss") if key in federated)
    estimate = f"{HEADINGS[key]} {figure_text(federated[key])} on {comparison['test_rows']:,} test rows of all sites"
    lines = [f"The {trivial['model']} has {figure_text(trivial[key])}. The plots below show the same rows."]
    if not has_skill(comparison):
        lines.append(f"Warning: by its loss, the model is not clearly better than the {trivial['model']}.")
    return estimate, lines


def page(comparison: Mapping[str, Any], plots: Sequence[Plot]) -> str:
    verdict, *caveats = verdict_lines(comparison)
    estimate, estimate_lines = estimate_to_quote(comparison)
    chat_lines: list[str] = []
    if chat := comparison.get("chat"):
        from .chat import chat_notes

        chat_lines = list(chat_notes(chat))
    return TEMPLATES.get_template("comparison.html").render(
        verdict=verdict,
        caveats=caveats,
        site_title=BY_SITE,
        site_table=site_table(comparison),
        gain_chart=gain_chart(comparison),
        estimate=estimate,
        estimate_lines=estimate_lines,
        plots=plots,
        elsewhere_title=elsewhere_title(comparison),
        model_table=comparison_table(comparison),
        elsewhere_lines=elsewhere_lines(comparison),
        chat_lines=chat_lines,
        method_lines=[line.format(trivial=comparison["trivial"]["model"]) for line in METHOD],
    )


def save_comparison(comparison: Mapping[str, Any], plots: Sequence[Plot], out: Path) -> None:
    """Print the comparison, and write comparison.json and report.html."""
    say("", f"{BY_SITE}:", *indented(site_table(comparison)), *verdict_lines(comparison))
    say("", f"{elsewhere_title(comparison)}:", *indented(comparison_table(comparison)), *elsewhere_lines(comparison))
    (out / "comparison.json").write_text(json.dumps(comparison, indent=2) + "\n")
    (out / "report.html").write_text(page(comparison, plots), "utf-8", errors="replace")
