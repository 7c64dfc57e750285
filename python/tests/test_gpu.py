"""The recipes on a simulated GPU, and the memory that a site takes."""

import weakref
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest
import test_bases
import test_image
import test_tenants
import test_text
import torch
import transformers
from chat_bases import TEMPLATES, write_base
from simulated_gpu import SimulatedGpu
from support.site import COLUMNS, clinic, patients  # noqa: F401 - a fixture
from support.waiting import status_of
from test_record_privacy import task

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._bases import describe, loading
from federated._evaluate.training import Alone, recipe_trainer, weights_of
from federated._island.models import adapt
from federated._site import dataset
from federated._site.consent import phases
from federated._site.consent.dry_run import DryRunTask, dry_run
from federated._site.model import compare
from federated._site.model.follow import Follower
from federated._site.model.install import ModelFile, install, installed
from federated._site.model.lookup import models_to_compare
from federated._site.model.tune import LocalTraining
from federated._site.settings import Settings
from federated._site.shared_model import SharedModel
from federated._site.site import folder_of
from federated._use.exports.formats import open_folder
from federated._use.predictors.loading import classifier_of
from federated.recipes import Examples, clipping, memory, new_training, recipe_of, with_privacy
from federated.recipes.loop import micro_batches
from federated.recipes.privacy import PrivateTrainer


@pytest.fixture(scope="module")
def workload(tmp_path_factory):
    """Return a function that gives a recipe and a site's data for it."""
    folder = tmp_path_factory.mktemp("gpu")
    (folder / "chat.csv").write_text("question,answer\n" + "".join(f"{n}?,{2 * n}\n" for n in range(30)))
    (folder / "text.csv").write_text("text,label\n" + "".join(f"{a},{b}\n" for a, b in test_text.notes(0, 30)))
    files = {"table": patients(folder / "table.csv", 60), "image": test_image.write_images(folder / "scans", 10)}
    files["regression"] = files["table"]
    write_base(folder / "chat", TEMPLATES["turns"][0])
    test_text.write_base(folder / "text", "bert")
    test_image.write_base(folder / "image", "dinov2")
    needed = {
        "table": {"columns": COLUMNS, "target": "ill"},
        "regression": {"columns": COLUMNS, "target": "ill"},
        "text": {"labels": test_text.LABELS},
        "image": {"labels": test_image.LABELS},
    }

    def make(name, epsilon=None, has_base=True, **options):
        training = new_training(name, **needed.get(name, {}), **options)
        if has_base and (folder / name).exists():
            training["base"] = describe(str(folder / name))
        recipe = recipe_of(with_privacy(training, epsilon, {}) if epsilon else training, "north")
        file = files.get(name, folder / f"{name}.csv")
        return recipe, dataset.load(recipe, file, {})[1], file

    return make


@pytest.fixture(autouse=True)
def no_device_chosen(monkeypatch):
    monkeypatch.setenv("FEDERATED_DEVICE", "")


@pytest.fixture
def gpu(request, workload, monkeypatch):
    """Choose a simulated GPU, by default of the type mps."""
    monkeypatch.setenv("FEDERATED_DEVICE", kind := getattr(request, "param", "mps"))
    monkeypatch.setattr(memory, "free_memory", lambda: None)
    with SimulatedGpu(kind) as simulated:
        simulated.install(monkeypatch)
        yield simulated


def settings_of(recipe, **choices):
    return Settings(url="", workload="desk", training=recipe.training, **choices)


def test_the_simulation_refuses_what_a_gpu_refuses(gpu):
    tensor = torch.ones(2).to("mps") + 1
    for mistake in (tensor.numpy, tensor.double, lambda: tensor + torch.ones(2)):
        with pytest.raises(AssertionError):
            mistake()
    assert tensor.cpu().numpy().sum() == 4 and gpu.transfers == 1


@pytest.mark.parametrize("gpu", ["mps", "cuda"], indirect=True)
@pytest.mark.parametrize("epsilon", [None, 3])
@pytest.mark.parametrize(
    ("name", "options"),
    [("table", {}), ("chat", {}), ("text", {}), ("text", {"rank": 2}), ("text", {"has_base": False}), ("image", {})],
)
def test_every_recipe_runs_on_a_gpu(name, options, epsilon, workload, gpu, tmp_path):
    recipe, data, _ = workload(name, epsilon, **options)
    data, shared = replace(data, trained=data.trained[:12], groups=data.groups[:12]), SharedModel(recipe)
    assert "GPU" in dry_run(recipe, data, shared.net).notes[0]
    shared.begin_turn(recipe, b"north")
    model = adapt(net := shared.net)
    assert all(one.device == gpu.device for one in net.parameters())
    start = weights_of(model, model.travels())
    if epsilon:
        given, trainer = task(data, noise_multiplier=1, sampling_rate=1), PrivateTrainer(recipe)
        for number in (1, 3):
            vars(given).update(round=number, total_rounds=3, config={})
            trainer.train(net, given)
        given.trains = False
        assert ("accuracy" in model.measure(trainer.evaluate, given)) == (name != "chat")
    else:
        local = recipe_trainer(recipe, model, data, {"local_epochs": 1}, "north", tmp_path)
        assert list(Alone.start(local, start).train(local, 2, 2)) == [1, 2]
    assert any((value != start[key]).any() for key, value in weights_of(model, start).items())
    if hasattr(net, "as_classifier"):
        predictor = classifier_of(recipe.training, net.as_classifier(), recipe.preprocessor)
        assert predictor.report(data.held_out)["examples"] == len(data.held_out)


@pytest.mark.parametrize("gpu", ["mps", "cuda"], indirect=True)
def test_a_private_adapter_trains_on_the_gpu(workload, gpu):
    plain, data, _ = workload("chat", 8)
    recipe = recipe_of(with_privacy({**plain.training, "privacy": None}, 8, {"trains": "adapter"}))
    model = adapt(net := recipe.build())
    start, given = weights_of(model, model.travels()), task(data, noise_multiplier=1, sampling_rate=0.2)
    vars(given).update(round=1, total_rounds=1, config={})
    PrivateTrainer(recipe).train(net, given)
    assert all((value != start[key]).any() == ("lora_B" in key) for key, value in weights_of(model, start).items())


@pytest.mark.parametrize("gpu", ["cuda"], indirect=True)
def test_cuda_trains_under_autocast(workload, gpu):
    recipe, data, _ = workload("chat")
    net, types = recipe.build().train(), set()
    net.get_output_embeddings().register_forward_hook(lambda _, __, logits: types.add(logits.dtype))
    recipe.example_losses(net, data.trained[:2])
    assert net.dtype == torch.float32 and types == {torch.bfloat16}


@pytest.mark.parametrize("gpu", ["cuda"], indirect=True)
@pytest.mark.parametrize(
    ("name", "options"),
    [("table", {}), ("regression", {}), ("chat", {}), ("text", {}), ("text", {"has_base": False}), ("image", {})],
)
def test_every_recipe_answers_on_a_gpu_as_on_the_cpu(name, options, workload, gpu, tmp_path):
    recipe, _, file = workload(name, **options)
    for parameter in clipping.trainable(net := recipe.build()):
        torch.nn.init.normal_(parameter, std=0.1)
    adapt(net).save(weights := tmp_path / "model.safetensors")
    folder = install(tmp_path / "models", ModelFile(weights, "desk", 1, None), None, recipe.training, None)["folder"]
    limits, answers = {"max_new_tokens": 3} if name == "chat" else {}, {}
    for kind in ("cuda", "cpu"):
        loading.choose_device(kind)
        answers[kind] = (predictor := federated.load(folder)).predict(file, **limits)
        assert name == "regression" or next(predictor.net.parameters()).device.type == kind
    assert len(answers["cpu"]) > 1 and answers["cuda"] == [pytest.approx(row, abs=1e-4) for row in answers["cpu"]]


@pytest.mark.parametrize(("has_float64", "is_rowwise"), [(False, False), (True, False), (True, True)])
def test_gradients_are_clipped_without_a_transfer(has_float64, is_rowwise, workload, gpu, monkeypatch):
    recipe, data, _ = workload("table", hidden=4)
    net, unit = torch.nn.Linear(2, 3).to("mps"), [data.trained[0]]
    recipe.example_losses = lambda net, part: net(torch.ones(len(part), 2, device="mps")).sum(1)
    gpu.has_float64, gpu.transfers = has_float64, 0
    monkeypatch.setattr(clipping, "WITHOUT_FLOAT64", () if has_float64 else ("mps",))
    sums = clipping.clipped_sum(recipe, net, [unit] * 4, 0.01, is_rowwise)
    assert gpu.transfers == 0
    assert 0.0399 < torch.cat([one.cpu().double().flatten() for one in sums]).norm() < 0.0400001


def test_the_choice_of_the_device(workload, gpu, monkeypatch):
    for choice, expected in (("auto", ["cpu", "mps"]), ("cpu", ["cpu", "cpu"]), ("mps", ["mps", "mps"])):
        loading.choose_device(choice)
        assert [workload(name)[0].device for name in ("table", "text")] == expected
    loading.choose_device("cuda")
    with pytest.raises(FederatedError, match=r'"cuda" is not available .* auto, mps, cpu'):
        workload("table")


@pytest.mark.parametrize("gpu", ["cuda"], indirect=True)
@pytest.mark.parametrize("name", ["chat", "text", "image"])
def test_a_gpu_does_without_the_attention_of_cudnn(name, workload, gpu):
    torch.backends.cuda.enable_cudnn_sdp(True)
    workload(name)
    assert not torch.backends.cuda.cudnn_sdp_enabled()


def test_micro_batches_of_long_answers_keep_their_budget(workload, monkeypatch):
    def talk(question, answer):
        return [{"role": "user", "content": "q" * question}, {"role": "assistant", "content": "a" * answer}]

    recipe = workload("chat")[0]
    net, examples = recipe.build().train(), [talk(30, 1), *[talk(1, 28)] * 8]
    net.resize_token_embeddings(20_000, mean_resizing=False)
    room = 2.5 * memory.activation_bytes(recipe, net, examples[1])
    monkeypatch.setattr(type(recipe), "memory", sum(one.nbytes for one in net.parameters()) + 2 * room)
    recipe.prepare(net, examples)
    assert list(map(len, micro_batches(recipe, examples[1:]))) == [2] * 4
    assert len(next(micro_batches(recipe, examples[:1] * 8))) > 2


def test_a_step_that_runs_out_of_memory_is_repeated_with_the_same_result(workload, capsys):
    def after_a_step(most, error="CUDA out of memory"):
        def fail(_):
            if sizes[-1] > most:
                raise RuntimeError(error)

        recipe, data, _ = workload("chat")
        torch.manual_seed(0)
        net, sizes, losses = recipe.build().train(), [], recipe.example_losses
        recipe.example_losses = lambda net, part: sizes.append(len(part)) or losses(net, part)
        recipe.make_optimizer = lambda net, *_: torch.optim.SGD(clipping.trainable(net), 1)
        # The failure comes late in the backward pass, when other parameters have their gradients.
        clipping.trainable(net)[0].register_hook(fail)
        given = DryRunTask(Examples(data.trained[:8], [], {}), {**recipe.config, "batch_size": 8, "seed": 0})
        recipe.train(net, given)
        return clipping.trainable(net), torch.tensor(given.logged["loss"])

    torch.testing.assert_close(after_a_step(2), after_a_step(8))
    assert "repeated with smaller micro-batches" in capsys.readouterr().err
    for most, error in ((0, "CUDA out of memory"), (2, "another failure")):
        with pytest.raises(RuntimeError, match=error):
            after_a_step(most, error)


def test_the_dry_run_warns_of_the_phases_that_do_not_fit(workload, gpu, monkeypatch):
    monkeypatch.setattr(phases, "stored_weights", lambda _: {"BF16": 7 * 10**9})
    monkeypatch.setattr(phases, "device_memory", {"cpu": 13e9, "mps": 12e9}.get)
    recipe, peaks = workload("chat", load_in_4bit=True)[0], {"loading": 5e9, "training": 9e9, "evaluating": 6e9}
    old, new = (
        list(phases.memory_notes(recipe, settings_of(recipe, merges_4bit=merges), peaks, 0, 0))
        for merges in (True, False)
    )
    assert "installing needs 14.0 GB of RAM, but this machine has 13.0 GB" in old[2]
    assert "answering needs 14.0 GB, but the GPU has 12.0 GB" in old[3]
    assert "comparing 9.0 GB; answering 6.0 GB" in new[1] and "optional merged export" in new[2] and len(new) == 3


def test_an_evaluation_leaves_the_gradients_of_a_4_bit_base_unchanged(tmp_path):
    pytest.importorskip("bitsandbytes")
    recipe = test_bases.counting(test_bases.write_base(tmp_path), load_in_4bit=True)
    net, gradients = recipe.build(), []
    for _ in range(2):
        gradients.append(torch.autograd.grad(recipe.example_losses(net.train(), [8]).sum(), clipping.trainable(net)))
        with torch.no_grad():
            recipe.example_losses(net.eval(), [8])
    torch.testing.assert_close(*gradients)


@pytest.mark.parametrize("name", ["chat", "text"])
def test_a_new_4_bit_site_answers_with_the_model_that_it_trained(name, workload, tmp_path):
    pytest.importorskip("bitsandbytes")
    recipe, _, _ = workload(name, load_in_4bit=True, rank=2)
    net = recipe.build().eval()
    for parameter in clipping.trainable(net):
        torch.nn.init.normal_(parameter, std=0.3)
    adapt(net).save(file := tmp_path / "model.safetensors")
    for version, merges in enumerate((True, False)):
        settings = settings_of(recipe, merges_4bit=merges)
        model = install(tmp_path / "models", ModelFile(file, "desk", version, None), None, recipe.training, settings)
        loaded, tokenizer = open_folder(tmp_path / model["folder"])
        assert getattr(loaded, "is_loaded_in_4bit", False) != merges
    tokens = tokenizer(test_text.notes(1, 1)[0][0], return_tensors="pt")
    with torch.no_grad():
        expected = net(**tokens)
        torch.testing.assert_close(
            loaded.eval()(**tokens).logits, getattr(expected, "logits", expected), atol=0.01, rtol=0
        )
    assert commands.run(["ask", model["folder"], "1?", "--max-new-tokens", "2"]) == 0
    if name == "chat":
        folder = SimpleNamespace(models=tmp_path / "models")
        site = SimpleNamespace(folder=folder, settings=settings, obtain_base=lambda: None)
        role, (base, _) = next(models_to_compare(site, tmp_path / model["folder"]))
        with torch.no_grad(), net.disable_adapter():
            assert role == "base"
            torch.testing.assert_close(base(**tokens).logits, net(**tokens).logits)


def test_tenants_send_the_same_updates_after_the_base_was_freed(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    training, rows_of, header = test_tenants.case("text with LoRA", tmp_path / "base")
    site = test_tenants.provider(test_tenants.write(rows_of("a", False), header), training)
    expected, begin_turn = test_tenants.two_rounds(site, tmp_path), site.begin_turn

    def after_release(worker, files):
        base = weakref.ref(site.shared.transformer)
        site.release(worker)
        site.read()
        assert base() is None and site.shared.net is None
        return begin_turn(worker, files)

    site.shared.begin_turn(site.recipe, b"")
    site.begin_turn = after_release
    assert test_tenants.two_rounds(site, tmp_path) == expected


@pytest.mark.parametrize("in_4bit", [False, True])
def test_a_site_never_holds_two_copies_of_its_base_model(in_4bit, clinic, workload, tmp_path, monkeypatch):  # noqa: F811
    """The site's child processes run inline here, so that one set of weak references covers them all."""
    if in_4bit:
        pytest.importorskip("bitsandbytes")
    recipe, _, clinic.file = workload("text")
    clinic.name = name = f"one-base-{in_4bit:d}"
    clinic.home = folder_of(name)
    clinic.creator.create(name, "text", base=str(recipe.folder), labels=test_text.LABELS, load_in_4bit=in_4bit)
    bases, counts, runs = weakref.WeakSet(), [], [clinic.session(recruit_timeout=600)]

    def count(net, post_init=transformers.BertModel.post_init):
        bases.add(net)
        counts.append(len(bases))
        post_init(net)

    def tune_inline(*_, **__):
        (local := LocalTraining(clinic.site)).run()
        assert local.data.largest.recipe.micro_batch_tokens == recipe.micro_batch_tokens // 2
        runs.append(clinic.session(recruit_timeout=600))

    def follow(*given, own=Follower.follow):
        if status_of(runs[-1]) == "failed" or (len(runs) == 2 and status_of(runs[1]) == "completed"):
            raise EOFError
        if len(runs) == 1:
            own(*given)

    monkeypatch.setattr(transformers.BertModel, "post_init", count)
    monkeypatch.setattr(Follower, "follow", follow)
    monkeypatch.setattr(compare, "subprocess", SimpleNamespace(Popen=tune_inline, PIPE=None))
    monkeypatch.setattr(compare, "ends_with_this", lambda _: None)
    with suppress(EOFError):
        commands.run(["join", *clinic.invitation(["--use", "tuned", "--device", "cpu"]), "--yes"])
    assert "GB of memory" in clinic.capsys.readouterr().out
    assert [run.status for run in runs] == ["completed"] * 2 and len(counts) >= 6 and set(counts) == {1}
    model = installed(clinic.home.models)
    assert "joint" in model and "metrics" in model["held_out"] and not compare.pending_comparisons(clinic.site)
    assert getattr(federated.load(model["folder"]).net, "is_loaded_in_4bit", False) == in_4bit
    assert clinic.site.settings.device == "cpu"
    clinic.fed("model", "export", name, tmp_path / "merged", "--as", "merged")
    assert (tmp_path / "merged/config.json").exists()
