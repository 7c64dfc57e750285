"""Checks on generated conversations that each family's template teaches every part, and that answers are read back."""

import copy
import io
import json
import re
from contextlib import redirect_stdout
from functools import cache
from random import Random

import pytest
import transformers
from chat_bases import PROMPT, TURNS, write_base
from families import FAMILIES, SHAPE, published_tokenizer
from support.serving import serving

import federated
from federated._bases.loss_mask import IGNORED, Encoder, Unlearnable
from federated._bases.workload_template import workload_template
from federated._commands import run
from federated._compute.generation.engine import GenerationEngine
from federated._compute.generation.padded import PaddedBatches
from federated._read.conversations.messages import learned
from federated._read.conversations.prompts import prompt_of
from federated._use.answerer import Answerer
from federated._use.training_file import write_training
from federated.recipes import new_training, recipe_of

TEMPLATES = sorted({family.template for family in FAMILIES.values()})
WITHOUT_CALLS = {"gemma", "gemma3", "mistral", "phi4_mini"}
CONVERSATIONS = 8
WORDS = ["Where", "is", "my", "parcel", "Yes", "7", "Köln", "5 €", "a<b", '"so"', "it's", "final", "{x}", "one\ntwo"]
TYPES = {"item": "string", "count": "integer", "rush": "boolean", "sizes": "array", "where": "object"}
PARAMETERS = {"type": "object", "properties": {key: {"type": kind, "description": key} for key, kind in TYPES.items()}}
TOOLS = [
    {"type": "function", "function": {"name": name, "description": name, "parameters": PARAMETERS}}
    for name in ("stock", "order_part")
]
each_template = pytest.mark.parametrize("name", TEMPLATES)
each_mode = pytest.mark.parametrize("reasons", [False, True], ids=["plain", "reasoning"])


@cache
def encoder_of(name, reasons):
    tokenizer = published_tokenizer(name)
    # The real tokenizers have these as added tokens that are not special.
    tokenizer.add_tokens(sorted(set(re.findall(r"</?(?:think|tool_call|tool_response)>", tokenizer.chat_template))))
    tokenizer.chat_template = workload_template(tokenizer, reasons, {})
    return Encoder(tokenizer, reasons)


@cache
def answerer_of(name, reasons):
    tokenizer = encoder_of(name, reasons).tokenizer
    config = transformers.LlamaConfig(vocab_size=len(tokenizer), max_position_embeddings=10**5, **SHAPE)
    return Answerer(transformers.LlamaForCausalLM(config), tokenizer, has_reasoning=reasons)


def conversation(seed, mark=lambda: "so"):
    """Return one or two questions with their answers, which may reason and call tools. `mark` adds to each text."""
    random = Random(seed)

    def text():
        return " ".join([*random.choices(WORDS, k=2), mark(), "ok"])

    def answer(**parts):
        reasoning = {"reasoning_content": text()} if random.random() < 0.6 else {}
        return {"role": "assistant", "content": "", **reasoning, **parts}

    def call(number):
        values = {"item": random.choice(["7", f"bolt {mark()} M4"]), "count": 3, "rush": True, "sizes": [1, 2.5]}
        arguments = dict(random.sample([*values.items(), ("where", {"shelf": "B"})], random.randint(1, 3)))
        function = {"name": random.choice(["stock", "order_part"]), "arguments": arguments}
        return {"id": f"call_{number}", "type": "function", "function": function}

    messages = [{"role": "system", "content": text()}] if random.random() < 0.5 else []
    for _ in range(random.randint(1, 2)):
        messages.append({"role": "user", "content": text()})
        if calls := [call(len(messages) + at) for at in range(seed % 3)]:
            messages.append(answer(tool_calls=calls))
            messages += [{"role": "tool", "tool_call_id": one["id"], "content": text()} for one in calls]
        messages.append(answer(content=text()))
    return [{**messages[0], "tools": TOOLS}, *messages[1:]] if seed % 6 else messages


def taught(encoder, talk):
    """Return a conversation's sequences, or None if a site would report it."""
    try:
        return encoder.sequences(talk)
    except Unlearnable:
        return None


@cache
def learnable(name, reasons, spells_tokens=False):
    """Return the conversations that the template accepts, by their seeds. Only tool calls may be refused."""
    encoder, random = encoder_of(name, reasons), Random(0)
    marks = sorted(encoder.tokenizer.get_added_vocab()) if spells_tokens else ["so"]
    talks = {seed: conversation(seed, lambda: random.choice(marks)) for seed in range(CONVERSATIONS)}
    kept = {seed: talk for seed, talk in talks.items() if taught(encoder, talk)}
    calls = {seed % 3 for seed in talks.keys() - kept.keys()}
    assert calls == ({1, 2} if name in WITHOUT_CALLS else {2} if name in ("gptoss", "llama3_2") else set())
    return kept


def variants(talk, reasons):
    """Yield copies of a conversation, in each of which one part differs."""
    for index, message in enumerate(talk):
        for field in ("content", "reasoning_content")[: 1 + reasons]:
            if message.get(field):
                yield [*talk[:index], {**message, field: "Other"}, *talk[index + 1 :]]
        for number in range(len(message.get("tool_calls", ()))):
            for field, value in (("name", "other"), ("arguments", {"item": "other"})):
                changed = copy.deepcopy(talk)
                changed[index]["tool_calls"][number]["function"][field] = value
                yield changed


def answers_of(encoder, talk):
    """Yield each answer with the messages before it, and the tokens of its prompt and of itself."""
    for index in learned(talk):
        ids, labels = encoder.sequences(talk[: index + 1])[-1]
        start = max(at for at, label in enumerate(labels) if label == IGNORED) + 1
        yield talk[index], talk[:index], list(ids[:start]), list(ids[start:])


@each_template
@each_mode
def test_every_part_reaches_the_tokens(name, reasons):
    encoder = encoder_of(name, reasons)
    for talk in list(learnable(name, reasons).values())[:3]:
        sequences = encoder.sequences(talk)
        assert all(taught(encoder, other) != sequences for other in variants(talk, reasons))


@pytest.mark.parametrize(
    ("name", "talk", "part"),
    [
        ("gptoss", conversation(2), "all but the first tool call of a message"),
        (
            "gptoss",
            [*conversation(0), {"role": "system", "content": "Be brief."}, *conversation(0)[-2:]],
            "a system message",
        ),
        ("phi4_mini", conversation(1), "tool calls"),
    ],
)
def test_a_dropped_part_is_named(name, talk, part):
    with pytest.raises(Unlearnable, match=f"chat template drops {part}"):
        encoder_of(name, False).sequences(talk)


@each_template
@each_mode
def test_the_notation_of_reasoning_does_not_matter(name, reasons):
    def inline(message):
        fields = dict(message)
        if reasoning := fields.pop("reasoning_content", None):
            fields["content"] = f"<think>{reasoning}</think>\n{message['content']}"
        return fields

    encoder = encoder_of(name, reasons)
    for talk in learnable(name, reasons).values():
        assert encoder.sequences([*map(inline, talk)]) == encoder.sequences(talk)
        assert prompt_of([*map(inline, talk)]).expected == talk[-1]["content"]


def test_only_the_option_adds_reasoning_that_a_template_has_no_place_for(tmp_path):
    def learned_text(training, **answer):
        recipe = recipe_of({**training, "base": {"name": str(base)}})
        talk = [{"role": "user", "content": "Where?"}, {"role": "assistant", "content": "Yes", **answer}]
        return recipe.encoding.encoder.completion(talk)

    base = write_base(tmp_path, TURNS + PROMPT)
    first_revision = {**new_training("chat"), "recipe_revision": 1}
    assert "Hm" in learned_text(new_training("chat", reasoning=True), reasoning_content="Hm")
    assert "Hm" not in learned_text(first_revision, reasoning_content="Hm")
    assert "Hm" in learned_text(first_revision, content="<think>Hm</think>Yes")


@each_template
@each_mode
def test_only_the_template_makes_control_tokens(name, reasons):
    def control_tokens(talk):
        return [[token for token in ids if token in added] for ids, _ in encoder.sequences(talk)]

    encoder = encoder_of(name, reasons)
    added = set(encoder.tokenizer.get_added_vocab().values())
    for seed, talk in learnable(name, reasons, spells_tokens=True).items():
        assert control_tokens(talk) == control_tokens(conversation(seed))


@each_template
def test_an_ordinary_prompt_has_the_tokens_that_transformers_gives_it(name):
    encoder = encoder_of(name, False)
    for seed in range(0, CONVERSATIONS, 6):
        talk = [{key: one[key] for key in ("role", "content")} for one in conversation(seed) if one["role"] != "system"]
        for _, context, prompt, _ in answers_of(encoder, talk):
            assert prompt == encoder.tokenizer.apply_chat_template(context, add_generation_prompt=True)["input_ids"]


@each_template
@each_mode
def test_reading_an_answer_is_the_inverse_of_writing_it(name, reasons):
    encoder, answerer = encoder_of(name, reasons), answerer_of(name, reasons)
    for talk in learnable(name, reasons, spells_tokens=True).values():
        for message, context, prompt, tokens in answers_of(encoder, talk):
            draft, streamed = answerer.draft(0, answerer.encode(context), 10_000, stops_loops=False), []
            for token in tokens:
                draft.append(token, 0)
                streamed.append(answerer.settled_text(draft))
            answer = answerer.completion(draft)

            assert draft.ids == prompt + tokens and draft.has_ended
            assert answer == message["content"] and all(map(answer.startswith, streamed))
            assert answer.reasoning == (message.get("reasoning_content", "") if reasons else "")
            assert list(answer.tool_calls) == [call["function"] for call in message.get("tool_calls", ())]


@pytest.mark.parametrize("written", ['<tool_call>{"name": "stock", "argu', "<tool_call>[1]</tool_call>"])
def test_a_broken_call_stays_in_the_text(written):
    answerer = answerer_of("qwen2_5", False)
    draft = answerer.draft(0, answerer.encode("Any bolts?"), 100, stops_loops=False)
    draft.tokens = answerer.encoder.ids(written)
    assert (answer := answerer.completion(draft)) == written and not answer.tool_calls


def test_reasoning_and_calls_reach_programs_the_command_and_the_server(tmp_path, monkeypatch):
    def generate(_, drafts):
        for draft in drafts:
            for token in written:
                draft.append(token, 0)
            yield draft

    answerer, call = answerer_of("qwen3", True), {"name": "stock", "arguments": {"item": "bolt"}}
    question = {"role": "user", "content": "Any bolts?"}
    answer = {"role": "assistant", "content": "<think>Look.</think>Wait.", "tool_calls": [{"function": call}]}
    ((_, _, _, written),) = answers_of(encoder_of("qwen3", True), [question, answer])
    for part in (answerer.net, answerer.tokenizer):
        part.save_pretrained(model := tmp_path / "model")
    write_training(model, {**new_training("chat", reasoning=True), "base": {"name": "tiny"}})
    monkeypatch.setattr(PaddedBatches, "generate", generate)
    monkeypatch.setattr(GenerationEngine, "is_continuous", False)
    # This stand-in cannot continue an answer.
    monkeypatch.setattr("federated._compute.generation.turns.MIN_TURN_TOKENS", len(written))
    expected = {"answer": "Wait.", "reasoning": "Look.", "tool_calls": [call]}

    assert federated.load(model).predict(["Any bolts?"]) == [{**expected, "note": ""}]

    # Under capsys, the server's setup of logging would make absl close pytest's own stream.
    with redirect_stdout(io.StringIO()) as printed:
        run(["ask", str(model), "Any bolts?", "--json"])
    assert json.loads(printed.getvalue()).items() >= expected.items()

    (file := tmp_path / "questions.csv").write_text("question\nAny bolts?\n")
    run(["ask", str(model), "--file", str(file), "--out", str(out := tmp_path / "answers.csv")])
    assert out.read_text(encoding="utf-8-sig").splitlines()[1].startswith('Any bolts?,Look.,"[{""name"": ""stock""')
    assert out.read_text().endswith(",Wait.\n")

    with serving(model) as served:
        (whole,) = served.chat("Any bolts?").choices
        deltas = [chunk.choices[0].delta for chunk in served.chat("Any bolts?", stream=True)]
    assert "".join(delta.content or "" for delta in deltas) == whole.message.content == "Wait."
    for message in (whole.message, deltas[-2]):
        (function,) = (one.function for one in message.tool_calls)
        assert message.reasoning_content == "Look."
        assert {"name": function.name, "arguments": json.loads(function.arguments)} == call
    assert whole.finish_reason == "tool_calls"
