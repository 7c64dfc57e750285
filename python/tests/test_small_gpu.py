"""A GPU that was chosen automatically and is too small yields to gradient checkpointing or the CPU."""

# ruff: noqa: F811 - the tests take imported fixtures
import pytest
import torch
from test_gpu import gpu, workload  # noqa: F401

from federated import FederatedError
from federated._bases import loading
from federated._site.consent.dry_run import DryRunTask, dry_run
from federated._site.shared_model import SharedModel
from federated._use.answerer import Answerer
from federated._use.predictors.loading import classifier_of
from federated.recipes import Examples, clipping, memory
from federated.recipes.creation import tried_model
from federated.recipes.loop import train_round

pytestmark = pytest.mark.parametrize("gpu", ["cuda"], indirect=True)
NOTE = "using the CPU, because the model does not fit"
TWO_STEPS = {"batch_size": 3, "local_epochs": 1, "seed": 0}


@pytest.fixture(autouse=True)
def automatic_choice(gpu, monkeypatch):
    monkeypatch.setenv("FEDERATED_DEVICE", "auto")


def devices_of(net):
    return {tensor.device.type for tensor in (*net.parameters(), *net.buffers())}


def trained(recipe, net, data):
    recipe.train(net.train(), DryRunTask(Examples(data.trained[:6], [], {}), {**recipe.config, **TWO_STEPS}))
    return torch.cat([one.detach().cpu().flatten() for one in clipping.trainable(net)])


@pytest.mark.parametrize("name", ["chat", "text"])
def test_a_base_that_does_not_fit_is_tried_on_the_cpu(name, workload, gpu, capsys):
    gpu.is_full = True
    assert devices_of(tried_model(workload(name)[0])) == {"cpu"}
    assert capsys.readouterr().err.count(NOTE) == 1


def test_a_gpu_that_the_user_has_chosen_is_kept(workload, gpu):
    loading.choose_device("cuda")
    recipe, data, _ = workload("chat")
    net, gpu.memory = recipe.build(), 1000
    with pytest.raises(FederatedError, match="needs about"):
        recipe.prepare(net.train(), data.trained)
    gpu.is_full = True
    with pytest.raises(FederatedError, match=r"free memory of the GPU Simulated.* --device"):
        tried_model(recipe)


def test_all_members_follow_when_an_example_does_not_fit(workload, gpu, capsys):
    recipe, data, _ = workload("chat")
    shared, gpu.memory = SharedModel(recipe), 1000
    first, second = shared.recipe_for("a"), shared.recipe_for("b")
    assert dry_run(first, data, shared.net).notes[0] == "Training runs on the CPU, with the base model in float32."
    shared.begin_turn(second, b"")
    assert trained(second, shared.net, data).isfinite().all() and devices_of(shared.net) == {"cpu"}
    assert capsys.readouterr().err.count(NOTE) == 1


@pytest.mark.parametrize(("name", "options"), [("chat", {}), ("text", {"rank": 2}), ("text", {})])
def test_a_round_survives_a_gpu_that_fills_up(name, options, workload, gpu, monkeypatch):
    def a_round(fills_up):
        def fill():
            steps.append(True)
            gpu.is_full = fills_up and len(steps) == 2

        recipe, data, _ = workload(name, **options)
        torch.manual_seed(0)
        net, steps = recipe.build(), []
        recipe.redrawn = lambda batch: fill() or batch
        # Dropout would differ in a repeated step.
        recipe.prepare(net.train(name == "chat"), data.trained[:6])
        task = DryRunTask(Examples(data.trained[:6], [], {}), {**recipe.config, **TWO_STEPS})
        train_round(recipe, net, task)
        return [one.detach().cpu() for one in clipping.trainable(net)], devices_of(net)

    # Autocast would round differently from the CPU.
    monkeypatch.setattr(torch.cuda, "is_bf16_supported", lambda **_: False)
    (expected, _), (found, devices) = a_round(False), a_round(True)
    assert devices == {"cpu"}
    torch.testing.assert_close(found, expected, atol=2e-5, rtol=0)


def test_checkpointing_is_tried_before_the_cpu(workload, gpu, capsys):
    def fail(*_):
        if not memory.has_checkpointing(base):
            raise torch.OutOfMemoryError("CUDA out of memory")

    recipe, data, _ = workload("chat")
    recipe.prepare((net := recipe.build()).train(), data.trained)
    base = memory.transformer_of(net)
    net.get_output_embeddings().register_forward_hook(fail)
    assert trained(recipe, net, data).isfinite().all() and devices_of(net) == {"cuda"}
    assert "continues with gradient checkpointing" in capsys.readouterr().err


@pytest.mark.parametrize("is_full_at_first", [True, False])
def test_a_classifier_answers_on_the_cpu(is_full_at_first, workload, gpu, capsys):
    recipe = workload("text")[0]
    net, gpu.is_full = recipe.network(for_export=True).as_classifier(), is_full_at_first
    predictor, gpu.is_full = classifier_of(recipe.training, net, recipe.preprocessor), True
    assert predictor.predict(["a note"])[0]["label"] and devices_of(predictor.net) == {"cpu"}
    assert capsys.readouterr().err.count(NOTE) == 1


def test_a_language_model_answers_on_the_cpu(workload, gpu):
    recipe = workload("chat")[0]
    net, gpu.is_full = recipe.build().cpu(), True
    assert Answerer(net, recipe.tokenizer).answer("1?", 2).cut_after == 2 and devices_of(net) == {"cpu"}
