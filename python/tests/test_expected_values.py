"""A rare key or value of a JSON answer gets a loss only while the model nearly expects it."""

import json
import re
from random import Random

import pytest
import torch
from chat_bases import TEMPLATES, write_base
from field_steps import GAP, Steps, name

SYMPTOMS = ("cough", "fever", "rash", "pain", "nausea")
USUAL = [
    {"note": f"Case {n}: {one} on the left side, in this view.", "out": {"signs": one}}
    for n, one in enumerate(SYMPTOMS * 9)
]


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def read(base, tmp_path):
    """Return a site with usual rows, and three rows that have the given note and answer."""

    def reader(note, answer, **options):
        return Steps(base, tmp_path, USUAL + [{"note": f"{note}{'!' * n}", "out": answer} for n in range(3)], **options)

    return reader


def rare_views(site, is_expected):
    return [pair for pair in site.draws(1, is_expected) if not pair[0].original[0]["content"].startswith("Case")]


def learned_of(site, is_expected):
    return {learned.replace(GAP, "") for _, learned in rare_views(site, is_expected)}


def limited_parts(site):
    (talk, _), *_ = rare_views(site, is_expected=True)
    ((ids, _),), (words,) = site.recipe.sequences(talk), talk.limited
    return [site.recipe.tokenizer.decode(ids[word.start : word.stop]) for word in words]


def test_a_joined_list_counts_as_its_items(read):
    answer = {"signs": "fever, rash, cough"}
    assert learned_of(read("a cough, a rash and fever", answer), is_expected=False) == {json.dumps(answer)}
    before = read("a cough, a rash and fever", answer, learns_expected_words=False)
    assert not re.search("fever|rash|cough", "".join(learned_of(before, is_expected=True)))


@pytest.mark.parametrize(
    ("note", "value", "parts"),
    [
        ("a view from the side", "side view", ["side", "view"]),
        ("nothing", "fever, rash, cough", ["fever, rash, cough"]),
        ("a cough", "fever, rash, cough", ["fever, rash"]),
        ("on the side", "left lower side", ["left lower", "side"]),
        ("nothing", "2024-03-13", ["2024-03-13"]),
        ("a rash", "1,5 mg, rash", ["1,5 mg"]),
    ],
    ids=["copied words", "uncopied items", "one copied item", "one copied word", "an uncopied date", "a decimal comma"],
)
def test_the_words_that_the_input_lacks_share_one_limit(read, note, value, parts):
    site = read(note, answer := {"signs": value})
    assert limited_parts(site) == parts
    assert learned_of(site, is_expected=True) == {json.dumps(answer)}
    assert not any(part in learned for part in parts for learned in learned_of(site, is_expected=False))


def test_a_rare_key_is_limited_and_not_named_on_the_screen(read):
    site = read("a cough", answer := {"signs": "cough", "was_lying": "no"})
    assert learned_of(site, is_expected=True) == {json.dumps(answer)}
    (learned,) = learned_of(site, is_expected=False)
    assert learned.startswith('{"signs": "cough"') and not re.search("was|_|lying|no", learned)
    assert "was_lying" not in site.note


@pytest.mark.parametrize(
    ("note", "answer", "secret"),
    [
        ("We saw Ms Okafor.", {"signs": "Okafor"}, "Okafor"),
        ("We saw Ms Okafor.", {"signs": "rash of Okafor"}, "Okafor"),
        ("we saw okafor.", {"signs": "okafor"}, "okafor"),
        ("It was 4821.", {"signs": "4821"}, "4821"),
        ("It was on 13 March 2024.", {"signs": "2024-03-13"}, "2024-03-13"),
        ("Nothing.", {"signs": "ward7@clinic.org"}, "clinic"),
        ("Nothing.", {"password": "left side"}, "left"),
        ("Nothing.", {"signs": "赵钱"}, "赵"),
        ("Seen on 14 March 2024.", {"signs": "visit on 14 March 2024"}, "14"),
        ("Weighs 83.7 kg.", {"signs": "83.7 kilograms"}, "83.7"),
        ("We saw Ms Kowalska.", {"kowalska_role": "none"}, "kowalska"),
        ("We saw Frau Müller.", {"signs": "mueller"}, "mueller"),
        ("We saw José Núñez.", {"signs": "jose nunez"}, "nunez"),
        ("Nothing.", {"x7k2q9": "none"}, "7"),
        ("Nothing.", {"signs": ";;;"}, ";"),
    ],
)
def test_names_secrets_and_copied_numbers_get_no_loss_even_if_expected(read, note, answer, secret):
    assert secret not in "".join(learned_of(read(note, answer), is_expected=True))


def with_item(item):
    pairs = [*((item, one) for one in SYMPTOMS), *((one, item) for one in SYMPTOMS)]
    return USUAL + [{"note": f"Says {' and '.join(pair)}.", "out": {"signs": ", ".join(pair)}} for pair in pairs]


def test_the_screen_lists_a_frequent_item(base, tmp_path):
    site = Steps(base, tmp_path, with_item("bluebird"))
    assert all("bluebird" in learned for learned in learned_of(site, is_expected=False))
    assert "learned as they are: bluebird, cough," in site.note


def test_a_password_stays_secret_as_an_item(base, tmp_path):
    logins = [{"note": f"Login {n}.", "out": {"password": "bluebird"}} for n in range(10)]
    site = Steps(base, tmp_path, logins + with_item("bluebird"))
    assert not any("bluebird" in learned for _, learned in site.draws(1)) and "bluebird" not in site.note


def test_a_joined_list_is_never_taught_beside_other_numbers(base, tmp_path):
    random, rows, taught = Random(0), [], 0
    for _ in range(40):
        tested, levels = random.sample(SYMPTOMS, 3), random.sample(range(1111, 9999), 3)
        high = ", ".join(one for one, level in zip(tested, levels, strict=True) if level > 5000)
        note = f"Tested {', '.join(tested)}. Results {', '.join(f'{one} mg' for one in levels)}."
        rows += [{"note": note, "out": {"high": high, "levels": levels}}] if "," in high else []
    for talk, learned in Steps(base, tmp_path, rows).draws(2):
        if json.loads(talk[-1]["content"])["high"] in learned:
            assert talk[0] == talk.original[0]
            taught += 1
    assert taught


def test_a_step_takes_both_views_and_only_the_true_one_teaches_a_rare_judgement(base, tmp_path):
    random = Random(0)
    rows = [
        {"note": f"We met {(guest := name(random))}.", "out": {"guest": guest, "rank": "very " * n + "low"}}
        for n in range(12)
    ]
    site = Steps(base, tmp_path, rows)
    assert len(site.recipe.redrawn(site.examples.trained)) == 2 * len(site.examples.trained)
    for talk, learned in site.draws(1):
        assert ("low" in learned) == ("[NAME]" in talk[0]["content"])


def test_the_loss_of_an_unexpected_value_stops_at_the_limit(read):
    site = read("nothing", {"signs": "fever, rash, cough"})
    (talk, _), *_ = rare_views(site, is_expected=True)
    ((_, labels),), ((word,),) = site.recipe.sequences(talk), talk.limited
    net = site.recipe.build()
    nats = torch.nn.functional.cross_entropy(*site.recipe.logits_and_labels(net, [talk]), reduction="none")
    is_limited = torch.tensor([at in word for at, label in enumerate(labels) if label >= 0])
    total = site.recipe.example_losses(net, [talk]).sum() * len(nats)
    assert nats[is_limited].sum() > 20
    torch.testing.assert_close(total, nats[~is_limited].sum() + 5)
