"""Redaction by field teaches nothing false, and learns no more than sites have agreed to."""

import hashlib
import json
import re
from collections import Counter
from random import Random

import pytest
from chat_bases import TEMPLATES, write_base
from field_steps import GAP, Steps, fields_of, name

PROTECTIONS = ("redact", "mask", "epsilon")


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


FORM = (
    "{opening} met {guest}, phone {phone}. Income {income}, platelets {platelets}/µl, "
    "pulse {first} and {second} bpm, dose {dose} mg of aspirin, high or low; here."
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
    "start": ("all", lambda text: text.index(", phone")),
    "word": ("all", lambda text: text.split().index("Income")),
}
PARTS = re.compile("(?P<all>" + re.sub(r"\{(\w+)\}", r"(?P<\1>.+?)", FORM) + ")")
NUMBERS = {"type": "object", "properties": {key: {"type": "integer"} for key in ("income", "highest", "dose")}}


def answer_to(text, key):
    """Return the true value of a field, or None if the input visibly hides one of its arguments."""
    names, function = FUNCTIONS[key]
    arguments = [PARTS.fullmatch(text)[one] for one in names.split()]
    return None if names != "all" and any("[" in one for one in arguments) else function(*arguments)


def generated_rows(random, keys, count=24):
    for _ in range(count):
        text = FORM.format(
            opening=random.choice(["We", "Today we"]),
            guest=name(random),
            phone=f"{random.choice(['+44 161 496 ', '628-204-'])}{random.randrange(1000, 9999)}",
            income=random.randrange(12001, 69999),
            platelets=random.randrange(100001, 199999),
            **{one: random.randrange(111, 989) for one in ("first", "second", "dose")},
        )
        yield {"note": text, "out": {key: answer_to(text, key) for key in keys}}


@pytest.mark.parametrize("protection", PROTECTIONS)
@pytest.mark.parametrize("seed", range(2))
def test_a_value_with_a_loss_is_true_of_the_drawn_input(base, tmp_path, protection, seed):
    random = Random(seed)
    # Without a position, the placeholders name what they hide.
    keys = [key for key in FUNCTIONS if seed or key not in ("start", "word", "letters")]
    site = Steps(base, tmp_path, generated_rows(random, keys), protection, json.dumps(NUMBERS) if seed else None)
    taught = Counter()
    for talk, learned in site.draws(2):
        for key, value, has_loss in fields_of(talk, learned):
            if has_loss and (expected := answer_to(talk[0]["content"], key)) is not None:
                assert value == expected, (talk, key)
                taught[key] += 1
    assert all(taught[key] for key in ("guest", "phone", "income", "highest", "dose", "level", "overdosed"))
    assert "phone 100% (made up)" in site.note
    # A threshold on a quantity is taught, so hiding everything does not pass.
    assert all(taught[key] for key in ("grant", "start", "word")) if seed else not taught["grant"]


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
REAL_LOSSES = {"redact": "9751d24c02f174f9", "epsilon": "9e3177ed2cb8e226"}


@pytest.mark.parametrize("protection", REAL_LOSSES)
def test_the_same_real_values_get_a_loss(base, tmp_path, protection):
    learned = real_losses(Steps(base, tmp_path, list(mixed_rows(Random(2))), protection), 2)
    assert len(learned) > 100
    assert hashlib.sha256(json.dumps(sorted(learned)).encode()).hexdigest()[:16] == REAL_LOSSES[protection]
