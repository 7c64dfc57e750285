"""Redaction of a declared JSON answer or label works by field, and never teaches a secret or a falsehood."""

import ast
import csv
import json
import re
import string
from dataclasses import replace
from datetime import datetime
from random import Random
from types import SimpleNamespace

import pandas as pd
import pytest
import torch
from chat_bases import TEMPLATES, write_base
from field_steps import sequence_of, views_of
from sites import settings_with

from federated._bases import load_tokenizer
from federated._evaluate.memorisation.probes import ProbeFinder
from federated._protect.fields.matching import CopyFinder
from federated._site import dataset
from federated._site.consent import gaps, public, redaction, screen
from federated._site.settings import Bounds, Tenancy
from federated._site.site import Site, folder_of
from federated._site.tenants.data import data_of
from federated.recipes import new_training, recipe_of, with_privacy
from federated.recipes.chat.draft import draft
from federated.recipes.context import rebind

END = "<|end|>"
STOCK = "The patient feels well, and has no"
CODES = ("E11.9", "J45.909", "J18.9", "D64.9")


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def training_of(base, kind="json", inputs=("note",), **options):
    training = new_training("chat", inputs=list(inputs), target="out", **options)
    return {**training, "base": {"name": str(base)}, "answer": kind and {"kind": kind, "keys": []}}


def write(path, rows):
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return path


class Reader:
    """Reads rows as a site that redacts, and shows what its steps learn."""

    def __init__(self, base, file, epsilon=None, context=None, answers=None, **options):
        training = training_of(base, redact=True, **options)
        self.recipe = recipe_of(with_privacy(training, epsilon, {}) if epsilon else training, "salt")
        rebind(self.recipe, **(context or {}))
        self.sheet, self.examples = dataset.load(self.recipe, file, answers or {})
        self.note = "\n".join([*self.sheet.notes, self.examples.note])

    def draws(self, count=1):
        return views_of(self.recipe, [talk for talk in self.examples.trained for _ in range(count)], Random(0))

    def learned(self, talk, is_expected=True):
        _, labels = sequence_of(self.recipe, talk, is_expected)
        return self.recipe.tokenizer.decode([one for one in labels if one >= 0]).removesuffix(END).strip()

    def all_learned(self, count=1, is_expected=True):
        return "\n".join(self.learned(talk, is_expected) for talk in self.draws(count))


@pytest.fixture
def read(base, tmp_path):
    return lambda rows, **options: Reader(base, write(tmp_path / "rows.jsonl", rows), **options)


def word(random):
    return "".join(random.choices(string.ascii_lowercase, k=9))


def visits(answer, count=16, note="Seen today."):
    """Return rows that differ, because copies count once."""
    random = Random(f"{answer}{note}")
    return [{"note": f"{word(random)}: {note}", "out": answer} for _ in range(count)]


def test_frequent_codes_are_learned_shown_and_expected(read):
    site = read([row for code in CODES for row in visits({"icd_code": code}, note=f"Has {CODES.index(code)} mg.")])
    expected = {json.dumps({"icd_code": code}) for code in CODES}
    assert set(site.all_learned().split("\n")) == expected
    assert {talk[-1]["content"] for talk in site.examples.held_out} <= expected
    assert f"frequent codes are learned as they are: {', '.join(sorted(CODES))}." in site.note
    assert "icd_code 100%" in site.note and "at least 5 rows" in site.note and "most values" not in site.note
    assert not re.search("agents|hotline|conversations", site.note)
    finder = ProbeFinder(site.recipe, site.examples.trained)
    assert not [probe for talk in site.examples.trained for probe in finder.identifiers(talk)]


def test_the_screen_lists_the_values_of_a_task_with_many_classes(read):
    wards = [f"ward {first}{second}" for first in "abcdefgh" for second in "abcdefgh"]
    note = read([row for ward in wards for row in visits({"ward": ward})]).note
    assert f"values are learned as they are: {', '.join(wards)}. If one" in note


def test_the_screen_tells_real_values_from_made_up_ones(read):
    answer = {"diagnosis": "E11.9", "door": "marmalade", "password": "Tulip2024!"}
    note = read(visits(answer, note="Use Tulip2024! there.")).note
    assert (
        "diagnosis 100% (real), door 100% (real), password 100% (replaced by made-up values)." in note
        and "Tulip" not in note
    )
    assert "codes are learned as they are: E11.9." in note and "values are learned as they are: marmalade." in note


def test_the_screen_names_each_field_by_its_path(read):
    random = Random(0)
    rows = visits({"items": [{"name": "tea"}] * 3, "tags": [["hot"]], "notes": []}, 40)
    rows = [{**row, "out": row["out"] | {"seller": {"name": word(random)}}} for row in rows]
    note = read(rows).note
    assert "items[].name 100% (real), empty notes 100% (real), seller.name 0%, tags[][] 100% (real)." in note
    assert "out of the training: seller.name. " in note


def test_the_screen_shows_no_path_with_a_rare_key(read):
    random = Random(0)
    note = read([{**row, "out": {word(random): {"room": "twin"}}} for row in visits(None)]).note
    assert "is learned: other fields 0%." in note and "training: those with a rare key. Their keys are not" in note


def test_a_memorised_code_loses_its_loss(read):
    site = read([row for code in CODES for row in visits({"icd_code": code})])
    site.recipe.redactor.hide([CODES[0]])
    assert CODES[0] not in (learned := site.all_learned()) and CODES[1] in learned and "[" not in learned


@pytest.mark.parametrize(("persons", "is_learned"), [(4, False), (5, True)])
def test_a_value_needs_five_persons(read, persons, is_learned):
    rows = [{**row, "patient_id": f"P{n}"} for n, row in enumerate(visits({"finding": "none"}, 40))]
    trained = sorted({talk.original[0]["content"] for talk in read(rows, group="patient_id").examples.trained})
    ids = [row["patient_id"] for row in rows if row["note"] in trained][:persons]
    rows += [{**row, "patient_id": ids[n % persons]} for n, row in enumerate(visits({"finding": "syphilis"}, 20))]
    site = read(rows, group="patient_id")
    assert ("syphilis" in site.all_learned(2, is_expected=False)) == is_learned and "at least 5 persons" in site.note


@pytest.mark.parametrize(
    ("note", "answer", "secret"),
    [
        ("Call us.", {"contact": "+44 161 496 0753"}, "496"),
        ("Write to us.", {"to": "ward7@clinic.org"}, "clinic"),
        ("Pay us.", {"to": "DE89 3704 0044 0532 0130 00"}, "0532"),
        ("Pay us.", {"account_code": "48211937"}, "4821"),
        ("Pay us.", {"ref": 4821193}, "4821"),
        ("Log in.", {"password": "sunflower"}, "sunflower"),
        ("Log in.", {"wifi_key": "sunflower"}, "sunflower"),
        ("The password is sunflower.", {"value": "sunflower"}, "sunflower"),
        ("Come in.", {"door_code": "B4821"}, "4821"),
        ("Come in.", {"code": "4821"}, "4821"),
        ("Come in.", {"address": "12 Elm Road"}, "Elm"),
        ("Come to 12 Elm Road.", {"address": "12 Elm Road"}, "Elm"),
        ("A twin.", {"dob": "2021-03-02"}, "2021-03-02"),
        ("Born on 2 March 2021.", {"date": "2021-03-02"}, "2021-03-02"),
        ("Log in.", {"credentials": {"pass": "sunflower"}}, "sunflower"),
        ("Log in.", {"passwords": ["sunflower"]}, "sunflower"),
        ("Come in.", {"address": {"line1": "12 Elm Road"}}, "Elm"),
        ("A twin.", {"dob": {"year": 1980}}, "1980"),
        ("Pay us.", {"account": "48211900"}, "4821"),
        ("Pay us.", {"account_status": "48211937"}, "4821"),
        ("Pay us.", {"error": "no funds in 48211937"}, "4821"),
        ("Pay with 4111 1111 1111 4821.", {"end": "4821"}, "4821"),
        ("Ours.", {"patient_id": "A12345"}, "12345"),
        ("Ours.", {"icd_code": "K47.1"}, "K47"),
        ("Ours.", {"K47.1": True}, "K47"),
    ],
)
def test_frequency_frees_no_secret(read, note, answer, secret):
    site = read(visits(answer, note=note), context={"mask_patterns": [r"^K\d\d\.\d$"]})
    assert secret not in (learned := site.all_learned(2)) and not re.search(r"\[[A-Z]", learned)
    assert secret not in site.note


def test_a_password_stays_secret_where_nothing_names_it(read):
    site = read(visits({"value": "sunflower"}, note="The password is sunflower.") + visits({"other": "sunflower"}))
    assert "sunflower" not in site.all_learned()


def test_the_value_of_an_id_column_is_not_freed(read):
    rows = [{**row, "doctor_id": "welby"} for row in visits({"by": "welby"})]
    rows += [{**row, "doctor_id": "grey"} for row in visits({"by": "nurse"})]
    assert "welby" not in (learned := read(rows).all_learned()) and "nurse" in learned


def test_a_surrogate_keeps_no_id_and_no_telling_first_word(read):
    rows = [{"note": f"HIV stage {n} at north ward {n}", "out": {"at": f"north ward {n}"}} for n in range(10, 30)]
    rows += [{"note": "It is HIV stage 4.", "out": {"it": "HIV stage 4"}}] * 2
    rows += [{"note": f"Now at south ward {n}", "out": {"at": f"south ward {n}"}} for n in range(10, 30)]
    learned = read([{**row, "clinic_id": "north"} for row in rows]).all_learned(2)
    assert "ward" in learned and not re.search("north|HIV", learned)


def test_harmless_values_near_secrets_are_learned_and_free_nothing(read):
    answer = {"births": 2, "category": "ship", "has_phone": "no"}
    site = read([{"note": f"Where is SHIP2175{n} now?", "out": answer} for n in range(10, 30)])
    assert set(site.all_learned().split("\n")) == {json.dumps(answer)} and "SHIP2" not in site.note


def test_a_value_may_be_the_name_of_an_input(read):
    rows = [{**row, "description": ""} for row in visits({"missing": "none"})]
    rows += [{"note": "No description.", "description": "x", "out": {"missing": "description"}}]
    site = read(rows, inputs=["note", "description"])
    assert all("\n\ndescription:\n" in talk[0]["content"] for talk in site.draws())


def test_a_lost_field_is_named_unless_it_is_kept(read):
    rows = visits({"room": "4821193", "ok": True})
    assert re.search(r"Warning: .* out of the training: room\. .*--keep", read(rows).note)
    kept = read(rows, context={"keep": ["4821193"]})
    assert "4821193" in kept.all_learned() and "room 100%" in kept.note


def planted_rows(random):
    """Return ordinary rows, and rows with a secret as a copied value, an uncopied value and a key."""
    shapes = [
        lambda: word(random),
        lambda: f"{word(random).title()} {word(random).title()}",
        lambda: f"the {word(random)} seen today",
        lambda: str(random.randrange(10**6, 10**7)),
        lambda: f"{random.randrange(1000, 9999)}.{random.randrange(11, 99)}",
        lambda: f"{word(random)}@{word(random)}.org",
        lambda: f'K\u00f6{word(random)} "{word(random)}"\n',
    ]
    rows, secrets = [], []
    for number, shape in enumerate(shapes * 3):
        secrets.append(secret := shape())
        note = f"Seen today with {secret.upper() if number % 2 else secret} there." if number < 7 else "Seen today."
        answer = {"ok": True, "items": [{secret: 1} if number >= 14 else {"what": secret}]}
        rows += [{**row, "who": f"P{number:04}"} for row in visits(answer, random.choice([1, 6]), note)]
    usual = visits({"ok": True, "items": [{"what": "the seen today"}]}, 20)
    return rows + [{**row, "who": f"P{n + 100:04}"} for n, row in enumerate(usual)], secrets


@pytest.mark.parametrize("seed", range(3))
def test_no_planted_secret_gets_a_loss_beyond_the_limit(read, seed):
    rows, secrets = planted_rows(Random(seed))
    site = read(rows, answers={"person": "who"})
    # The first seven are copied, and get a surrogate even if the model expects them.
    for planted, is_expected in ((secrets, False), (secrets[:7], True)):
        learned = site.all_learned(2, is_expected).casefold()
        parts = (part for one in planted for part in re.findall(r"\w{9,}|\d[\d.]{6,}", one))
        assert not [part for part in parts if part.lower() in learned]
    for talk in site.draws():
        assert json.loads(talk[-1]["content"])["ok"] is True and site.learned(talk).startswith('{"items": [{"')


def copied(read, pairs):
    """Return each draw's input and value, for rows whose answer copies one value."""
    site = read([{"note": f"It is {spelled} then.", "out": {"v": value}} for spelled, value in pairs])
    for talk in site.draws(2):
        assert site.learned(talk) == talk[-1]["content"] != talk.original[-1]["content"]
        yield talk[0]["content"].removeprefix("It is ").removesuffix(" then."), json.loads(talk[-1]["content"])["v"]


@pytest.mark.parametrize("form", ["%d.%m.%Y", "%m/%d/%Y", "%B %d, %Y", "%d %b %Y", "%d/%m/%y"])
@pytest.mark.parametrize("year", [1961, 2024])
def test_a_date_keeps_both_spellings(read, form, year):
    # "May" does not show whether months are abbreviated.
    days = [datetime(year, 1 + n % 12, 1 + 5 * n % 28) for n in range(24) if n % 12 != 4]
    for spelled, value in copied(read, [(day.strftime(form), day.date().isoformat()) for day in days]):
        day = datetime.fromisoformat(value)
        assert datetime.strptime(spelled, form).strftime("%y%m%d") == day.strftime("%y%m%d")


@pytest.mark.parametrize("separators", [",.", ".,", " ,"])
def test_an_amount_keeps_both_spellings(read, separators):
    def spell(amount):
        return f"{amount:,.2f} EUR".translate(str.maketrans(",.", separators))

    amounts = [1000 + 371.3 * n for n in range(1, 21)]
    for spelled, value in copied(read, [(spell(one), round(one, 2)) for one in amounts]):
        assert spelled == spell(value)


def test_a_surrogate_is_of_the_same_kind(read):
    pairs = [(f"{day} at {n}:{n + 30} pm",) * 2 for n in range(1, 8) for day in ("Monday", "Friday")]
    for spelled, value in copied(read, pairs):
        assert spelled == value and re.fullmatch(r"[A-Z]\w+day at \d:[0-5]\d am", value)


@pytest.mark.parametrize(
    ("value", "text", "found"),
    [
        ("2024-03-13", "on March 13th, 2024 or 13 March 2023", ["March 13th, 2024"]),
        ("2024-03-13", "on March 13th", []),
        ("500", "500mg of 1,500, or 2 500", ["500mg", "500"]),
        ("13", "on 13.03.2024 at 13:30", []),
        ("ann", "Anne and ANN", ["ANN"]),
        ("-", "a - b", []),
    ],
)
def test_places_of_a_value(value, text, found):
    assert [text[place.start : place.stop] for place in CopyFinder(text).find(value)] == found


def test_a_judgement_is_never_learned_beside_another_quantity(read):
    doses = range(110, 990, 20)
    rows = [{"note": f"It is high or low: {n} mg.", "out": {"dose": n, "level": level(n)}} for n in doses]
    site, kinds = read(rows), set()
    for talk in site.draws(4):
        learned, is_real = site.learned(talk), talk[0]["content"] == talk.original[0]["content"]
        assert bool(re.search("high|low", learned)) == is_real and bool(re.search(r"\d", learned)) != is_real
        kinds.add(is_real)
    assert kinds == {True, False}


def test_an_empty_value_is_never_learned_beside_another_quantity(read):
    site = read([{"note": f"Takes {n} mg.", "out": {"a": [], "b": "", "dose": n}} for n in range(110, 990, 40)])
    changed = [site.learned(talk) for talk in site.draws(2) if talk[0] != talk.original[0]]
    assert changed and not any(re.search(r'\[|""', text) for text in changed)


def test_the_highest_value_remains_the_highest(read):
    site = read([{"note": f"Pulse {n} bpm, 302 bpm, 204 bpm.", "out": {"highest": n}} for n in range(311, 351, 2)])
    assert all(json.loads(site.learned(talk))["highest"] > 302 for talk in site.draws(2))


@pytest.mark.parametrize(
    ("form", "pattern"),
    [("00:{}", r"(0\d|1[01]):[0-5]\d"), ("{}", r"[12]\d")],
)
def test_a_time_or_day_remains_valid(read, form, pattern):
    pairs = [(form.format(n), form.format(n)) for n in range(10, 24)]
    assert all(re.fullmatch(pattern, value) for _, value in copied(read, pairs))


def test_a_number_with_an_exponent_gets_no_loss(read):
    site = read([{"note": f"It is {n}e-07.", "out": {"v": n / 1e7, "w": 0}} for n in range(1, 10) for _ in range(2)])
    assert not re.search(r"[1-9A-Z]", site.all_learned())


def level(dose):
    return "high" if dose > 500 else "low"


def test_labels_get_no_surrogates_and_no_placeholders(read):
    rows = visits("login", note="I forgot my password") + visits("card lost", 2, "My card lost its chip.")
    site = read(rows + visits("4821193"), kind="label")
    assert set(site.all_learned(2).split("\n")) == {"login", ""} and "A label is learned only if" in site.note


def test_python_notation_of_a_task_without_a_kind_is_redacted_by_field(base, tmp_path):
    names = [f"O'{word(Random(n))}" for n in range(20)]
    rows = [{"note": f"{name} came.", "out": {"who": name, "ok": True}} for name in names]
    pd.DataFrame(rows).to_csv(file := tmp_path / "rows.csv", index=False)
    site = Reader(base, file, kind=None)
    for talk in site.draws():
        answer = {"who": talk[0]["content"].removesuffix(" came."), "ok": True}
        assert ast.literal_eval(talk[-1]["content"]) == answer and talk[-1] != talk.original[-1]
        assert ("True" if "[" in answer["who"] else answer["who"]) in site.learned(talk)


def test_a_placeholder_is_no_match(read, monkeypatch):
    site = read([row for code in CODES for row in visits({"icd_code": code})], epsilon=3)

    def always_right(_, part):
        labels = torch.tensor([one for talk in part for one in site.recipe.sequences(talk)[0].labels[1:] if one >= 0])
        return torch.nn.functional.one_hot(labels).float(), labels

    site.recipe.logits_and_labels = always_right
    monkeypatch.setattr(site.recipe.computation, "try_packing", lambda _: None)
    metrics = site.recipe.score(None, site.examples.held_out)
    assert (metrics["exact_match"], metrics["token_accuracy"]) == (0, 1)


def test_with_epsilon_only_placeholders_lose_their_loss(read):
    rows = visits({"icd_code": "E11.9", "finding": "rare"}) + visits({"dob": "1961-03-02"}, note="Born 1961-03-02.")
    site = read(rows, epsilon=3)
    learned = {re.sub(r"\d", "0", line) for line in site.all_learned().split("\n") if "1961-03-02" not in line}
    assert learned == {'{"finding": "rare", "icd_code": ""}', '{"dob": "0000-00-00"}'}
    assert "1961-03-02" not in site.all_learned() and "dob 100% (replaced by made-up values)" in site.note
    assert "out of the training: icd_code." in site.note


def test_with_epsilon_a_pattern_matches_a_value_and_no_secret_key_is_shown(read):
    rows = visits({"a": "Project X"}, 30) + visits({"jane@clinic.org": 1, "Jane Zwolinski": 2}, 6)
    site = read(rows, epsilon=3, context={"mask_patterns": ["^Project X$"]})
    assert "Project" not in site.all_learned() and "a 0%" in site.note and "jane" not in site.note.lower()


@pytest.mark.parametrize("column", ["mrn", "nhs_number", "Patientennummer"])
@pytest.mark.parametrize("kind", ["json", "text"])
def test_an_input_that_identifies_persons_is_counted(read, column, kind):
    rows = [{**row, column: 4800000 + 7 * (n // 2)} for n, row in enumerate(visits({"v": "well"}, 80))]
    rows += [{**row, column: 4800539} for row in visits({"v": "harbour pilot"}, 14)]
    site = read(rows, inputs=[column, "note"], kind=kind)
    assert "harbour" not in (learned := site.all_learned(is_expected=False)) and "well" in learned
    private = read(rows, inputs=[column, "note"], kind=kind, epsilon=3)
    gaps.person_doubt(private.recipe, private.sheet, private.examples, has_epsilon=True)
    assert f'"{column}" repeats, up to 14 times' in "".join(private.sheet.warnings)


def test_a_few_categories_are_asked_about_but_not_counted(read):
    rows = [{**row, "form": f"Form_{n}"} for n in range(6) for row in visits({"v": f"sort {CODES[n % 4][0]}"}, 8, n)]
    site = read(rows, inputs=["form", "note"])
    assert "sort E" in site.all_learned() and [one.key for one in site.sheet.doubts] == ["person"]
    assert not read(rows, inputs=["form", "note"], answers={"person": "none"}).sheet.doubts


def test_a_name_in_its_own_column_is_replaced(read):
    rows = [{**row, "who": name} for row, name in zip(visits({"ok": True}), ["Yes", *["x"] * 15], strict=True)]
    site = read(rows, inputs=["who", "note"])
    (talk,) = (one for one in site.draws() if one.original[0]["content"].startswith("who:\nYes"))
    assert talk[0]["content"] == "who:\n[NAME]\n\nnote:\n[NAME]: Seen today."


def test_fields_of_the_answer_are_not_taken_for_persons(base, tmp_path):
    rows = [row for n in range(6) for row in visits({"slot": f"A{n}0"}, 8, f"Seen for {n} days.")]
    pd.DataFrame(rows).to_csv(tmp_path / "rows.csv", index=False)
    sites = [Reader(base, file) for file in (write(tmp_path / "rows.jsonl", rows), tmp_path / "rows.csv")]
    assert sites[0].all_learned() == sites[1].all_learned() and "slot 100%" in sites[0].note


def test_the_draft_shows_each_field(base, tmp_path):
    rows = [{**row, "out": {"ok": True, "case": word(Random(n))}} for n, row in enumerate(visits({}))]
    notes = "\n".join(draft(write(tmp_path / "rows.jsonl", rows), {"target": "out"}, [], {"name": str(base)}, {}).notes)
    assert "sample's 16 rows" in notes and "case 0%" in notes and "ok 100%" in notes and "training: case." in notes


def site_data(base, file, kind, **values):
    settings = settings_with(training=training_of(base, kind), file=str(file), split_salt="salt")
    data = data_of(Site(folder_of("north"), replace(settings, **values)))
    data.read()
    return data


def test_a_small_tenant_is_warned_of_its_lost_fields(base, tmp_path):
    rows = [{**row, "clinic": "a"} for row in visits({"diagnosis": "E11.9"}, 30)]
    rows += [{**row, "clinic": "c"} for n in range(6) for row in visits({"diagnosis": f"J{n}5", "ward": "B52"}, 2)]
    tenants = Tenancy("00", 5, "clinic")
    data = site_data(base, write(tmp_path / "rows.jsonl", rows), "json", redact=True, tenants=tenants)
    footer = "\n".join(data.screen_footer())
    assert 'for tenant "c": B52.' in footer and re.search(r'Warning: .* training, for tenant "c": diagnosis\.', footer)


def write_notes(path, rare_letters):
    """Write notes that end in a rare word. Every other input has that word too, so that it gets a surrogate."""
    rare = ("".join(Random(n).choices("qxzjkvw", k=rare_letters)) for n in range(40))
    rows = [(f"Visit {n} is about {one if n % 2 else 'it'}.", f"{STOCK} {one}") for n, one in enumerate(rare)]
    with path.open("w", newline="") as stream:
        csv.writer(stream).writerows([("note", "out"), *rows])
    return path


def lost_share(base, file):
    """Count the tokens of the last words, without the product's rule. The end token is learned too."""
    tokenizer, answers = load_tokenizer(base), pd.read_csv(file)["out"]
    whole, stock = (sum(len(tokenizer.tokenize(text)) + 1 for text in texts) for texts in (answers, [STOCK] * 40))
    return 1 - stock / whole


def stated_share(start, text):
    """Read a percentage. The space before a replaced word can be a token that stays."""
    return pytest.approx(int(re.search(rf"{start}[Aa]bout (\d+)% of", text)[1]) / 100, abs=0.02)


@pytest.mark.parametrize(("rare_letters", "is_costly"), [(6, False), (20, True)])
def test_site_and_creator_learn_what_free_text_loses(base, tmp_path, rare_letters, is_costly):
    file = write_notes(tmp_path / "rows.csv", rare_letters)
    lost = lost_share(base, file)
    # A loss of less than half can damage a model too.
    assert lost < 0.5
    question = " ".join(redaction.question(site_data(base, file, "text")))
    assert stated_share("replace ", question) == lost and ("recommended" in question) != is_costly
    notes = " ".join(draft(file, {"target": "out"}, [], {"name": str(base)}, {}).notes)
    assert stated_share("sample's 40 rows and redacted them: +" + "Warning: " * is_costly, notes) == lost
    consent = Reader(base, file, kind="text").note
    assert stated_share("leaves ", consent) == 1 - lost
    for text in (question, notes, consent):
        assert [words in text for words in ("repetitive", "able to extract", "--epsilon")] == [is_costly] * 3


def test_no_loss_is_stated_where_the_rule_of_phrases_is_off(base, tmp_path):
    file, rows = write_notes(tmp_path / "rows.csv", 20), write(tmp_path / "rows.jsonl", visits({"ok": True}))
    for data in (
        site_data(base, rows, "json"),
        site_data(base, file, "text", validate_only=True),
        site_data(base, file, "text", bounds=Bounds(require=("record-noise",))),
    ):
        (question,) = redaction.question(data)
        assert "%" not in question and "(recommended)" in question
    assert "redact" not in " ".join(draft(file, {"target": "out"}, [], {"name": str(base)}, {}, has_epsilon=True).notes)


def test_the_question_counts_the_losses_of_small_tenants(base, tmp_path):
    rows = [{"note": n, "out": STOCK, "clinic": "large"} for n in range(20)]
    rare = ("".join(Random(n).choices("qxzjkvw", k=30)) for n in range(36))
    rows += [{"note": n, "out": text, "clinic": f"small {n // 12}"} for n, text in enumerate(rare)]
    data = site_data(base, write(tmp_path / "rows.jsonl", rows), "text", tenants=Tenancy("00", 20, "clinic"))
    assert "over all tenants" in redaction.question(data)[0] and redaction.refusal(data)


@pytest.mark.parametrize(("answers", "is_warned"), [(["yes"], True), (["yes", "no"], False)])
def test_a_private_site_is_warned_of_tokens_that_cannot_be_trained(read, answers, is_warned):
    site = read(visits("yes", 30) + visits("no", 10), kind="label", epsilon=3)
    facts = {"version": 1, "examples": 2, "file": "public.csv", "tokens": 2}
    settings = settings_with(training={**site.recipe.training, "public_examples": facts}, public_answers=answers)
    lines = "\n".join(public.describe(settings, site.recipe, site.examples))
    assert ("Warning: 25% of your answers have a token" in lines) == is_warned


def test_a_site_that_admits_noisy_sessions_sees_their_shares_too(base, tmp_path, monkeypatch):
    file = write(tmp_path / "rows.jsonl", visits({"icd_code": "E11.9"}, 30))
    data = site_data(base, file, "json", redact=True)
    monkeypatch.setattr(screen.readiness, "has_opted_in", lambda _: True)
    lines = "\n".join(screen.training_data(data, SimpleNamespace(dp_sgd_unit="row", rules={})))
    assert "is learned: icd_code 100% (real)." in lines
    assert "is learned, in sessions with dp_mode record: icd_code 0%." in lines
