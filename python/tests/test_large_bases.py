"""Checks how a large base is held, merged and asked. Tiny models stand in for it."""

# ruff: noqa: F811 - the tests take imported fixtures
import sys
import threading
from types import SimpleNamespace

import peft
import pytest
import torch
import transformers
from chat_bases import tokenizer_with
from families import write_family
from test_bases import CAUSAL, write_base
from test_families import TALKS, TRIED
from test_gpu import gpu, no_device_chosen, workload  # noqa: F401 - fixtures
from torch.utils._python_dispatch import TorchDispatchMode

from federated._bases import describe, loading, widening
from federated._bases.shared import sharing_bases
from federated._commands import run as fed
from federated._island.island import show_event
from federated._site.consent.dry_run import dry_run
from federated._site.model.answers import AnswerSample
from federated._use import answerer as answers
from federated._use.exports import formats
from federated._util import progress
from federated.recipes import Examples, memory, new_training, recipe_of
from federated.recipes.clipping import trainable


@pytest.fixture(autouse=True)
def ordinary_cpu(monkeypatch):
    monkeypatch.setattr(loading, "has_native_bf16", lambda: False)
    # This divides no width, so each product has a short last block.
    monkeypatch.setattr(widening, "BLOCK_ROWS", 24)


class ProductTypes(TorchDispatchMode):
    def __init__(self):
        super().__init__()
        self.seen = set()

    def __torch_dispatch__(self, func, types, args=(), kwargs=None):
        if "mm" in func.__name__:
            self.seen.add(args[0].dtype)
        return func(*args, **(kwargs or {}))


def chat_on(base, **options):
    return recipe_of({**new_training("chat", **options), "base": describe(str(base)), "adapter": {}})


def randomised(net):
    torch.manual_seed(0)
    for parameter in trainable(net):
        torch.nn.init.normal_(parameter, std=0.1)
    return net


def size_and_gradient(recipe, examples):
    net = randomised(recipe.build()).train()
    # transformers rounds Gemma's scale to the type in which the base is loaded, so both models get the rounded one.
    for name, buffer in net.named_buffers():
        if name.endswith("embed_scale"):
            buffer.copy_(buffer.bfloat16())
    recipe.prepare(net, examples)
    with ProductTypes() as types:
        gradients = torch.autograd.grad(recipe.example_losses(net, examples).sum(), trainable(net), allow_unused=True)
    assert types.seen == {torch.float32}
    frozen = sum(one.nbytes for one in net.parameters() if not one.requires_grad)
    return frozen, torch.cat([one.flatten() for one in gradients if one is not None])


def assert_same_gradient_in_less_memory(recipe, examples, monkeypatch, share=0.55, tolerance=1e-4):
    wide_size, expected = size_and_gradient(recipe, examples)
    monkeypatch.setattr(loading, "LARGE_BASE", 1)
    size, gradient = size_and_gradient(recipe, examples)
    assert size < share * wide_size and (gradient - expected).norm() < tolerance * expected.norm()


@pytest.mark.parametrize("name", TRIED)
def test_each_family_trains_as_in_float32(name, tmp_path, monkeypatch):
    assert_same_gradient_in_less_memory(chat_on(write_family(name, tmp_path, torch.bfloat16)), TALKS, monkeypatch)


@pytest.mark.parametrize("dtype", [torch.bfloat16, torch.float16])
@pytest.mark.parametrize("options", [{}, {"target_modules": "v_proj"}, {"load_in_4bit": True}])
def test_layers_of_every_kind_are_widened(dtype, options, tmp_path, monkeypatch):
    recipe = chat_on(write_family("Llama 3.2", tmp_path, dtype, hidden_size=64, head_dim=32), **options)
    assert_same_gradient_in_less_memory(recipe, TALKS, monkeypatch, share=0.8)
    held = "4 bits" if "load_in_4bit" in options else str(dtype).removeprefix("torch.")
    assert f"with the base model in {held}" in dry_run(recipe, Examples(TALKS, TALKS, {})).notes[0]


@pytest.mark.parametrize("name", ["text", "image"])
def test_an_encoder_that_is_too_large_for_float32_computes_in_it(name, workload, monkeypatch):
    recipe, data, _ = workload(name, rank=2)
    wide_size, expected = size_and_gradient(recipe, data.trained[:4])
    monkeypatch.setattr(loading, "device_memory", lambda: 1)
    size, gradient = size_and_gradient(recipe, data.trained[:4])
    # This base is stored in float32, so its weights are rounded.
    assert size < 0.6 * wide_size and (gradient - expected).norm() < 0.05 * expected.norm()


@pytest.mark.parametrize("options", [{}, {"load_in_4bit": True}])
def test_a_site_scores_answers_without_widening_its_base(options, tmp_path, monkeypatch):
    recipe = chat_on(write_family("Llama 3.2", tmp_path, torch.bfloat16, hidden_size=64, head_dim=32), **options)
    examples = Examples([], TALKS, {})
    expected = AnswerSample(recipe, randomised(recipe.build()), examples).figures()
    monkeypatch.setattr(loading, "LARGE_BASE", 1)
    net = randomised(recipe.build())
    assert AnswerSample(recipe, net, examples).figures() == expected and widening.storage_type(net) == torch.bfloat16


def test_no_widened_weight_is_kept_or_copied(tmp_path, monkeypatch):
    recipe = chat_on(write_family("Llama 3.2", tmp_path, torch.bfloat16))
    expected = memory.activation_bytes(recipe, recipe.build().train(), TALKS[0])
    monkeypatch.setattr(loading, "LARGE_BASE", 1)
    with sharing_bases():
        first, second = recipe.build(), recipe.build()
    assert memory.activation_bytes(recipe, first.train(), TALKS[0]) == expected
    assert first.get_input_embeddings().weight.data_ptr() == second.get_output_embeddings().weight.data_ptr() != 0


def test_a_batch_that_is_not_contiguous_is_multiplied_in_blocks():
    weight, batch = torch.randn(50, 8).bfloat16(), torch.randn(3, 5, 8)[:, ::3]
    found = torch.nn.functional.linear(batch, widening.HalfWeight(weight))
    torch.testing.assert_close(found, batch @ weight.float().T)


def test_a_model_that_stays_in_16_bits_reads_its_prompts_in_float32(monkeypatch):
    torch.manual_seed(0)
    shape = {"hidden_size": 16, "intermediate_size": 16, "num_attention_heads": 2, "num_hidden_layers": 1}
    net = transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=32, mlp_bias=True, **shape)).bfloat16()
    net.model.layers[0].mlp.down_proj.bias.data.normal_()
    ids, product, lengths = torch.arange(20).view(2, 10), widening.product, set()
    expected = net(ids).logits
    with torch.no_grad(), widening.WideProducts():
        torch.testing.assert_close(net(ids).logits, expected, atol=0.005, rtol=0)

    monkeypatch.setattr(widening, "product", lambda rows, matrix: lengths.add(len(rows)) or product(rows, matrix))
    monkeypatch.setattr(answers, "answers_in_float32", lambda _: False)
    monkeypatch.setattr("federated._compute.generation.running.has_native_bf16", lambda: False)
    dict(answers.Answerer(net, tokenizer_with(None)).answers(dict(enumerate(ids.tolist())), 3))
    assert lengths == {20} and net.dtype == torch.bfloat16


def test_a_gpu_gets_plain_weights(gpu, tmp_path, monkeypatch):
    monkeypatch.setattr(loading, "device_memory", lambda: 1)
    assert chat_on(write_family("Llama 3.2", tmp_path, torch.bfloat16)).build().dtype == torch.bfloat16


@pytest.mark.parametrize("options", [{}, {"use_dora": True}, {"modules_to_save": ["lm_head"]}])
def test_a_merge_widens_one_layer_at_a_time_and_rounds_once(options, tmp_path, monkeypatch):
    base = write_base(tmp_path / "base", torch.bfloat16)
    config = peft.LoraConfig(r=2, target_modules="all-linear", task_type="CAUSAL_LM", **options)
    adapted = randomised(peft.get_peft_model(CAUSAL.from_pretrained(base, dtype=torch.float32), config))
    adapted.save_pretrained(tmp_path / "adapter")
    expected, original = adapted.merge_and_unload().bfloat16().state_dict(), (base / "model.safetensors").read_bytes()
    weights, wide_counts = [], []

    def load_base(*arguments, load=formats.load_base):
        weights.extend((net := load(*arguments)).parameters())
        return net

    def merge(layer, merge=peft.tuners.lora.Linear.merge, **given):
        wide_counts.append(sum(one.dtype == torch.float32 for one in weights))
        merge(layer, **given)

    monkeypatch.setattr(formats, "load_base", load_base)
    monkeypatch.setattr(peft.tuners.lora.Linear, "merge", merge)
    merged = formats.merge(tmp_path / "adapter", SimpleNamespace(folder=base))
    torch.testing.assert_close(merged.state_dict(), expected, atol=0, rtol=0)
    assert max(wide_counts) == 1 and (base / "model.safetensors").read_bytes() == original


def test_a_budget_of_an_earlier_model_does_not_turn_checkpointing_off(tmp_path, monkeypatch):
    recipe = chat_on(write_family("Llama 3.2", tmp_path, num_hidden_layers=12))
    net = recipe.build().train()
    room = sum(one.nbytes for one in net.parameters()) + memory.activation_bytes(recipe, net, TALKS[0])
    monkeypatch.setattr(type(recipe), "memory", room)
    recipe.prepare(net, TALKS)
    recipe.with_privacy().prepare(later := recipe.build().train(), TALKS)
    assert memory.has_checkpointing(net) and memory.has_checkpointing(later)

    public = recipe_of({**recipe.training, "public_examples": {"tokens": len(recipe.answer_tokens(TALKS))}})
    public.learn_public(net := public.build(), Examples(TALKS, [], {}))
    assert memory.has_checkpointing(net)


def test_fed_ask_keeps_a_version_in_4_bits_and_explains_a_lack_of_memory(
    server, cluster, tmp_path, monkeypatch, capsys
):
    base = write_family("Llama 3.2", tmp_path / "base", hidden_size=64, head_dim=32)
    recipe = recipe_of(server.create("in 4 bits", "chat", base=str(base), load_in_4bit=True).training)
    version = server.publish("in 4 bits", net := randomised(recipe.build()).eval())
    (file := tmp_path / "new.csv").write_text("question\ntoday?\n")
    assert (
        fed(["ask", "in 4 bits", f"--file={file}", "--compare", "--max-new-tokens=2", "--dsn", cluster.dsn("alice")])
        == 0
    )
    assert (tmp_path / "new-answers.csv").read_text("utf-8-sig").startswith("question,version 2,base\ntoday?,")

    ids, logits = torch.tensor([[1, 2, 3]]), []
    monkeypatch.setattr(
        answers.Answerer, "answers", lambda one, *_: logits.append(one.net(ids).logits) or [(0, answers.Completion())]
    )
    assert fed(["ask", "in 4 bits", "today?", "--compare", "--dsn", cluster.dsn("alice")]) == 0
    torch.testing.assert_close(logits[0], net(ids).logits)
    with net.disable_adapter():
        torch.testing.assert_close(logits[1], net(ids).logits)

    merged = version.save(tmp_path / "merged", "merged")
    monkeypatch.setattr(formats, "available_memory", lambda: 1000)
    monkeypatch.setattr(transformers.LlamaForCausalLM, "from_pretrained", lambda *_, **__: torch.empty(2**50))
    assert fed(["ask", str(merged), "today?"]) == 1
    printed = capsys.readouterr().err
    assert "but only 1.0 kB is free" in printed and "does not fit in the free memory of the CPU" in printed


@pytest.mark.parametrize("is_terminal", [False, True])
@pytest.mark.parametrize(("total", "expected"), [(4, "25%"), (None, "so far")])
def test_a_long_step_shows_progress(is_terminal, total, expected, monkeypatch):
    shown = threading.Event()

    def write(text):
        if "hashing" in text and expected in text:
            shown.set()

    monkeypatch.setattr(progress, "LOG_SECONDS", 0.01)
    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=write, flush=lambda: None, isatty=lambda: is_terminal))
    with progress.progress("hashing", total, delay=0.01) as advance:
        advance(1)
        assert shown.wait(120)


@pytest.mark.parametrize("is_terminal", [False, True])
def test_a_message_of_fed_replaces_the_progress_bar(is_terminal, monkeypatch):
    own = []

    def write(text):
        if threading.current_thread() is threading.main_thread():
            own.append(text)

    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=write, flush=lambda: None, isatty=lambda: is_terminal))
    with progress.progress("round 1/2", 4, delay=0):
        show_event({"message": "the session was cancelled"})
    show_event({"message": "ready"})
    text = "".join(own)
    assert ("\r\x1b[Kfed: the session was cancelled" in text) == is_terminal and "\x1b[Kfed: ready" not in text
