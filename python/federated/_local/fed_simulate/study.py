"""Takes a simulation from the sites' rows to the folder with its results."""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from ..._bases.memory import free_memory
from ..._client.display import (
    accuracy_intervals,
    basis_words,
    has_noisy_metrics,
    judgement_of,
    metric_words,
    verdict_lines,
)
from ..._client.session import Session
from ..._client.stored_versions import StoredVersion
from ..._evaluate.baselines import BaselinePlan, Baselines
from ..._evaluate.training import weights_of
from ..._evaluate.verdict import FEDERATED
from ..._read import Question, Row, Sheet
from ..._read.parsing.dates import first_part
from ..._read.parsing.numbers import decimal_sign, is_missing
from ..._read.sheet import GROUP, NO_GROUP, WARNING
from ..._read.split import all_held_out, reading_test_set
from ..._site import dataset
from ..._site.consent.gaps import person_doubt
from ..._use.exports.formats import BASE_FILE
from ..._use.training_file import COLUMNS
from ..._util.notes import NoteCode, has_code
from ..._util.text import first_sentence, say, short_list
from ..._workload.declaration import JSON, LABEL
from ..._workload.training import descriptor_of
from ...errors import FederatedError
from ...recipes import Examples, recipe_in
from ...recipes.context import rebind
from ...recipes.protocol import RecipeProtocol
from .comparing import ModelComparison
from .forks import can_fork
from .notes import Notes
from .partition import LINES, with_source_lines, write_part
from .reading import IDENTITY, group_column, raise_open_doubt
from .result import StudyResult

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

ROW_GROUP = "group of the test row"
# The answers that name the columns of a chat model's prompts and answers.
PROMPT_KEYS = ("prompt", "completion", "input", "system", "history", "tools", "messages")


@dataclass
class Study:
    """Holds the examples of the sites and of their tests, as a recipe without noise reads them."""

    workload: str
    recipe: RecipeProtocol
    folder: Path
    settle: Callable[[Question, dict[str, str]], None]
    notes: Notes
    sites: dict[str, dataset.Reading] = field(default_factory=dict)
    tests: dict[str, Examples] = field(default_factory=dict)
    # Each site's test file, and the lines of its rows in the user's file.
    test_readings: dict[str, dataset.Reading] = field(default_factory=dict)
    test_lines: dict[str, list[int]] = field(default_factory=dict)
    # Gives a model what it learns from the public examples, which would help a site alone too.
    load_start: Callable[[Any], object] | None = None
    # The user's answers that every site gets.
    answers: Mapping[str, str] = field(default_factory=dict)
    has_epsilon: bool = False
    loaded: Baselines | None = None

    @property
    def examples(self) -> dict[str, Examples]:
        return {name: reading.examples for name, reading in self.sites.items()}

    @property
    def shares_base(self) -> bool:
        """Tell whether the sites use this process's copy of the base."""
        return self.recipe.is_built_in and can_fork() and not self.recipe.given.get("load_in_4bit")

    def read(self, sheet: Sheet, name: str, site: Sheet | None = None) -> dataset.Reading:
        """Read rows as a site would. A few test rows may leave open what the other rows of their `site` show."""
        file, known = write_part(sheet, self.folder, name)
        answers = {**self.answers, **(site.answers if site else {}), **known}
        while True:
            try:
                reading = dataset.Reading(file, *dataset.load(self.recipe, file, answers))
                if site or not self.apply_doubts(reading, answers):
                    return reading
            except Question as question:
                if site and question.key == "date-order":
                    answers[question.key] = first_part(site, site.found.values())
                elif site and question.key == "decimal":
                    answers[question.key] = decimal_sign(
                        site, dict.fromkeys(site.found.values(), (-math.inf, math.inf))
                    )
                else:
                    self.settle(question, answers)

    def apply_doubts(self, reading: dataset.Reading, answers: dict[str, str]) -> bool:
        """Raise a doubt that needs the user, or add the safe answer to one. Return whether to read again."""
        raise_open_doubt(reading.sheet.doubts, answers)
        # The test rows are set aside by now, so a column of persons is not asked for: only --group moves them too.
        person = person_doubt(self.recipe, reading.sheet, reading.examples, self.has_epsilon)
        if person and person.stops:
            raise FederatedError(person.problem)
        if person and person.safe_answer and person.key not in answers:
            answers[person.key] = person.safe_answer
            return True
        return False

    def costly_redaction(self) -> str | None:
        """Describe the largest loss to redaction, if it is one that a real site would have to agree to."""
        from ..._protect.free_text.cost import is_costly
        from ...recipes.chat.redaction.trial import learned_share_of_text

        task = self.recipe.spec.declaration
        if not self.recipe.site_context.redacts or (task and task.kind in (JSON, LABEL)):
            return None
        shares = {}
        for name, reading in self.sites.items():
            self.recipe.split_salt = self.salt_of(name)
            if (
                share := learned_share_of_text(cast("ChatTrainer", self.recipe), reading.sheet)
            ) is not None and is_costly(share):
                shares[name] = share
        if not shares:
            return None
        name = min(shares, key=shares.__getitem__)
        return f'redaction would leave out or replace {1 - shares[name]:.0%} of the answers\' tokens at "{name}"'

    def stop_redacting(self) -> None:
        rebind(self.recipe, masks=False, redacts=False)
        for name, old in self.sites.items():
            self.recipe.split_salt = self.salt_of(name)
            self.sites[name] = dataset.Reading(old.file, *dataset.load(self.recipe, old.file, old.sheet.answers))

    def salt_of(self, site: str) -> str:
        """Return the salt of fed join, with which the baselines hold out the same rows as the site."""
        return f"{self.workload}/{site}"

    def add_site(self, name: str, sheet: Sheet) -> None:
        """Read a site's rows before its process does, so that questions and errors reach the user."""
        self.recipe.split_salt = self.salt_of(name)
        column = None if self.has_epsilon else group_column(sheet, self.recipe.given.get("group"))
        if column and all(is_missing(row.get(column)) for _, row in sheet.rows):
            # A real site without IDs answers so. Otherwise redaction would count all its rows as one person's.
            sheet = replace(sheet, answers={**sheet.answers, GROUP: NO_GROUP})
        try:
            self.sites[name] = reading = self.read(sheet, f"site {name}")
        except FederatedError as error:
            raise FederatedError(*with_source_lines([f'at the site "{name}": {error}'], sheet)) from None
        notes = [*reading.sheet.notes, *reading.examples.notes]
        say(f"  {name}: {counts_text(reading.examples)}")
        self.notes.say(with_source_lines((note for note in notes if note.startswith(WARNING)), sheet), site=name)
        for note in notes:
            if has_code(note, NoteCode.IDENTIFIERS_REPLACED):
                say(f"    {first_sentence(note)}")

    def first_example(self) -> Iterator[str]:
        """Show how the first site's rows reach a chat model."""
        name, reading = next(iter(self.sites.items()))
        unused = [column for column in reading.sheet.columns if column not in reading.columns]
        yield f"  Columns used at {name}: {', '.join(reading.columns)}. Not used: {short_list(unused) or 'none'}."
        yield from (f"  {note}" for note in reading.sheet.notes if has_code(note, NoteCode.MESSAGES_STRIPPED))
        if self.recipe.site_context.redacts:
            yield "  The sites redact their rows, as real ones do. To learn them as they are, add --redact no."
        yield "  The model will see:"
        yield from (f"    {line}" for line in self.recipe.show(reading.examples.trained[0]).split("\n"))

    def save_columns(self, out: Path) -> None:
        """Let fed ask read a file as the first site read its own."""
        sheet = next(iter(self.sites.values())).sheet
        columns = {key: sheet.found[key] or "none" for key in PROMPT_KEYS if key in sheet.found}
        columns |= {key: value for key, value in sheet.answers.items() if key == "strip"}
        (out / COLUMNS).write_text(json.dumps(columns, indent=2) + "\n")

    def add_tests(self, sheets: Mapping[str, Sheet]) -> None:
        # The sites' rows have confirmed the answers, which these few rows need not match.
        rebind(self.recipe, layout={})
        for name, sheet in sheets.items():
            self.test_lines[name] = [row.line for row in sheet.rows]
            try:
                self.tests[name] = self.read_test(name, sheet)
            except FederatedError as error:
                say(f"  {name} has no usable test rows: {error}")
        if not self.tests:
            raise FederatedError("no site has usable test rows. To do without them, add --compare no")
        say(f"  set aside for the test: {counts_text(*self.tests.values())}")
        if self.recipe.is_built_in and self.recipe.spec.declaration:
            for name, reading in self.test_readings.items():
                # So few rows say little about the data as a whole, but a fault in one of them is certain.
                faults = filter(LINES.search, reading.sheet.warnings)
                self.notes.say(with_source_lines(faults, sheets[name]), site=name)

    def read_test(self, name: str, sheet: Sheet) -> Examples:
        """Return a site's test examples, all held out, with groups that mean the same at all sites."""
        if not sheet.rows:
            raise FederatedError("each of its groups has more than a fifth of its rows")
        site, is_tabular = self.sites[name].sheet, descriptor_of(self.recipe.training).is_tabular
        if is_tabular and GROUP not in site.found:
            sheet = with_row_groups(sheet, list(self.sites).index(name))
        # With one salt, a group has the same hash at all sites. But two sites may use the same IDs for conversations.
        has_own_ids = site.found.get("conversation") or site.answers.get("conversation", "none") != "none"
        self.recipe.split_salt = f"test/{name}" if has_own_ids and GROUP not in site.found else "test"
        with reading_test_set():
            self.test_readings[name] = self.read(sheet, f"test {name}", site)
        test = all_held_out(self.test_readings[name].examples)
        groups = list(test.held_out_groups) or [(name, row) for row in range(len(test.held_out))]
        return replace(test, trained=test.held_out[:0], groups=[], held_out_groups=groups)

    def join_arguments(self, options: Sequence[str]) -> dict[str, list[str]]:
        return {
            name: [str(one.file), *(f"--answer={key}={value}" for key, value in one.sheet.answers.items()), *options]
            for name, one in self.sites.items()
        }

    def model(self, plan: BaselinePlan, recipe: RecipeProtocol | None = None) -> Baselines:
        """Return the one model that this process holds, which is built again only if its settings change."""
        recipe = recipe or self.recipe
        if not self.loaded or self.loaded.recipe is not recipe or self.loaded.plan != plan:
            self.release()
            self.loaded = Baselines(recipe, plan, self.folder)
        return self.loaded

    def release(self) -> None:
        if self.loaded:
            self.loaded = None
            free_memory()

    def test_federated(self, comparison: ModelComparison, version: StoredVersion, plan: BaselinePlan) -> None:
        # With epsilon the model may have other layers than the baselines have.
        is_private = "privacy" in version.training
        recipe = recipe_in(self.recipe.site_context, version.training) if is_private else None
        models = self.model(plan, recipe)
        version.load(models.model.target)
        comparison.test_federated(models, weights_of(models.model, models.initial))

    def compare(
        self, comparison: ModelComparison, version: StoredVersion, plan: BaselinePlan, rounds: int
    ) -> StudyResult:
        """Score a session's version, and baselines that train for so many rounds."""
        self.test_federated(comparison, version, plan)
        baselines = self.model(plan)
        if self.load_start:
            baselines.start_from(self.load_start)
        comparison.train_alone(baselines, rounds)
        comparison.train_pooled(baselines, rounds)
        return comparison.result()


def with_row_groups(sheet: Sheet, site: int) -> Sheet:
    """Add a group column to a table without one. Equal rows are different people, unless they are marked as copies."""
    rows = [
        Row(line, {**row, ROW_GROUP: row.get(IDENTITY) or f"site {site} row {place}"})
        for place, (line, row) in enumerate(sheet.rows)
    ]
    return replace(sheet, columns=[*sheet.columns, ROW_GROUP], rows=rows, answers={**sheet.answers, GROUP: ROW_GROUP})


def counts_text(*parts: Examples) -> str:
    """Count the examples. Line numbers are not shown, because they are those of a temporary file."""
    text = f"{sum(len(part) + len(part.held_out) for part in parts):,} examples"
    reasons = [reason for part in parts for reason in part.left_out.values()]
    for reason, _ in Counter(reasons).most_common(1):
        text += f", {len(reasons):,} left out (most often: {reason})"
    return text


def held_out_metrics(run: Session, version: StoredVersion) -> Iterator[str]:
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
    if models[FEDERATED] not in evaluations or has_noisy_metrics(document):
        return
    yield "On the rows that the sites held out (optimistic if they also chose the best round):"
    intervals = accuracy_intervals(document)
    for name, version_id in models.items():
        if metrics := evaluations.get(version_id):
            yield f"  {name}: {metric_words(metrics, intervals.get(version_id))}{basis_words(metrics)}"


def save_companions(version: StoredVersion, out: Path, with_report: bool) -> None:
    if with_report:
        report = version.coordinator.ask("report", version_id=version.facts["version_id"])
        (out / "report.html").write_text(report, "utf-8")
    if descriptor_of(version.training).generates_text:
        (out / BASE_FILE).write_text(json.dumps(version.training["base"], indent=2) + "\n")
