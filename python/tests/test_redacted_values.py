"""Checks that redaction keeps a value or hides it, but never puts another one in its place."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import re
import string
from random import Random

import pytest
from test_masking import masked_texts
from test_redaction import USUAL, base, chat, examples_of, own_home, step  # noqa: F401 - fixtures
from tickets import exchange

from federated._protect.detectors.identifiers import Detector
from federated._read.example import Example
from federated.recipes.context import rebind

VALUES = [
    *("636 mg/dl", "35.3 mmol/L", "150/95 mmHg", "$1,249.99", "249,99 €", "12500 yen", "11:45 am"),
    *("27 March 2024", "March 27th", "27. März 2024", "2024-03-27", "Tuesday"),
    *("version 3.42.4", "error E4021", "WH-1000XM5", "my RTX4090"),
]


def redacted(chat, *exchanges):
    """Return the texts of each exchange, as a site that has never seen their words would train on them."""
    redaction = examples_of(chat, USUAL).trained[0].protection
    talks = [redaction.draw(chat.redactor.stored(Example.of(exchange(*texts))), Random(0), ()) for texts in exchanges]
    return [tuple(part["content"] for part in talk) for talk in talks]


def test_values_stay_in_questions_and_answers(chat):
    texts = [f"It is {value}." for value in VALUES]
    exchanges = [pair for text in texts for pair in ((text, "Yes"), (text, text), ("Where?", text))]
    exchanges += [("It is $636.", '{"it": 636}')]
    assert redacted(chat, *exchanges) == exchanges


def test_a_rare_value_gets_a_limited_loss_only_if_it_is_copied(chat):
    talk = examples_of(chat, [exchange(f"Is it ${n}?", f"Yes ${n}, ${n + 99}") for n in range(630, 645)]).trained[0]
    (seen, learned), (drawn,) = step(chat, talk), chat.redrawn([talk])
    (copied,) = re.findall(r"\d+", talk[0]["content"])
    assert talk[0]["content"] in seen and learned == f"Yes ${copied}, $<|end|>"
    assert copied in (chat.tokenizer.decode(drawn.tokens[0].ids[at.start : at.stop]) for at in drawn.limited[0])


def test_other_numbers_get_a_placeholder_even_if_they_are_copied(chat):
    hidden = dict.fromkeys(["636", "1,250", "45000", "45123 cells/ml"], "[NUMBER]") | {"B12": "[CODE]"}
    found = redacted(chat, *((f"It is {value}", f"Yes {value}") for value in hidden))
    assert [(question.split()[2], answer.split()[1]) for question, answer in found] == [
        (one, one) for one in hidden.values()
    ]
    assert redacted(chat, ("It is 45123", "Yes")) == [("It is [NUMBER]", "Yes")]
    dose = redacted(chat, ("It is 14625 IE", "Yes 14625 IE"))
    assert all("[NUMBER]" in text for text in dose[0]), "the repeated word is an unknown unit"
    assert json.loads(redacted(chat, ("It is -636", '{"it": -636}'))[0][1]) == {"it": "[NUMBER]"}


def test_a_copied_identifier_keeps_its_surrogate(chat):
    texts = ["it 4821377", "order 48200", "it #4821", "it AB-4821", "for Jsmith84"]
    for old, (question, answer) in zip(texts, redacted(chat, *((text, text) for text in texts)), strict=True):
        assert question == answer and "[" not in answer and old.split()[1] not in answer


def test_dates_of_birth_are_replaced_whole(chat):
    texts = [
        *("born on 27 March 2019", "D.O.B. March 27th, 2019", "geboren am 27.03.2019", "27/03/2019 is my birthday"),
        *("my birthday is 27 March", "born in March 2019", "nací el 27 de marzo de 2019", "出生于2019年3月27日"),
        *("Ann Lee, 27 March 1961", "Ann Lee, 1961-03-27", "Ann Lee, 3/27/61"),
        *("Patient: Mia Kowalczyk, 14.03.2019", "Noah Brown (03/22/2021)", "2016-11-02 Tom Okafor"),
    ]
    for question, answer in redacted(chat, *((text, text) for text in texts)):
        assert re.search(r"\[(CODE|DATE)\]", question) and not re.search(r"\d|March|marzo", question + answer)


def test_patterns_and_memorised_strings_outrank_values(chat):
    rebind(chat, mask_patterns=[r"\d+ mg"])
    chat.redactor.hide(["$249.99"])
    talk = examples_of(chat, [exchange(f"Is {n} mg $249.99?", "Yes") for n in range(630, 645)]).trained[0]
    assert "Is [PRIVATE] [PRIVATE]?" in step(chat, talk)[0]


def test_masking_hides_an_amount_without_inventing_one():
    assert masked_texts("Is it 12500 yen?", "Yes, 12500") == ["Is it [NUMBER] yen?", "Yes, [NUMBER]"]


def test_a_label_is_not_taken_for_a_password(chat):
    def answer(*texts):
        return chat.redactor.stored(Example.of(exchange(*texts)))[1]["content"]

    assert answer("Can I set a new PIN?", "change_pin") == "change_pin"
    assert answer("I lost my passcode.", "passcode_forgotten") == "passcode_forgotten"
    assert answer("What is my password?", "tulip_badger") == answer("I lost my password.", "access") == "[CODE]"
    rebind(chat, public_answers=["access"])
    assert answer("I lost my password.", "access") == "access"
    assert answer("Q", "Your password is access.") == "Your password is [CODE]."


def test_the_screen_gives_the_replaced_share_and_warns_of_scripts(chat):
    note = examples_of(chat, [exchange(f"Is Zorla{one} late today?", "Да") for one in "abcdefghijkl"]).note
    assert "changes 25.0% of your questions' words" in note and "misses names" not in note
    note = examples_of(chat, [exchange(f"我是王伟 {n}", "สมชาย") for n in range(12)]).note
    assert "misses names in scripts without capital letters (Chinese characters, Thai)" in note


@pytest.mark.parametrize("is_sparing", [False, True])
def test_a_random_token_is_an_identifier_by_its_form(is_sparing):
    random, alphabet = Random(0), string.ascii_letters + string.digits
    for prefix, letters in (("sk-proj-", alphabet + "-_"), ("tok_", string.ascii_letters), ("A", alphabet + "+/")):
        keys = [prefix + "".join(random.choices(letters, k=40)) for _ in range(100)]
        assert sum(masked_texts("Q", f"Use {key}.", is_sparing=is_sparing)[1] == "Use [KEY]." for key in keys) >= 97
        question, answer = masked_texts(keys[0], keys[0], is_sparing=is_sparing)
        assert question == answer != keys[0] and len(answer) == len(keys[0])


def test_long_words_and_names_in_code_are_no_keys():
    text = (
        "Rechtsschutzversicherung pseudohypoparathyroidism getUserByIdOrNull WAIT_BGWORKER_SHUTDOWN"
        " XMLHttpRequestEventTarget"
        " ERR_SSL_VERSION_OR_CIPHER_MISMATCH https://example.com/help/en-us/how-to-reset-2fa convertUtf8ToBase64String"
    )
    assert Detector().spans(text) == []


def test_the_screen_states_which_values_are_lost(chat):
    ((question, _),) = redacted(chat, ("It is 26 Tropfen or 185 mg Xarelto", "Yes"))
    assert "[NUMBER]" in question and "185 mg" in question and "Xarelto" not in question
    note = examples_of(chat, [*USUAL, exchange("geb. 27.03.1961", "Yes")]).note
    assert "English words for units" in note and "name of a drug" in note and "dates of birth: 1" in note
