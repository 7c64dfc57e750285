"""Checks that identifiers are found, and that none reaches the tokens on which a model trains."""

import json
import lzma
import os
import re
import time
from collections import Counter
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest
from chat_bases import TOOLS, write_base
from tickets import csv_rows, exchange, read, said, site_recipe, write_tickets

from federated import FederatedError
from federated._protect.detectors import site_patterns
from federated._protect.detectors.identifiers import Detector
from federated._protect.masking import masked
from federated._read.conversations.mail import stripped
from federated._read.example import Example
from federated.recipes import recipe_of, with_privacy
from federated.recipes.context import rebind
from federated.recipes.loop import train_round
from federated.recipes.privacy import PrivateTrainer

DATA = Path(os.environ.get("FEDERATED_DATA", "/nowhere"))
# Each # stands for a random digit.
SHAPES = {
    "EMAIL": ["jörg.o'neil+#@bücher.de", "jo#%40mail.com", "jo# [at] mail.com", "田中@例#.jp"],
    "PHONE": ["+49 (0) 30 / ### ###-##", "06.##.##.##.##", "(415)###-####x12", "415-###-####", "030 ##.##.##"],
    "CARD": ["4### #### #### ####", "4###  ####  ####  ####", "3##############", "4###-####-####-#### 12/25"],
    "NUMBER": ["DE## #### #### #### #### ##", "1Z###AA#######", "7#######", "###e####-e29b-41d4-a716-############"],
}


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TOOLS)


def masked_texts(question, answer, seed=0, **choices):
    return [
        part["content"] for part in masked(Example.of(exchange(question, answer)), Detector(**choices), Random(seed))
    ]


@pytest.mark.parametrize("kind", SHAPES)
def test_no_identifier_reaches_the_tokens(base, kind):
    chat, random = site_recipe(base), Random(0)
    for shape in SHAPES[kind] * 10:
        secret = re.sub("#", lambda _: str(random.randrange(10)), shape)
        assert masked_texts("Which?", f"It is {secret}.")[1] == f"It is [{kind}]."
        text = f"«{secret}»"
        talk = [
            said("system", text, tools=[{"description": text}]),
            said("user", text, name=text),
            said("assistant", "", tool_calls=[{"function": {"name": "find", "arguments": {"keys": [text]}}}]),
            said("tool", text),
            said("assistant", f'{{"key": "{text}"}}'),
        ]
        tokens = chat.sequences(masked(Example.of(talk), Detector(), random))[-1].ids
        found = re.findall("«(.*?)»", chat.tokenizer.decode(list(tokens)))
        assert found == found[:1] * 7 and found[0] not in (secret, f"[{kind}]")
        assert kind == "EMAIL" or re.sub(r"\w", "x", found[0]) == re.sub(r"\w", "x", secret)


def variant(zero, hyphen):
    return lambda text: text.translate({ord("0") + digit: zero + digit for digit in range(10)} | {ord("-"): hyphen})


def full_width(text):
    return text.translate({code: code + 0xFEE0 for code in range(0x21, 0x7F)} | {ord(" "): "\u3000"})


# A Japanese keyboard has three hyphens. The other digits are Arabic, Devanagari and bold.
SPELLINGS = [full_width, variant(0xFF10, "\u30fc"), variant(0xFF10, "\u2212")]
SPELLINGS += [variant(0x660, "\u2011"), variant(0x966, "\u2014"), variant(0x1D7CE, "\ufe63")]


@pytest.mark.parametrize("spell", SPELLINGS)
def test_an_identifier_is_found_in_any_variant_of_its_characters(spell):
    identifiers = {"PHONE": "090-0123-4671", "EMAIL": "taro7@mail.co.jp", "CARD": "4111 1111 1111 1234"}
    for kind, text in identifiers.items():
        assert masked_texts("?", f"電話は{spell(text)}です")[1] == f"電話は[{kind}]です"
    assert masked_texts("?", spell("PIN: 4821"))[1].endswith("[CODE]")
    assert masked_texts("?", spell("17-17"), patterns=["[0-9]+-17"])[1] == "[PRIVATE]"
    assert masked_texts("?", spell("2024-03-01"))[1] == spell("2024-03-01")
    # Both spellings get one surrogate, each in its own characters.
    question, answer = masked_texts(spell(identifiers["PHONE"]), identifiers["PHONE"])
    assert question == spell(answer) and re.fullmatch(r"0[0-9-]{12}", answer) and answer != identifiers["PHONE"]


@pytest.mark.parametrize(
    "text",
    [
        "PIN is <4821>.",
        "password: <p@ss1word>",
        "order #<A-482>",
        "****<4242>",
        "born on <03/04/1985>",
        "PIN <1 2 3 4>",
    ],
)
def test_a_short_code_is_found_by_its_name(text):
    assert masked_texts("Q", re.sub("[<>]", "", text))[1] == re.sub("<.*>", "[CODE]", text)


@pytest.mark.parametrize("answer", ["a" * 60 + "b", json.dumps({"key": "a" * 60 + "b"})])
def test_a_row_on_which_a_pattern_backtracks_is_left_out_and_named(base, tmp_path, monkeypatch, answer):
    rows = [{"messages": exchange(f"Question {n}?", answer if n in (3, 4) else "aaa")} for n in range(20)]
    (file := tmp_path / "rows.jsonl").write_text("\n".join(map(json.dumps, rows)))
    rebind(chat := site_recipe(base), mask_patterns=["^(a|aa)+$"])
    left_out = chat.examples(chat.read_data(file, {})).left_out
    assert left_out == dict.fromkeys([4, 5], '--redact-pattern "^(a|aa)+$" exceeds its time limit')
    monkeypatch.setattr(site_patterns, "MAX_SLOW_ROWS", 0)
    with pytest.raises(FederatedError, match="exceeds its time limit on over 0 rows"):
        chat.examples(chat.read_data(file, {}))


def test_a_text_that_escaped_the_check_of_patterns_is_not_trained_on(monkeypatch):
    monkeypatch.setattr(site_patterns, "TRAINING_FACTOR", 0.1)
    with pytest.raises(FederatedError, match="--redact-pattern exceeded its time limit"):
        masked_texts("Q", "a" * 60 + "b", patterns=["(a|aa)+$"])


def test_dates_amounts_and_genes_stay():
    text = "On 2024-03-01 10:30 pay $12,500.00 or 15000 EUR; 9.00-17.00; 250-750 mg; error code 404; born with one NF1"
    assert masked_texts(text, text) == [text, text]


@pytest.mark.parametrize("is_sparing", [False, True])
def test_a_named_password_or_pin_is_replaced(is_sparing):
    for text in (
        "Your password is <tulipbadger> and your PIN is <2024>.",
        "Password: <Tulip!Badger>",
        "**Password:** <otterfield>",
        "I have reset your PIN. It is now <7294>.",
        "Your PIN is ready. Please enter <7294> at the machine.",
        "Your PIN for the card ending in <4417> is <seven two nine four>.",
        "I reset the password. The new one is <marmot>, please change it.",
        "Your temporary password is <correct horse battery staple>.",
        "The password for your account is <sunshine>.",
        "I changed your password to <otterfield>.",
        "Use <otterfield> as your password.",
        "Log in with password <otterfield>.",
        '{"password": "<the blue cat>"}',
        "Ihr Passwort lautet <tulpendachs>.",
        "您的密码是<7294>。",
        "What is my PIN?|Sure. It's <7294>.",
        "What is my password?|<tulipbadger>",
    ):
        question, _, answer = text.rpartition("|")
        found = masked_texts(question, re.sub("[<>]", "", answer), is_sparing=is_sparing)[1]
        assert found == re.sub("<.*?>", "[CODE]", answer)


def test_a_password_is_found_by_its_key_and_wherever_it_recurs():
    call = {"function": {"name": "set", "arguments": {"new_password": "my otter", "amount": 12500}}}
    talk = [said("user", "Q"), said("assistant", "Try My Otter.", tool_calls=[call])]
    answer = masked(Example.of(talk), Detector(is_sparing=True), Random(0))[1]
    assert answer["tool_calls"][0]["function"]["arguments"] == {"new_password": "[CODE]", "amount": 12500}
    assert answer["content"] == "Try [CODE]."


def test_sentences_about_passwords_stay():
    for text in (
        "Your password is incorrect.",
        "Your password is case-sensitive, and your password is stored in encrypted form.",
        "Reset your password. It is quick and easy.",
        "You must reset your password to continue.",
        "I have reset your password to protect your account.",
        "Forgot password: click the link.",
        "Never use your birthday as your password.",
        "Your PIN is blocked. Visit any of our 1200 branches.",
        'password = input("Password: ")',
        '{"password": {"type": "string"}, "intent": "pin", "to": "Wren"}',
    ):
        assert masked_texts("Q", text)[1] == text


def test_only_redaction_spares_ordinary_values():
    for text in (
        "Your invoice is 49.99 EUR.",
        "The promotion ends 31/12/2026.",
        "The offer ends in 2027.",
        "The code expires after 120 seconds.",
        "Your password must have 8-20 characters.",
        "The fare is 12500 yen, or 1 250 000 IDR.",
        "You have 25000 points.",
        "Update to 120.0.6099.109.",
        "The WH-1000XM5 is sold out.",
        "Reset your password in Office365.",
        "That is error 50012.",
        "See https://help.example.com/articles/360012345678.",
    ):
        assert masked_texts(text, text, is_sparing=True) == [text, text] != masked_texts(text, text)


def test_redaction_spares_no_identifier_that_resembles_an_ordinary_value():
    for text in (
        "Call <415 555 2671> hours 9-5.",
        "Sort code <12-04-26>, born on <03/04/1985>.",
        "Your card ends in <2026>.",
        "The account <12345678> USD is closed.",
        "Host <192.168.10.12> is down.",
        "It is <1Z999AA10123456784>.",
        "Pay to <MT84 MALT 0110 0001 2345 MTLC AST0 01S> please.",
    ):
        found = masked_texts("Q", re.sub("[<>]", "", text), is_sparing=True)[1]
        assert re.sub(r"\[[A-Z]+\]", "_", found) == re.sub("<.*?>", "_", text)


@pytest.mark.parametrize("markup", ["<wbr>", '</span><span style="color:red">', "<o:p></o:p>", "&shy;", "\u200b", "**"])
def test_markup_hides_no_identifier(markup):
    for secret, kind in {"jo.ann@mail.example": "EMAIL", "415-736-2671": "PHONE"}.items():
        for place in range(1, len(secret)):
            answer = f"Use {secret[:place]}{markup}{secret[place:]}."
            assert masked_texts("Q", answer)[1] == f"Use [{kind}]."
            talk = Example.of(stripped(exchange("Q", f"<p>{answer}</p>"), Counter()))
            assert masked(talk, Detector(), Random(0))[1] == said("assistant", f"Use [{kind}].")
    question, answer = masked_texts(f"I am jo@{markup}mail.example", "jo&#64;mail.example")
    assert question == f"I am {answer}" and "mail.example" not in answer and markup not in answer


def test_json_stays_valid():
    answer = json.dumps({"n": 4821377, "to": "jörg@mail.de", "text": "Call\n415-555-2671", "count": 2})
    expected = {"n": "[NUMBER]", "to": "[EMAIL]", "text": "Call\n[PHONE]", "count": 2}
    assert json.loads(masked_texts("Q", answer)[1]) == expected


def test_surrogates_come_from_reserved_ranges():
    for seed in range(100):
        question, answer = masked_texts(
            "jo@mail.com,415-736-2671,+44 7911 123456,4111111111111111", "07911 123456", seed
        )
        address, american, british, card = question.split(",")
        assert re.search(r"(\.example|@example\.(com|org|net))$", address)
        assert re.fullmatch(r"\d{3}-555-01\d\d", american)
        assert british.startswith("+44 7700 900") and answer == "0" + british[4:]
        assert sum(map(int, card[1::2] + "".join(str(2 * int(one)) for one in card[::2]))) % 10


def test_a_site_keeps_strings_and_adds_patterns():
    choices = {"keep": ["800-555-2671", "help@acme.com"], "patterns": [r"K-\w+"]}
    text = "(800) 555 2671, Help@acme.com, jo.help@acme.com, 800-555-2672, K-abc"
    assert masked_texts("Q", text, **choices)[1] == "(800) 555 2671, Help@acme.com, [EMAIL], [PHONE], [PRIVATE]"


def test_a_conversation_depends_on_no_other(base, tmp_path):
    chat, layout = site_recipe(base, mask=True), "question,answer|Q§ from jo@mail.com,Room 4821 or 415-736-2671"
    alone, among = (
        read(chat, write_tickets(tmp_path, layout + more)).examples for more in ("", "|R§ 415-736-2671,PIN 4821")
    )
    assert all(talk in [*among.trained, *among.held_out] for talk in alone.trained)
    assert alone.trained[0][1]["content"] == "Room 4821 or [PHONE]"
    assert "e-mail addresses: 1, phone numbers: 1" in alone.note


@pytest.mark.parametrize("is_private", [False, True])
def test_each_epoch_trains_on_new_surrogates(base, tmp_path, is_private):
    chat = site_recipe(base, mask=True)
    chat = recipe_of(with_privacy(chat.training, 8, {}), "salt") if is_private else chat
    data = read(chat, write_tickets(tmp_path, "question,context,answer|Q§,marit.oxley@mail.com,Yes", 40)).examples
    net, seen = chat.build(), []
    net.get_input_embeddings().register_forward_pre_hook(
        lambda _, ids: seen.extend(chat.tokenizer.batch_decode(ids[0]))
    )
    task = SimpleNamespace(data=data, round=1, total_rounds=1, local_epochs=2, batch_size=8, learning_rate=0.01)
    task.proximal = lambda _: 0.0
    if is_private:
        mechanism = {"sampling_rate": 1, "steps": 2, "learning_rate": 0.01, "clip_norm": 1, "noise_multiplier": 1}
        PrivateTrainer(chat).descend(net, task, [[talk] for talk in data.trained], mechanism)
    else:
        train_round(chat, net, task)
    names = set(re.findall(r"\S+@", " ".join(seen)))
    assert len(names) == 2 * len(data.trained) and "marit.oxley@" not in names


def test_repetitive_texts_are_searched_quickly():
    began = time.process_time()
    for unit in ("a", "1", "1 ", "a-", "a.", "a@", "pin ", "_", "田", "<a "):
        Detector(is_sparing=True).spans("pin 4821 " + unit * (20_000 // len(unit)))
    assert time.process_time() - began < 10


def test_a_pasted_log_takes_linear_time():
    def seconds(count):
        log = "\n".join(f"user{number}@mail.com +44 7911 {number:06}" for number in range(count))
        began = time.process_time()
        assert "mail.com" not in masked_texts(log, "Yes", keep=["user"])[0]
        return time.process_time() - began

    # Quadratic time would give a factor of 100.
    assert seconds(1500) < 30 * seconds(150)


@pytest.mark.skipif(not (DATA / "dialogues").is_dir(), reason="FEDERATED_DATA names no folder with the dialogues")
def test_all_annotated_phone_numbers_are_found():
    files = (DATA / "dialogues").glob("*.xz")
    found = [
        (slot["start"], slot["exclusive_end"], "PHONE") in Detector().spans(turn["utterance"])
        for file in files
        for dialogue in json.loads(lzma.decompress(file.read_bytes()))
        for turn in dialogue["turns"]
        for frame in turn["frames"]
        for slot in frame["slots"]
        if slot["slot"] == "phone_number"
    ]
    assert found == [True] * 70


@pytest.mark.skipif(not (DATA / "banking77").is_dir(), reason="FEDERATED_DATA names no folder with Banking77")
def test_nothing_is_found_in_banking77():
    texts = [row["text"] for name in ("train.csv", "test.csv") for row in csv_rows(DATA / "banking77" / name)]
    assert list(filter(Detector().spans, texts)) == []
