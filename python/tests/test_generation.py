"""Checks batched generation against transformers' generate() on single rows, with its limits and loops."""

import csv
import json
import lzma
import math
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import peft
import pytest
import torch
import transformers
from chat_bases import tokenizer_with
from families import MAMBA, TEXT
from test_recipes import described, hub  # noqa: F401 - a fixture

from federated._compute.generation import cpu_batch, padded, row_caches
from federated._compute.generation.drafts import AnswerDraft, Ending
from federated._use.answerer import Answerer
from federated._workload.declaration import JSON, LABEL, Declaration

TOKENIZER = tokenizer_with(None)
# With so many stop tokens, the answers of a random model end at different steps.
STOPS = list(range(60, len(TOKENIZER), 6))
PROMPTS = dict(
    enumerate(TOKENIZER([f"S: {text}" for text in ("a?b?c?", "x", "1?2?", "y", "3?4?", "d?e?f?")]).input_ids)
)
BART = {"d_model": 16, "encoder_layers": 1, "decoder_layers": 1, "init_std": 0.5, "forced_eos_token_id": None}
GPT2 = {"n_positions": 24, "n_embd": 16, "n_layer": 1, "n_head": 2, "bos_token_id": 1, "eos_token_id": 2}
LONG_ROPE = {
    "rope_type": "longrope",
    "short_factor": [1.0] * 8,
    "long_factor": [9.0] * 8,
    "original_max_position_embeddings": 64,
}
# By name: the class, its config, its generation settings, and whether it can be batched continuously.
MODELS = {
    "Llama": ("LlamaForCausalLM", {**TEXT, "num_key_value_heads": 1}, {}, True),
    "repetition penalty": ("Qwen2ForCausalLM", TEXT, {"repetition_penalty": 3.0, "do_sample": True}, True),
    "scaled logits": ("GraniteForCausalLM", {**TEXT, "logits_scaling": 4.0}, {}, True),
    "experts": ("MixtralForCausalLM", {**TEXT, "num_local_experts": 2}, {}, True),
    "learned positions": ("GPT2LMHeadModel", GPT2, {}, True),
    "learned positions, padded": ("GPT2LMHeadModel", GPT2, {"no_repeat_ngram_size": 9}, False),
    "other processor": ("LlamaForCausalLM", TEXT, {"suppress_tokens": list(range(61, 200, 2))}, False),
    "beams": ("LlamaForCausalLM", TEXT, {"num_beams": 2}, False),
    "sliding window": ("MistralForCausalLM", {**TEXT, "sliding_window": 40}, {}, False),
    "frequencies by length": ("LlamaForCausalLM", {**TEXT, "rope_parameters": LONG_ROPE}, {}, False),
    "recurrent": ("FalconH1ForCausalLM", {**TEXT, **MAMBA, "mamba_d_ssm": 32}, {}, False),
    "positions count padding": ("BartForCausalLM", {**BART, "d_model": 32}, {}, False),
    "encoder": ("BartForConditionalGeneration", BART, {}, False),
    "encoder and beams": ("BartForConditionalGeneration", BART, {"num_beams": 2}, False),
}


def model_of(name, stops=STOPS):
    architecture, shape, settings, _ = MODELS[name]
    kind = getattr(transformers, architecture)
    torch.manual_seed(0)
    net = kind(kind.config_class(vocab_size=len(TOKENIZER), initializer_range=0.5, **shape)).eval()
    net.generation_config.update(eos_token_id=stops, pad_token_id=0, **settings)
    return net


@torch.no_grad()
def reference(net, ids, limit):
    """Return the answer of generate() to one prompt, and its probability from one teacher-forced pass."""
    prompt = torch.tensor([ids])
    output = net.generate(input_ids=prompt, max_new_tokens=limit, do_sample=False)
    if net.config.is_encoder_decoder:
        tokens, logits = output[0, 1:], net(input_ids=prompt, decoder_input_ids=output[:, :-1]).logits[0]
    else:
        tokens, logits = output[0, len(ids) :], net(input_ids=output[:, :-1]).logits[0, len(ids) - 1 :]
    text = TOKENIZER.decode(tokens, skip_special_tokens=True).strip()
    if int(tokens[-1]) not in STOPS:
        return text, len(tokens), 0
    return text, None, math.exp(-torch.nn.functional.cross_entropy(logits, tokens, reduction="sum"))


def assert_as_single_rows(answerer, limit=8, prompts=PROMPTS):
    answers = list(answerer.answers(prompts, limit))
    assert sorted(key for key, _ in answers) == list(prompts)
    for key, answer in answers:
        room = int(min(limit, answerer.context_length - len(prompts[key])))
        text, cut_after, probability = reference(answerer.net, prompts[key], room)
        assert (answer, answer.cut_after) == (text, cut_after)
        assert answer.probability == pytest.approx(probability, rel=1e-3, abs=0)
    return [answer for _, answer in answers]


@pytest.mark.parametrize("name", MODELS)
def test_batches_give_the_answers_and_probabilities_of_single_rows(name):
    answerer = Answerer(model_of(name), TOKENIZER)
    answers = assert_as_single_rows(answerer)
    assert len(set(answers)) > 1 and any(answer.probability for answer in answers)
    assert answerer.engine.is_continuous == MODELS[name][3]


@pytest.mark.parametrize("kind", [JSON, LABEL, "text", None])
@pytest.mark.parametrize("penalty", [{"repetition_penalty": 9.0}, {"no_repeat_ngram_size": 1}], ids=str)
def test_json_and_labels_get_no_penalty(kind, penalty):
    def answers(prompts, **settings):
        (net := model_of("Llama", stops=[2])).generation_config.update(**settings)
        net.lm_head.bias = torch.nn.Parameter(12.0 * (torch.arange(len(TOKENIZER)) == TOKENIZER.vocab["S"]))
        answerer = Answerer(net, TOKENIZER, Declaration(("text",), "out", kind=kind))
        return {draft.key: draft.tokens for draft in answerer.engine.generate(drafts_of(prompts, 3))}

    for prompts in (PROMPTS, {0: PROMPTS[0]}):
        assert (answers(prompts, **penalty) == answers(prompts)) == (kind in (JSON, LABEL))


def drafts_of(prompts, limit):
    return [AnswerDraft(key, ids, limit, Ending(TOKENIZER, [2])) for key, ids in prompts.items()]


@pytest.mark.parametrize("name", ["learned positions", "learned positions, padded"])
def test_each_answer_may_reach_the_last_position(name):
    answers = dict(Answerer(model_of(name, stops=[2]), TOKENIZER).answers(PROMPTS, 17))
    assert {key: one.cut_after for key, one in answers.items()} == {
        key: min(17, 24 - len(ids)) for key, ids in PROMPTS.items()
    }


@pytest.mark.parametrize("name", ["Llama", "sliding window"])
def test_an_adapter_is_applied(name):
    config = peft.LoraConfig(task_type="CAUSAL_LM", target_modules="all-linear", init_lora_weights=False)
    answerer = Answerer(peft.get_peft_model(model_of(name), config), TOKENIZER)
    assert_as_single_rows(answerer)
    assert answerer.engine.is_continuous == MODELS[name][3]


def test_emulated_16_bits_keep_their_batches(monkeypatch):
    monkeypatch.setattr("federated._use.answerer.answers_in_float32", lambda _: False)
    monkeypatch.setattr("federated._compute.generation.running.has_native_bf16", lambda: False)
    answerer = Answerer(model_of("Llama").bfloat16(), TOKENIZER)
    shapes = input_shapes(answerer)
    assert all(answer.probability for _, answer in answerer.answers(PROMPTS, 2040))
    assert max(rows for rows, _ in shapes) == 2 and not answerer.engine.is_continuous


def input_shapes(answerer):
    """Return a list that collects the shape of the model's input in each pass after the trials."""
    shapes = []
    _ = answerer.engine.is_continuous, answerer.engine.padded.ignores_padding
    answerer.net.get_input_embeddings().register_forward_pre_hook(lambda _, inputs: shapes.append(inputs[0].shape))
    return shapes


def test_each_token_is_read_once_and_a_finished_row_is_yielded_at_once():
    answerer = Answerer(model_of("Llama"), TOKENIZER)
    lengths = {
        key: len(answerer.net.generate(torch.tensor([ids]), max_new_tokens=99)[0]) for key, ids in PROMPTS.items()
    }
    shapes, prefix = input_shapes(answerer), len(TOKENIZER("S:").input_ids) + 1
    for key, _ in answerer.answers(PROMPTS, 2000):
        assert len(shapes) == 1 + lengths[key] - len(PROMPTS[key])
    assert sum(tokens for _, tokens in shapes) == prefix + sum(length - 1 - prefix for length in lengths.values())


def test_caches_stay_within_the_limit_as_answers_grow(monkeypatch):
    monkeypatch.setattr(cpu_batch, "BATCH_TOKENS", 80)
    for module in (row_caches, cpu_batch):
        monkeypatch.setattr(module, "CACHE_GROWTH", 2)
    answerer, sizes = Answerer(model_of("Llama", stops=[2]), TOKENIZER), []
    assert answerer.engine.is_continuous

    def measured(net, rows):
        logits = row_caches.next_logits(net, rows)
        sizes.append([next(iter(cache.layers.values()))[0].shape[2] for cache, _ in rows])
        return logits

    monkeypatch.setattr(cpu_batch, "next_logits", measured)
    answers = dict(answerer.answers(PROMPTS, 30))
    assert answers == {key: reference(answerer.net, ids, 30)[0] for key, ids in PROMPTS.items()}
    assert {(answer.cut_after, answer.probability) for answer in answers.values()} == {(30, 0)}
    assert max(map(len, sizes)) > 4 and all(sum(step) - max(step) <= 80 + 2 * len(step) for step in sizes)


def test_a_generous_limit_leaves_padded_batches_on(monkeypatch):
    monkeypatch.setattr(padded, "FIRST_PASS_TOKENS", 4)
    net = model_of("sliding window")
    net.generation_config.forced_eos_token_id = STOPS[0]
    shapes = input_shapes(answerer := Answerer(net, TOKENIZER))
    dict(answerer.answers(PROMPTS, 2048))
    assert shapes[0][0] == len(PROMPTS) and shapes[-1][0] == 1
    assert_as_single_rows(answerer, 2048)


@pytest.mark.parametrize("name", ["Llama", "sliding window"])
def test_a_batch_that_runs_out_of_memory_is_split(name):
    answerer, failures = Answerer(model_of(name), TOKENIZER), []
    shapes = input_shapes(answerer)

    def fail(_, inputs):
        # By now, all layers have written to their caches.
        if len(shapes) > 2 and inputs[0].shape[:2].numel() > 1 and len(failures) < 1 + (name == "Llama"):
            failures.append(True)
            raise torch.OutOfMemoryError("CUDA out of memory")

    answerer.net.lm_head.register_forward_pre_hook(fail)
    assert_as_single_rows(answerer)
    assert failures


def test_threads_can_share_a_model():
    answerer = Answerer(model_of("Llama"), TOKENIZER)
    files = [PROMPTS, {0: PROMPTS[0]}] * 2
    with ThreadPoolExecutor(4) as pool:
        found = list(pool.map(lambda prompts: dict(answerer.answers(prompts, 8)), files))
    assert found == [dict(answerer.answers(prompts, 8)) for prompts in files]


@pytest.mark.parametrize("name", ["Llama", "sliding window"])
def test_a_loop_is_stopped_only_on_request(name):
    net = model_of(name, stops=[2])
    net.lm_head.bias = torch.nn.Parameter(1000.0 * (torch.arange(len(TOKENIZER)) == TOKENIZER.vocab["a"]))
    answerer = Answerer(net, TOKENIZER)
    for stops_loops, length in ((True, 32), (False, 35)):
        answers = dict(answerer.answers(PROMPTS, 35, stops_loops)).values()
        assert {(one, one.cut_after, one.has_looped, one.probability) for one in answers} == {
            ("a" * length, length, stops_loops, 0)
        }


def followed(text, tokenizer=TOKENIZER, stops=()):
    """Return the draft of a model that writes this text."""
    draft = AnswerDraft(0, [], 10_000, Ending(tokenizer, [], stops), stops_loops=True)
    for token in tokenizer.encode(text, add_special_tokens=False):
        draft.append(token, -1)
    return draft


@pytest.mark.parametrize(
    ("text", "is_loop"),
    [
        ("He said: " + "She has a cough. " * 3, True),
        ("He said: " + "She has a cough. " * 2 + "She has a cold.", False),
        ("[NAME] said: " + "no, " * 20, True),
        ('"No," she said. ' * 4, True),
        ("no, " * 7, False),
        (json.dumps([0] * 40), False),
        (json.dumps({"a": "}]" * 40}), False),
        (json.dumps(["]"] * 9, indent=2), False),
        (json.dumps("no, " * 40), False),
        (json.dumps(10**50), False),
        ("```json\n" + json.dumps([None] * 40), False),
        ("Here it is: " + json.dumps([{"a": 1}] * 40), False),
    ],
)
def test_a_text_can_loop_but_json_cannot(text, is_loop):
    assert followed(text).has_looped == is_loop


def test_the_text_of_the_next_turn_ends_an_answer_and_its_probability():
    draft = followed("ab\n### and more", stops=["###"])
    assert (draft.has_ended, draft.log_probability, draft.ending.text_before(draft.ending.decode(draft.tokens))) == (
        True,
        -6,
        "ab\n",
    )


@pytest.mark.skipif("FEDERATED_DATA" not in os.environ, reason="needs FEDERATED_DATA")
@pytest.mark.parametrize(("folder", "column"), [("mts-dialog", "section_text"), ("e2e", "ref")])
def test_no_true_answer_counts_as_a_loop(hub, folder, column):  # noqa: F811
    base = described("HuggingFaceTB/SmolLM2-135M-Instruct")
    tokenizer, texts = transformers.AutoTokenizer.from_pretrained(base["name"]), set()
    for path in Path(os.environ["FEDERATED_DATA"], folder).glob("*.csv*"):
        with (lzma.open if path.suffix == ".xz" else open)(path, "rt", newline="", encoding="utf-8") as file:
            texts.update(row.get(column, "") for row in csv.DictReader(file))
    assert len(texts) > 1000
    assert [text for text in texts if followed(text, tokenizer).has_looped] == []
