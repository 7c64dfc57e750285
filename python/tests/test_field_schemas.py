"""A schema makes keys and listed values public, a site can free a field, and the screen says what is learned."""

import json
import re
from random import Random

import pytest
from chat_bases import TEMPLATES, write_base
from field_steps import GAP, Steps, fields_of, name

from federated._evaluate.memorisation.probes import ProbeFinder
from federated._protect.fields.report import private_session_notes
from federated._util.notes import NoteCode, has_code

TERMS = {"type": "array", "items": {"type": "string", "x-personal": False}}
FREED = {"schema": json.dumps({"properties": {"drugs": TERMS}}), "freed_fields": frozenset({"drugs[]"})}


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def read(base, tmp_path):
    def reader(pairs, *arguments, **options):
        """Read pairs of an input and an answer, which may have further columns."""
        rows = [
            {"note": f"{chr(97 + n % 26) * (1 + n // 26)}: {text}", "out": out, **dict(more)}
            for n, (text, out, *more) in enumerate(pairs)
        ]
        return Steps(base, tmp_path, rows, *arguments, **options)

    return reader


def all_learned(site, count=2, is_expected=True):
    return "\n".join(learned for _, learned in site.draws(count, is_expected))


def lost_fields(site):
    return [line for line in site.examples.notes if has_code(line, NoteCode.LOST_FIELDS)]


def schema_of(**properties):
    return json.dumps({"type": "object", "properties": properties})


def test_the_keys_and_listed_values_of_a_schema_are_learned_and_shown(read):
    rows = [("It is Zirconite.", {"stone": "Zirconite", "other": "rarest"})] * 3 + [("None.", {"stone": "none"})] * 12
    assert not re.search("Zirconite|other", all_learned(read(rows), is_expected=False))
    site = read(rows, schema=schema_of(stone={"enum": ["Zirconite", "none", "unused"]}, other={"type": "string"}))
    assert '"other":' in (learned := all_learned(site, is_expected=False)) and "rarest" not in learned
    assert all(("Zirconite" in talk[0]["content"]) == ("Zirconite" in own) for talk, own in site.draws(1))
    assert "only because the schema lists them: Zirconite, other." in site.note


@pytest.mark.parametrize("protection", ["redact", "epsilon"])
def test_a_schema_frees_a_code_but_no_secret(read, protection):
    out = {"icd_code": "E11.9", "to": "+44 161 496 0753"}
    site = read([("Seen.", out)] * 30, protection, schema_of(**{key: {"const": one} for key, one in out.items()}))
    assert "E11.9" in (learned := all_learned(site, 1)) and "496" not in learned
    assert ["training: to. Their values look like secrets" in line for line in lost_fields(site)] == [True]


@pytest.mark.parametrize(
    ("key", "text", "is_shown"),
    [("applicant_income", "Earns", True), ("account", "Of", False), ("value", "PIN", False)],
)
def test_a_quantity_stays_in_the_true_view_without_a_loss(read, key, text, is_shown):
    rows = [(f"{text} {number} here.", {key: number, "ok": True}) for number in range(48211, 48300, 7)]
    site, shown = read(rows, schema=schema_of(**{key: {"type": "number"}})), 0
    for talk, learned in site.draws(3):
        number = str(json.loads(talk.original[-1]["content"])[key])
        shown += number in talk[0]["content"]
        assert number not in learned
    assert bool(shown) == is_shown and "ok 100%" in site.note


def test_a_surrogate_keeps_the_bounds_of_the_schema(read):
    rows = [(f"Fever of {(degrees := round(37.1 + n / 5, 1))} today.", {"fever": degrees}) for n in range(20)]
    site = read(rows, schema=schema_of(fever={"type": "number", "minimum": 30, "maximum": 45}))
    taught = {json.loads(learned)["fever"] for _, learned in site.draws(3) if GAP not in learned}
    assert len(taught) > 20 and all(30 <= degrees <= 45 for degrees in taught)


def test_a_value_that_any_branch_lists_is_public(read):
    rows = [("Seen.", {"stone": "Zirconite"})] * 3 + [("None.", {"stone": "none"})] * 12
    assert "Zirconite" in all_learned(read(rows, schema=schema_of(stone={"anyOf": [{}, {"const": "Zirconite"}]})))


def test_a_null_answer_is_redacted_by_field(read):
    rows = [(f"{(own := name(Random(n)))} came.", {"name": own} if n % 2 else None) for n in range(24)]
    site = read(rows, schema=json.dumps({"type": ["object", "null"], "properties": {"name": {"type": "string"}}}))
    assert all(talk.protection.field_rule for talk in site.examples.trained)
    assert "null" in all_learned(site).split("\n")


def test_a_value_beside_a_hidden_number_is_uncertain(read):
    site = read([(f"Earns {number} here.", {"grant": number < 48250}) for number in range(48211, 48300, 5)])
    assert "grant 0% (uncertain)" in site.note and "guess these fields: grant." in lost_fields(site)[0]


def test_a_freed_field_is_learned_as_it_is_except_for_personal_values(read):
    random, rows, hidden = Random(0), [], ["Kovalenko", "ward7@clinic.org", "zx81ab", "uncopied"]
    for number in range(16):
        drug, patient = name(random).lower(), f"{name(random)} Kovalenko" if number < 3 else name(random)
        drugs = [drug, *(hidden if number < 3 else ())]
        text = f"{patient} takes {' and '.join(drugs[:4])}."
        rows.append(
            (text, {"patient": patient, "drugs": drugs}, ("patient_id", "zx81ab" if number < 3 else f"P{number}"))
        )
    site = read(rows, **FREED)
    for talk, learned in site.draws(1):
        out = json.loads(talk.original[-1]["content"])
        assert f'["{out["drugs"][0]}"' in learned and out["drugs"][0] in talk[0]["content"]
        assert not any(one in learned for one in (*hidden[:3], out["patient"]))
    assert "uncopied" not in all_learned(site, is_expected=False)
    assert rows[5][1]["drugs"][0] not in all_learned(read(rows, schema=FREED["schema"]))


def test_a_freed_value_is_not_watched_for_memorisation(read):
    rows = [(f"Takes {(drug := name(Random(n)))} daily.", {"drugs": [drug, f"{drug}ol"]}) for n in range(12)]
    for context, is_watched in ((FREED, False), ({"schema": FREED["schema"]}, True)):
        site = read(rows, **context)
        assert any(ProbeFinder(site.recipe, site.examples.trained).all_probes(site.examples.trained)) == is_watched


@pytest.mark.parametrize(
    "form",
    [
        ("From {0}\n  {1} Ltd.", "{0} {1} Ltd"),
        ("From {0}\n{1}.", "{0}{1}"),
        ("RM{2}.80 cash", "{2}.8"),
        ("总价{2}元", "{2}"),
    ],
)
def test_a_copy_is_found_whatever_its_spacing_and_currency(read, form):
    random = Random(0)
    details = [(name(random), name(random), random.randrange(1001, 9999)) for _ in range(10)]
    site = read([(form[0].format(*one), {"v": form[1].format(*one)}) for one in details])
    for talk, learned in site.draws(1):
        ((_, value, has_loss),) = fields_of(talk, learned)
        assert has_loss and talk[-1] != talk.original[-1]
        assert value.replace(" ", "") in "".join(talk[0]["content"].split())


def test_a_placeholder_is_learned_only_for_the_same_value(read):
    rows = [("Born 1961-03-02.", {"icd_code": "E11.9"}), ("My PIN is 4821.", {"todo": "reset PIN 4821 now"})] * 15
    site = read(rows, "epsilon")
    assert set(all_learned(site, 1).split("\n")) == {f'{{"icd_code": "{GAP * 6}"}}', '{"todo": "reset PIN [CODE] now"}'}
    assert {talk.hides_value for talk in site.examples.trained if "icd" in talk[-1]["content"]} == {True}
    shares, *warnings = private_session_notes(site.examples.notes)
    assert "in sessions with dp_mode record: " in shares and "icd_code 0%" in shares
    assert any("icd_code. Their values look like identifiers" in line and '"enum"' in line for line in warnings)
    assert all(has_code(line, NoteCode.LOST_FIELDS) for line in warnings)


@pytest.mark.parametrize(("usual", "form", "path"), [([], lambda one: [one], "kinds[]"), ("none", str, "kinds")])
def test_a_field_that_teaches_only_its_commonest_answer_is_lost(read, usual, form, path):
    site = read([("No.", {"kinds": usual})] * 14 + [("Yes.", {"kinds": form(f"class {n}")}) for n in "abc"])
    (warning,) = lost_fields(site)
    assert f"{path} 0%" in site.note and "100%" not in site.note
    assert f"training: {path}. The model would always give" in warning and "Fewer than 5 rows" in warning


def test_the_shares_tell_real_made_up_and_lost_values_apart(read):
    random = Random(0)
    rows = [(f"To {town}.", {"town": town}) for town in ["Graz"] * 8 + [name(random) for _ in range(8)]]
    site = read(rows + [("Away.", {"town": name(random)}) for _ in range(4)])
    assert re.search(
        r"town \d\d% \(\d\d% real, \d\d% replaced by made-up values, \d\d% lost\)\.", site.note
    ) and not lost_fields(site)
