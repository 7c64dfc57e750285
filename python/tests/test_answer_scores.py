"""Checks a session's answer metrics, and the prompts and scores of fed ask."""

import json
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import torch
import transformers
from chat_bases import TOOLS, token_loss, write_base
from tickets import exchange, read, said, site_recipe, write_tickets

from federated._commands import ask
from federated._evaluate.scoring.answer_scores import answer_scores
from federated._site.model import tune
from federated._site.model.answers import AnswerSample
from federated._use.answerer import Answerer, Completion
from federated.recipes import Examples


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TOOLS)


def test_the_metrics_agree_with_generation(base):
    chat, taught = site_recipe(base), [*exchange("Where", "it left today"), *exchange("parcel", "Yes")]
    torch.manual_seed(0)
    net = chat.build()
    optimizer = torch.optim.Adam(net.parameters(), 0.01)
    for _ in range(60):
        optimizer.zero_grad()
        token_loss(chat, net, [taught]).backward()
        optimizer.step()
    talks = [taught, exchange("Where", "it left"), [*taught[:3], said("assistant", "No")]]
    answerer, hits, matches = Answerer(net, chat.tokenizer), [], []
    for context, answer in ((talk[:end], talk[end]["content"]) for talk in talks for end in range(1, len(talk), 2)):
        matches.append(answerer.answer(context, 8) == answer)
        ids = chat.tokenizer.apply_chat_template(context, add_generation_prompt=True, return_dict=False)
        for token in chat.tokenizer.encode(f"{answer}<|end|>", add_special_tokens=False):
            hits.append(int(net(torch.tensor([ids], device=chat.device)).logits[0, -1].argmax()) == token)
            ids.append(token)
    metrics = chat.session_metrics(net, SimpleNamespace(data=SimpleNamespace(held_out=talks)))
    assert metrics["exact_match"] == sum(matches) / len(matches) == 3 / 5
    # A site's sample asks for the last answer of each conversation. The first and the third have the same prompt.
    sample = AnswerSample(chat, net, Examples([], talks, {}))
    assert len(sample.prompts) == 2 and sample.figures()["exact_match"]["value"] == 1 / 2
    for length, count in ((1, 50), (300, 18)):
        many = Examples([], [exchange(f"Q{number}", "?" * length) for number in range(80)], {})
        assert len(AnswerSample(chat, net, many).prompts) == count
    assert metrics["token_accuracy"] == sum(hits) / len(hits)
    assert metrics["loss"] == pytest.approx(token_loss(chat, net, talks).item(), rel=1e-4)


@pytest.mark.parametrize(
    ("is_native", "memory", "dtype"),
    [(False, 10**9, torch.float32), (True, 10**9, torch.bfloat16), (False, 10**3, torch.bfloat16)],
)
def test_a_small_model_answers_in_float32_unless_bfloat16_is_native(base, monkeypatch, is_native, memory, dtype):
    monkeypatch.setattr("federated._bases.loading.has_native_bf16", lambda: is_native)
    monkeypatch.setattr("federated._bases.loading.device_memory", lambda: memory)
    net = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.bfloat16)
    assert Answerer(net, None).net.dtype == dtype


@pytest.fixture
def asked(base, monkeypatch, capsys):
    """Return a function that runs fed ask on a model that always says Yes, and returns its prompts and scores."""

    def run(*arguments):
        prompts = []

        def answers(self, encoded, *_, **__):
            prompts.extend(map(self.tokenizer.decode, sorted(encoded.values(), key=len)))
            return dict.fromkeys(encoded, Completion("Yes")).items()

        monkeypatch.setattr(Answerer, "answers", answers)
        ask.command([str(base), "--json", *map(str, arguments)])
        return prompts, json.loads(capsys.readouterr().out).get("scores", {}).get(base.name)

    return run


@pytest.mark.parametrize(
    "layout",
    [
        "system,question,context,answer|Be brief,Q§,Parcels,Yes",
        "instruction,input,output|Q§,Parcels,Yes",
        "customer,agent|Q§,Yes",
        "id,user,assistant|§,Q§,Yes",
        "ticket_id,direction,private,body|§,in,0,<p>Q§</p>|§,out,1,Note|§,out,0,Yes",
        {"messages": [said("system", "S"), *exchange("Q§", "No"), *exchange("Why", "Yes")], "tools": [{"name": "f"}]},
    ],
)
def test_ask_prompts_as_training_does(base, asked, tmp_path, layout):
    chat, file = site_recipe(base), write_tickets(tmp_path, layout)
    data = read(chat, file).examples
    texts = [chat.tokenizer.decode(list(chat.sequences(talk)[-1].ids)) for talk in (*data.trained, *data.held_out)]
    prompts, scores = asked("--file", file)
    assert sorted(prompts) == sorted(text.rpartition("Yes")[0] for text in texts)
    assert scores["exact_matches"] == scores["expected"] == 12


@pytest.mark.parametrize(
    ("layout", "options"),
    [
        ("system,question|Old,Q§", []),
        ("id,Frage|§,Q§", ["--answer", "text=Frage"]),
        ("id,Frage|§,Q§", ["--answer", "prompt=Frage"]),
        ("id,note|§,Q§", []),
        ("role,text|nurse,Q§", []),
        ("question,agent|Q§,Ann", []),
    ],
)
def test_questions_alone_with_a_system_message(asked, tmp_path, layout, options):
    expected = ["<|turn|>system\nNew<|end|>\n<|turn|>user\nQ0<|end|>\n<|turn|>assistant\n"], None
    assert asked("--file", write_tickets(tmp_path, layout, 1), "--system", "New", *options) == expected
    assert asked("Q0", "--system", "New") == expected


@pytest.mark.parametrize(("marks", "base"), [({}, "new"), ({"scoring_rules": 12}, "kept")])
def test_an_interrupted_comparison_keeps_only_the_scores_of_the_same_rules(monkeypatch, tmp_path, marks, base):
    monkeypatch.setattr(tune, "AnswerSample", Mock(**{"return_value.summary.return_value": {}}))
    state = {"answer_scores": {**marks, "models": {"base": "kept"}}}
    work = Mock(state=state, folder=tmp_path, save=state.update, **{"model.measure.return_value": "new"})
    tune.MemberTraining.score_answers(work)
    assert state["answer_scores"] == {"scoring_rules": 12, "models": {"base": base, "joint": "new"}}


def test_json_is_scored_by_field():
    answers = ['```json\n{"b": {"c": true}, "a": 1}\n```', '{"a": 1, "b": {"c": 1}}', "Sorry"]
    scores = answer_scores([(answer, '{"a": 1, "b": {"c": true}}') for answer in answers])
    assert scores["exact_matches"] == 1
    assert scores["fields"] == {"a": {"right": 2, "expected": 3}, "b.c": {"right": 1, "expected": 3}}
    assert answer_scores([("It left.", "it left today")])["word_f1"] == pytest.approx(0.8)


def test_invented_fields_are_named_although_the_expected_ones_are_right():
    pairs = [('{"a": 1, "b": 2}', '{"a": 1}'), ('{"b": 2, "c": 3, "d": null}', "{}"), ('{"b": 2}', '{"b": 2}')]
    scores = answer_scores(pairs)
    assert scores["fields"] == {"a": {"right": 1, "expected": 1}, "b": {"right": 1, "expected": 1}}
    assert list(scores["invented_fields"].items()) == [("b", 2), ("c", 1)]
    # A wrong value is no invention, and an expected text has no fields.
    assert not answer_scores([('{"a": 2}', '{"a": 1}'), ('{"a": 1}', "Hello")])["invented_fields"]
