"""Steps of fixed shapes, replayed as simulated CUDA graphs, train and evaluate as the ordinary computation does."""

# ruff: noqa: F811 - the tests take imported fixtures
import gc
import weakref
from itertools import count, pairwise
from random import Random

import pytest
import torch
from chat_bases import chat_on
from families import FAMILIES, write_family
from simulated_gpu import SimulatedGpu
from simulated_graphs import SimulatedGraph
from test_packing import PADDED, TALKS, base, built, enable_checkpointing, flat, separately, talk  # noqa: F401

from federated._compute import attention, graphs
from federated._compute.capture import ForbiddingReads
from federated._compute.layout import TokenBatch, TreeLayout
from federated._compute.packing import ScoredRow
from federated._evaluate.memorisation.recital import RecitalTest
from federated._island.models import adapt
from federated._island.task import state_of
from federated._read.example import Example
from federated._site.consent.dry_run import DryRunTask
from federated._use.answerer import Answerer
from federated.recipes import Examples
from federated.recipes.clipping import clipped_sum, trainable
from federated.recipes.loop import backward, train_round

WARNING = "without CUDA graphs"


@pytest.fixture
def gpu(monkeypatch):
    """Simulate a GPU without bfloat16, which therefore rounds as the CPU does."""
    monkeypatch.setenv("FEDERATED_DEVICE", "cuda")
    with SimulatedGpu("cuda") as simulated:
        simulated.install(monkeypatch)
        monkeypatch.setattr(torch.cuda, "is_bf16_supported", lambda **_: False)
        yield simulated


def replayed(recipe, net, talks):
    """Return the summed loss and its gradient."""
    loss = sum(backward(recipe, net, talks, 1, net.zero_grad, recipe.computation.begin_replays(net))).item()
    return loss, flat(torch.zeros_like(one) if one.grad is None else one.grad for one in trainable(net))


def assert_same(found, expected, tolerance=1e-4):
    assert found[0] == pytest.approx(expected[0], rel=tolerance / 10)
    assert (found[1] - expected[1]).norm() < tolerance * expected[1].norm()


def limited_talks(recipe, rows, seed=0):
    """Return conversations of many lengths, whose answers have limited words of one and of two tokens."""
    random, examples = Random(seed), []
    for line in range(rows):
        messages = talk("Where is it? " * random.randint(1, 5), "Yes it left today. " * random.randint(1, 2))
        (tokens,) = recipe.sequences(messages)
        end = len(tokens.ids) - 1
        limited = [[range(end - 6, end - 4), range(end - 2, end - 1)]]
        examples.append(Example(line, messages, limited=limited, bars_limited=line % 2 == 1))
    return examples


def task_of(examples, number=1, **config):
    config = {"local_epochs": 1, "batch_size": 3, "learning_rate": 0.01, "seed": 0, **config}
    return DryRunTask(Examples(examples, examples, {}), config, number, 3)


def three_rounds(folder, has_graphs):
    """Train with a new rate and new weights in each round, as a session does. Return all that a site would send."""
    recipe, net = built(folder)
    if not has_graphs:
        recipe.computation.runner.graphs.disable()
    # Adam would magnify the rounding of gradients that are nearly zero.
    recipe.make_optimizer = lambda net, rate, _: torch.optim.SGD(trainable(net), rate)
    examples, model, reported = limited_talks(recipe, 8), adapt(net), []
    for number in (1, 2, 3):
        model.load({name: 0.9 * value for name, value in model.read(model.travels()).items()})
        task = task_of(examples, number, learning_rate=0.3 * number)
        reported.append(model.measure(recipe.session_metrics, task))
        recipe.train(net.train(), task)
        reported.append(task.logged)
    return flat(trainable(net)).detach().cpu(), reported


@pytest.mark.parametrize("name", [name for name in FAMILIES if name not in PADDED])
def test_each_family_has_the_loss_and_gradient_of_separate_rows(name, gpu, tmp_path, monkeypatch, capsys):
    recipe, net = built(write_family(name, tmp_path))
    found = replayed(recipe, net, TALKS)
    monkeypatch.setenv("FEDERATED_DEVICE", "cpu")
    with torch.no_grad():
        _, plain = built(tmp_path)
        for own, other in zip(trainable(net), trainable(plain), strict=True):
            assert torch.equal(own.cpu(), other)
    assert_same((found[0], found[1].cpu()), separately(chat_on(tmp_path), TALKS))
    assert gpu.graphs and WARNING not in capsys.readouterr().err


def test_a_model_that_is_padded_has_no_graphs(gpu, tmp_path):
    recipe, net = built(write_family("LFM2", tmp_path))
    assert recipe.computation.begin_replays(net) is None


def test_rounds_with_graphs_end_as_those_without(base, gpu, monkeypatch):
    # The untrained model expects no word, so this limit caps the longer words only.
    monkeypatch.setattr("federated._protect.free_text.limit.MAX_NATS", 8.0)
    expected, reported = three_rounds(base, has_graphs=False)
    assert not gpu.graphs
    weights, found = three_rounds(base, has_graphs=True)
    torch.testing.assert_close(weights, expected, atol=1e-4, rtol=0)
    assert found == [pytest.approx(one, rel=1e-4) for one in reported]
    assert 1 < len(gpu.graphs) < 8 and sum(graph.replays for graph in gpu.graphs) > 3 * (3 + 1)


def test_a_step_reads_nothing_from_the_device(base, gpu, monkeypatch):
    def clip(*arguments, own=torch.nn.utils.clip_grad_norm_):
        # It moves its factor to the gradients' true device, which the simulation would count as a transfer.
        with ForbiddingReads(), torch._C.DisableTorchFunction():
            own(*arguments)

    monkeypatch.setattr(torch.nn.utils, "clip_grad_norm_", clip)
    recipe, net = built(base)
    model, transfers = adapt(net), []
    model.remember({})
    task = task_of(limited_talks(recipe, 1) * 12)
    task.proximal = lambda _: transfers.append(gpu.transfers) or model.pull(0.1)
    train_round(recipe, net, task)
    # The first step is checked, and the round's end reads the sum of the losses.
    assert len(transfers) == 4 and len(set(transfers)) == 1 and gpu.transfers == transfers[0] + 1
    assert [graph.replays for graph in gpu.graphs] == [1 + 4]


def test_capturing_and_checking_change_no_weight_and_no_gradient(base, gpu):
    recipe, net = built(base)
    before, graphed = flat(trainable(net)).clone(), recipe.computation.begin_replays(net)
    net.zero_grad()
    graphed(TALKS[:2], 1)
    once = flat(one.grad for one in trainable(net)).clone()
    # A longer batch needs another graph, in the middle of a step.
    graphed(TALKS, 1e30)
    assert len(gpu.graphs) == 2 and torch.equal(flat(trainable(net)), before)
    torch.testing.assert_close(flat(one.grad for one in trainable(net)), once)


def test_ordinary_and_replayed_micro_batches_share_a_step(gpu, tmp_path):
    recipe, net = built(write_family("Mistral Nemo", tmp_path, sliding_window=60))
    recipe.computation.budget = recipe.computation.budget._replace(tokens=150)
    found = replayed(recipe, net, TALKS)
    assert gpu.graphs and len(recipe.sequences(TALKS[4])[0].ids) > 60
    recipe.computation.runner.graphs.disable()
    assert_same(found, replayed(recipe, net, TALKS))


def test_each_set_of_trained_parameters_has_its_own_graphs(base, gpu):
    recipe, net = built(base)
    model = adapt(net)
    for resting in ("lora_A", "lora_B", "lora_A"):
        model.rest(name for name in model.tensors() if resting in name)
        found = replayed(recipe, net, TALKS)
        backward(recipe, net, TALKS, 1, net.zero_grad)
        assert_same(found, (found[0], flat(one.grad for one in trainable(net))))
    assert len(gpu.graphs) == 2


def test_a_replaced_tensor_and_a_disabled_adapter_get_new_graphs(base, gpu, capsys):
    recipe, net = built(base)
    model, task = adapt(net), task_of(TALKS)
    losses = [model.measure(recipe.session_metrics, task)["loss"]]
    with net.disable_adapter():
        losses.append(model.measure(recipe.session_metrics, task)["loss"])
    for parameter in trainable(net):
        parameter.data = torch.zeros_like(parameter)
    losses.append(model.measure(recipe.session_metrics, task)["loss"])
    assert losses[0] != losses[1] == pytest.approx(losses[2]) and len(gpu.graphs) == 3
    assert WARNING not in capsys.readouterr().err


def freeze(graph, frozen):
    """Let a graph go on with copies of these tensors, so that it misses their later values."""
    pointers = {one.data_ptr() for one in frozen}
    copied = lambda one: one.clone() if one.data_ptr() in pointers else one  # noqa: E731
    graph.operations = torch.utils._pytree.tree_map_only(torch.Tensor, copied, graph.operations)


@pytest.mark.parametrize("fault", ["stale weights", "frozen inputs", "no gradient", "error", "no memory"])
def test_a_faulty_graph_is_given_up_with_one_warning(fault, base, gpu, monkeypatch, capsys):
    def fail(*_):
        raise RuntimeError("CUDA out of memory" if fault == "no memory" else "CUDA error: unknown")

    expected, _ = three_rounds(base, has_graphs=False)
    capture = graphs.GraphCache.add

    def add(cache, kind, *arguments):
        graph = capture(cache, kind, *arguments)
        if gradient := getattr(kind, "gradient", None):
            tensors = {"stale weights": gradient.parameters, "frozen inputs": [graph.inputs]}
            freeze(gpu.graphs[-1], tensors.get(fault, [gradient.latest]))
        return graph

    if fault in ("error", "no memory"):
        monkeypatch.setattr(SimulatedGraph, "replay", fail)
    else:
        monkeypatch.setattr(graphs.GraphCache, "add", add)
    for _ in range(2):
        weights, _ = three_rounds(base, has_graphs=True)
        # Stale weights pass the check of a new graph, so they last until that of the next round.
        assert fault == "stale weights" or torch.allclose(weights, expected, atol=1e-4, rtol=0)
    assert capsys.readouterr().err.count(WARNING) == 1


def test_an_ordinary_pass_that_runs_out_of_memory_takes_that_of_the_graphs(base, gpu, capsys):
    recipe, net = built(base)
    expected, cache = replayed(recipe, net, TALKS), recipe.computation.runner.graphs

    def fail(*_):
        if cache.graphs:
            raise torch.OutOfMemoryError("CUDA out of memory")

    net.get_output_embeddings().register_forward_hook(fail)
    assert sum(backward(recipe, net, TALKS, 1, net.zero_grad)).item() == pytest.approx(expected[0])
    assert "smaller micro-batches" not in capsys.readouterr().err and not cache.is_enabled


@pytest.mark.parametrize("work", ["measuring", "guard", "answering"])
def test_other_work_takes_the_memory_of_the_graphs_before_it_leaves_the_gpu(work, gpu, tmp_path, monkeypatch):
    monkeypatch.setenv("FEDERATED_DEVICE", "auto")
    recipe, net = built(write_family("Mistral Nemo", tmp_path, sliding_window=500))
    replayed(recipe, net, TALKS)
    cache, secret = recipe.computation.runner.graphs, [Example.of(talk("Where?", "Mail zq.xk@example.org today."))]

    def fail(*_):
        if cache.graphs:
            raise torch.OutOfMemoryError("CUDA out of memory")

    net.get_output_embeddings().register_forward_hook(fail)
    if work == "measuring":
        recipe.prepare(net, TALKS)
    elif work == "guard":
        test = RecitalTest(recipe, secret)
        assert test.losses(net, test.all_probes())
    else:
        assert Answerer(net, recipe.tokenizer).answer("1?", 2).cut_after == 2
    assert not cache.graphs and net.device.type == "cuda"


def test_a_graph_whose_check_was_interrupted_is_checked_later(base, gpu, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    recipe, net = built(base)
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("federated._compute.step.require_close", interrupt)
        replayed(recipe, net, TALKS)
    freeze(gpu.graphs[0], [one.latest for one in recipe.computation.runner.gradients.values()] + trainable(net))
    torch.nn.init.normal_(trainable(net)[-1])
    replay = recipe.computation.begin_replays(net)
    assert replay(TALKS[:1], 1) is not None and replay(TALKS, 1) is None


def test_the_memory_of_graphs_is_bounded_and_ends_with_the_model(base, gpu, monkeypatch):
    monkeypatch.setattr(graphs, "MAX_GRAPHS", 2)
    recipe, net = built(base)
    talks = [talk("j" * length, "No") for length in (200, 20, 90, 150)]
    recipe.prepare(net, talks)
    for one in talks:
        replayed(recipe, net, [one])
    cache, budget = recipe.computation.runner.graphs, recipe.computation.budget
    assert (len(gpu.graphs), len(cache.graphs)) == (4, 2)
    assert 200 * budget.token_bytes < cache.pool.size < 500 * budget.token_bytes
    assert budget.tokens * budget.token_bytes < gpu.memory / 4 + budget.token_bytes
    recipe.computation.budget = budget._replace(tokens=100)
    assert recipe.computation.begin_replays(net)(talks[:1], 1) is None
    model = weakref.ref(net)
    del net
    gc.collect()
    assert model() is None and not cache.graphs


def test_checkpointing_takes_the_ordinary_path(base, gpu):
    recipe, net = built(base)
    enable_checkpointing(net)
    replayed(recipe, net, TALKS)
    assert not gpu.graphs


def noisy_descent(recipe, net):
    return recipe.descent(net, task_of([]), {"clip_norm": 0.01, "learning_rate": 0.1})


def test_record_level_noise_clips_each_unit_of_a_graph(base, gpu, capsys):
    recipe, net = built(base)
    units = [TALKS[:1], TALKS[1:], TALKS[2:3]]
    expected = flat(clipped_sum(recipe, net, units, 0.01, False))
    assert not gpu.graphs
    found = flat(noisy_descent(recipe, net).clipped_sum(units))
    assert (found - expected).norm() < 1e-4 * expected.norm()
    assert gpu.graphs and WARNING not in capsys.readouterr().err


def test_under_record_level_noise_no_unit_decides_the_shape_of_another(base, gpu):
    # The graph of the long answer could compute the short one too.
    long = "Yes it left today. " * 4
    unit, wordy = [talk(long, "Yes. ")], [talk("Yes. ", long)]
    shapes = []
    for units in ([unit], [wordy, unit]):
        recipe, net = built(base)
        noisy_descent(recipe, net).clipped_sum(units)
        shapes.append(list(recipe.computation.runner.graphs.graphs)[-1][1])
    assert shapes[0] == shapes[1]


def test_graphs_compute_under_autocast(base, gpu, monkeypatch, capsys):
    exact = replayed(*built(base), TALKS)
    monkeypatch.setattr(torch.cuda, "is_bf16_supported", lambda **_: True)
    assert_same(replayed(*built(base), TALKS), exact, 0.05)
    assert len(gpu.graphs) == 2 and WARNING not in capsys.readouterr().err


@pytest.mark.parametrize("seed", range(20))
def test_each_token_attends_to_exactly_its_own_row(seed):
    random = Random(seed)
    texts = [random.choices(range(1, 3), k=random.randint(1, 40)) for _ in range(random.randint(1, 30))]
    rows = [ScoredRow.of(ids, range(len(ids))) for ids in texts]
    labels = [0] * sum(map(len, texts))
    layout = TreeLayout(TokenBatch(rows, labels, labels, []))
    shape = layout.shape()
    inputs = shape.split(torch.from_numpy(layout.vector(shape)))
    # This is how FlashAttention reads the offsets: the last query of a segment sees all of its keys.
    seen = []
    for (first, end), (start, stop) in zip(pairwise(inputs.query_offsets), pairwise(inputs.key_offsets), strict=True):
        seen += [list(range(start, stop - (end - 1 - query))) for query in range(first, end)]
    assert len(seen) == shape.length and all(seen) and {key for own in seen for key in own} == set(range(shape.keys))
    expected = [ids[: end + 1] for ids in texts for end in range(len(ids))]
    assert [inputs.ids[inputs.keys[seen[at]]].tolist() for at in inputs.scored[: len(labels)]] == expected
    mask = attention.Segments(inputs.query_offsets, inputs.key_offsets, None, shape.length, shape.keys).mask()
    assert [row.nonzero()[:, 0].tolist() for row in mask] == seen


def test_lengths_are_rounded_up_by_at_most_an_eighth():
    def length(tokens):
        return TreeLayout(TokenBatch([ScoredRow.of([1] * tokens, [tokens - 1])], [1], [-1], [])).shape().length

    lengths = {tokens: length(tokens) for tokens in range(1, 4097, 13)}
    assert all(tokens < own <= tokens + max(64, tokens / 8) for tokens, own in lengths.items())
    assert len(set(lengths.values())) <= 33


@pytest.mark.parametrize("is_cached", [False, True])
def test_pytorch_accepts_the_call_of_flash_attention(is_cached, monkeypatch):
    monkeypatch.setattr(attention, "has_flash_attention", lambda *_: True)
    with torch.device("meta"):
        query, key, offsets = torch.empty(64, 4, 16), torch.empty(80, 2, 16), torch.empty(17, dtype=torch.int)
    segments = attention.Segments(offsets, offsets, offsets[1:] if is_cached else None, 64, 80)
    assert segments.attend(query, key, key.bfloat16(), 0.5).shape == query.shape


def test_a_stopped_round_continues_from_its_checkpoint(base, gpu, tmp_path):
    def a_round(file, stops_after=None):
        def proximal(_):
            if next(steps) == stops_after:
                raise KeyboardInterrupt

        (recipe, net), steps = built(base), count()
        task = task_of(limited_talks(recipe, 12))
        state_of(task).checkpoint, task.host_id, task.proximal = file, "north", proximal
        return train_round(recipe, net, task), flat(trainable(net)).detach().cpu(), next(steps)

    expected = a_round(None)
    with pytest.raises(KeyboardInterrupt):
        a_round(tmp_path / "round", stops_after=2)
    loss, weights, steps = a_round(tmp_path / "round")
    assert (loss, steps) == (pytest.approx(expected[0]), 2)
    torch.testing.assert_close(weights, expected[1])
