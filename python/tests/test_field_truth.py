"""Redaction by field teaches nothing false, and learns no more than sites have agreed to."""

import hashlib
import json
import re
from collections import Counter
from datetime import date, datetime, time, timedelta
from ipaddress import IPv4Address
from random import Random
from uuid import UUID

import pytest
from chat_bases import TEMPLATES, write_base
from field_steps import GAP, Steps, fields_of, name
from pydantic import TypeAdapter

PROTECTIONS = ("redact", "mask", "epsilon")


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


FORM = (
    "{opening} met {guest}, phone {phone}. Income {income}, platelets {platelets}/µl, "
    "pulse {first} and {second} bpm, dose {dose} mg of aspirin, high or low; "
    "paid ${rent} rent, ${food} food, ${fuel} fuel; seen on {day} at {clock}; here."
)
# Each field is a function of the named parts of the input. That of "place" is the whole input.
FUNCTIONS = {
    "guest": ("guest", str),
    "early": ("guest", lambda text: text[0] < "K"),
    "letters": ("guest", len),
    "phone": ("phone", str),
    "country": ("phone", lambda text: {"+44": "GB", "628": "US"}.get(text[:3])),
    "income": ("income", int),
    "grant": ("income", lambda text: int(text) < 40000),
    "few_platelets": ("platelets", lambda text: int(text) < 150000),
    "highest": ("first second", lambda *texts: max(map(int, texts))),
    "dose": ("dose", int),
    "level": ("dose", lambda text: "high" if int(text) > 500 else "low"),
    "overdosed": ("dose", lambda text: ["aspirin"] if int(text) > 500 else []),
    # The first character after the colon decides on these values, and so does a list's comma or closing bracket.
    "warning": ("dose", lambda text: "too high" if int(text) > 500 else None),
    "alert": ("dose", lambda text: {"grade": 2} if int(text) > 500 else None),
    "flags": ("dose", lambda text: ["seen", "check"][: int(text) // 400] or None),
    "largest": ("rent food fuel", lambda *texts: max(map(float, texts))),
    "median": ("rent food fuel", lambda *texts: sorted(map(float, texts))[1]),
    "seen": ("day clock", lambda *texts: datetime.strptime(" ".join(texts), "%d %B %Y %I:%M %p").isoformat()),
    "start": ("all", lambda text: text.index(", phone")),
    "word": ("all", lambda text: text.split().index("Income")),
}
PARTS = re.compile("(?P<all>" + re.sub(r"\{(\w+)\}", r"(?P<\1>.+?)", FORM.replace("$", r"\$")) + ")")
NUMBERS = {"type": "object", "properties": {key: {"type": "integer"} for key in ("income", "highest", "dose")}}
OPTIONAL_GRANT = {
    "properties": {"guest": {}, "income": {"type": "integer"}, "grant": {"default": None}, "ward": {"default": None}}
}


HIDDEN = object()


def answer_to(text, key):
    """Return the true value of a field, or HIDDEN if the input visibly hides one of its arguments."""
    names, function = FUNCTIONS[key]
    arguments = [PARTS.fullmatch(text)[one] for one in names.split()]
    return HIDDEN if names != "all" and any("[" in one for one in arguments) else function(*arguments)


def written_fields(answer, learned):
    """Yield each key of an answer, its value as it is written, and that text with GAP where it has no loss."""
    for key in json.loads(answer):
        start = answer.index(f'"{key}": ') + len(key) + 4
        _, end = json.JSONDecoder().raw_decode(answer, start)
        yield key, answer[start:end], learned[start:end]


def generated_rows(random, keys, count=24):
    for _ in range(count):
        text = FORM.format(
            opening=random.choice(["We", "Today we"]),
            guest=name(random),
            phone=f"{random.choice(['+44 161 496 ', '628-204-'])}{random.randrange(1000, 9999)}",
            income=random.randrange(12001, 69999),
            platelets=random.randrange(100001, 199999),
            day=f"{date(2024, 1, 1) + timedelta(random.randrange(700)):%d %B %Y}",
            clock=f"{random.randint(1, 12)}:{random.randrange(60):02} {random.choice(['am', 'pm'])}",
            **{one: f"{random.randrange(10001, 99999) / 100:.2f}" for one in ("rent", "food", "fuel")},
            **{one: random.randrange(111, 989) for one in ("first", "second", "dose")},
        )
        yield {"note": text, "out": {key: answer_to(text, key) for key in keys}}


@pytest.mark.parametrize("protection", PROTECTIONS)
@pytest.mark.parametrize("seed", range(2))
def test_a_value_with_a_loss_is_true_of_the_drawn_input(base, tmp_path, protection, seed):
    random = Random(seed)
    # Without a position, the placeholders name what they hide. A row with all fields would not fit the base.
    omitted = ("alert", "flags", "median", "seen") if seed else ("start", "word", "letters")
    keys = [key for key in FUNCTIONS if key not in omitted]
    site = Steps(base, tmp_path, generated_rows(random, keys), protection, json.dumps(NUMBERS) if seed else None)
    taught = Counter()
    for talk, learned in site.draws(2):
        for key, written, with_gaps in written_fields(talk[-1]["content"], learned):
            if (expected := answer_to(talk[0]["content"], key)) is HIDDEN:
                continue
            if json.loads(written) != expected:
                # A model that follows the true value must not be pushed away from it at any character.
                pairs = zip(written, json.dumps(expected), strict=False)
                fork = next((at for at, (own, true) in enumerate(pairs) if own != true), len(written) - 1)
                assert with_gaps[fork] == GAP, (talk, key)
            taught[key] += GAP not in with_gaps
    always = "guest phone income highest dose level overdosed warning alert flags largest median seen"
    assert all(taught[key] for key in always.split() if key in keys), taught
    assert "phone 100% (replaced by made-up values)" in site.note
    # A threshold on a quantity is taught, so hiding everything does not pass.
    assert all(taught[key] for key in ("grant", "start", "word")) if seed else not taught["grant"]


@pytest.mark.parametrize("protection", PROTECTIONS)
@pytest.mark.parametrize("last", [{}, {"ward": "east"}], ids=["at the end", "before another key"])
def test_the_presence_of_a_key_is_true_of_the_drawn_input(base, tmp_path, protection, last):
    def answer(guest, income):
        # The reader drops a null field.
        return {"guest": guest, "income": income, **({"grant": "due"} if income < 40000 else {}), **last}

    random = Random(0)
    pairs = [(name(random), random.randrange(12001, 69999)) for _ in range(30)]
    rows = [{"note": "We met {}. Income {}.".format(*pair), "out": answer(*pair)} for pair in pairs]
    taught = Counter()
    for talk, learned in Steps(base, tmp_path, rows, protection, json.dumps(OPTIONAL_GRANT)).draws(4):
        written, income = talk[-1]["content"], int(re.search(r"Income (\d+)", talk[0]["content"])[1])
        expected = json.dumps(answer(json.loads(written)["guest"], income))
        fork = next((at for at, (own, true) in enumerate(zip(written, expected, strict=False)) if own != true), None)
        assert fork is None or learned[fork] == GAP, (talk, learned)
        taught.update([*re.findall(r'"(\w+)":', learned), learned[-1]])
        taught["false"] += fork is not None
        assert '"income":' in learned
    assert all(taught[one] for one in ("guest", "income", "grant", "}", "false")), taught


def test_an_optional_key_with_a_copied_value_is_taught_in_every_step(base, tmp_path):
    random = Random(0)
    outs = [{"guest": name(random)} | ({"host": name(random)} if n % 2 else {}) for n in range(20)]
    rows = [{"note": f"We met {' and '.join(out.values())}.", "out": out} for out in outs]
    assert all(GAP not in learned for _, learned in Steps(base, tmp_path, rows).draws(2))


@pytest.mark.parametrize(
    ("write", "copy", "read"),
    [
        (
            lambda n: f"{5000 + 7 * n:,} EUR".replace(",", " "),
            lambda n: 5000 + 7 * n,
            lambda text: int(re.sub(r"\D", "", text)),
        ),
        (
            lambda n: f"{date(2025, 1, 1) + timedelta(n):%m/%d/%Y}",
            lambda n: f"{date(2025, 1, 1) + timedelta(n)}",
            lambda text: datetime.strptime(text, "%m/%d/%Y"),
        ),
    ],
    ids=["grouped by spaces", "month first"],
)
def test_the_largest_stays_the_largest_in_any_spelling(base, tmp_path, write, copy, read):
    rows = [{"note": f"Had «{write(n - 15)}» and «{write(n)}».", "out": {"most": copy(n)}} for n in range(31, 280, 7)]
    taught = 0
    for talk, learned in Steps(base, tmp_path, rows).draws(2):
        other, largest = re.findall("«(.*?)»", talk[0]["content"])
        if GAP not in learned and "[" not in other:
            assert read(other) < read(largest), talk
            taught += 1
    assert taught > len(rows)


def test_that_one_person_has_a_value_gets_no_loss(base, tmp_path):
    usual = [{"note": f"Case {n}.", "out": {"risk": False, "plan": f"step {name(Random(n))}"}} for n in range(20)]
    rare = [
        {"note": f"Case {n}!", "out": {"risk": risk, "plan": "x"}}
        for n, risk in enumerate(["abuse", 7, ["abuse"], {"of": "abuse"}])
    ]
    answers = [learned for _, learned in Steps(base, tmp_path, usual + rare).draws(1, is_expected=False)]
    assert sum(f'"risk":{GAP * 2}' in one for one in answers) >= 3
    assert all(re.search(f'"risk":( false|{GAP * 2})', one) for one in answers)
    # Many persons have a text there, although no two have the same.
    assert all('"plan": "' in one for one in answers)


def test_a_number_keeps_its_rank_among_many_and_is_still_taught(base, tmp_path):
    random, rows = Random(0), []
    for _ in range(16):
        doses = [random.randrange(200, 900)]
        doses += [doses[0] - 1, doses[0] + 1, *random.sample(range(100, 999), 5)]
        rows.append({"note": "Took {} first, {} then, {} later; codes {} a, {} b, {} c, {} d, {} e.".format(*doses)})
        rows[-1]["out"] = {"middle": doses[0]}
    for talk, learned in Steps(base, tmp_path, rows).draws(2):
        ((_, middle, has_loss),) = fields_of(talk, learned)
        lower, higher = re.search(r"first, (\S+) then, (\S+) later", talk[0]["content"]).groups()
        assert has_loss and f"Took {middle} first" in talk[0]["content"]
        assert (lower == "[NUMBER]" or int(lower) < middle) and (higher == "[NUMBER]" or int(higher) > middle)


def parsed_as(kind):
    return TypeAdapter(kind).validate_python


def hours_and_minutes(text):
    hours, minutes = map(int, re.findall(r"\d+", text))
    return timedelta(hours=hours, minutes=minutes)


def read_as(form):
    return lambda text: datetime.strptime(text, form)


# Each has the input's spelling of a moment, the answer's, and how an application reads either.
MOMENTS = [
    ("%d %B %Y at %H:%M", "%Y-%m-%dT%H:%M:00", read_as("%d %B %Y at %H:%M"), parsed_as(datetime)),
    ("%I %p on %B %d, %Y", "%Y-%m-%d %H:00", read_as("%I %p on %B %d, %Y"), parsed_as(datetime)),
    ("%d %B %Y", "%Y-%m-%dT00:00:00.000Z", lambda text: read_as("%d %B %Y%z")(f"{text}Z"), parsed_as(datetime)),
    ("%Y-%m-%dT%H:%M:%S.25+05:45", "%Y-%m-%dT%H:%M:%S.250+05:45", parsed_as(datetime), parsed_as(datetime)),
    ("%I:%M %p", "%H:%M:00", lambda text: read_as("%I:%M %p")(text).time(), parsed_as(time)),
    ("%-d hours and %-m minutes", "PT%-dH%-mM", hours_and_minutes, parsed_as(timedelta)),
    ("PT%-dH%-mM", "PT%-dH%-mM", parsed_as(timedelta), parsed_as(timedelta)),
    ("by %d %B %Y", "by %d %B %Y", read_as("by %d %B %Y"), read_as("by %d %B %Y")),
]


@pytest.mark.parametrize(("spelled", "written", "read_input", "read_answer"), MOMENTS, ids=[one[0] for one in MOMENTS])
def test_a_moment_is_copied_from_its_parts_and_stays_valid(base, tmp_path, spelled, written, read_input, read_answer):
    random = Random(0)
    moments = [datetime(2024, 1 + n % 12, 24 + n % 5) + timedelta(seconds=random.randrange(86400)) for n in range(14)]
    rows = [{"note": f"We have «{one:{spelled}}».", "out": {"when": f"{one:{written}}"}} for one in moments]
    site = Steps(base, tmp_path, rows)
    assert "when 100% (replaced by made-up values)" in site.note
    for talk, learned in site.draws(3):
        ((_, value, has_loss),) = fields_of(talk, learned)
        assert has_loss and value not in talk.original[-1]["content"]
        assert read_input(re.search("«(.*)»", talk[0]["content"])[1]) == read_answer(value)


def test_two_times_of_one_day_share_its_surrogate_and_keep_their_order(base, tmp_path):
    def row(day):
        times = {"start": f"09:{day + 10}", "end": f"10:{day + 20}"}
        out = {key: f"2024-03-{day}T{clock}:00" for key, clock in times.items()}
        return {"note": "On {} March 2024 from {start} to {end}.".format(day, **times), "out": out}

    for talk, learned in Steps(base, tmp_path, map(row, range(13, 28))).draws(2):
        start, end = map(json.loads(learned).get, ("start", "end"))
        assert start < end and start[:10] == end[:10] and f"from {start[11:16]} to {end[11:16]}" in talk[0]["content"]


def test_a_timestamp_whose_time_the_input_lacks_gets_no_loss(base, tmp_path):
    rows = [{"note": f"On {n} May 2024 at 9:00.", "out": {"when": f"2024-05-{n}T17:{n}:00"}} for n in range(10, 24)]
    assert "when 0%" in Steps(base, tmp_path, rows).note


def test_a_surrogate_keeps_bounds_and_remains_a_year_or_an_address(base, tmp_path):
    def row(random):
        out = {"temperature": random.randrange(351, 419) / 10, "year": random.randrange(1890, 2025)}
        out |= {"host": f"192.168.{random.randrange(200)}.17", "key": str(UUID(int=random.getrandbits(128), version=4))}
        return {"note": "Had {temperature}; built in {year}; on {host} as {key}.".format(**out), "out": out}

    schema = json.dumps({"properties": {"temperature": {"type": "number", "minimum": 30, "maximum": 45}}})
    checks = {"temperature": lambda one: 30 <= one <= 45, "year": lambda one: 1800 <= one < 2035}
    checks |= {"host": IPv4Address, "key": lambda one: UUID(one).version == 4}
    taught = set()
    for talk, learned in Steps(base, tmp_path, [row(Random(n)) for n in range(14)], schema=schema).draws(2):
        for key, value, has_loss in fields_of(talk, learned):
            assert not has_loss or checks[key](value), talk
            taught |= {key} if has_loss else set()
    assert taught == checks.keys()


def mixed_rows(random):
    """Return rows whose values are frequent or rare, copied in several spellings or not, and secret or not."""
    towns = ["Graz", "New Forest", "Mark Brown", "E11.9", "48211900", "sunflower", "1961-03-02", "2500", "Anna"]
    rare = [lambda: name(random), lambda: f"{name(random)} Brown", lambda: str(random.randrange(10, 10**6))]
    forms = ["to {}.", "the password is {}.", "born {}.", "Dr Anna {} said", "RM{}", "{} mg", "nothing", "{}"]
    for number in range(70):
        keys = random.sample(["town", "town", "other", "code", "address", "dose", name(random)], 2)
        out = {key: random.choice(towns) if random.random() < 0.8 else random.choice(rare)() for key in keys}
        spellings = (value.replace(" ", random.choice(" \n")) for value in out.values())
        parts = (random.choice(forms[: random.choice([1, 1, 1, 8])]).format(one) for one in spellings)
        yield {"note": f"Case {number}: {' Then '.join(parts)}", "out": out, "agent": "Anna", "person_id": f"P{number}"}
    # Only the wrapped copy of a value would count in all fields together.
    yield from ({"note": f"Go {n} to Old Town.", "out": {"town": "Old Town"}} for n in range(9))
    yield from ({"note": f"Go {n} to Old\nTown.", "out": {"third": "Old Town", "town": "Graz"}} for n in range(3))


def real_losses(site, count):
    """Return each row's keys and values that have a loss as they are in some draw."""
    found = set()
    for talk, learned in site.draws(count):
        original = re.findall(r'"[^"]*"', talk.original[-1]["content"])
        for at, part in enumerate(re.finditer(r'"[^"]*"', talk[-1]["content"])):
            if part[0] == original[at] and learned[part.start() + 1 : part.end() - 1].strip(GAP):
                found.add((talk.original[0]["content"], at, part[0]))
    return found


# Sites have agreed to what the rule learns. If it would learn any further value, they must agree again.
REAL_LOSSES = {"redact": "20b7c9c90088a9cf", "frequent values only": "9751d24c02f174f9", "epsilon": "193e951012ea0061"}


@pytest.mark.parametrize("protection", REAL_LOSSES)
def test_the_same_real_values_get_a_loss(base, tmp_path, protection):
    rows, has_limit = list(mixed_rows(Random(2))), protection != "frequent values only"
    learned = real_losses(Steps(base, tmp_path, rows, protection, learns_expected_words=has_limit), 2)
    assert len(learned) > 100
    assert hashlib.sha256(json.dumps(sorted(learned)).encode()).hexdigest()[:16] == REAL_LOSSES[protection]
