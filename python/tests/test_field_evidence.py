"""The consent screen warns of a field whose evidence redaction hides, and each remedy that it names works."""

import json
import re
from random import Random

import pytest
from chat_bases import TEMPLATES, write_base
from field_steps import Steps, name

OPENINGS = ["Today", "At last", "Once more", "As planned", "Then"]


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def guessed(site):
    """Return the warning on the fields that can only be guessed."""
    return "".join(line for line in site.note.split("\n") if "only learn to guess" in line)


def varied(random):
    """Return an opening that few rows share, so that redaction makes no two inputs equal."""
    return ", ".join(random.choices(OPENINGS, k=4))


def births(with_age=False):
    random = Random(0)
    for year in (random.choice([random.randint(1940, 1999), random.randint(2012, 2022)]) for _ in range(50)):
        age = f", aged {2026 - year} years" if with_age else ""
        yield {"note": f"{varied(random)} a patient, born 3 March {year}{age}.", "out": {"minor": year > 2010}}


@pytest.mark.parametrize("protection", ["redact", "mask"])
def test_a_hidden_date_of_birth_is_evidence_until_the_input_has_the_age(base, tmp_path, protection):
    site = Steps(base, tmp_path, births(), protection)
    assert "minor 0% (uncertain)" in site.note
    assert re.search(r"minor \(predictable in [4-7]\d% of the rows instead of (9\d|100)%\).*aged 17", guessed(site))
    site = Steps(base, tmp_path, births(with_age=True), protection)
    assert "minor 100% (real)" in site.note and not guessed(site)


def test_a_hidden_shop_is_evidence_until_it_is_kept_or_freed(base, tmp_path):
    random = Random(0)
    shops = {name(random): ["food", "fuel"][number % 2] for number in range(16)}
    rows = [
        {"note": f"{varied(random)} paid at {shop}.", "out": {"shop": shop, "kind": kind}}
        for shop, kind in [*shops.items()] * 4
    ]
    assert re.search("kind .*--keep TEXT.*x-personal", guessed(Steps(base, tmp_path, rows)))
    schema = json.dumps({"properties": {"shop": {"type": "string", "x-personal": False}}})
    for remedy in ({"keep": tuple(shops)}, {"schema": schema, "freed_fields": frozenset(["shop"])}):
        site = Steps(base, tmp_path, rows, **remedy)
        assert "kind 100% (real)" in site.note and not guessed(site)


def test_a_drug_of_one_row_is_evidence_if_nothing_else_differs(base, tmp_path):
    rows = [{"note": f"She takes {name(Random(n))}.", "out": {"risk": n % 4 == 0}} for n in range(30)]
    assert "risk (predictable" in guessed(Steps(base, tmp_path, rows))


def test_hidden_names_cost_nothing_if_the_rest_decides_or_nothing_does(base, tmp_path):
    random, rows = Random(0), []
    for number in range(60):
        mood = ["happy", "angry"][number % 2]
        out = {"is_content": mood == "happy", "coin": random.random() < 0.5}
        rows.append(
            {"note": f"{varied(random)} we saw {name(Random(number // 4 * 2 + number % 2))}, {mood}.", "out": out}
        )
    site = Steps(base, tmp_path, rows)
    assert "is_content 100% (real)" in site.note and not guessed(site)


def test_a_type_beside_a_placeholder_is_not_learned_until_its_text_is_freed(base, tmp_path):
    random = Random(0)
    entities = [{"text": name(random), "type": random.choice(["DRUG", "FIRM"])} for _ in range(30)]
    rows = [{"note": f"{varied(random)}, why {one['text']}?", "out": [one]} for one in entities]
    site = Steps(base, tmp_path, rows)
    assert "[].type 0% (uncertain)" in site.note and re.search(r"\[\]\.type\. .*x-personal", guessed(site))
    schema = json.dumps({"type": "array", "items": {"properties": {"text": {"x-personal": False}}}})
    site = Steps(base, tmp_path, rows, schema=schema, freed_fields=frozenset(["[].text"]))
    assert "[].type 100% (real)" in site.note and not guessed(site)
