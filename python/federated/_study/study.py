"""Takes a simulation from the sites' rows to the folder with its results."""

from __future__ import annotations

import html
import json
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .._bases.memory import free_memory
from .._client.display import basis_words, has_noisy_metrics, judgement_of, metric_words, verdict_lines
from .._client.run import Run
from .._client.versions import Version
from .._comparison.training import numbered
from .._data import Question, Sheet
from .._data.sheet import WARNING
from .._site import dataset
from .._site.consent.gaps import repeated_people
from .._text import say
from .._training import descriptor_of
from ..errors import FederatedError
from ..recipes import Examples, Recipe
from ..recipes.examples import all_held_out
from .baselines import Baselines, concatenated, tested, tested_version
from .figures import BASE, FEDERATED, POOLED, comparison_of, comparison_table, conclusions
from .partition import write_part


@dataclass
class Study:
    """Holds the examples of the sites and of the test, as a recipe without noise reads them."""

    workload: str
    recipe: Recipe
    folder: Path
    settle: Callable[[Question, dict[str, str]], None]
    sites: dict[str, dataset.Reading] = field(default_factory=dict)
    test: Examples | None = None

    def read(self, sheet: Sheet, name: str) -> dataset.Reading:
        file, known = write_part(sheet, self.folder, name)
        answers = dict(known)
        while True:
            try:
                return dataset.Reading(file, *dataset.load(self.recipe, file, answers))
            except Question as question:
                self.settle(question, answers)

    def add_site(self, name: str, sheet: Sheet) -> None:
        """Read a site's rows before its process does, so that questions and errors reach the user."""
        # With the salt of fed join, the baselines hold out the same rows as the site.
        self.recipe.split_salt = f"{self.workload}/{name}"
        try:
            self.sites[name] = reading = self.read(sheet, f"site {name}")
        except FederatedError as error:
            raise FederatedError(f'at the site "{name}": {error}') from None
        notes = [*reading.sheet.notes, *reading.examples.note.splitlines(), *repeated_people(self.recipe, reading)]
        say(f"  {name}: {counts_text(reading.examples)}", *(f"    {one}" for one in notes if one.startswith(WARNING)))

    def add_test(self, sheets: Sequence[Sheet]) -> None:
        # The sites' rows have confirmed the answers, which these few rows need not match.
        self.recipe._layout = {}
        try:
            parts = [self.read(sheet, f"test {number}").examples for number, sheet in enumerate(sheets)]
        except FederatedError as error:
            remedy = "They are a fifth of all rows. To do without them, add --compare no"
            raise FederatedError(f"in the test rows: {error}. {remedy}") from None
        say(f"  set aside for the test: {counts_text(*parts)}")
        self.test = all_held_out(concatenated(parts))

    def join_arguments(self, options: Sequence[str]) -> dict[str, list[str]]:
        return {
            name: [str(one.file), *(f"--answer={key}={value}" for key, value in one.sheet.answers.items()), *options]
            for name, one in self.sites.items()
        }

    def compare(self, version: Version, rounds: int, config: Mapping[str, Any]) -> dict[str, Any]:
        assert self.test is not None
        examples = self.test.held_out
        federated = tested_version(version, examples)
        free_memory()
        data = {f"{name} alone": reading.examples for name, reading in self.sites.items()}
        data |= dict.fromkeys((FEDERATED, POOLED), concatenated(list(data.values())))
        baselines, models = Baselines(self.recipe, rounds, config, self.folder), {}
        if descriptor_of(self.recipe.training).generates_text:
            models[BASE] = tested(self.recipe, baselines.model, examples)
        for name, own in data.items():
            say(*[f"  {name}"] * (name != FEDERATED))
            models[name] = federated if name == FEDERATED else baselines.train_and_test(own, examples)
        sizes = {BASE: 0} | {name: len(own) + len(own.held_out) for name, own in data.items()}
        return comparison_of(models, sizes, numbered(self.test.held_out_groups or range(len(examples))))


def counts_text(*parts: Examples) -> str:
    """Count the examples. Line numbers are not shown, because they are those of a temporary file."""
    text = f"{sum(len(part) + len(part.held_out) for part in parts):,} examples"
    reasons = [reason for part in parts for reason in part.left_out.values()]
    for reason, _ in Counter(reasons).most_common(1):
        text += f", {len(reasons):,} left out (most often: {reason})"
    return text


def held_out_metrics(run: Run, version: Version) -> Iterator[str]:
    """Describe the sites' own evaluations of the initial and the saved model, for a simulation without test rows."""
    document = run.document
    if judgement := judgement_of(document):
        # No result of a simulation becomes current, so that needs no explanation.
        if (judgement.get("caveat") or {}).get("code") == document["outcome"]["code"]:
            del judgement["caveat"]
        yield from verdict_lines(judgement)
        return
    evaluations = {one["base_version_id"]: one["evaluation"] for one in document["rounds"] if one["evaluation"]}
    models = {"before training": document["rounds"][0]["base_version_id"], FEDERATED: version.facts["version_id"]}
    if models[FEDERATED] not in evaluations:
        return
    yield "On the rows that the sites held out (optimistic if they also chose the best round):"
    for name, version_id in models.items():
        if metrics := evaluations.get(version_id):
            yield f"  {name}: {metric_words(metrics, is_noisy=has_noisy_metrics(document))}{basis_words(metrics)}"


def save_model(version: Version, out: Path) -> None:
    version.save(out, format="merged" if "base" in version.training else None)
    (out / "report.html").write_text(version._way.ask("report", version_id=version.facts["version_id"]), "utf-8")


def save_comparison(comparison: Mapping[str, Any], out: Path, is_noisy: bool) -> None:
    """Print the comparison, and put it at the top of the report."""
    title = f"On the same {comparison['test_rows']:,} test rows, with 95% intervals"
    table = comparison_table(comparison)
    notes = [*conclusions(comparison), *["Only the federated model was trained with noise."] * is_noisy]
    say("", f"{title}:", *(f"  {line}" for line in str(table).splitlines()), *notes)
    (out / "comparison.json").write_text(json.dumps(comparison, indent=2) + "\n")
    notes.append("Quote this table. The figures below rest on a tenth of the training rows, which the sites held out.")
    section = f"<h2>Would federation pay?</h2><p>{title}:</p>{table._repr_html_()}<p>{html.escape(' '.join(notes))}</p>"
    report = out / "report.html"
    report.write_text(report.read_text("utf-8").replace("</h1>", f"</h1><section>{section}</section>", 1), "utf-8")
