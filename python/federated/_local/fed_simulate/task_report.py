"""Words the comparison of a declared task's answers, for the terminal and for the page.

The page is for a reader who decides whether to join, so it has no row or value of the data.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ..._evaluate.audit import forgetting_note
from ..._evaluate.comparison import ALL_SITES, POOLED, ComparisonResult
from ..._evaluate.page import Section, page
from ..._evaluate.plots import gain_chart
from ..._evaluate.scoring.measures import LABELS
from ..._evaluate.scoring.next_step import ENOUGH_EXAMPLES
from ..._evaluate.verdict import ALONE, CANNOT_TELL, FEDERATED, direction
from ..._util.notes import WARNING
from ..._util.statistics.intervals import Figure, Figures
from ..._util.tables import Table, table_rows
from ..._util.text import first_sentence, short_list
from .answer_scorer import has_skill
from .loss_report import RELATIONS
from .partition import TEST_SHARE
from .result import StudyResult, TaskResult, are_too_few

# Answers can go without review if this share of them is right, among at least so many.
ACCEPTABLE, MIN_ACCEPTED = 0.95, 10
SHOWN_SCORES = {"exact_match": ("field_precision", "field_recall"), "rouge_l": ("chrf",), "accuracy": ()}
MEANINGS = {
    "exact_match": "Exact match is the share of answers in which every field is right.",
    "accuracy": "Accuracy is the share of answers that have the right label.",
    "rouge_l": "ROUGE-L measures the words that an answer shares with the expected one, not whether it is true.",
}
FIELD_SCORES = (
    "Field precision is the share of the model's values that are right, and field recall is the share of the expected"
    " values that it gives."
)
PROTECTIONS = {
    "redaction": "Redaction: each site kept identifiers and rare values out of its training.",
    "masking": "Masking: each site replaced identifiers, such as e-mail addresses, before training.",
    "record_privacy": "Differential privacy for each record: the sites added noise to their training.",
    "site_privacy": "Differential privacy for each site: noise was added to the sum of the updates.",
    "secure_aggregation": "Secure aggregation: the coordinator saw only the sum of the sites' updates.",
}
NO_PROTECTION = "None. The sites sent model updates instead of rows, but a model can memorise what it is trained on."
NO_GUARANTEE = (
    f"{WARNING}all sites ran on one machine (simulated: no privacy guarantee). Keep the model as confidential as the"
    " data."
)


def percent(found: Figure) -> str:
    return f"{found['value']:.1%}"


def with_interval(found: Figure, sign: str = "", unit: str = "%") -> str:
    value, low, high = (None if part is None else f"{100 * part:{sign}.1f}" for part in found.values())
    return f"{value}{unit} ({'too few rows' if low is None else f'{low} to {high}'})"


def model_line(name: str, score: str, figures: Figures) -> str:
    return f"{name}: {LABELS[score]} {with_interval(figures[score])} on the test rows of all sites"


def site_line(site: ComparisonResult) -> str:
    points = with_interval(site.gains[FEDERATED].over_alone, "+", " points")
    return f"on its own test rows, joining gives {points}: {site.verdict}"


def site_table(task: TaskResult) -> Table:
    return Table(
        {
            "site": name,
            "test rows": f"{site.rows:,}",
            **{role: percent(figures[task.main_score]) for role, figures in site.figures.items()},
            "gain in points": with_interval(site.gains[FEDERATED].over_alone, "+", ""),
            "verdict": task.answers.verdict if site is task.answers.whole else site.verdict,
        }
        for name, site in task.answers.tested
    )


def model_table(task: TaskResult, details: Sequence[str] = ()) -> Table:
    score, table = task.main_score, Table()
    for name in sorted(task.answers.figures, key=lambda name: (name == POOLED, name == FEDERATED)):
        scores, lead = task.answers.figures[name], task.answers.leads.get(name)
        cells = {"model": name, LABELS[score]: with_interval(scores[score])}
        cells["lead of federated"] = with_interval(lead[score], "+", "") if lead else ""
        table.append(cells | {LABELS[key]: percent(scores[key]) for key in details if key in scores})
    return table


def evidence(task: TaskResult) -> str:
    if not (whole := task.answers.whole):
        return ""
    alone, federated = (percent(whole.figures[role][task.main_score]) for role in (ALONE, FEDERATED))
    return f"on the sites' own rows, {LABELS[task.main_score]} is {alone} alone and {federated} federated"


def caveats(task: TaskResult) -> Iterator[str]:
    """Say why a verdict is missing or weak."""
    whole = task.answers.whole
    few = [name for name, site in task.answers.tested if are_too_few(site)]
    majority = whole.gains[FEDERATED].majority_accuracy if whole else None
    if whole and not has_skill(whole.figures[FEDERATED][task.main_score]["value"], majority):
        if majority is not None:
            yield f"The federated model is no better than always giving the commonest label, which has {majority:.1%}."
        else:
            yield "The federated model gets almost no answer right. It may need more training or a larger base model."
    elif task.answers.verdict == CANNOT_TELL and ALL_SITES not in few:
        yield "The test rows are too few to show a gain of this size, or to rule one out. Run again with more rows."
    if few:
        place = "" if ALL_SITES in few else f" at {short_list(few)}"
        yield (
            f"The test rows are too few for a reliable figure{place}: that takes {ENOUGH_EXAMPLES} independent ones."
            f" A fifth are tested, so each site needs at least {ENOUGH_EXAMPLES / TEST_SHARE:.0f} independent rows."
            " Rows with the same input, or of the same person, count as one."
        )
    if untested := [name for name, site in task.answers.sites.items() if not site.rows]:
        yield f"There are no usable test rows at {short_list(untested)}."


def pooled_line(task: TaskResult) -> Iterator[str]:
    if lead := task.answers.leads.get(POOLED):
        yield f"The federated model is {RELATIONS[direction(lead[task.main_score])]} a model of all data pooled."


def fairness_line(session: Mapping[str, Any]) -> str:
    if not session["is_matched"]:
        return (
            "The baselines trained for as many rounds as the federation, but not on as many examples, because its"
            " rounds sampled sites or rows."
        )
    return (
        "The comparison is fair: each site alone takes as many training steps as it does within the federation, and"
        f" the pooled model sees as many examples as the federation ({session['examples_seen']:,}, with"
        " repetitions)."
    )


def review_line(thresholds: Sequence[Mapping[str, Any]]) -> str:
    """Say how many answers need no review, at the lowest threshold above which nearly all were right."""
    if not thresholds:
        return "Free text is not simply right or wrong, so every answer needs review."
    for one in thresholds:
        if one["rows"] >= MIN_ACCEPTED and one["right"]["value"] >= ACCEPTABLE:
            return (
                f"{with_interval(one['reached'])} of the answers can be accepted without review: they have a"
                f" probability of at least {one['threshold']:g}, and {with_interval(one['right'])} of them were right."
            )
    return f"Every answer needs review: at no threshold were {ACCEPTABLE:.0%} of at least {MIN_ACCEPTED} answers right."


def task_summary(result: StudyResult) -> Iterator[str]:
    task = result.task
    assert task is not None
    yield from ("", f"How good is each model? On the {task.answers.rows:,} test rows of all sites:")
    yield from table_rows(model_table(task), "  ")
    yield from (*pooled_line(task), fairness_line(result.facts["session"]), review_line(task.thresholds))
    yield from ("", f"Does each site gain? The {LABELS[task.main_score]} on its own test rows, with 95% intervals:")
    yield from table_rows(site_table(task), "  ")
    yield from (task.answers.headline(evidence(task)), *caveats(task))
    yield from map(first_sentence, result.warnings)


def gain_section(task: TaskResult) -> Section:
    meaning = (
        f"{MEANINGS[task.main_score]} Each site is scored on its own test rows. The brackets and lines are 95%"
        " intervals, and a site gains if its whole interval is above 0."
    )
    axis = f"Gain in {LABELS[task.main_score]} over training alone, in points. Right of 0, joining is better."
    return Section("What does each site gain?", [meaning, site_table(task), gain_chart(task.answers, axis, 0.01)])


def review_section(task: TaskResult) -> Section:
    table = Table(
        {
            "probability of at least": f"{one['threshold']:.2f}",
            "share of answers accepted": with_interval(one["reached"]),
            "share of those that is right": with_interval(one["right"]),
        }
        for one in task.thresholds
        if one["rows"]
    )
    note = (
        "The model gives each answer a probability, and those above a threshold are accepted. The threshold was chosen"
        " on these test rows, so confirm it on new ones with the real model."
    )
    title = "How many answers can be accepted without review?"
    return Section(title, [table, note] if table else [], review_line(task.thresholds))


def pooling_section(task: TaskResult) -> Section:
    lines = [
        *pooled_line(task),
        f"Here every model answers the same {task.answers.rows:,} test rows, from all sites. So the table"
        " also shows how a site's own model does on the other sites' rows.",
    ]
    if task.main_score == "exact_match":
        lines.append(FIELD_SCORES)
    return Section("Would pooling the data be better?", [*lines, model_table(task, SHOWN_SCORES[task.main_score])])


def protection_lines(result: StudyResult) -> Iterator[str]:
    session = result.facts["session"]
    yield from [PROTECTIONS[name] for name in session["protections"]] or [NO_PROTECTION]
    if session["epsilon"]:
        yield f"The budget was epsilon {session['epsilon']:g}."
    if set(session["protections"]) - {"secure_aggregation"}:
        yield "The baselines trained without protection, so the gains already include its price."
    if memorisation := result.chat.get("memorisation"):
        if memorisation["alarm"]:
            yield f"{WARNING}a test found that the federated model has memorised some of its training data."
        elif memorisation["recital"] == "none detected":
            yield "A test found no memorised rare strings. That does not prove that the model is private."
        else:
            yield "The training rows had no rare strings with which to test whether the model recites them."
    yield NO_GUARANTEE


def method_lines(result: StudyResult) -> Iterator[str]:
    session = result.facts["session"]
    columns = session["columns"]
    yield f"The task's input columns: {short_list(columns['inputs'])}. Its answer column: {columns['target']}."
    yield (
        f"The base model is {session['base']}, fine-tuned for {session['rounds']:,} rounds. A fifth of each site's rows"
        " were set aside before any training. Each model then wrote its own answers to them."
    )
    yield fairness_line(session)
    yield "No settings were tuned for the baselines, so a site alone may do better with settings of its own."
    yield "Each model was trained once. The intervals cover the choice of test rows, not the variation between runs."
    yield "This page names the sites, but has no row or value of their data."


def page_warnings(result: StudyResult, task: TaskResult) -> Iterator[str]:
    yield from caveats(task)
    if task.answers.whole and not result.is_complete:
        yield "The simulation has not finished, so the pooled model is missing."
    if result.chat and forgetting_note(result.chat["forgetting"]).startswith(WARNING):
        yield "The federated model has lost much of the base model's general ability, so use it only for this task."
    # A warning may quote the data.
    if count := len(result.warnings):
        yield f"Warnings about the data, which may affect these figures: {count:,}. They are in comparison.json."


def task_page(result: StudyResult) -> str:
    task = result.task
    assert task is not None
    sections = [gain_section(task)] if task.answers.tested else []
    sections += [
        review_section(task),
        pooling_section(task),
        Section("Which protection was simulated?", list(protection_lines(result))),
        Section("Method", list(method_lines(result))),
    ]
    return page(task.answers.headline(evidence(task)), page_warnings(result, task), sections)
