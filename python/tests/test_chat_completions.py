"""fed model serve refuses a parameter of OpenAI's clients only if the reply would contradict it."""

import json
import math
import os
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import openai
import pytest
import torch
from chat_bases import TEMPLATES, write_base
from families import write_family
from openai.types.chat import ChatCompletion, completion_create_params
from support.answering import save_model
from support.serving import events_of, serve, serving  # noqa: F401 - a fixture

from federated._compute.generation.choice import perturbed
from federated._compute.generation.drafts import AnswerDraft, Sampling
from federated._compute.generation.engine import GenerationEngine
from federated._model_server.chat_parameters import CHAT
from federated._use.training_file import training_of, write_training

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
QUESTION, BOOKING = "A twin room for 2 nights.", '{"room": "twin", "nights": 2}'
FIELDS = {"room": {"enum": ["twin", "single"]}, "nights": {"type": "integer"}, "guest": {"type": "string"}}
SCHEMA = {"type": "object", "properties": FIELDS, "required": ["room", "nights"]}
STOCK = {"name": "stock", "description": "Count", "parameters": {"type": "object", "properties": FIELDS}}
TOOLS = [{"type": "function", "function": STOCK}, {"type": "function", "function": {**STOCK, "name": "order"}}]


def with_schema(schema):
    return {"response_format": {"type": "json_schema", "json_schema": {"name": "answer", "schema": schema}}}


@pytest.fixture(scope="module")
def bookings(tmp_path_factory):
    folder = save_model(tmp_path_factory.mktemp("task") / "bookings", "json")
    training = training_of(folder)
    training["options"] |= {"schema": json.dumps(SCHEMA), "system": "Extract."}
    write_training(folder, training)
    with serving(folder) as served:
        yield served


@pytest.fixture(scope="module")
def talk(tmp_path_factory):
    with serving(write_base(tmp_path_factory.mktemp("talk") / "talk", TEMPLATES["turns"][0])) as served:
        yield served


@pytest.fixture
def writes(monkeypatch):
    """Return a function that makes a served model write a text. It returns the list that gets the prompts."""

    def prescribe(served, text):
        answerer, prompts = served.backend.answerer, []
        tokens = [*answerer.tokenizer.encode(text, add_special_tokens=False), answerer.ending.tokens[0]]

        def append(draft, _, *scores):
            if not draft.tokens:
                prompts.append(answerer.tokenizer.decode(draft.prompt))
            original(draft, tokens[len(draft.tokens)], *scores)

        monkeypatch.setattr(AnswerDraft, "append", append)
        return prompts

    original = AnswerDraft.append
    return prescribe


def refusal(served, **options):
    with pytest.raises(openai.BadRequestError) as error:
        served.chat(QUESTION, extra_body=options)
    return error.value.param, error.value.body["message"]


def test_three_real_clients_get_a_typed_answer_in_each_usual_way(bookings, writes):
    prompts = writes(bookings, BOOKING)
    script, url = Path(__file__).parent / "support/typed_clients.py", f"http://127.0.0.1:{bookings.port}/v1"
    environment = {"NO_PROXY": "*", "LANGSMITH_TRACING": "false"}
    command = [os.environ["CLIENTS_PYTHON"], "-I", script, url, "bookings", QUESTION]
    found = json.loads(subprocess.check_output(command, env=environment))
    assert list(found.values()) == [{"room": "twin", "nights": 2, "guest": None}] * 12
    # Only instructor's MD_JSON adds words to the user's message.
    *usual, with_addition = prompts
    assert set(usual) == {bookings.backend.answerer.prompt(bookings.backend.task.prompt([QUESTION]))}
    assert "Extract." in with_addition and "You extract" not in with_addition


def test_a_task_is_asked_as_it_was_trained_and_names_what_it_ignores(bookings):
    plain = bookings.chat(QUESTION, max_tokens=12)
    messages = [{"role": "system", "content": "Be brief."}, {"role": "user", "content": QUESTION, "name": "ann"}]
    reply = bookings.chat("", messages=messages, max_tokens=12, temperature=1.5, presence_penalty=1, tools=TOOLS)
    assert reply.choices[0].message == plain.choices[0].message and plain.ignored == []
    assert reply.ignored == ["presence_penalty", "temperature", "messages[0]", "tools"]
    messages += [{"role": "assistant", "content": BOOKING}, {"role": "user", "content": "No, three."}]
    assert "single questions" in refusal(bookings, messages=messages)[1]


@pytest.mark.parametrize(
    ("schema", "problem"),
    [
        ({"type": "array"}, "the whole value has the type object"),
        ({"properties": {"city": {}}, "required": ["city"]}, 'they lack "city"'),
        ({"properties": {"room": {}}, "additionalProperties": False}, 'they have "nights", which it forbids'),
        ({"properties": {"guest": {"type": ["integer", "null"]}}}, '"guest" has the type string'),
        ({"properties": {"room": {"enum": ["suite"]}}}, '"room" has other values'),
    ],
)
def test_a_schema_that_the_answers_would_contradict_is_refused(bookings, schema, problem):
    param, message = refusal(bookings, **with_schema(schema))
    assert param == "response_format" and problem in message
    tools = [{"type": "function", "function": {"name": "book", "parameters": schema}}]
    assert problem in refusal(bookings, tools=tools, tool_choice="required")[1]


def test_one_answer_outside_the_clients_schema_gets_a_note(bookings, writes):
    writes(bookings, BOOKING)
    (choice,) = bookings.chat(QUESTION, **with_schema({"properties": {"nights": {"minimum": 3}}})).choices
    assert choice.message.content == BOOKING and choice.note.startswith("against response_format: nights")
    assert bookings.chat(QUESTION, **with_schema({**SCHEMA, "if": {}})).ignored == ["response_format"]


def test_labels_are_no_json_and_recorded_keys_stand_for_a_schema(tmp_path, serve):  # noqa: F811
    labels = save_model(tmp_path / "labels", "label")
    assert "labels, not JSON" in refusal(serve(labels), response_format={"type": "json_object"})[1]
    served = serve(save_model(shutil.copytree(labels, tmp_path / "keys"), "json", keys=["room", "nights"]))
    assert served.chat(QUESTION, max_tokens=1, **with_schema(SCHEMA)).choices
    assert 'lack "city"' in refusal(served, **with_schema({"type": "object", "required": ["city"]}))[1]


def test_a_conversation_in_the_wrong_format_is_refused_also_in_a_stream(talk, writes):
    writes(talk, BOOKING)
    assert talk.chat(QUESTION, **with_schema(SCHEMA)).choices[0].message.content == BOOKING
    writes(talk, "Gladly.")
    for stream in (False, True):
        assert "not valid JSON" in refusal(talk, stream=stream, response_format={"type": "json_object"})[1]


def test_a_conversation_runs_to_its_end_or_to_a_stop_text(talk, writes):
    writes(talk, text := "It left today, Zoë. " * 20 + "END or not")
    for options in ({}, {"max_tokens": 10**6}):
        reply = talk.chat(QUESTION, **options)
        assert reply.choices[0].message.content == text and reply.usage.completion_tokens > 200
    (choice,) = talk.chat(QUESTION, stop=["never", "ë. It"]).choices
    assert (choice.message.content, choice.finish_reason) == ("It left today, Zo", "stop")
    parts = [chunk.choices[0].delta.content or "" for chunk in events_of(talk, QUESTION, stop="ë. It")]
    assert "".join(parts) == choice.message.content


@pytest.mark.parametrize("is_continuous", [True, False])
def test_a_conversation_samples_only_with_a_temperature(talk, serve, monkeypatch, is_continuous):  # noqa: F811
    def answer(**options):
        return served.chat(QUESTION, max_tokens=40, **options).choices[0].message.content

    expected = talk.chat(QUESTION, max_tokens=40, temperature=1, seed=1).choices[0].message.content
    monkeypatch.setattr(GenerationEngine, "is_continuous", is_continuous)
    served = serve(talk.source.path)
    assert answer() == answer(temperature=0) == answer(top_p=0.5) == answer(temperature=1, top_p=0) != expected
    assert answer(temperature=1, seed=1) == expected != answer(temperature=1, seed=2)


def test_samples_follow_the_tempered_distribution_within_top_p():
    scores = torch.tensor([0.5, 0.3, 0.15, 0.05]).log()
    counts = Counter(int(perturbed(scores, Sampling(0.5, 0.9, 7), position).argmax()) for position in range(2000))
    assert counts.keys() == {0, 1} and counts[0] / 2000 == pytest.approx(25 / 34, abs=0.03)


def test_logprobs_are_those_of_the_model(talk):
    reply = talk.chat(QUESTION, max_tokens=3, logprobs=True, top_logprobs=2)
    (choice,) = ChatCompletion.model_validate(reply.to_dict(), strict=True).choices
    answerer = talk.backend.answerer
    expected = answerer.net(torch.tensor([answerer.encode(QUESTION)])).logits[0, -1].log_softmax(0).topk(2).values
    first, *_ = entries = choice.logprobs.content
    assert [one.logprob for one in first.top_logprobs] == pytest.approx(expected.tolist(), abs=1e-4)
    assert len(entries) == 3 and math.isclose(first.logprob, first.top_logprobs[0].logprob)
    assert (
        events_of(talk, QUESTION, max_tokens=3, logprobs=True)[-1].choices[0].logprobs.content[0].token == first.token
    )


def test_a_tool_is_called_and_its_result_is_read(tmp_path, serve, talk, writes):  # noqa: F811
    served = serve(write_family("Qwen 2.5", tmp_path / "tools"))
    call = f'<tool_call>\n{{"name": "stock", "arguments": {BOOKING}}}\n</tool_call>'
    prompts = writes(served, f"{call}\n{call}")
    (choice,) = served.chat(QUESTION, tools=TOOLS).choices
    assert (choice.finish_reason, choice.message.content) == ("tool_calls", None) and '"name": "order"' in prompts[0]
    assert [(one.function.name, one.function.arguments) for one in choice.message.tool_calls] == [
        ("stock", BOOKING)
    ] * 2
    forced = {"tools": TOOLS, "tool_choice": {"type": "function", "function": {"name": "stock"}}}
    message = served.chat(QUESTION, **forced, parallel_tool_calls=False).choices[0].message
    assert len(message.tool_calls) == 1 and '"name": "order"' not in prompts[1]

    prompts = writes(served, "Seven are left.")
    result = {"role": "tool", "tool_call_id": message.tool_calls[0].id, "content": "7"}
    reply = served.chat("", messages=[{"role": "user", "content": QUESTION}, message, result], tools=TOOLS)
    assert reply.choices[0].message.content == "Seven are left."
    assert call in prompts[0] and "<tool_response>\n7\n" in prompts[0]
    assert "has not called" in refusal(served, **forced)[1] and "no tool calls" in refusal(talk, **forced)[1]


def test_each_parameter_of_openai_is_known_and_a_bad_value_is_named(talk):
    assert completion_create_params.CompletionCreateParamsStreaming.__annotations__.keys() <= CHAT.keys()
    defaults = {"verbosity": "medium", "reasoning_effort": "medium", "n": 1, "tool_choice": "auto", "functions": []}
    assert talk.chat(QUESTION, max_tokens=1, temperature=1, extra_body=defaults).ignored == []
    image = [{"role": "user", "content": [{"type": "image_url", "image_url": {"url": "data:,"}}]}]
    cases = [(name, {name: "0.5"}) for name, accepted in CHAT.items() if not accepted.test("0.5")]
    cases += [("messages[0].content", {"messages": image}), ("max_token", {"max_token": 5})]
    cases += [("messages[0].role", {"messages": [{"role": "system", "content": "Be brief."}]})]
    assert [refusal(talk, **body)[0] for _, body in cases] == [param for param, _ in cases] and len(cases) > 20
    assert "context length is 600" in refusal(talk, messages=[{"role": "user", "content": "x" * 700}])[1]
    with pytest.raises(openai.NotFoundError, match="this server has"):
        talk.chat(QUESTION, model="gpt-4o")
