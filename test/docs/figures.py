"""Checks that the figures which the README and the manual repeat are those of the benchmarks' tables."""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
NUMBER = r"(?<![\w.])-?\d+(?:\.\d+)?"


@dataclass(frozen=True)
class Figure:
    """A number in a table of bench/. A table is named by its comment, or else by the title of its first column."""

    page: str
    table: str
    # If several rows are named, the figure is the highest of them.
    rows: tuple[str, ...]
    column: str
    # Among the cell's numbers. The ends of an interval are 1 and 2.
    position: int

    def __str__(self) -> str:
        return f"bench/{self.page}, table {self.table!r}, row {' or '.join(self.rows)!r}, column {self.column!r}"

    def published(self) -> float:
        cells = {
            row[0]: dict(zip(header, row, strict=True)).get(self.column, "")
            for name, header, rows in tables((TOP / "bench" / self.page).read_text())
            if name == self.table
            for row in rows
        }
        return max(float(re.findall(NUMBER, cells[row])[self.position]) for row in self.rows)


def tables(page: str) -> Iterator[tuple[str, list[str], list[list[str]]]]:
    """Return the name, the header and the rows of each table."""
    for name, text in re.findall(r"(?:^<!-- table (\S+) -->\n\n)?((?:^\|.*\n)+)", page, re.M):
        header, _, *rows = ([cell.strip() for cell in line[1:-1].split("|")] for line in text.splitlines())
        yield name or header[0], header, rows


def shortest(row: str) -> list[Figure]:
    """Return the exact match and the ends of its interval."""
    return [Figure("tasks.md", "shortest", (row,), "exact match", position) for position in range(3)]


def simulated(*rows: str) -> Figure:
    return Figure("tasks.md", "joining-pays", rows, "exact match", 0)


def intents(row: str) -> Figure:
    return Figure("quality.md", "triage", (row,), "all sites' test rows", 0)


def quality(table: str, row: str, column: str, position: int = 0) -> Figure:
    return Figure("quality.md", table, (row,), column, position)


def private(row: str) -> Figure:
    return Figure("tasks.md", "tasks-private", (row,), "ROUGE-L, or for extraction exact match, %", 0)


def both_bases(column: str) -> list[Figure]:
    return [Figure("tasks.md", "tasks-bases", (base,), column, 0) for base in (GRANITE, SMOLLM)]


def privacy_cost(setting: str) -> list[Figure]:
    return [quality("setting", f"`{setting}`", column) for column in ("epsilon", "without noise", "with noise")]


GRANITE = "ibm-granite/granite-4.0-350m"
SMOLLM = "HuggingFaceTB/SmolLM2-135M-Instruct"
PRIVATE_NOTES = private("notes: adapter with epsilon 8")
ALONE = ("north alone", "south alone", "west alone")

# Each page has these passages, with a figure in place of each {}.
QUOTES: dict[str, dict[str, list[Figure]]] = {
    "README.md": {
        "which redact | **{}%** | {} to {} |": shortest("the defaults"),
        "| with `--redact no` | {}% | {} to {} |": shortest("without redaction"),
        "answered {}% exactly, the best site alone {}%, and a model of all data in one place {}%": [
            simulated("federated"),
            simulated(*ALONE),
            simulated("all data pooled"),
        ],
        "[{} times as fast as Flower]": [Figure("speed.md", "name", ("`fedavg-live`",), "ratio", 1)],
    },
    "docs/protect.md": {
        "#fixed-answers) | [{}% exact](../bench/quality.md#triage) | [{}%]": [
            intents("federated"),
            quality("public-chat", "real queries, seed 1", "epsilon 8"),
        ],
        "#redact) | [{}% exact](../bench/tasks.md#redaction-by-field), at one small site | {}% |": [
            Figure("tasks.md", "json-rules", (f"lists: {row}",), "exact answers", 0)
            for row in ("not redacted", "redacted")
        ],
        "public examples | [{}% exact](../bench/tasks.md#with-epsilon), at larger sites | {}% |": [
            private(f"extraction: {row}") for row in ("unprotected", "correction with epsilon 8")
        ],
        "[ROUGE-L {}](../bench/tasks.md#redaction-of-free-text), at one site | {} |": [
            Figure("tasks.md", "redaction-price", (f"notes, {row}",), "score", 0)
            for row in ("not redacted", "redacted")
        ],
        "[ROUGE-L {}](../bench/tasks.md#with-epsilon) | {} |": [private("notes: unprotected"), PRIVATE_NOTES],
        "hospitals: AUC | {} | {} | {} |": privacy_cost("fed workload create --epsilon 3"),
        "Islands: accuracy | {} | {} | {} |": privacy_cost('"dp_mode": "record", "dp_sigma": 4'),
        "as a whole: accuracy | {} | {} | {} |": privacy_cost('"dp_mode": "central", "dp_sigma": 1'),
        "lowers the accuracy from {} to {}.": [
            quality("setting", f'`"dp_mode": {setting}`', "without noise")
            for setting in ('"central", "dp_sigma": 1', '"record", "dp_sigma": 4')
        ],
        # These percentages follow from epsilon, and are not measured.
        "% sure": [],
    },
    "docs/improve.md": {
        "the default answered {}% exactly, against {}%": both_bases("exact match, %"),
        "It took {} CPU minutes instead of {},": both_bases("CPU minutes of all sites"),
        "{} GB at a site instead of {}.": both_bases("GB at a site"),
    },
    "docs/examples/private-chat.md": {
        "ROUGE-L from {} to {} with epsilon 8, against {} without": [
            private("notes: version 1"),
            PRIVATE_NOTES,
            private("notes: unprotected"),
        ],
    },
    "docs/examples/documents.md": {
        "an AUC of {}]": [quality("five random splits", "federated", "mean AUC of the labels")],
        "the best firm alone {}.": [
            quality("five random splits", "the same at the best firm alone", "mean AUC of the labels")
        ],
    },
    "docs/examples/image-classification.md": {
        "an accuracy of {}, and no site alone exceeded {}.": [
            quality("3 seeds", "federated, also with secure aggregation", "accuracy"),
            quality("3 seeds", "each site alone", "accuracy", position=1),
        ],
    },
}


def difference(quoted: str, figure: Figure) -> str | None:
    """Say how a figure differs from the published one, which may have more digits."""
    try:
        published = figure.published()
    except (KeyError, IndexError):
        return f"{quoted} has no source: nothing is published in {figure}"
    is_same = abs(float(quoted) - published) <= 0.5001 * 10 ** -len(quoted.partition(".")[2])
    return None if is_same else f"{quoted} should be {published}, as in {figure}"


def faults(page: str) -> Iterator[str]:
    text = (TOP / page).read_text()
    for passage, figures in QUOTES[page].items():
        match = re.search(f"({NUMBER})".join(map(re.escape, passage.split("{}"))), text)
        if not match:
            yield f"{page}: the passage {passage!r} is missing; correct QUOTES in test/docs/figures.py"
            continue
        line = text.count("\n", 0, match.start()) + 1
        for quoted, figure in zip(match.groups(), figures, strict=True):
            if why := difference(quoted, figure):
                yield f"{page}:{line}: {why}"


def unchecked_rows(page: str) -> Iterator[str]:
    """Find the table rows with a percentage that no passage covers."""
    for row in re.findall(r"^\|.*\d%.*", (TOP / page).read_text(), re.M):
        if not any(passage.partition("{}")[0] in row for passage in QUOTES[page]):
            yield f"{page}: add this row to QUOTES in test/docs/figures.py: {row}"


def main() -> int:
    status = 0
    for number, page in enumerate(QUOTES, 1):
        found = [*faults(page), *unchecked_rows(page)]
        print(*found, f"{'not ok' if found else 'ok'} {number} - the figures of {page} are the benchmarks'", sep="\n")
        status |= bool(found)
    return status


if __name__ == "__main__":
    sys.exit(main())
