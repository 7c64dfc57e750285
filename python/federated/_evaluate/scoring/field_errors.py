"""Divides the errors of a test by field, and finds the labels that a model confuses."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any

from ..._read.values import json_text
from ..._util.notes import aligned_rows
from ..._util.terminal import DEFAULT_SIZE
from ..._util.text import fitted, shortened
from ..._workload.answer_kinds import kind_of
from ..._workload.declaration import LABEL
from ..._workload.field_paths import path_of
from ..._workload.verbatim import SearchedText, is_copied
from .answer_scores import Case, closest_fields, expected_value, is_exact
from .json_values import FieldPair, Typed, fields_in
from .texts import composed

# Each pair of fields is right, or has exactly one of these errors.
ERRORS = ("missing", "invented", "wrong", "not_in_input")
# With these, the table and a confusion fit 80 columns.
MAX_PATH_LENGTH, MAX_VALUE_LENGTH = 26, 24
MAX_SHOWN_CONFUSIONS, MAX_CONFUSION_LINES = 5, 2

# The counts of each path, as --json has them.
type PathCounts = Mapping[str, Mapping[str, Any]]
# A path, and the expected and the given label as JSON.
Confusion = tuple[str, str, str]


class ExpectedFields:
    """Knows from a test's expected answers alone which fields are copied and which hold labels."""

    def __init__(
        self, inputs: Sequence[str], references: Iterable[Sequence[str]], kind: str | None, schema: str = ""
    ) -> None:
        self.inputs, self.kind, self.schema, self.searched = inputs, kind, schema, cache(SearchedText)
        values = defaultdict[str, list[tuple[Any, str]]](list)
        for text, own in zip(inputs, references, strict=True):
            for reference in own:
                for steps, (_, value) in fields_in(expected_value(reference, kind, schema)):
                    values[path_of(steps)].append((value, text))
        self.copied = {path for path, own in values.items() if self.are_copied(own)}
        self.labels = {path for path, own in values.items() if kind_of([str(value) for value, _ in own]) == LABEL}

    def are_copied(self, values: Iterable[tuple[Any, str]]) -> bool:
        return is_copied((value, self.searched(text)) for value, text in values if isinstance(value, str))

    def errors(self, cases: Sequence[Case]) -> dict[str, Any]:
        """Count the fields from which precision and recall are computed, with the worst path first."""
        outcomes, confusions = defaultdict[str, Counter[str]](Counter), Counter[Confusion]()
        for text, (answer, references) in zip(self.inputs, cases, strict=True):
            for pair in closest_fields(answer or "", references, self.kind, self.schema):
                path = path_of(pair.steps)
                outcomes[path][outcome := self.outcome(pair, path, text)] += 1
                if outcome == "wrong" and path in self.labels and pair.wanted and pair.given:
                    confusions[path, spelled(pair.wanted), spelled(pair.given)] += 1
        paths = {path: path_counts(own, path in self.copied) for path, own in sorted(outcomes.items())}
        worst_first = dict(sorted(paths.items(), key=lambda item: -error_count(item[1])))
        return {"paths": worst_first, "confusions": confusion_list(confusions)}

    def outcome(self, pair: FieldPair, path: str, text: str) -> str:
        if pair.given is None:
            return "missing"
        if pair.wanted is None:
            return "invented"
        if pair.is_right:
            return "right"
        _, value = pair.given
        is_checked = path in self.copied and isinstance(value, str) and value.strip()
        return "not_in_input" if is_checked and not self.searched(text).find(value) else "wrong"


def path_counts(outcomes: Counter[str], is_copied: bool) -> dict[str, Any]:
    totals = {"expected": outcomes.total() - outcomes["invented"], "given": outcomes.total() - outcomes["missing"]}
    return {**totals, **{name: outcomes[name] for name in ("right", *ERRORS)}, "copied": is_copied}


def error_count(counts: Mapping[str, Any]) -> int:
    return sum(counts[name] for name in ERRORS)


def spelled(field: Typed) -> str:
    return json_text(field[1])


def confused_labels(cases: Iterable[Case], schema: str = "") -> list[dict[str, Any]]:
    """List the confusions of a task whose whole answer is a label, and so has the empty path."""
    counts = Counter[Confusion]()
    for answer, references in cases:
        if answer is not None and references and not is_exact(answer, references[0], LABEL, schema):
            expected, given = (json_text(" ".join(composed(one).split())) for one in (references[0], answer))
            counts["", expected, given] += 1
    return confusion_list(counts)


def confusion_list(counts: Counter[Confusion]) -> list[dict[str, Any]]:
    return [
        {"path": path, "expected": json.loads(expected), "given": json.loads(given), "count": count}
        for (path, expected, given), count in sorted(counts.items(), key=lambda item: (-item[1], item[0]))
    ]


def field_table(paths: PathCounts, limit: int, model: str) -> list[str]:
    """Lay out the paths with the most errors. Only a copied field is checked against the input."""
    shown = [path for path, counts in paths.items() if error_count(counts)][:limit]
    errors = ERRORS if any(paths[path]["copied"] for path in shown) else ERRORS[:-1]
    rows = [["", "right", *(name.replace("_", " ") for name in errors)]]
    for path in shown:
        counts = paths[path]
        cells = [f"{counts[name]:,}" if counts["copied"] or name != "not_in_input" else "-" for name in errors]
        rows.append([shortened(path, MAX_PATH_LENGTH), f"{counts['right']:,} of {counts['expected']:,}", *cells])
    return [f"The worst fields of {model}, {len(shown)} of {len(paths):,}:", *aligned_rows(rows, "  ")] if shown else []


def label_text(value: Any) -> str:
    return shortened(json.dumps(value, ensure_ascii=False), MAX_VALUE_LENGTH)


def confusion_notes(confusions: Sequence[Mapping[str, Any]]) -> list[str]:
    """Name as many of the commonest confusions as fit their lines."""
    shown = list(confusions[:MAX_SHOWN_CONFUSIONS])
    while len(shown) > 1 and len(list(fitted([confusion_text(shown)], DEFAULT_SIZE.columns))) > MAX_CONFUSION_LINES:
        shown.pop()
    return [confusion_text(shown)] if shown else []


def confusion_text(confusions: Iterable[Mapping[str, Any]]) -> str:
    by_path = defaultdict[str, list[str]](list)
    for one in confusions:
        by_path[one["path"]].append(f"{label_text(one['expected'])} as {label_text(one['given'])} ({one['count']:,})")
    parts = [f"{shortened(path, MAX_PATH_LENGTH)} {', '.join(own)}".lstrip() for path, own in by_path.items()]
    return f"Mislabelled most often: {'; '.join(parts)}."
