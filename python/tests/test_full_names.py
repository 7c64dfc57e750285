"""Measures how many persons keep their full name under redaction. Run it with -s to see the figures."""

# ruff: noqa: F811 - the tests take imported fixtures
import re
from itertools import pairwise
from random import Random

import pytest
from test_redaction import base, chat, examples_of, own_home, step  # noqa: F401 - fixtures
from tickets import exchange

# The percentage of people who have one of the N most frequent names, after the US census of 1990.
# Its lists cover 90%, so the last entry is a guess.
FIRST_NAMES = {0: 0.0, 1: 1.7, 3: 4.9, 10: 12.2, 30: 21.4, 100: 38.5, 300: 59.7, 1000: 79.6, 5000: 89.7, 100000: 100.0}
SURNAMES = {
    0: 0.0,
    1: 1.0,
    3: 2.5,
    10: 5.6,
    30: 10.5,
    100: 18.8,
    300: 29.5,
    1000: 43.4,
    3000: 57.0,
    10000: 71.1,
    80000: 89.6,
    1000000: 100.0,
}
QUESTIONS = [
    "Hello, this is {} {}. What did my test show?",
    "{} {} here. What did my test show?",
    "What did my test show?\nName: {1}, {0}",
    "What did the test of {} J. {} show?",
]


def draw_names(shares, ending, count, random):
    """Draw ranks, and spell each as a made-up name."""
    ranges = random.choices(list(pairwise(shares)), cum_weights=list(shares.values())[1:], k=count)
    letters = str.maketrans("0123456789", "bdeiklmnor")
    return [(str(random.randrange(*ranks)).translate(letters) + ending).title() for ranks in ranges]


@pytest.mark.parametrize("count", [100, 1000, pytest.param(10_000, marks=pytest.mark.slow)])
def test_fewer_than_one_person_in_200_keeps_a_full_name(chat, count):
    random = Random(0)
    names = list(
        zip(draw_names(FIRST_NAMES, "ana", count, random), draw_names(SURNAMES, "son", count, random), strict=True)
    )
    questions = [random.choice(QUESTIONS).format(*name) for name in names]
    rows = [
        {"patient": f"P{number}", "messages": exchange(text, f"It shows {random.choice(['gout', 'asthma'])}.")}
        for number, text in enumerate(questions)
    ]
    trained = examples_of(chat, rows, **{"group-column": "patient"}).trained
    name_in, kept, of_frequent_parts = dict(zip(questions, names, strict=True)), 0, 0
    for talk in trained:
        name, (seen, learned) = name_in[talk[0]["content"]], step(chat, talk)
        assert learned == f"{talk[1]['content']}<|end|>"
        kept += all(part in seen for part in name)
        of_frequent_parts += all(part.lower() in talk.protection.substitution.frequent for part in name)
    print(
        f"Of {len(trained):,} persons in training, {of_frequent_parts:,} have two frequent names, and {kept} keep both."
    )
    assert kept < 0.005 * len(trained)
    assert count == 100 or of_frequent_parts > 0.005 * len(trained)


@pytest.mark.parametrize(
    "form",
    [
        lambda first, last: (f"Hi {first} van der {last} here", f"Yes {last}"),
        lambda first, last: (f"It is {first} O'{last}", "Yes"),
        lambda first, last: (f"It is {first} {last}".upper(), "Yes it is"),
        lambda first, last: ("Who?", f"It is {first} {last}"),
        lambda first, last: (
            f"It is {first} {last}".lower() if first[0] == last[0] else f"It is {first} {last}",
            "Yes",
        ),
    ],
    ids=["particles", "apostrophe", "capitals", "answer", "some in lower case"],
)
def test_a_name_of_frequent_parts_is_replaced_in_any_form(chat, form):
    rows = [exchange(*form(f"{first}oriana", f"{last}ettson")) for first in "BDKLMNPR" for last in "BDKLMNPR"]
    for talk in examples_of(chat, rows).trained:
        assert not re.search("(?i)oriana.*ettson", step(chat, talk)[0])


def test_a_surname_that_is_also_a_word_is_replaced(chat):
    rows = [exchange(f"Is Mary in ward {n}?", "Yes") for n in range(20)]
    examples = examples_of(chat, [*rows, exchange("Name: Ward, Mary", "Yes"), exchange("Is Mary Ward in?", "Yes")])
    seen = " ".join(step(chat, talk)[0] for talk in (*examples.trained, *examples.held_out))
    assert "Ward" not in seen and seen.count("Mary in ward") == 20


def test_frequent_names_headings_and_shouting_stay(chat):
    rows = [exchange(f"Why does my Acme Pay card not work {n}?", "Yes") for n in range(20)]
    odd = ["Does Acme work?", "Card Not Work", "MY CARD DOES NOT WORK", "Why Acme Pay?"]
    examples = examples_of(chat, rows + [exchange(text, "Yes") for text in odd])
    seen = " ".join(step(chat, talk)[0] for talk in (*examples.trained, *examples.held_out))
    assert seen.count("Acme Pay") == 21 and all(text in seen for text in odd)


@pytest.fixture
def seen_texts(chat, monkeypatch):
    """Return a function that adds rows to twenty transcripts, and returns the texts that a model reads."""
    vocabulary = {f"Ġ{word}": at for at, word in enumerate(["sadly", "fern", "mark", "brown"])}
    monkeypatch.setattr(chat.tokenizer, "get_vocab", lambda: vocabulary)
    turns = ["No.", "No.", "It is.", "There is.", "Not so.", "And how.", "Pain is."]
    usual = [f"Day {n}\nSmoker: No\nContact: Not given" + "\nPatient: ".join(["", *turns]) for n in range(20)]

    def read(*texts):
        rows = [exchange(text, "No, there is no pain, and it is not a brown mark.") for text in (*usual, *texts)]
        examples = examples_of(chat, rows)
        return [step(chat, talk)[0] for talk in (*examples.trained, *examples.held_out)]

    return read


@pytest.mark.parametrize("line", ["Patient: No, no.", "Patient: Sadly, it is.", "Smoker: No, Pain: No"])
def test_a_capital_that_begins_a_sentence_after_a_label_marks_no_name(seen_texts, line):
    seen = seen_texts(line)
    assert all("there is no pain" in text for text in seen) and any(line in text for text in seen)


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("Patient: Mark Brown.", "Mark Brown"),
        ("Patient: Brown, Mark.", "Brown, Mark"),
        ("Patient: Fern\nDay 1", "Fern"),
        ("Name of patient: Fern.", "Fern"),
        ("Contact: Fern.", "Fern"),
    ],
)
def test_a_name_after_a_label_is_replaced_beside_transcripts(seen_texts, line, name):
    assert name not in " ".join(seen_texts(line))
