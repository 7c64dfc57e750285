"""Packed sequences and fused layers give the losses and gradients of the plain model on separate rows."""

import copy

import numpy as np
import pytest
import torch
import transformers
from chat_bases import TEMPLATES, chat_on, write_base
from families import FAMILIES, write_family

from federated._bases.loss_mask import IGNORED, Tokens
from federated._compute import fused
from federated._compute.memory import transformer_of
from federated._compute.packing import PackedSequence, ScoredRow, UnpackableError
from federated._evaluate.memorisation.recital import token_losses
from federated._read.example import Example
from federated.recipes.chat import model
from federated.recipes.clipping import clipped_sum, trainable
from federated.recipes.loop import backward, mean_loss, micro_batches

# These have recurrent or convolutional layers, or compute attention themselves.
PADDED = {"Qwen 3.5", "Qwen 3.5 MoE", "LFM2", "Granite 4 hybrid", "Nemotron-H", "Falcon-H1", "Gemma 2", "gpt-oss"}
IN_CI = ("Qwen3-MoE", "Gemma 3 text", "LFM2")
TRIED = [name if name in IN_CI else pytest.param(name, marks=pytest.mark.slow(part="families")) for name in FAMILIES]


def talk(*texts, system="Be brief."):
    turns = [{"role": ("user", "assistant")[number % 2], "content": text} for number, text in enumerate(texts)]
    return [{"role": "system", "content": system}, *turns]


TALKS = [
    talk("Where is my parcel?", "Yes it left today."),
    talk("Where is my parcel?", "No"),
    talk("Where is my parcel?", "No"),
    talk("Where is my parcel?", "No", "today?", "Yes", "Where?", "it left"),
    talk("Where is it? " * 12, "it left"),
    talk("today?", "No", system="Another one."),
]


def built(folder, **options):
    """Return a recipe and its model, with an adapter that has an effect."""
    recipe = chat_on(folder, **options)
    torch.manual_seed(0)
    net = recipe.build().train()
    for parameter in trainable(net):
        torch.nn.init.normal_(parameter, std=0.1)
    recipe.computation.try_packing(net)
    return recipe, net


def flat(tensors):
    return torch.cat([tensor.flatten() for tensor in tensors])


def separately(recipe, talks, **options):
    """Return the summed loss and its gradient from PEFT's own model, with one row at a time and all its logits."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(model, "fuse_layers", lambda net: None)
        _, net = built(recipe.folder, **options)
    loss = 0
    for ids, labels in (tokens for one in talks for tokens in recipe.sequences(one)):
        logits = net(input_ids=torch.tensor([ids]), use_cache=False).logits[0, :-1].float()
        loss += torch.nn.functional.cross_entropy(logits, torch.tensor(labels[1:]), reduction="sum")
    return loss.item(), flat(torch.autograd.grad(loss, trainable(net), materialize_grads=True))


def assert_trains_as(expected, recipe, net, talks, tolerance=1e-4):
    loss = sum(backward(recipe, net, talks, 1, net.zero_grad)).item()
    gradient = flat(torch.zeros_like(one) if one.grad is None else one.grad for one in trainable(net))
    assert loss == pytest.approx(expected[0], rel=tolerance / 10)
    assert (gradient - expected[1]).norm() < tolerance * expected[1].norm()


def enable_checkpointing(net):
    transformer_of(net).activation_checkpointing_enable({"use_reentrant": False})


def input_shapes(net):
    shapes = []
    net.get_input_embeddings().register_forward_hook(lambda _, given, output: shapes.append(tuple(given[0].shape)))
    return shapes


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_family("Qwen 2.5", tmp_path_factory.mktemp("base"))


@pytest.mark.parametrize("name", TRIED)
def test_each_family_has_the_loss_and_gradient_of_separate_rows(name, tmp_path):
    recipe, net = built(write_family(name, tmp_path))
    assert bool(recipe.computation.runner.max_packed_length) == (name not in PADDED)
    expected = separately(recipe, TALKS)
    assert_trains_as(expected, recipe, net, TALKS)
    with torch.no_grad():
        loss = mean_loss(recipe, net.eval(), TALKS) * sum(map(recipe.example_weight, TALKS))
    assert loss == pytest.approx(expected[0], rel=1e-5)
    if name not in PADDED:
        enable_checkpointing(net.train())
        assert_trains_as(expected, recipe, net, TALKS)
        assert recipe.computation.runner.max_packed_length


def test_each_shared_token_is_computed_once(tmp_path):
    # This template trains each answer in a sequence of its own.
    recipe, net = built(write_base(tmp_path, TEMPLATES["rewrites"][0]))
    rows = [tokens.ids for one in TALKS for tokens in recipe.sequences(one)]
    prefixes = {tuple(ids[:end]) for ids in rows for end in range(1, len(ids))}
    shapes = input_shapes(net)
    assert_trains_as(separately(recipe, TALKS), recipe, net, TALKS)
    assert len(rows) > len(TALKS) and shapes == [(1, len(prefixes))]


def test_granite_without_recurrent_layers_is_packed_and_fused(tmp_path):
    dense = {"layer_types": ["attention"] * 2, "num_local_experts": 0, "position_embedding_type": "rope"}
    recipe, net = built(write_family("Granite 4 hybrid", tmp_path, **dense, num_key_value_heads=1, logits_scaling=4))
    kinds, lengths = [type(module).__name__ for module in net.modules()], []
    assert (kinds.count("FusedLoraLinear"), kinds.count("FusedRmsNorm")) == (12, 5)
    last = transformer_of(net).get_decoder().layers[-1].shared_mlp.input_linear
    last.register_forward_hook(lambda _, given, output: lengths.append(output.shape[:2]))
    assert_trains_as(separately(recipe, TALKS[::5]), recipe, net, TALKS[::5])
    assert lengths == [(1, sum(map(recipe.example_weight, TALKS[::5])))]


def test_a_packed_sequence_and_its_attention_are_bounded(base):
    recipe, net = built(base)
    talks, shapes = [talk(f"{n} is my parcel?", "No") for n in range(100)], input_shapes(net)
    with torch.no_grad():
        mean_loss(recipe, net, talks)
    assert all(rows == 1 and 480 < tokens <= 512 for rows, tokens in shapes[:-1]) and len(shapes) > 2
    repeated = next(micro_batches(recipe, talks[:1] * 1000))
    assert sum(map(recipe.example_weight, repeated)) <= 512
    rows = [ScoredRow.of([0] * 10 + [n] * 20, [29]) for n in range(1, 100)]
    assert max(len(block.keys) for block in PackedSequence(rows).mask(64, "cpu").blocks) == 10 + 80


def test_no_conversation_sees_another(base):
    recipe, net = built(base)
    talks, embeddings = [talk(letter * 30, letter) for letter in "jkqz"], []
    net.get_input_embeddings().register_forward_hook(
        lambda _, given, output: embeddings.extend([given[0][0], output.requires_grad_()])
    )
    losses, (ids, embedded) = recipe.example_losses(net, talks), embeddings
    letters = [recipe.encoding.encoder.ids(letter)[0] for letter in "jkqz"]
    for loss, own in zip(losses, letters, strict=True):
        (gradient,) = torch.autograd.grad(loss, embedded, retain_graph=True)
        assert set(ids[gradient[0].any(1)].tolist()) & set(letters) == {own}


def test_each_unit_of_record_level_privacy_is_packed_alone(base):
    recipe, net = built(base)
    units, shapes = [TALKS[:2], TALKS[3:4], TALKS[4:]], input_shapes(net)
    gradients = [separately(recipe, unit)[1] for unit in units]
    expected = sum(1e-3 * gradient / gradient.norm() for gradient in gradients)
    assert (flat(clipped_sum(recipe, net, units, 1e-3, False)) - expected).norm() < 1e-4 * expected.norm()
    assert [rows for rows, _ in shapes] == [1] * len(units)


def test_a_loss_mask_may_have_gaps_or_be_empty(base):
    recipe, net = built(base)
    masks = [[2, 5, 6], [], [9], [1, 4]]
    rows = [[*range(10, 14), *range(20 * n, 20 * n + 6)] for n in range(1, 5)]
    labels = [[rows[n][at] if at in masks[n] else IGNORED for at in range(10)] for n in range(4)]
    talks = [Example(n, [], tokens=[Tokens.of(rows[n], labels[n])]) for n in range(4)]
    assert_trains_as(separately(recipe, talks), recipe, net, talks)
    assert backward(recipe, net, talks[1:2], 1, net.zero_grad) == [0]


def test_rows_beyond_a_sliding_window_are_padded(tmp_path):
    recipe, net = built(write_family("Mixtral", tmp_path, sliding_window=60))
    shapes = input_shapes(net)
    for talks in (TALKS[:2], TALKS[3:]):
        assert_trains_as(separately(recipe, talks), recipe, net, talks)
    assert [rows > 1 for rows, _ in shapes] == [False, True]


def test_a_model_that_changes_its_mask_only_for_long_rows_is_padded(base):
    def copy_mask(module, arguments, options):
        mask = options["attention_mask"]
        return arguments, options | {"attention_mask": mask if mask is None else mask.clone()}

    recipe, net = built(base)
    transformer_of(net).get_decoder().layers[1].register_forward_pre_hook(copy_mask, with_kwargs=True)
    assert_trains_as(separately(recipe, TALKS), recipe, net, TALKS)
    assert not recipe.computation.runner.max_packed_length


def test_a_micro_batch_that_cannot_be_packed_is_padded_within_the_budget(base, monkeypatch):
    def refuse(*_):
        raise UnpackableError

    recipe, net = built(base)
    talks = [talk(f"{n}?", "No" * (1 + n % 3), system="Be brief. " * 12) for n in range(12)]
    assert len(list(micro_batches(recipe, talks))) == 1
    monkeypatch.setattr("federated._compute.runner.packed_logits", refuse)
    shapes = input_shapes(net)
    assert_trains_as(separately(recipe, talks), recipe, net, talks)
    # The backward pass computes each part again, so that only one part's activations exist at a time.
    assert sum(rows for rows, _ in shapes) == 2 * len(talks)
    sequences = [recipe.sequences(one)[0].ids for one in talks]
    assert len(token_losses(recipe, net, [(ids, [len(ids) - 1]) for ids in sequences])) == len(talks)
    assert max(rows * tokens for rows, tokens in shapes) <= 512


def test_a_long_tree_is_padded_only_if_it_has_branches(tmp_path, monkeypatch):
    # This template trains each answer in a sequence of its own.
    recipe, net = built(write_base(tmp_path, TEMPLATES["rewrites"][0]))
    monkeypatch.setattr("federated._compute.packing.MAX_BRANCHED_LENGTH", 2)
    shapes = input_shapes(net)
    assert list(recipe.computation.packed_lengths(TALKS[1:3])) and not list(
        recipe.computation.packed_lengths(TALKS[3:4])
    )
    for talks in (TALKS[1:3], TALKS[3:4]):
        assert_trains_as(separately(recipe, talks), recipe, net, talks)
    assert [rows for rows, _ in shapes] == [1, 3]


@pytest.mark.parametrize("fault", ["dropout", "leak", "positions"])
def test_the_trial_finds_what_packing_would_change(fault, base):
    recipe, net = built(base)
    net = copy.deepcopy(net).eval()
    decoder, state = transformer_of(net).get_decoder(), torch.get_rng_state()
    if fault == "dropout":
        decoder.layers[0].self_attn.attention_dropout = 0.1
    elif fault == "leak":
        decoder.layers[0].register_forward_hook(lambda _, given, output: output + 1e-12 * output.cumsum(1))
    else:
        decoder.layers[0].register_forward_hook(lambda _, given, out: out + torch.arange(out.shape[1])[:, None])
    recipe.computation.try_packing(net)
    assert not recipe.computation.runner.max_packed_length
    assert not any(module.training for module in net.modules()) and torch.equal(state, torch.get_rng_state())


def compute_in(dtype, monkeypatch):
    """Imitate a CPU with native bfloat16, which computes in the type in which it holds the base."""
    monkeypatch.setattr("federated._bases.loading.has_native_bf16", lambda: True)
    for module in ("_bases.loading", "recipes.trainer"):
        monkeypatch.setattr(f"federated.{module}.precision", lambda *_: dtype)


@pytest.mark.parametrize(("dtype", "in_4bit"), [(torch.bfloat16, False), (torch.float32, True)])
def test_a_base_of_lower_precision_is_packed(dtype, in_4bit, base, monkeypatch):
    if in_4bit:
        pytest.importorskip("bitsandbytes")
    compute_in(dtype, monkeypatch)
    recipe, net = built(base, load_in_4bit=in_4bit)
    assert recipe.computation.runner.max_packed_length
    assert_trains_as(separately(recipe, TALKS, load_in_4bit=in_4bit), recipe, net, TALKS, 1e-3 if in_4bit else 0.03)


def test_a_cpu_in_bfloat16_multiplies_few_different_shapes(base, monkeypatch):
    compute_in(torch.bfloat16, monkeypatch)
    (recipe, net), lengths = built(base), set()
    for layer in (net.get_output_embeddings(), *(one.mlp.up_proj for one in transformer_of(net).get_decoder().layers)):
        layer.register_forward_hook(lambda _, given, output: lengths.add(output.shape[1]))
    for count in range(1, 20):
        recipe.example_losses(net, [talk("j" * count, "k" * count)])
    assert {length % 16 for length in lengths} == {0}


@pytest.mark.parametrize("talks", [TALKS, TALKS[:1], TALKS[1:2] * 30, [talk("j" * 300, "No")]])
def test_filler_tokens_change_neither_loss_nor_gradient(talks, base, monkeypatch):
    monkeypatch.setattr("federated._compute.packing.length_multiple", lambda *_: 16)
    recipe, net = built(base)
    assert_trains_as(separately(recipe, talks), recipe, net, talks)
    assert recipe.computation.runner.max_packed_length


@pytest.mark.parametrize("talks", [TALKS, TALKS[:1]], ids=["tree", "one row"])
def test_fused_layers_in_bfloat16_round_about_as_much_as_those_that_they_replace(talks, base, monkeypatch):
    _, exact = separately(chat_on(base), talks)
    compute_in(torch.bfloat16, monkeypatch)
    recipe, net = built(base)
    assert {"FusedLoraLinear", "FusedRmsNorm"} <= {type(module).__name__ for module in net.modules()}
    backward(recipe, net, talks, 1, net.zero_grad)
    fused, (_, plain) = flat(one.grad for one in trainable(net)), separately(recipe, talks)
    assert fused.dtype == torch.float32
    assert (fused - exact).norm() < 2 * (plain - exact).norm() < 0.1 * exact.norm()


def test_fused_layers_train_as_those_that_they_replace(tmp_path):
    plain = transformers.AutoModelForCausalLM.from_pretrained(write_family("Qwen 3", tmp_path))
    for name, parameter in plain.named_parameters():
        if "norm" in name:
            torch.nn.init.normal_(parameter)
    plain.save_pretrained(tmp_path)
    recipe, net = built(tmp_path)
    kinds = [type(module).__name__ for module in net.modules()]
    assert (kinds.count("FusedLoraLinear"), kinds.count("FusedRmsNorm")) == (14, 9)
    assert_trains_as(separately(recipe, TALKS), recipe, net, TALKS)
    ids = torch.tensor([range(10, 20)])
    with net.disable_adapter():
        torch.testing.assert_close(net(input_ids=ids).logits, plain(input_ids=ids).logits)


@pytest.mark.parametrize("threads", [1, 2])
def test_openblas_gives_the_same_gradient_and_is_used_only_on_one_thread(threads, tmp_path, monkeypatch):
    plain = transformers.AutoModelForCausalLM.from_pretrained(write_family("Qwen 2.5", tmp_path))
    for name, parameter in plain.named_parameters():
        if name.endswith("bias"):
            torch.nn.init.normal_(parameter)
    plain.save_pretrained(tmp_path)
    (recipe, net), matmul, shapes = built(tmp_path), np.matmul, []
    expected = separately(recipe, TALKS)
    monkeypatch.setattr(fused, "MIN_WEIGHTS", 0)
    monkeypatch.setattr(fused, "has_faster_openblas", lambda: True)
    monkeypatch.setattr(torch, "get_num_threads", lambda: threads)
    monkeypatch.setattr(np, "matmul", lambda x, weight, out: shapes.append(weight.shape) or matmul(x, weight, out=out))
    assert_trains_as(expected, recipe, net, TALKS)
    # 14 adapted layers and the output layer, in both passes. The first three need no gradient of their input.
    assert len(shapes) == (2 * 15 - 3 if threads == 1 else 0)
