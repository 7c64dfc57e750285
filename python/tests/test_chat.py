"""The recipe chat: which tokens are learned, and which files are read."""

import csv
import io
import json
import re
from functools import cache

import pytest
import torch
from chat_bases import PROMPT, TEMPLATES, TOOLS, TURNS, WORDS, chat_on, write_base
from hypothesis import given, settings
from hypothesis import strategies as st

from federated import FederatedError
from federated._bases.loss_mask import IGNORED
from federated._read import Question
from federated._site import dataset
from federated._site.consent.dry_run import DryRunTask
from federated.recipes import new_training, recipe_of
from federated.recipes.chat import Chat
from federated.recipes.protocol import copy_of


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    @cache
    def folder(template, is_sentencepiece=False):
        return write_base(tmp_path_factory.mktemp("base"), template, is_sentencepiece)

    return folder


def said(role, content, **more):
    return {"role": role, "content": content, **more}


def lessons(chat, messages):
    """Each stretch in the loss as the tokens before it and its own."""
    found = []
    for ids, labels in chat.sequences(messages):
        assert all(label in (IGNORED, token) for token, label in zip(ids, labels, strict=True))
        marks = "".join(" x"[label != IGNORED] for label in labels)
        found += [(list(ids[: run.start()]), list(ids[run.start() : run.end()])) for run in re.finditer("x+", marks)]
    return found


texts = st.lists(st.sampled_from([*WORDS, ".", "?", "\n", "\n\n", " ", "7", "{x}"]), min_size=1, max_size=5)
texts = texts.map(" ".join).map(str.strip).filter(bool)
exchanges = st.lists(st.tuples(texts, texts, st.sampled_from([1, 1, 0])), min_size=1, max_size=4)


@pytest.mark.parametrize("is_sentencepiece", [False, True])
@pytest.mark.parametrize("kind", TEMPLATES)
def test_the_loss_is_on_the_answers_exactly(base, kind, is_sentencepiece):
    """Each answer and its end follow the very tokens that transformers prompts with, and nothing else is learned."""
    template, end = TEMPLATES[kind]
    chat = chat_on(base(template, is_sentencepiece))
    tokenizer = chat.tokenizer

    @settings(max_examples=25, deadline=None, derandomize=True, database=None)
    @given(st.none() if kind == "strict" else st.none() | texts, exchanges)
    def check(system, turns):
        messages, expected = [said("system", system)] if system else [], []
        for question, answer, weight in turns:
            messages.append(said("user", question))
            prompt = tokenizer.apply_chat_template(messages, add_generation_prompt=True, return_dict=False)
            expected += [(prompt, " " * (kind == "moves") + answer + end)] * weight
            messages.append(said("assistant", answer, weight=weight))
        found = lessons(chat, messages)
        texts = [tokenizer.decode(before + ids).removeprefix(tokenizer.decode(before)) for before, ids in found]
        assert [(before, text) for (before, _), text in zip(found, texts, strict=True)] == expected

    check()


TALK = [said("user", "Where?"), said("assistant", "Yes"), said("user", "Why?"), said("assistant", "No")]


@pytest.mark.parametrize(
    ("kind", "shown"),
    [
        ("turns", "<|turn|>assistant\n⟦Yes<|end|>⟧\n<|turn|>user\nWhy?<|end|>\n<|turn|>assistant\n⟦No<|end|>⟧\n(The "),
        ("missing", "<s>user:\nWhere?\nassistant:\n⟦Yes</s>⟧\nuser:\nWhy?\nassistant:\n⟦No</s>⟧"),
        (
            "rewrites",
            "assistant\nYes<|end|>\n<|turn|>user\nWhy?<|end|>\n<|turn|>assistant\n<think>\n\n</think>\n\n⟦No<",
        ),
        ("opens", "<think>\n\n</think>\n\n⟦Yes<|end|>⟧\n(sequence 2 of 2)\n<s>"),
    ],
)
def test_the_example_that_is_shown(base, kind, shown):
    assert shown in chat_on(base(TEMPLATES[kind][0])).show(TALK)


@pytest.mark.parametrize("kind", ["rewrites", "opens"])
@pytest.mark.parametrize(
    "answer", [said("assistant", "Yes", reasoning_content="Hm"), said("assistant", "<think>\nHm\n</think>\n\nYes")]
)
def test_reasoning_is_learned_with_its_option(base, account, kind, answer):
    folder, talk = base(TEMPLATES[kind][0]), [TALK[0], answer]
    assert "<think>\nHm\n</think>\n\nYes<|end|>⟧" in chat_on(folder, reasoning=True).show(talk).replace("⟦", "")
    assert re.search("⟦(<think>\n)?Hm", chat_on(folder, reasoning=True).show(talk))
    assert "<think>\n\n</think>\n\n⟦Yes<|end|>⟧" in chat_on(folder).show(talk)
    problem = chat_on(folder).encoding.length_problem([TALK[0], said("assistant", "<think>Hm</think>")])
    assert str(problem) == "no answer, only reasoning"
    assert "reasoning is ignored, because the workload's" in account([{"messages": talk}], TEMPLATES[kind][0])[1]


@pytest.mark.parametrize(
    ("template", "reason"),
    [
        (TURNS.replace("m.content", "m.content | upper") + PROMPT, "changes or drops the text of an answer"),
        (TURNS.replace("in messages", "in messages if m.role == 'user'") + PROMPT, "does not place this answer"),
        (TURNS.replace("in messages", "in messages if m.role != 'user'") + PROMPT, "omits the user's message"),
        (TURNS.replace("m.content }}", "m.content }}{{ m.content }}") + PROMPT, "the loss would cover"),
        ("{{ raise_exception('images only') }}", "images only"),
        ("{% for", "cannot be used for training"),
    ],
)
def test_a_template_that_cannot_be_learned_is_refused(base, template, reason):
    with pytest.raises(FederatedError, match=f"the chat template of .*{reason}"):
        chat_on(base(template)).build()


def test_the_loss_is_that_of_transformers_with_fewer_logits(base):
    chat = chat_on(base(TEMPLATES["rewrites"][0]))
    net, shapes, expected = chat.build(), [], []
    for messages in (TALK, TALK[:2]):
        sums = [
            net(input_ids=torch.tensor([ids]), labels=torch.tensor([labels])).loss.item()
            * (len(ids) - labels.count(IGNORED))
            for ids, labels in chat.sequences(messages)
        ]
        expected.append(sum(sums) / chat.example_weight(messages))
    net.get_output_embeddings().register_forward_hook(lambda *given: shapes.append(given[2].shape[:2]))
    chat.tokenizer.apply_chat_template = None
    assert chat.example_losses(net, [TALK, TALK[:2]]).tolist() == pytest.approx(expected, rel=1e-2)
    assert shapes == [(1, 6)]


@pytest.mark.parametrize(
    "training",
    [{"recipe": "chat"}, *({"recipe": "federated.recipes.chat:Chat", "recipe_revision": number} for number in (1, 2))],
)
def test_revision_1_and_custom_recipes_keep_the_template_of_the_base(base, training):
    plain, reasoning = (
        recipe_of({**training, "base": {"name": str(base(template))}, "options": {"longest": 64}})
        for template in (None, TEMPLATES["rewrites"][0])
    )
    assert plain.show(TALK[:2]).startswith("user: Where?\nassistant: ⟦Yes</s>⟧") and plain.given["max_length"] == 64
    assert reasoning.tokenizer.chat_template == TEMPLATES["rewrites"][0] and "⟦<think>" in reasoning.show(TALK[:2])


@pytest.mark.parametrize("recipe", ["chat", "federated.recipes.chat:Chat"])
@pytest.mark.parametrize("option", [{"redact": True}, {"mask": True}, {"reasoning": True}, {"target_modules": "q"}])
def test_revision_1_and_custom_recipes_refuse_the_options_that_they_would_ignore(recipe, option):
    with pytest.raises(FederatedError, match="cannot apply it"):
        recipe_of({"recipe": recipe, "base": {}, "options": option})


def test_a_subclass_can_add_options_but_cannot_seem_to_redact():
    class Prompted(Chat):
        options = {**Chat.options, "system": ""}  # noqa: RUF012

    training = {"recipe": "own:Prompted", "base": {}}
    assert Prompted({**training, "options": {"system": "Be brief"}}).given["system"] == "Be brief"
    with pytest.raises(FederatedError, match='"redact" is True, but a custom recipe cannot apply it'):
        Prompted({**training, "options": {"redact": True}})


class Polite(Chat):
    options = {**Chat.options, "max_length": 5}  # noqa: RUF012

    def render(self, messages, asks):
        return super().render([said("system", "Be brief"), *messages], asks)


def test_a_subclass_can_replace_the_prompt_and_the_default_length(base):
    training = {**new_training(f"{__name__}:Polite"), "base": {"name": str(base(TURNS + PROMPT))}}
    assert recipe_of(training).show(TALK).startswith("<|turn|>system\nBe brief")
    assert str(recipe_of(training).encoding.length_problem(TALK)).endswith("max_length is 5")
    assert str(recipe_of({**training, "options": {"max_length": 7}}).encoding.length_problem(TALK)).endswith(
        "max_length is 7"
    )


class Listed(Chat):
    """Replaces its examples by plain lists, and has settings that only its constructor knows."""

    def __init__(self, training):
        super().__init__(training)
        self.max_grad_norm, self.seen = 0.5, []

    def examples(self, sheet):
        data = super().examples(sheet)
        data.trained, data.held_out = ([list(one) for one in side] for side in (data.trained, data.held_out))
        return data

    def example_losses(self, net, examples):
        self.seen += examples
        return super().example_losses(net, examples)


def test_the_hooks_of_a_subclass_get_its_own_examples_and_each_copy_has_its_own_state(base, tmp_path):
    (file := tmp_path / "rows.csv").write_text("question,answer\n" + "".join(f"Is {n} here?,Yes\n" for n in range(12)))
    training = {"base": {"name": str(base(TURNS + PROMPT))}}
    plain, original = (recipe_of({**training, "recipe": name}, "a") for name in ("chat", f"{__name__}:Listed"))
    recipe = copy_of(original)
    _, data = dataset.load(recipe, file, {})
    assert [*map(recipe.show, data.trained)] == [*map(plain.show, dataset.load(plain, file, {})[1].trained)]
    net, task = recipe.build(), DryRunTask(data, {**recipe.config, "seed": 1})
    recipe.train(net, task)
    assert recipe.session_metrics(net, task).keys() == {"loss", "num_examples"} and recipe.max_grad_norm == 0.5
    assert {*map(id, recipe.recipe.seen)} == {*map(id, [*data.trained, *data.held_out])}
    assert not original.recipe.seen and not original.encoding.cache


def test_an_outdated_copy_of_a_subclass_refuses_its_second_revision():
    with pytest.raises(FederatedError, match="but revision 1 is installed"):
        recipe_of({"recipe": f"{__name__}:Polite", "recipe_revision": 2, "base": {}})


@pytest.fixture
def account(base, tmp_path):
    """Reads ten copies of some rows. Returns the examples in short, and what the site is told."""

    def read(rows, template=TOOLS, suffix="jsonl", copies=10, **answers):
        path, chat = tmp_path / f"data.{suffix}", chat_on(base(template))
        rows = [
            {**row, "ticket": f"{row['ticket']}{n}"} if "ticket" in row else row for n in range(copies) for row in rows
        ]
        text = io.StringIO()
        if suffix == "csv":
            csv.writer(text).writerows([rows[0], *(row.values() for row in rows)])
        else:
            text.writelines(f"{row if isinstance(row, str) else json.dumps(row)}\n" for row in rows)
        path.write_text(text.getvalue())
        chat.split_keys = lambda examples: range(len(list(examples)))
        sheet, data = dataset.load(chat, path, answers)
        sheet.refuse_unused_answers()
        shown = {chat.show(one).rpartition("\n")[0] for one in [*data.trained, *data.held_out]}
        short = {
            re.sub(r"<\|turn\|>(\w+)\n", r"\1: ", one).replace("<|end|>", "").replace("\n", " | ") for one in shown
        }
        return short, "\n".join(dataset.account(sheet, data))

    return read


PAIR = "user: Where? | assistant: ⟦Yes⟧"
TWO = f"{PAIR} | user: Why? | assistant: ⟦No⟧"
SECOND = "user: Where? | assistant: Yes | user: Why? | assistant: ⟦No⟧"
SHAREGPT = [{"from": "human", "value": "Where?"}, {"from": "gpt", "value": "Yes"}]
FIND = {"name": "find", "arguments": '{"a": true}'}
CALLED = (
    'tools: [{"type": "function", "function": {"name": "find"}}] | user: Where? | assistant: ⟦find({"a": true})⟧'
    " | tool: sent | assistant: ⟦Yes⟧"
)


@pytest.mark.parametrize(
    ("row", "expected"),
    [
        ({"prompt": "Where?", "completion": "Yes"}, PAIR),
        ({"text": "Where?", "response": "Yes"}, PAIR),
        ({"Conversation": 7, "Customer": "Where?", "Agent": "Yes"}, PAIR),
        ({"instruction": "Where?", "input": "", "output": "Yes", "text": "### Where? ### Yes"}, PAIR),
        ({"instruction": "Where?", "input": "NaN", "output": "Yes", "history": "asthma"}, PAIR),
        ({"instruction": "Say", "input": "Where?", "output": "Yes"}, "user: Say | Where? | assistant: ⟦Yes⟧"),
        (
            {"instruction": "Why?", "output": "No", "system": "Be brief", "history": [["Where?", "Yes"]]},
            f"system: Be brief | {TWO}",
        ),
        ({"conversations": SHAREGPT, "system": "Be brief"}, f"system: Be brief | {PAIR}"),
        (
            {
                "messages": [
                    said("system", ""),
                    said("User", [{"type": "text", "text": "Where?"}]),
                    said("AGENT", "Yes"),
                ]
            },
            PAIR,
        ),
        ({"contents": [{"role": r, "parts": [{"text": t}]} for r, t in (("user", "Where?"), ("model", "Yes"))]}, PAIR),
        ({"chat": [{"Role": "user", "parts": ["Where?"]}, {"Role": "bot", "Content": "Yes"}]}, PAIR),
        ({"log": TALK, "id": 3}, TWO),
        ({"messages": [TALK[0], said("assistant", "Yes", weight=0), *TALK[2:]]}, SECOND),
        ({"prompt": TALK[:3], "completion": TALK[3:], "label": True}, SECOND),
        ({"prompt": "Where?", "chosen": TALK[:2], "rejected": [TALK[0], TALK[3]]}, PAIR),
        ({"messages": [said("assistant", "Hello"), *TALK[:2]]}, f"assistant: Hello | {PAIR}"),
        ({"question": "Where?", "answer": "None"}, "user: Where? | assistant: ⟦None⟧"),
        ({"text": "Yes"}, "⟦<s>Yes</s>⟧"),
        (
            {
                "tools": [{"type": "function", "function": {"name": "find"}}],
                "messages": [
                    TALK[0],
                    said("assistant", None, tool_calls=[{"function": FIND}]),
                    said("tool", "sent"),
                    TALK[1],
                ],
            },
            CALLED,
        ),
        (
            {
                "tools": '[{"name": "find"}]',
                "conversations": [
                    SHAREGPT[0],
                    {"from": "function_call", "value": json.dumps(FIND)},
                    {"from": "observation", "value": "sent"},
                    SHAREGPT[1],
                ],
            },
            CALLED,
        ),
    ],
)
def test_formats(account, row, expected):
    """In JSON Lines, and in the cells of a table as JSON and as pandas writes lists."""
    as_json = {name: json.dumps(cell) if isinstance(cell, list) else cell for name, cell in row.items()}
    for rows, suffix in (([row], "jsonl"), ([row], "csv"), ([as_json], "csv")):
        shown, told = account(rows, suffix=suffix, header="yes")
        assert shown == {expected} and "10 examples, 0 left out" in told


def test_formats_may_change_from_line_to_line(account):
    rows = [{"messages": TALK[:2]}, {"conversations": SHAREGPT}, {"prompt": "Where?", "completion": "Yes"}, TALK[:2]]
    shown, told = account(rows)
    assert shown == {PAIR} and "40 examples, 0 left out" in told and "Columns not used: none" in told


@pytest.mark.parametrize("answer", [[{"profile": None, "free": True}], {"name": "Ann", "role": "agent"}, False])
def test_json_as_answer_stays_json(account, answer):
    rows = [{"prompt": "Where?", "completion": answer}, {"messages": [TALK[0], said("assistant", answer)]}]
    shown, told = account(rows)
    assert shown == {f"user: Where? | assistant: ⟦{json.dumps(answer)}⟧"} and ", 0 left out" in told


def test_a_row_for_each_message(account):
    cells = [("a", 2, "Agent", "Yes"), ("b", 1, "customer", "Why?"), ("a", 1, "Customer", "Where?")]
    cells += [("b", 2, "customer", "Why?"), ("b", 3, "agent", "No")]
    rows = [dict(zip(("ticket", "turn", "who", "body"), row, strict=True)) for row in cells]
    shown, told = account(rows, suffix="csv", header="yes")
    assert shown == {PAIR, "user: Why? | Why? | assistant: ⟦No⟧"} and "50 rows form 20 conversations" in told
    shown, told = account(TALK[:2], suffix="csv")
    assert shown == {PAIR} and "No conversation ID column was found" in told
    with pytest.raises(Question, match='Who is "Anna"'):
        account([{"speaker": "Anna", "text": "Where?"}, {"speaker": "Ben", "text": "Yes"}], suffix="csv")


@pytest.mark.parametrize(
    "times",
    [("1/25/2025 1:05 PM", "1/25/2025 9:58 AM"), ("01.02.2025 00:01", "31.01.2025 23:59"), ("5 Jan 2025 10:00", "0")],
)
def test_messages_are_sorted_by_their_local_time(account, times):
    cells = [("a", times[0], "agent", "Yes"), ("a", times[1], "customer", "Where?")]
    rows = [dict(zip(("ticket", "timestamp", "role", "text"), row, strict=True)) for row in cells]
    assert account(rows, suffix="csv")[0] == {PAIR}


def test_columns_with_spaces_are_found_or_quoted_for_the_shell(account):
    assert account([{"Customer message": "Where?", "Agent reply": "Yes"}], suffix="csv")[0] == {PAIR}
    with pytest.raises(FederatedError, match="Answer with 'prompt=First contact' or prompt=answer"):
        account([{"First contact": "Where?", "answer": "Yes"}])


def test_a_label_of_0_and_1_is_a_question(account):
    rows = [{"prompt": "Where?", "completion": answer, "label": label} for answer, label in (("Yes", 1), ("No", 0))]
    with pytest.raises(FederatedError, match=r"mark a bad answer\? Answer with label=label or label=none"):
        account(rows)
    assert account(rows, label="label")[0] == {PAIR} and len(account(rows, label="none")[0]) == 2


def test_thoughts_of_gemini_are_not_the_answer(account):
    parts = [{"text": "Why?", "thought": True}, {"text": "Yes", "thoughtSignature": "x"}]
    row = {"contents": [{"role": "user", "parts": [{"text": "Where?"}]}, {"role": "model", "parts": parts}]}
    assert account([row])[0] == {PAIR}


def test_columns_with_names_are_not_taken_for_texts(account):
    rows = [{"Customer": "Shop", "Agent": "Desk", "Description": "Where is it?", "Resolution": "It left today."}]
    with pytest.raises(Question, match="Which column has the questions"):
        account(rows)
    shown, _ = account([{**rows[0], "System": "Billing"}], prompt="Description", completion="Resolution", system="none")
    assert shown == {"user: Where is it? | assistant: ⟦It left today.⟧"}


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ('{"messages": [', "not valid JSON"),
        ({"messages": "Where?"}, "not a list of messages"),
        ({"messages": [1, {}]}, "not a list of messages"),
        ({"messages": []}, "no answer"),
        ({"messages": TALK[:1]}, "no answer"),
        ({"messages": TALK[1:2]}, "no question"),
        ({"messages": [TALK[0], said("assistant", "NULL")]}, 'no answer, only "NULL"'),
        ({"messages": [TALK[0], said("assistant", float("nan"))]}, 'no answer, only "nan"'),
        ({"messages": [said("ghost", "Boo"), *TALK]}, 'unknown role "ghost"'),
        ({"messages": [said("user", "\ud83d"), TALK[1]]}, "invalid Unicode"),
        (
            {"messages": [said("user", [{"type": "image_url", "text": None}]), TALK[1]]},
            'a message has a part of type "image_url"',
        ),
        (
            {"messages": [said("user", "<image> Where?"), TALK[1]], "images": ["a.png"]},
            "it refers to an attached image",
        ),
        ({"messages": TALK, "label": False}, "all of its answers are excluded from training"),
        ({"messages": [TALK[0], said("assistant", "Yes", weight=0.5)]}, 'the weight of an answer is "0.5"'),
        ({"messages": [TALK[0], said("assistant", "", tool_calls=[{}])]}, "a tool call has no function name"),
        (
            {"messages": [TALK[0], said("assistant", "", function_call=FIND)]},
            "the base model's chat template drops tool calls",
        ),
        (
            {"messages": [TALK[0], *TALK]},
            "the base model's chat template rejects the conversation: roles must alternate",
        ),
        (
            {"messages": [TALK[0], said("assistant", "7" * 520)]},
            "532 tokens, but the workload's option max_length is 512",
        ),
    ],
)
def test_a_bad_line_is_left_out_with_its_reason(account, line, reason):
    shown, told = account([line, *[{"messages": TALK[:2]}] * 10], TEMPLATES["strict"][0], copies=1)
    assert shown == {f"<s>{PAIR}"} and f"11 examples, 1 left out.\n    line 1: {reason}" in told


def test_the_length_is_limited_by_the_base(base):
    talk = [TALK[0], said("assistant", "7" * 700)]
    assert str(chat_on(base(TOOLS), max_length=2000).encoding.length_problem(talk)).endswith(
        "the base model's context length is 600"
    )


def test_a_strict_template_takes_a_greeting_and_a_system_message(account):
    talk = [said("system", "Be brief"), said("assistant", "Hello"), *TALK[:2]]
    shown, told = account([{"messages": talk}], TEMPLATES["strict"][0])
    assert shown == {"<s>user: Be brief |  | Where? | assistant: ⟦Yes⟧"}
    assert "greeting is skipped" in told and "has no system role" in told


def test_used_and_unused_fields_are_listed(account):
    row = {"id": 1, "tools": [{"name": "find"}], "messages": [said("user", "Where?", name="Ann", time=3), TALK[1]]}
    assert account([row])[1].splitlines()[-5:] == [
        "Message fields used: role, content, name.",
        "Message fields not used: time.",
        "Identifiers found: none.",
        "Columns used: tools, messages.",
        "Columns not used: id.",
    ]
    told = account([row], TURNS + PROMPT)[1]
    assert "Message fields not used: name, time." in told and "Columns not used: id, tools." in told
