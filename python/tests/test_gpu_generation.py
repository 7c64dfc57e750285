"""Generation on a simulated GPU, with its flat cache and graphs, gives the answers of the CPU."""

from types import SimpleNamespace

import pytest
import torch
import transformers
from simulated_gpu import SimulatedGpu
from simulated_graphs import SimulatedGraph
from test_generation import MODELS, PROMPTS, TOKENIZER, drafts_of, model_of

from federated._compute.generation import flat_cache, gpu_batch, running
from federated._compute.graphs import LOG
from federated._compute.memory import cached_values
from federated._model_server.chat_backend import ChatBackend
from federated._model_server.queries import Query
from federated._use.answerer import Answerer
from federated._use.predictors.chat import GenerativePredictor

MANY = {key: [1, 10 + key] + [9] * (key % 7) for key in range(40)}


@pytest.fixture
def gpu(monkeypatch):
    monkeypatch.setenv("FEDERATED_DEVICE", "auto")
    with SimulatedGpu("cuda") as simulated:
        simulated.install(monkeypatch)
        yield simulated


def texts_of(answerer, prompts=PROMPTS, limit=4):
    return {key: (one, one.cut_after, one.probability) for key, one in answerer.answers(prompts, limit)}


def on_the_cpu(net, prompts=PROMPTS, limit=4):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("FEDERATED_DEVICE", "cpu")
        found = texts_of(Answerer(net, TOKENIZER), prompts, limit)
    return {key: (*one[:2], pytest.approx(one[2], rel=1e-3, abs=0)) for key, one in found.items()}


def replays(gpu):
    return sum(graph.replays for graph in gpu.graphs)


@pytest.mark.parametrize(
    "name", ["Llama", "repetition penalty", "scaled logits", "experts", "learned positions", "sliding window"]
)
def test_each_kind_of_model_answers_as_on_the_cpu(name, gpu):
    answerer = Answerer(model_of(name), TOKENIZER)
    for prompts in (PROMPTS, {0: PROMPTS[0]}):
        assert texts_of(answerer, prompts, 8) == on_the_cpu(model_of(name), prompts, 8)
    assert answerer.engine.is_continuous == bool(gpu.graphs) == MODELS[name][3] and not LOG.reasons


def test_graphs_outlive_a_call_and_follow_the_weights(gpu):
    answerer, other = Answerer(model_of("Llama"), TOKENIZER), model_of("Llama")
    texts_of(answerer)
    captured = len(gpu.graphs)
    for net in (answerer.net, other):
        net.lm_head.weight.data.neg_()
    assert texts_of(answerer) == on_the_cpu(other) and len(gpu.graphs) == captured
    for net in (answerer.net, other):
        net.lm_head.weight.data = 2 * net.lm_head.weight.data
    assert texts_of(answerer) == on_the_cpu(other) and len(gpu.graphs) > captured


def test_a_row_joins_a_running_batch_and_a_long_prompt_holds_up_no_other(gpu):
    answerer, long = Answerer(model_of("Llama", stops=[2]), TOKENIZER), [10 + at % 50 for at in range(1200)]
    first, second = drafts_of({0: PROMPTS[0], 1: long}, 6)
    batch, lengths = answerer.engine.continuous_batch([]), []
    batch.waiting.append(first)
    batch.advance()
    batch.waiting.append(second)
    while batch.rows:
        batch.advance()
        lengths.append((len(first.tokens), len(second.tokens)))
    assert lengths[:4] == [(2, 0), (3, 0), (4, 1), (5, 2)]
    for draft in (first, second):
        ids = torch.tensor([draft.prompt], device="cuda")
        assert draft.ids == answerer.net.generate(ids, max_new_tokens=6)[0].tolist()


@pytest.mark.parametrize("max_tokens", [10, 150, 10_000])
def test_rows_outgrow_their_regions_within_a_bounded_cache(max_tokens, gpu, monkeypatch):
    monkeypatch.setattr(gpu_batch, "MIN_ROOM", 2)
    monkeypatch.setattr(gpu_batch, "batch_limits", lambda _: (16, max_tokens))
    monkeypatch.setattr(flat_cache, "FIRST_CELLS", flat_cache.FILLER_CELLS + 8)
    answerer, prompts = Answerer(model_of("Llama", stops=[2, 60, 66]), TOKENIZER), dict(list(MANY.items())[:20])
    assert texts_of(answerer, prompts, 9) == on_the_cpu(model_of("Llama", stops=[2, 60, 66]), prompts, 9)
    (batch,) = answerer.engine.idle
    # A single row may exceed the limit.
    assert batch.cache.cells - flat_cache.FILLER_CELLS <= min(max(max_tokens, 8 + 9), 600) and not LOG.reasons


def test_a_small_gpu_takes_more_steps(gpu):
    expected, steps = on_the_cpu(model_of("Llama"), MANY), []
    for gpu.memory in (10**9, 10**6):
        gpu.graphs.clear()
        assert texts_of(Answerer(model_of("Llama"), TOKENIZER), MANY) == expected
        steps.append(replays(gpu))
    assert steps[0] <= 4 < steps[1]


def test_the_batch_of_a_real_model_fits_in_the_gpu(gpu):
    """Llama 3 8B has 16 GB of weights, and a cache of 128 KiB for each token."""
    shape = {"hidden_size": 4096, "intermediate_size": 14336, "num_key_value_heads": 8, "vocab_size": 128_256}
    with torch.device("meta"):
        net = transformers.LlamaForCausalLM(config := transformers.LlamaConfig(**shape)).bfloat16()
    parts = {name: getattr(net, name) for name in ("config", "dtype", "parameters", "get_input_embeddings")}
    rows, tokens = running.batch_limits(SimpleNamespace(device=gpu.device, **parts))
    assert 2 * cached_values(config, 4096) == 128 * 1024
    assert rows == 128 and 1e9 < tokens * 128 * 1024 < 2e9


@pytest.mark.parametrize("replay", [lambda _: None, lambda _: 1 / 0], ids=["frozen", "error"])
def test_answers_continue_without_a_faulty_graph(replay, gpu, monkeypatch, capsys):
    monkeypatch.setattr(SimulatedGraph, "replay", replay)
    for _ in range(2):
        answerer = Answerer(model_of("Llama"), TOKENIZER)
        assert texts_of(answerer) == on_the_cpu(model_of("Llama")) and answerer.engine.is_continuous
    assert capsys.readouterr().err.count("without CUDA graphs") == 1


def test_a_failed_trial_is_reported(gpu, monkeypatch, capsys):
    monkeypatch.setattr("federated._compute.attention.Segments.attend", lambda *_: 1 / 0)
    assert texts_of(Answerer(model_of("Llama"), TOKENIZER)) == on_the_cpu(model_of("Llama"))
    assert "without CUDA graphs, because one failed with ZeroDivisionError" in " ".join(capsys.readouterr().err.split())


def test_a_mask_covers_only_the_cells_in_use(gpu):
    answerer = Answerer(model_of("Llama"), TOKENIZER)
    texts_of(answerer)
    cache = answerer.engine.idle[0].cache
    assert {shape.cells for shape in cache.graphs.shapes("decoding")} == {1024} and cache.cells > 1024


def test_a_model_that_reads_from_the_device_is_not_captured(gpu, capsys):
    answerer = Answerer(model_of("Llama"), TOKENIZER)
    answerer.net.lm_head.register_forward_hook(lambda *given: given[2] + 0 * given[2].max().item())
    assert texts_of(answerer) == on_the_cpu(model_of("Llama"))
    assert not gpu.graphs and not capsys.readouterr().err


def test_answers_continue_on_the_cpu_when_the_gpu_is_full(gpu, capsys):
    answerer, expected = Answerer(model_of("Llama"), TOKENIZER), on_the_cpu(model_of("Llama"))
    texts_of(answerer)
    gpu.is_full = True
    assert texts_of(answerer) == expected
    assert answerer.net.device.type == "cpu" and capsys.readouterr().err.count("using the CPU") == 1


@pytest.mark.filterwarnings("ignore:.*were cut off")
@pytest.mark.parametrize("fills_up", [False, True])
def test_a_server_admits_a_request_at_the_next_step(fills_up, gpu):
    def ask(text):
        query = Query([text], {"max_new_tokens": 5})
        backend.add(slot := next(backend.read_rows(query))[0])
        backend.step()
        return slot

    def predictor():
        return GenerativePredictor({"recipe": "chat"}, model_of("Llama", stops=[2]), TOKENIZER)

    expected = [one["answer"] for one in predictor().predict(["a?", "b?c?"], max_new_tokens=5)]
    backend, steps = ChatBackend(predictor()), 2
    slots = [ask("a?")]
    gpu.is_full = fills_up
    slots.append(ask("b?c?"))
    while backend.batch:
        backend.step()
        steps += 1
    assert [slot.result.text for slot in slots] == expected
    assert backend.answerer.net.device.type == "cpu" if fills_up else steps == 6
