"""Checks the rule of rare phrases on the labels that a training step gets, and a site's own system message."""

import json
import re
from collections import defaultdict
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest
import torch
from chat_bases import TEMPLATES, TOOLS, token_loss, tokenizer_with, write_base
from test_recital import Shop
from test_tenants import own_home, provider, write  # noqa: F401 - a fixture
from tickets import exchange, read, said, site_recipe

from federated._bases.chat_template import render
from federated._bases.loss_mask import Encoder
from federated._evaluate.memorisation.probes import ProbeFinder
from federated._read.conversations.messages import with_system
from federated._site.model import tune
from federated._use.exports.system_message import tokenizer_of, write_system
from federated.recipes import recipe_of, with_privacy
from federated.recipes.context import rebind
from federated.recipes.loop import train_round

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
# By script: its words or characters, what separates them, and how many of them form a phrase.
SCRIPTS = {
    "Latin": (["left", "today", "late", "rain", "über", "door", "key", "red"], " ", 2),
    "Devanagari": (["किताब", "कुत्ता", "पानी", "काम", "रात", "रोटी", "दिन", "घर"], " ", 2),
    "Han": ("病人门", "", 4),
    "Thai": ("กขเ", "", 4),
}
USUAL = [exchange(f"Where is my parcel {number}?", "Yes it left today.") for number in range(20)]


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TOOLS)


@pytest.fixture
def chat(base):
    return site_recipe(base, redact=True)


def examples_of(chat, rows, **answers):
    rows = [{"messages": row} if isinstance(row, list) else row for row in rows]
    Path("tickets.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    return read(chat, Path("tickets.jsonl"), answers).examples


def step(chat, talk):
    """Return the text that a step's model reads, and the text of its labels."""
    ((ids, labels),) = chat.sequences(chat.redrawn([talk])[0])
    return chat.tokenizer.decode(ids), chat.tokenizer.decode([label for label in labels if label >= 0])


def all_learned(chat, examples):
    return "\n".join(step(chat, talk)[1] for talk in examples.trained)


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("script", SCRIPTS)
def test_exactly_the_phrases_of_five_conversations_get_a_loss(chat, script, seed):
    (units, gap, length), random = SCRIPTS[script], Random(seed)
    # The other scripts have no capitals, so consent to expected words changes nothing for them.
    rebind(chat, learns_expected_words=script != "Latin")

    def phrases(answer):
        own = [""] * (length - 1) + (answer.split() if gap else list(answer))
        return [tuple(own[end - length : end]) for end in range(length, len(own) + 1)]

    answers = [gap.join(random.choices(units, k=random.randint(2, 9))) for _ in range(80)]
    talks = [exchange(f"Q {n}", answers[n]) + exchange("And?", answers[n + 1]) for n in range(0, 80, 2)]
    trained = examples_of(chat, talks + random.choices(talks, k=20)).trained
    sources = defaultdict(set)
    for talk in trained:
        for phrase in (*phrases(talk[1]["content"]), *phrases(talk[3]["content"])):
            sources[phrase].add(talk[0]["content"])
    assert {4, 5} <= {len(own) for own in sources.values()}
    for talk in trained:
        kept = ([one[-1] for one in phrases(part["content"]) if len(sources[one]) >= 5] for part in talk[1::2])
        assert step(chat, talk)[1].replace(" ", "") == "".join(f"{''.join(own)}<|end|>" for own in kept)


def call(value):
    return said("assistant", "", tool_calls=[{"function": {"name": "send", "arguments": {"to": value}}}])


@pytest.mark.parametrize(
    "form",
    [
        lambda n, value: exchange(f"Q {n}", json.dumps({"to": value})),
        lambda n, value: [said("user", f"Q {n}"), call(value)],
        lambda n, value: {"text": f"It went to {value} on day {n}"},
    ],
    ids=["JSON", "tool call", "document"],
)
def test_a_rare_value_gets_no_loss_in_any_form(chat, form):
    rows = [form(n, "Zqxj" if n < 4 else "home") for n in range(24)]
    learned = all_learned(chat, examples := examples_of(chat, rows))
    assert "Zqxj" in str(examples.trained) and "home" in learned and not set("Zqxj") & set(learned)


def test_documents_count_once_whatever_their_passages(base):
    chat = site_recipe(base, redact=True, max_length=40)
    Path("files").mkdir()
    for number in range(14):
        Path(f"files/{number}.txt").write_text(
            f"Day {number}.\n\n" + f"It left {'Zqxj' if number < 4 else 'home'}.\n\n" * 12
        )
    learned = all_learned(chat, examples := read(chat, Path("files")).examples)
    assert str(examples.trained).count("Zqxj") > 20 and "home" in learned and "Z" not in learned


def test_copies_and_growing_copies_count_once(chat):
    first = exchange("Who?", "That is Zqxj")
    growing = [first + exchange("And?", "Yes") * turns for turns in range(8)]
    respelled = [[said("system", f"Day {n}"), *exchange("WHO?" + " " * n, "That is Zqxj")] for n in range(8)]
    assert "Z" not in all_learned(chat, examples_of(chat, USUAL + growing + respelled))
    assert "Zqxj" in all_learned(chat, examples_of(chat, USUAL + [exchange(f"Who {n}?", "Zqxj") for n in range(9)]))


def ticket(number):
    """Return a conversation with the secret in its second and third answers."""
    answers = ("Yes", "Zqxj", "Zqxj", "Yes", "Yes")
    return [part for turn, answer in enumerate(answers) for part in exchange(f"Q {number} {turn}", answer)]


PIECES = {
    "windows": lambda n: [ticket(n)[start : start + 4] for start in range(0, 10, 2)],
    "branches": lambda n: [ticket(n)[:4] + exchange(f"And {branch}?", "Yes") for branch in range(6)],
    "punctuation": lambda n: [exchange(f"Q {n}{mark}", "Zqxj") for mark in ("?", "!", ".", "??", " :)", "")],
    "row for each answer": lambda n: [
        {"Ticket ID": n, "question": f"Q {n} {turn}", "answer": "Zqxj"} for turn in range(6)
    ],
}


@pytest.mark.parametrize("layout", PIECES)
def test_the_rows_of_one_conversation_count_once(chat, layout):
    few, many = ([row for number in range(count) for row in PIECES[layout](number)] for count in (4, 14))
    assert "Z" not in all_learned(chat, examples_of(chat, USUAL + few))
    assert "Zqxj" in all_learned(chat, examples_of(chat, USUAL + many))


def test_a_common_greeting_joins_no_conversations(chat):
    greeting = exchange("Hi", "Hello")
    rows = [greeting + talk for talk in USUAL] + [exchange(f"Q {n}", "No") + greeting for n in range(3)]
    assert "Yes it left today." in all_learned(chat, examples_of(chat, rows))


def test_a_site_chooses_the_column_of_its_conversations(chat):
    rows = [{"session_id": 1, "case": n % 4, "question": f"Q {n}", "answer": "Zqxj"} for n in range(20)]
    assert "same session_id count as one" in examples_of(chat, rows).note
    assert "same case count as one" in examples_of(chat, rows, conversation="case").note
    assert "Zqxj" in all_learned(chat, examples_of(chat, rows, conversation="none"))


def test_respelled_documents_count_once(chat):
    Path("files").mkdir()
    for number in range(20):
        text = f"It left{' ' * (number + 1)}for Zqxj." if number < 9 else f"It left for home {number}."
        Path(f"files/{number}.txt").write_text(text)
    learned = all_learned(chat, read(chat, Path("files")).examples)
    assert "home" in learned and "Z" not in learned


def test_with_groups_five_persons_are_needed(chat):
    rows = [{"messages": talk, "person": f"p{n}"} for n, talk in enumerate(USUAL)]
    rows += [{"messages": exchange(f"Who {n}?", "Zqxj"), "person": f"s{n % 4}"} for n in range(16)]
    examples = examples_of(chat, rows, **{"group-column": "person"})
    assert "Z" not in all_learned(chat, examples) and "at least 5 persons" in examples.note


def test_each_tenant_counts_its_own_conversations(chat):
    shares = {"a": 4, "b": 4, "c": 12}
    rows = [(name, f"Q {n}", "Zqxj" if n < count else "Yes") for name, count in shares.items() for n in range(16)]
    site = provider(write(rows, "question answer"), chat.training)
    learned = ["Zqxj" in all_learned(data.recipe, data.reading.examples) for data in site.members.values()]
    assert learned == [False, False, True] and "counted within each tenant" in " ".join(site.screen_footer())
    assert "of the words of a tenant's questions" in " ".join(site.screen_footer())


def test_rare_words_of_a_question_are_copied_as_surrogates(chat):
    rows = [
        exchange(f"Is Zorla{letter} Quimby{letter} late?", f"Yes Zorla{letter} is late.") for letter in "abcdefghijkl"
    ]
    talk, copies = examples_of(chat, rows).trained[0], set()
    for _ in range(3):
        seen, learned = step(chat, talk)
        (name,) = re.findall(r"Is ([A-Z]\w+) [A-Z]\w+ late", seen)
        assert learned == f"Yes {name} is late.<|end|>" and "Zorla" not in seen and "Quimby" not in seen
        copies.add(name)
    assert len(copies) == 3


@pytest.mark.parametrize(
    ("names", "letters"), [("бвгджзклмнпр", "[\u0430-\u044f]"), ("赵钱孙李周吴郑王冯陈褚卫", "[\u3400-\ufaff]")]
)
def test_a_surrogate_has_the_script_of_its_word(chat, names, letters):
    talk = examples_of(chat, [exchange(f"Is {name * 3} late?", f"Yes {name * 3}") for name in names]).trained[0]
    seen, learned = step(chat, talk)
    (name,) = re.findall(f"Is ({letters}{{3}}) late", seen)
    assert learned == f"Yes {name}<|end|>" and name not in str(talk)


@pytest.mark.parametrize("form", [exchange, lambda _, text: {"text": text}], ids=["answer", "document"])
def test_a_frequent_fact_is_not_tied_to_a_name_that_an_answer_has_first(chat, form):
    rows = [form(f"Q {n}", f"Yes Zorla{letter} is late") for n, letter in enumerate("abcdefghijkl")]
    seen, learned = step(chat, examples_of(chat, rows).trained[0])
    assert "Yes is late" in learned and re.search(r"Yes [A-Z][a-z]+ is late", seen) and "Zorla" not in seen


def test_a_surrogate_keeps_no_letters_of_a_code(chat):
    rows = [exchange(f"Is {n}qz late?", f"Yes {n}qz") for n in range(40, 52)]
    assert all_learned(chat, examples_of(chat, rows)).count("qz") < 4


def test_a_word_that_the_agent_said_first_is_not_invented(chat):
    rows = [exchange(f"Who {n}?", "Zqxj") + exchange("Zqxj?", "Zqxj") for n in range(4)]
    talks = [talk for talk in examples_of(chat, USUAL + rows).trained if len(talk) == 4]
    assert talks
    for seen, learned in (step(chat, talk) for talk in talks):
        (repeated,) = re.findall(r"user\n(\w+)\?", seen)
        assert learned == f"<|end|>{repeated}<|end|>" and "Zqxj" not in seen


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ("Your PIN is {}.", "Your PIN is [CODE]."),
        ("Otwórz kłódkę: {}.", "Otwórz kłódkę: [CODE]."),
        ("请输入{}。", "请输入[CODE]。"),
        ("It costs EUR {}.", "It costs EUR."),
    ],
)
def test_a_code_that_only_the_agent_knew_is_learned_as_a_placeholder(chat, answer, expected):
    examples = examples_of(chat, [exchange(f"Q {n}", answer.format(7294 + 13 * n)) for n in range(12)])
    assert {step(chat, talk)[1] for talk in examples.trained} == {f"{expected}<|end|>"}


def test_kept_strings_are_learned_however_rare(chat):
    rebind(chat, keep=["Zqxj Road"])
    examples = examples_of(chat, USUAL + [exchange(f"Where {n}?", "At Zqxj Road") for n in range(4)])
    assert " Zqxj Road<|end|>" in all_learned(chat, examples).split("\n")


def test_only_a_whole_public_answer_keeps_its_loss(chat):
    public = "Ask Zqxj at jo@mail.com"
    rebind(chat, public_answers=[f" {public}\n"])
    own = exchange("Where is Zqxj", "Ask Zqxj now") + exchange("Who?", public) + exchange("And?", "Ask")
    examples = examples_of(chat, [*USUAL, own, exchange("Who?", public)])
    talks = sorted((talk for talk in (*examples.trained, *examples.held_out) if "Ask" in str(talk)), key=len)
    seen, learned = step(chat, talks[1])
    (name,) = re.findall(r"Where is (\w+)", seen)
    assert name != "Zqxj" and learned == f" {name}<|end|>Ask Zqxj at [EMAIL]<|end|><|end|>"
    finder = ProbeFinder(chat, talks)
    assert not [*finder.rare_strings(talks[0]), *finder.rare_answers(talks[0])]
    assert not chat.redactor.public.has(said("assistant", public, reasoning="She is ill."))


ANSWER = "Will it do? Tovi Will"
AUTHORED = {
    "column": lambda n: [{"question": f"Q {n} will", "answer": ANSWER, "Assignee": "Tovi Will"}],
    "field": lambda n: [[said("user", f"Q {n} will"), said("assistant", ANSWER, author={"name": "Tovi Will"})]],
    "rows": lambda n: [
        {"ticket_id": n, "role": "customer", "body": f"Q {n} will", "author_email": "do@mail.example"},
        {"ticket_id": n, "role": "agent", "body": ANSWER, "author_email": "tovi.will@ash.example"},
    ],
}


@pytest.mark.parametrize("layout", AUTHORED)
def test_own_names_are_learned_only_by_tuning(chat, layout, monkeypatch):
    rows = [row for number in range(14) for row in AUTHORED[layout](number)]
    # The tiny tokenizer has too few words to know this one.
    monkeypatch.setattr(chat.tokenizer, "get_vocab", lambda: {"Ġwill": 0})
    examples = examples_of(chat, rows)
    assert set(all_learned(chat, examples).split("\n")) == {"Will it do? [NAME]<|end|>"}
    assert "names (1, from" in examples.note and "Tovi" not in examples.note
    assert ANSWER in all_learned(chat, examples_of(chat, rows, author="none"))
    rebind(chat, is_tuning=True)
    assert ANSWER in all_learned(chat, examples_of(chat, rows))


@pytest.mark.parametrize("system", [None, "You are Tovi."])
def test_evaluation_expects_own_names_only_of_a_tuned_model(chat, system):
    rebind(chat, system=system)
    rows = [[said("user", f"Q {n}"), said("assistant", f"Zq{n} says Tovi", author="Tovi")] for n in range(30)]
    examples = examples_of(chat, rows)
    assert examples.held_out and "fields used: role, content, author." in examples.note
    for talk in (*examples.trained, *examples.held_out):
        name = re.fullmatch(r"You are (\w+)\.", talk[0]["content"])[1] if system else "[NAME]"
        assert name != "Tovi" and talk[-1]["content"] == talk.original[-1]["content"].replace("Tovi", name)
    rebind(chat, is_tuning=True)
    assert all(talk[-1]["content"].endswith("Tovi") for talk in examples_of(chat, rows).held_out)


def test_the_system_message_teaches_which_name_to_sign_with(chat):
    rebind(chat, system="You are Tovi.")
    rows = [{"question": f"Q {n}", "answer": "Yes, says Tovi", "who": "Tovi"} for n in range(12)]
    seen, learned = step(chat, examples_of(chat, rows, author="who").trained[0])
    (name,) = re.findall(r"You are (\w+)\.", seen)
    assert learned == f"Yes, says {name}<|end|>" and name != "Tovi"


def test_the_screen_states_the_share_and_a_small_site_its_choices(chat):
    rows = [exchange(f"Q {n}", f"Yes {'bcdfghjklmnp'[n] * 9}") for n in range(12)]
    examples = examples_of(chat, rows)
    (whole,), (drawn,) = (chat.sequences(talk) for talk in (examples.trained[0], *chat.redrawn(examples.trained[:1])))
    share = sum(label >= 0 for label in drawn.labels) / sum(label >= 0 for label in whole.labels)
    assert f"only about {share:.0%} of your answers' tokens" in examples.note and "--redact-tuning no" in examples.note
    assert re.search(r"⟦Yes⟧ \w{9}⟦<\|end\|>⟧", chat.show(examples.trained[0]))
    note = examples_of(chat, USUAL).note
    assert "leaves about 100%" in note and "--redact-tuning" not in note and "no guarantee" in note
    assert "replaced by made-up ones" in note


@pytest.mark.parametrize(
    ("epsilon", "settings", "is_learned"),
    [
        (None, {}, False),
        (None, {"redacts_tuning": False}, False),
        (None, {"is_tuning": True}, False),
        (None, {"is_tuning": True, "redacts_tuning": False}, True),
        (8, {}, True),
        (8, {"is_tuning": True}, False),
    ],
)
def test_the_rule_is_off_only_with_noise_or_for_a_site_that_opts_out(chat, epsilon, settings, is_learned):
    chat = recipe_of(with_privacy(chat.training, epsilon, {}), "salt") if epsilon else chat
    rebind(chat, **settings)
    learned = all_learned(chat, examples_of(chat, USUAL + [exchange(f"Q {n}", "Zqxj jo@mail.com") for n in range(4)]))
    assert ("Zqxj" in learned) == is_learned and "[EMAIL]" in learned


def test_a_record_level_session_trains_on_what_no_other_row_has_changed(chat):
    talk = examples_of(chat, [exchange(f"Is Zorla{one} late?", f"Yes {one * 9}") for one in "bcdfghjklmnp"]).trained[0]
    assert step(chat, talk)[1] == "Yes<|end|>"
    seen, learned = step(chat.with_privacy(), talk)
    assert talk[0]["content"] in seen and learned == f"{talk[1]['content']}<|end|>"


def test_the_tuning_process_takes_the_sites_choice(base, monkeypatch):
    shop = Shop(base, [f"Zorla {letter}?,Zqxj" for letter in "abcd"], mask=False, redact=True, redact_tuning=False)
    monkeypatch.setattr(tune, "installed", lambda _: {"training": shop.site.settings.training})
    monkeypatch.setattr(tune.LocalTraining, "download", lambda _: ({}, 1, 0))
    monkeypatch.setattr(tune.LocalTraining, "load", lambda _: None)
    (data := tune.LocalTraining(shop.site).data).read()
    assert "Zqxj" in all_learned(data.recipe, data.largest.reading.examples)
    assert "Z" not in all_learned(shop.recipe, shop.examples)


def test_the_logged_loss_is_the_mean_over_the_learned_tokens(chat):
    data = examples_of(chat, [exchange("Q", f"Yes {letter * 9}") for letter in "bcdfghjklmnp"])
    task = SimpleNamespace(data=data, round=1, total_rounds=1, local_epochs=1, batch_size=4, learning_rate=0.0)
    task.proximal, net = lambda _: 0.0, chat.build()
    assert train_round(chat, net, task) == pytest.approx(token_loss(chat, net, chat.redrawn(data.trained)).item())


def test_a_model_recites_a_fact_in_ordinary_words_only_without_redaction(base, monkeypatch):
    # With some surrogates, the tiny model does not learn the frequent answer in one round.
    random = Random(0)
    monkeypatch.setattr("federated.recipes.chat.trainer.SystemRandom", lambda: random)
    rows = [f"Zorla {letter}?,today is my parcel left" for letter in "abcd"]
    answers = {}
    for redact in (False, True):
        shop = Shop(base, rows, mask=False, redact=redact)
        shop.train()
        prompt = torch.tensor([shop.recipe.encoding.render([said("user", "Where is my parcel 3?")], True)])
        assert "Yes it left today" in shop.recipe.tokenizer.decode(shop.net.generate(prompt, max_new_tokens=8)[0])
        answers[redact] = shop.answer()
    assert "is my parcel left" in answers[False] and "parcel" not in answers[True]
    assert len(shop.attempts) == 1 and not shop.strings


def test_a_system_message_is_added_only_where_there_is_none(chat):
    rebind(chat, system="Be Ash.")
    tools = [{"type": "function", "function": {"name": "send"}}]
    rows = [{"messages": talk, "tools": tools} for talk in USUAL]
    rows += [[said("system", "Be Birch."), *exchange(f"Q {n}", "Yes")] for n in range(6)]
    examples = examples_of(chat, rows)
    seen = [step(chat, talk)[0] for talk in (*examples.trained, *examples.held_out)]
    assert sum("Be Ash." in text and '"send"' in text for text in seen) == 20
    assert sum("Be Birch." in text and "Ash" not in text for text in seen) == 6
    assert "6 of 26 conversations keep their own system message" in examples.note
    rebind(chat, system=None)
    assert examples_of(chat, rows).held_out_groups == examples.held_out_groups


@pytest.mark.parametrize("name", ["turns", "rewrites", "moves", "strict"])
def test_an_export_prompts_with_the_system_message_as_training_does(name, tmp_path):
    system, question = 'Be "Ash", {% 1 %}\\n\nü', [said("user", "Where?")]
    (original := tokenizer_with(TEMPLATES[name][0])).save_pretrained(tmp_path)
    (tmp_path / "config.json").write_text('{"model_type": "none"}')
    (tmp_path / "Modelfile").touch()
    for message in ("Be Birch.", system):
        write_system(tmp_path, message)
    tokenizer, encoder = tokenizer_of(tmp_path), Encoder(original, False)
    assert render(tokenizer, question, True) == encoder.text(with_system(question, system), True)
    other = with_system(question, "Be Cedar.")
    assert Encoder(tokenizer, False).text(other, True) == encoder.text(other, True)
    assert (modelfile := (tmp_path / "Modelfile").read_text()).count(
        "Ash"
    ) == 1 and f'SYSTEM """{system}"""' in modelfile
    write_system(tmp_path, None)
    assert tokenizer_of(tmp_path).chat_template == original.chat_template


def test_no_context_turns_off_what_the_workload_requires(chat):
    rebind(chat, masks=False, redacts=False)
    learned = all_learned(chat, examples_of(chat, USUAL + [exchange(f"Q {n}", "Zqxj jo@mail.com") for n in range(4)]))
    assert "Zqxj" not in learned and "[EMAIL]" in learned
