"""How a session looks: drawn in a notebook, line by line elsewhere."""

from __future__ import annotations

import html
import importlib
import re
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from .._util.notes import aligned_rows
from .._util.tables import Table, show
from .._util.text import one_line, print_wrapped, shortened
from .._workload.metrics import NON_METRICS

WIDTH, HEIGHT, MARGIN = 560, 180, 36
MAX_PATH_LENGTH = 26
COLOURS = ("#2563eb", "#d97706", "#059669", "#db2777", "#7c3aed")
NOT_METRICS = ("round", "version_id", "updates", "samples", *NON_METRICS)
BORDER = "border:1px solid #8884;border-radius:6px;padding:4px 10px;margin:3px;display:inline-block"


def in_notebook() -> bool:
    """Whether output can be drawn and drawn again: in Jupyter, Colab, Databricks and others with its kernel."""
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    return getattr(shell, "kernel", None) is not None


def interval_words(interval: Sequence[float] | None) -> str:
    """Format the two ends of a 95% interval, to follow its figure."""
    return f" (95% CI {interval[0]:.3f} to {interval[1]:.3f})" if interval else ""


def accuracy_intervals(document: Mapping[str, Any]) -> dict[int, Sequence[float] | None]:
    """Return the coordinator's interval for each version that the session has evaluated, by the version's id."""
    closed = (one for one in document["rounds"] if one["state"] == "closed")
    return {one["base_version_id"]: one.get("accuracy_interval") for one in closed}


def has_noisy_metrics(document: Mapping[str, Any]) -> bool:
    """Under record-level privacy an evaluation has noise, and counts privacy units instead of examples."""
    return (document.get("privacy") or {}).get("mode") == "record"


def metric_words(
    metrics: Mapping[str, Any], interval: Sequence[float] | None = None, separator: str = ", ", is_noisy: bool = False
) -> str:
    """List the metrics, the accuracy with the coordinator's interval, and the number of examples."""
    if is_noisy:
        return ""  # A noisy accuracy misleads without its interval, which only the judgement has.
    shown = separator.join(
        f"{name} {show(value)}{interval_words(interval if name == 'accuracy' else None)}"
        for name, value in metrics.items()
        if name not in NON_METRICS
    )
    examples = metrics.get("num_examples")
    return f"{shown} on {examples:,.0f} example{'' if examples == 1 else 's'}" if shown and examples else shown


def basis_words(metrics: Mapping[str, Any]) -> str:
    """Say how several Islands' metrics were combined. For loss and accuracy, the mean is the pooled figure."""
    if "pooled_cases" in metrics:
        exception = ", but the AUC is a mean over Islands" * ("auc_is_mean" in metrics)
        return (
            f" (pooled{exception}{'; unreliable: fewer than ten cases of an outcome' * (metrics['pooled_cases'] < 10)})"
        )
    return " (mean over Islands)" if metrics.keys() & {"auc", "recall", "precision", "r2"} else ""


def words(row: dict[str, Any], interval: Sequence[float] | None = None, is_noisy: bool = False) -> str:
    """A row of Run.rounds on a line."""
    shown = {name: value for name, value in row.items() if name not in ("round", "version_id")}
    # Record-level privacy replaces each Island's sample count with the weight 1.
    if is_noisy or not shown.get("samples"):
        shown.pop("samples", None)
    # The count is that of the Islands' evaluation, not of the creator's own held-out data.
    own = {name: shown.pop(name) for name in list(shown) if name.startswith("held_out")}
    of_islands = metric_words(shown, interval, "  ", is_noisy) + basis_words(shown)
    return one_line("  ".join(filter(None, (of_islands, metric_words(own, separator="  ")))))


def lost(document: dict[str, Any]) -> list[dict[str, Any]]:
    """Participants that the session goes on without."""
    return [participant for participant in document["participants"] if participant["status"] == "dropped"]


def judgement_of(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the coordinator's verdict on a session's result. It is empty without a result."""
    return (document.get("outcome") or {}).get("judgement") or {}


def verdict_lines(judgement: Mapping[str, Any]) -> list[str]:
    """Return the headline, figures, deciding interval, caveat and creator's test, as far as the verdict has them."""
    lines = [f"{judgement['headline']}."] if judgement else []
    if figure := judgement.get("figure"):
        # A retraining is usually judged by its loss, which alone does not tell a reader how good the model is.
        if (tracked := judgement.get("tracked")) and tracked["metric"] != figure["metric"]:
            lines.append(f"{tracked['text']}.")
        lines.append(f"{figure['text']}.")
    if interval := judgement.get("interval", {}).get("text"):
        lines.append(f"{interval}.")
    if caveat := judgement.get("caveat"):
        lines.append(caveat["text"])
    if test := judgement.get("creator_test"):
        lines.insert(1 if "test_verdict" in judgement else len(lines), f"{test['text']}.")
    return [one_line(line) for line in lines]


def score_lines(judgement: Mapping[str, Any]) -> list[str]:
    """Return the tables and the note of the sites' score, or nothing if they sent none."""
    score = judgement.get("score")
    if not score:
        return []
    lines = []
    for table in score["tables"]:
        rows = [[one_line(cell) for cell in row] for row in (table["header"], *table["rows"])]
        lines.append(one_line(table["title"]))
        lines += aligned_rows([[shortened(name, MAX_PATH_LENGTH), *cells] for name, *cells in rows], "  ")
    return [*lines, one_line(score["note"])]


def ending_lines(document: Mapping[str, Any]) -> list[str]:
    """Return the version in use and the next commands. A running session has neither."""
    ending = document.get("ending")
    if not ending:
        return []
    steps = [f"{step['text']}: {step['command']}" for step in ending["next_steps"]]
    return [one_line(line) for line in (f"{ending['text']}.", *steps)]


class Judgement(dict[str, Any]):
    """A verdict that fits a table's cell when it is printed."""

    def __str__(self) -> str:
        figure = self.get("score") or self.get("tracked") or self.get("figure")
        return one_line(f"{self['label']}, {figure['short']}" if figure else self["label"])


def shown_reason(document: Mapping[str, Any]) -> str | None:
    """Return the session's reason, without the decision if the verdict's caveat explains that."""
    parts = document.get("reason_details") or []
    if judgement_of(document):
        return "; ".join(part["text"] for part in parts if part["code"] != document["outcome"]["code"])
    if any("fed_hint" in part for part in parts):
        return "; ".join(map(with_advice, parts))
    return document["reason"] or None


def with_advice(message: Mapping[str, Any]) -> str:
    """Return a message with its hint, as a command instead of SQL if the coordinator has both."""
    hint = message.get("fed_hint") or message.get("hint")
    return f"{message['text']}. {hint}" if hint else str(message["text"])


def summary_lines(document: dict[str, Any], with_score: bool = True) -> list[str]:
    """Describe the session in a line, which the verdict on its result follows."""
    reason = f": {text}" if (text := shown_reason(document)) else ""
    done = f"round {document['current_round']}/{document['total_rounds']}"
    there = len(document["participants"]) - len(lost(document))
    made = f", with {there} of {len(document['participants'])} Islands remaining" if lost(document) and there else ""
    state = one_line(f"{document['name']}: {document['status']}, {done}{made}{reason}")
    judgement = judgement_of(document)
    score = score_lines(judgement) if with_score else []
    return [state, *verdict_lines(judgement), *score, *ending_lines(document)]


def summary(document: dict[str, Any]) -> str:
    return "\n".join(summary_lines(document))


def expected_end(document: Mapping[str, Any]) -> str:
    """Return a line with the session's expected end, or an empty string if the coordinator states none."""
    end = (document.get("expected_duration") or {}).get("end")
    return one_line(f"expected end: {end['text']}") if end else ""


class Screen:
    """What somebody who waits for a session sees. Notices come in any case."""

    def __init__(self, is_on: bool = True) -> None:
        self.is_on = is_on
        self.is_noisy = False
        self.intervals: Mapping[int, Sequence[float] | None] = {}
        self.shown = -1
        self.handle: Any = None
        self.last = ""
        self.noticed: set[str] = set()

    def line(self, row: dict[str, Any]) -> None:
        if self.is_on and row["round"] > self.shown and not in_notebook():
            self.shown = row["round"]
            text = words(row, self.intervals.get(row["version_id"]), self.is_noisy)
            print(f"round {row['round']:>3}  {text}", file=sys.stderr, flush=True)

    def update(self, document: dict[str, Any], rows: Table, notices: list[str]) -> None:
        for notice in notices:
            # Some count rounds.
            kind = re.sub(r"\d+", "", notice)
            if kind not in self.noticed:
                self.noticed.add(kind)
                print_wrapped(f"notice: {one_line(notice)}", file=sys.stderr, flush=True)
        if not self.is_on:
            return
        for key in ("settings_note", "expected_duration"):
            if key not in self.noticed and document.get(key):
                self.noticed.add(key)
                print_wrapped(one_line(document[key]["text"]), file=sys.stderr, flush=True)
        if in_notebook():
            self.draw(document, rows)
        elif summary(document) != self.last and document["status"] not in ("training",):
            self.last = summary(document)
            print_wrapped(*summary_lines(document), file=sys.stderr, flush=True)
        elif (end := expected_end(document)) and end not in self.noticed:
            self.noticed.add(end)
            print_wrapped(end, file=sys.stderr, flush=True)

    def draw(self, document: dict[str, Any], rows: Table) -> None:
        ipython: Any = importlib.import_module("IPython.display")
        page = ipython.HTML(picture(document, rows))
        if self.handle is None:
            self.handle = ipython.display(page, display_id=True)
        else:
            self.handle.update(page)


def picture(document: dict[str, Any], rows: Table) -> str:
    """Curves, and a card for each Island."""
    names = [name for name in rows.columns if name not in NOT_METRICS]
    curves = [(name, [(row["round"], row[name]) for row in rows if name in row]) for name in names]
    is_noisy = has_noisy_metrics(document)
    cards = "".join(card(participant, document) for participant in document["participants"])
    title = "<br>".join(map(html.escape, summary_lines(document, with_score=False)))
    score = html.escape("\n".join(score_lines(judgement_of(document))))
    tables = f"<pre>{score}</pre>" if score else ""
    if end := expected_end(document):
        title += f"<br>{html.escape(end)}"
    counted = [row for row in rows if "num_examples" in row and not is_noisy]
    newest = ""
    if counted:
        text = words(counted[-1], accuracy_intervals(document).get(counted[-1]["version_id"]))
        newest = html.escape(f"after round {counted[-1]['round']}: {text}") + "<br>"
    curve_chart = chart(curves, document["total_rounds"], is_noisy)
    return f"<div><b>{title}</b><br>{tables}{newest}{curve_chart}<br>{cards}</div>"


def participant_words(participant: Mapping[str, Any], document: Mapping[str, Any]) -> str:
    """Describe an Island's evaluation of the published version on the verdict's metric, or else its last evaluation."""
    judgement = judgement_of(document)
    # A score is shown only as a total, and an Island's own exact_match is another measurement.
    figure = {"metric": "loss"} if judgement.get("test") == "score" else judgement.get("figure")
    if not figure:
        last = (participant.get("metrics") or {}).get("evaluation") or {}
        return metric_words(last, participant.get("accuracy_interval"))
    evaluation = participant["result_evaluation"] or {}
    shown = {name: value for name, value in evaluation.items() if name in (figure["metric"], *NON_METRICS)}
    return metric_words(shown, participant.get("result_accuracy_interval"))


def card(participant: dict[str, Any], document: Mapping[str, Any]) -> str:
    is_noisy = has_noisy_metrics(document)
    facts = [] if participant["rounds_completed"] is None else [f"{participant['rounds_completed']} rounds"]
    if participant.get("total_samples") and not is_noisy:
        facts.append(f"{participant['total_samples']} samples")
    if not is_noisy and (evaluation := participant_words(participant, document)):
        facts.append(evaluation)
    name, text = html.escape(participant["host_id"]), html.escape(", ".join(facts))
    return f'<span style="{BORDER}"><b>{name}</b> {participant["status"]}<br><small>{text}</small></span>'


def chart(curves: list[tuple[str, list[tuple[int, float]]]], rounds: int, is_noisy: bool) -> str:
    """Draw each curve between its own extremes. Its label has these and the last value, unless they are noisy."""
    drawn = []
    for number, (name, points) in enumerate(curve for curve in curves if curve[1]):
        colour = COLOURS[number % len(COLOURS)]
        low, high = min(y for _, y in points), max(y for _, y in points)
        places = " ".join(
            f"{MARGIN + x * (WIDTH - 2 * MARGIN) / max(rounds, 1):.1f},"
            f"{HEIGHT - MARGIN - (y - low) * (HEIGHT - 2 * MARGIN) / ((high - low) or 1):.1f}"
            for x, y in points
        )
        label = html.escape(name if is_noisy else f"{name} {show(points[-1][1])} ({show(low)} to {show(high)})")
        x, y = MARGIN + number % 2 * 260, 12 + number // 2 * 12
        drawn.append(f'<polyline points="{places}" fill="none" stroke="{colour}" stroke-width="2"/>')
        drawn.append(f'<text x="{x}" y="{y}" font-size="11" fill="{colour}">{label}</text>')
    return f'<svg width="{WIDTH}" height="{HEIGHT}" role="img" aria-label="metrics by round">{"".join(drawn)}</svg>'
