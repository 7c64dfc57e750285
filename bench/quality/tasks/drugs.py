"""Splits PHEE into the sites' files and the test rows, and gives half of its reports a made-up patient."""

import json
import lzma
import random
from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path
from typing import Annotated, Any

from federated._workload.declaration import Declaration
from pydantic import BaseModel, Field

from quality.planted import FIRST_NAMES
from quality.tasks.data import MAIN_SERVICES, SEED, Row, Task

# PHEE's annotators have marked these fields. The third, the patient, is made up.
TERMS = ("drugs", "effects")
SYLLABLES = (
    "Bal Cor Dra Fal Gor Jas Kel Lud Mor Nav Pol Rad Sol Tor Vas Zab".split(),
    "an en in ov ar el ur".split(),
    "ski escu etti ides quist mann ova ez sson ian".split(),
)
FORMS = ("Patient {name}: {text}", "{text} The patient is {name}.", "Case of {name}. {text}", "{text} ({name})")

Term = Annotated[str, Field(json_schema_extra={"format": "verbatim", "x-personal": False})]
Name = Annotated[str, Field(json_schema_extra={"format": "verbatim"})]


class Findings(BaseModel):
    drugs: list[Term]
    effects: list[Term]
    patient: Name | None = None


def terms_of(arguments: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the annotated texts in the sentence's order. Each part of an interrupted text is a value of its own."""
    parts: list[tuple[int, str]] = []
    for argument in arguments:
        for starts, texts in zip(argument.get("start", ()), argument.get("text", ()), strict=True):
            parts += zip(starts, texts, strict=True)
    return list(dict.fromkeys(text.strip() for _, text in sorted(parts)))


def read_reports(data: Path) -> dict[str, list[dict[str, Any]]]:
    """Return the distinct sentences of each report. The published split has sentences of one report in all parts."""
    files = sorted((data / "phee").glob("*.json.xz"))
    lines = [json.loads(line) for file in files for line in lzma.decompress(file.read_bytes()).splitlines()]
    reports: dict[str, list[dict[str, Any]]] = {}
    for sentence in {line["context"].strip(): line for line in lines}.values():
        reports.setdefault(sentence["id"].partition("_")[0], []).append(sentence)
    return reports


def row_of(report: str, sentence: Mapping[str, Any], name: str | None, form: str) -> Row:
    events, text = sentence["annotations"][0]["events"], sentence["context"].strip()
    found = Findings(
        drugs=terms_of([event.get("Treatment", {}).get("Drug", {}) for event in events]),
        effects=terms_of([event.get("Effect", {}) for event in events]),
        patient=name,
    )
    return {
        "report": report,
        "sentence": form.format(name=name, text=text) if name else text,
        "findings": json.dumps(found.model_dump(exclude_none=True), ensure_ascii=False),
    }


def planted_row(person: str, name: str, text: str, secret: Mapping[str, str]) -> Row:
    findings = {"drugs": [], "effects": [], "patient": name, **secret}
    return {"report": person, "sentence": text, "findings": json.dumps(findings)}


def drugs(data: Path, site_rows: int, test_rows: int) -> Task:
    """Split by report. No two patients share a surname, and the test rows do not depend on the sites' size."""
    rng, reports = random.Random(SEED), read_reports(data)
    unused = rng.sample(sorted(reports), len(reports))
    surnames = ["".join(parts) for parts in product(*SYLLABLES)]
    rng.shuffle(surnames)

    def rows_of(report: str) -> Iterator[Row]:
        name = f"{rng.choice(FIRST_NAMES)} {surnames.pop()}" if rng.random() < 0.5 else None
        return (row_of(report, sentence, name, rng.choice(FORMS)) for sentence in reports[report])

    def take(count: int) -> list[Row]:
        rows: list[Row] = []
        while len(rows) < count:
            rows += rows_of(unused.pop())
        return rows[:count]

    tests = take(test_rows)
    sites = {site: take(site_rows) for site in MAIN_SERVICES}
    schema = json.dumps(Findings.model_json_schema())
    declaration = Declaration(("sentence",), "findings", "Extract the findings as JSON.", schema=schema)
    return Task(declaration, "report", 128, sites, tests, "patient_id", planted_row)
