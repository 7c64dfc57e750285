"""Record-level sessions of a chat model with public examples train a correction of its output layer."""

import json
import math
import os
import random
import signal
from types import SimpleNamespace

import chat_bases
import peft
import pytest
import torch
import transformers
from safetensors.torch import load_file
from support.site import FED, clinic, journalled, sites  # noqa: F401 - fixtures
from support.waiting import has_ended, session_column
from test_forms import ask, create, ollama  # noqa: F401 - a fixture
from test_public_examples import conversations, write

from federated import FederatedError
from federated._commands import run as fed
from federated._island.models.adapters import module_model
from federated._site.consent.dry_run import DryRunTask, dry_run
from federated._site.consent.screen import round_cost
from federated._site.model.answers import AnswerSample
from federated._site.model.install import installed
from federated._site.site import open_site
from federated._use.exports.correction import require_own_head
from federated._workload.training import CORRECTION
from federated.recipes import Examples, describe, new_training, privacy, recipe_of, with_privacy
from federated.recipes.chat import corrected, states
from federated.recipes.chat.correction import LOGIT_SCALE, correction_of
from federated.recipes.chat.noise_rate import sgd_for_noise
from federated.recipes.loop import mean_loss
from federated.recipes.public import PublicExamples

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
FAQ = [("Where is my parcel", "Yes"), ("is it today", "No"), ("Where is it", "it left")]
# The sites answer otherwise than the public examples, but with their tokens.
TICKETS = [("Where is my parcel", "No"), ("is it today", "it left"), ("Where is it", "Yes")]
RECORD = {"dp_mode": "record", "epsilon_budget": 8, "make_current": "always"}
SHAPE = {"hidden_size": 64, "intermediate_size": 64, "num_hidden_layers": 1, "num_attention_heads": 2}
FAMILIES = {
    "tied": ("Llama", {"tie_word_embeddings": True}),
    "scaled logits": ("Granite", {"logits_scaling": 8.0}),
    "capped logits": ("Gemma2", {"num_key_value_heads": 2, "head_dim": 32, "final_logit_softcapping": 5.0}),
    "bias": ("Phi", {}),
}


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_base(folder, family="tied"):
    tokenizer, (name, options) = chat_bases.tokenizer_with(chat_bases.TURNS + chat_bases.PROMPT), FAMILIES[family]
    torch.manual_seed(0)
    config = getattr(transformers, f"{name}Config")(
        vocab_size=len(tokenizer), initializer_range=0.2, **SHAPE, **options
    )
    transformers.AutoModelForCausalLM.from_config(config).save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    return str(folder)


def started(base):
    """Return the recipe of a workload with epsilon, and its version 1."""
    training = new_training("chat") | {"base": describe(base)}
    examples = PublicExamples(training, write("faq.jsonl", FAQ * 3), {})
    recipe = recipe_of(with_privacy(training | {"public_examples": examples.description}, 8, {}))
    examples.train(net := recipe.build())
    return recipe, net


@pytest.fixture
def start(tmp_path):
    return started(write_base(tmp_path / "base"))


def task_with(rounds=1, islands=1, is_masked=False):
    document, config = ({}, {"min_updates": islands}) if is_masked else ({"participants": islands}, {})
    return SimpleNamespace(round=1, total_rounds=rounds, document=document, config=config, proximal=lambda _: None)


def mechanism_of(recipe, **changes):
    return {**recipe.privacy, "noise_multiplier": 1.5, **changes}


def descend(recipe, net, rows, task=None, **changes):
    units = [[talk] for talk in conversations(rows)]
    privacy.PrivateTrainer(recipe).descend(net, task or task_with(), units, mechanism_of(recipe, **changes))


def summed(recipe, net, units, clip_norm=1e9):
    return recipe.descent(net, task_with(), mechanism_of(recipe, clip_norm=clip_norm)).clipped_sum(units)[0]


def tensors_of(net):
    return {name: tensor.clone() for name, tensor in module_model(net).kept().items()}


def changed(before, after):
    """Return which parts of a model differ."""
    names = [name for name in before if not torch.equal(before[name], after[name])]
    return {"adapter" if CORRECTION not in name else name.rpartition(".")[2] for name in names}


@pytest.mark.parametrize("family", FAMILIES)
def test_the_gradient_from_cached_states_is_that_of_the_whole_model(family, tmp_path):
    recipe, net = started(write_base(tmp_path / "base", family))
    weight = correction_of(net).weight
    assert not weight.any()
    torch.nn.init.normal_(weight, std=1 / LOGIT_SCALE)
    # The second answer has tokens of the rest of the vocabulary.
    unit = conversations([TICKETS[0], ("Why", "No parcel today")])
    loss = torch.nn.functional.cross_entropy(*recipe.logits_and_labels(net, unit), reduction="sum")
    (expected,) = torch.autograd.grad(loss, weight)
    torch.testing.assert_close(summed(recipe, net, [unit]), expected, atol=1e-3 * float(expected.abs().max()), rtol=0)
    # All tokens of a unit are clipped together.
    torch.testing.assert_close(summed(recipe, net, [unit], 1), expected / expected.norm(), atol=1e-4, rtol=0)


def test_each_row_passes_through_the_model_once_for_each_adapter(start, monkeypatch):
    (recipe, net), passed, compute = start, [], states.answer_states
    monkeypatch.setattr(states, "answer_states", lambda *given: passed.append(given[2]) or compute(*given))
    units = [[talk] for talk in conversations((f"Parcel {number}", "Yes") for number in range(20))]
    first = summed(recipe, net, units)
    descend(recipe, net, [])
    assert not torch.equal(summed(recipe, net, units), first) and len(passed) == 20

    with torch.no_grad():
        correction_of(net).weight.zero_()
        next(one for name, one in net.named_parameters() if "lora_B" in name).add_(0.1)
    second = summed(recipe, net, units)
    assert not torch.allclose(second, first) and len(passed) == 40

    # A full cache costs time, but changes no result.
    cache = corrected.CACHES[net]
    cache.capacity, cache.digest = cache.nbytes / 4, b""
    for _ in range(2):
        assert torch.equal(summed(recipe, net, units), second)
    assert len(passed) == 80 and 0 < cache.nbytes <= cache.capacity
    assert recipe.cache_size(net, units[0], 20) == (cache.capacity, pytest.approx(0.25))


def test_no_row_changes_the_gradient_of_another(start):
    recipe, net = start
    good, bad = [[talk] for talk in conversations(TICKETS)], conversations([("Where is my ~", "Yes")])
    (token,) = recipe.encoding.encoder.ids("~")
    # In a packed sequence, attention would spread this overflow to the other rows.
    net.get_input_embeddings().register_forward_hook(lambda _, ids, out: out / (ids[0] != token)[..., None])
    recipe.computation.try_packing(net)
    with_bad = summed(recipe, net, [*good, bad], 1)
    corrected.CACHES.clear()
    assert with_bad.any() and torch.equal(with_bad, summed(recipe, net, good, 1))


@pytest.mark.parametrize(
    ("noise", "rounds", "islands", "is_masked"), [(0.5, 1, 1, False), (4, 9, 4, False), (1, 4, 9, True)]
)
def test_the_rate_leaves_the_stated_noise_in_the_logits(start, monkeypatch, noise, rounds, islands, is_masked):
    monkeypatch.setattr(os, "urandom", random.Random(1).randbytes)
    recipe, net = start
    descend(recipe, net, [], task_with(rounds, islands, is_masked), noise_multiplier=noise)
    after_session = LOGIT_SCALE * float(correction_of(net).weight.std()) * math.sqrt(rounds / islands)
    assert after_session == pytest.approx(recipe.privacy["learning_rate"], rel=0.15)


def test_a_continuation_keeps_the_rate_of_an_undisturbed_session():
    mechanism = {"noise_multiplier": 1, "clip_norm": 1, "steps": 10}
    whole, continued = task_with(rounds=6), task_with(rounds=2)
    whole.round, continued.config["dp_record"] = 5, {"continued": {"paid_rounds": 4}}
    rates = [sgd_for_noise([torch.zeros(1)], task, mechanism, 1, 1, decay=0.5).rate for task in (whole, continued)]
    assert rates[0] == rates[1]


@pytest.mark.parametrize(("copies", "noise"), [(60, 1.5), (600, 0.01)])
def test_noise_trains_only_the_correction_at_small_and_large_sites(start, monkeypatch, copies, noise):
    monkeypatch.setattr(os, "urandom", random.Random(1).randbytes)
    (recipe, net), talks = start, conversations(TICKETS)
    before, loss = tensors_of(net), mean_loss(recipe, net, talks)
    with net.disable_adapter():
        base_loss = mean_loss(recipe, net, talks)
    descend(recipe, net, TICKETS * copies, noise_multiplier=noise, steps=20)
    assert changed(before, tensors_of(net)) == {"weight"} and mean_loss(recipe, net, talks) < loss / 2
    with net.disable_adapter():
        assert mean_loss(recipe, net, talks) == base_loss

    before = tensors_of(net)
    recipe.train(net, DryRunTask(Examples(talks, [], {}), {**recipe.config, "seed": 0}))
    assert changed(before, tensors_of(net)) == {"adapter"}


def test_the_dry_run_times_the_correction(start, monkeypatch):
    recipe, net = start
    # Each pass of a row through the model takes a second.
    clock, compute = [0.0], states.answer_states
    monkeypatch.setattr("time.monotonic", lambda: float(len(clock)))
    monkeypatch.setattr(states, "answer_states", lambda *given: clock.append(given[2]) or compute(*given))
    talks = conversations((f"Parcel {number}", "Yes") for number in range(20))
    result = dry_run(recipe, Examples(talks, talks[:2], {}), net)
    assert (result.first_seconds, result.correction_seconds) == (20, 0)
    assert round_cost(result).endswith("The first one after the Island starts takes about 20 seconds longer.")


def published(server, name, base):
    """Return version 1, a version with a correction, and the latter's logits on a conversation."""
    first = server.create(name, "chat", base=base, public_examples=write("faq.jsonl", FAQ * 3), epsilon=8)
    recipe = recipe_of(first.training)
    descend(recipe, net := first.load(recipe.build()), TICKETS * 20, noise_multiplier=0.01, steps=40)
    ids = torch.tensor([recipe.sequences(conversations(TICKETS)[0])[0].ids])
    with torch.no_grad():
        return first, server.publish(name, net), ids, net.eval()(ids).logits


@pytest.mark.parametrize("family", FAMILIES)
def test_a_merged_export_has_the_trained_logits(server, family, tmp_path):
    first, version, ids, expected = published(server, f"merged {family}", base := write_base(tmp_path / "base", family))
    merged = transformers.AutoModelForCausalLM.from_pretrained(version.save("merged", "merged"))
    for net in (merged, version.open()[0]):
        torch.testing.assert_close(net(ids).logits, expected, atol=2e-3, rtol=0)
    original = transformers.AutoModelForCausalLM.from_pretrained(base)
    assert torch.equal(merged.get_input_embeddings().weight, original.get_input_embeddings().weight)
    if family == "capped logits":
        with pytest.raises(FederatedError, match=r'Ollama may ignore .* gemma2 .* "merged"'):
            version.save("ollama", "ollama")
    require_own_head(first.save("uncorrected", "merged"))


def test_an_adapter_is_exported_only_without_a_correction(server, tmp_path):
    first, version, ids, _ = published(server, "as adapter", base := write_base(tmp_path / "base"))
    for form in ("peft", None):
        with pytest.raises(FederatedError, match='PEFT adapter cannot hold; export it in the format "merged"'):
            version.save("refused", form)
        assert not list(tmp_path.glob("refused/*"))
        folder = first.save(f"first-{form}", form)
        assert all("lora_" in name for name in load_file(folder / "adapter_model.safetensors"))
        net = peft.PeftModel.from_pretrained(transformers.AutoModelForCausalLM.from_pretrained(base), folder)
        torch.testing.assert_close(net(ids).logits, first.open()[0](ids).logits, atol=1e-3, rtol=0)
    with pytest.raises(FederatedError, match="lacks the correction"):
        server._coordinator.fed("model", "import", "as adapter", str(folder))


def test_ollama_answers_as_fed_ask(server, ollama, tmp_path, capsys):  # noqa: F811
    version = published(server, "in ollama", write_base(tmp_path / "base"))[1]
    create(ollama, "corrected", folder := version.save(tmp_path / "out", "ollama"))
    for question, answer in TICKETS:
        capsys.readouterr()
        assert fed(["ask", str(folder), question]) == 0 and capsys.readouterr().out == f"{answer}\n"
        messages = [{"role": "user", "content": question}]
        said = ask(f"http://{ollama}/api/chat", model="corrected", messages=messages, stream=False)
        assert said["message"]["content"] == answer


def test_keys_that_cannot_work_are_refused_with_one_that_can(server, tmp_path):
    server.create("keys", "chat", base=write_base(tmp_path / "base"), public_examples=write("faq.jsonl", FAQ))
    workload = server._coordinator.workload_id("keys")

    def plan(**config):
        return server._coordinator.call("plan_session", base_workload_id=workload, total_rounds=2, config=config)

    for config, remedy in (
        ({"lora": "zero_factor"}, 'set it to "both"'),
        ({"train_turns": ["lora_B"]}, "omit the key"),
        ({"aggregation": "product_mean"}, "use mean"),
        ({"algorithm": "fed_adam"}, "use the algorithm fed_avg"),
    ):
        plan(**config)
        with pytest.raises(FederatedError, match=f"only a correction of the output layer.*{remedy}"):
            plan(**config, **RECORD)
    with pytest.raises(FederatedError, match="matches none"):
        plan(train_turns=[CORRECTION])
    assert "worse than the starting version" in json.dumps(plan(algorithm="fed_prox", **RECORD)["notices"])


def weights_in(version):
    return load_file(version.save(f"{version.number}.safetensors"))


def test_sessions_in_both_orders_and_a_kill(sites, tmp_path):  # noqa: F811
    owner, name, base = sites.owner, "corrected-desk", write_base(tmp_path / "base")
    sites.workload, sites.program = name, FED
    first = owner.creator.create(name, "chat", base=base, public_examples=write("faq.jsonl", FAQ * 3))
    owner.file = write("tickets.jsonl", [(f"{n} {asked}", said) for n in range(40) for asked, said in TICKETS])
    sites.join(name)
    screen = " ".join(sites.log(name).read_text().split())
    assert "trains only a correction" in owner.fed("join", "--resume", name, "--dry-run")
    assert "They cover all of your examples' answers" in screen

    def train(version, **config):
        run = sites.train(1, base_version=str(version.number), **{"publish": "last", **config})
        return run, changed(weights_in(version), weights_in(run.last()))

    noisy, parts = train(first, **RECORD)
    assert parts == {"weight"} and noisy.document["privacy"]["lineage_epsilon"] <= 8
    assert journalled(name, noisy).keys() == {"weights", "steps"}
    sites.until(lambda: (installed(open_site(name).folder.models) or {}).get("version") == noisy.last().number)
    # The coordinator's own noise must not reach the correction either.
    for config in ({}, {"dp_sigma": 1, "dp_mode": "central"}, {"aggregation": "product_mean"}):
        plain, parts = train(noisy.last(), make_current="never", **config)
        assert parts == {"adapter"}

    run = owner.creator.start(name, 30, min_participants=1, base_version=str(plain.last().number), **RECORD)
    sites.until(lambda: session_column(run, "current_round") > 1)
    (killed := sites.processes.pop()).send_signal(signal.SIGKILL)
    killed.wait()
    sites.launch(name, "join", "--resume", name)
    sites.until(lambda: has_ended(run))
    assert run.status == "completed" and changed(weights_in(plain.last()), weights_in(run.last())) == {"weight"}
    assert run.document["privacy"]["lineage_epsilon"] is None


@pytest.mark.slow
def test_tenants_train_the_correction_under_secure_aggregation(sites, tmp_path):  # noqa: F811
    owner, sites.workload, base = sites.owner, "corrected-shops", write_base(tmp_path / "base")
    first = owner.creator.create(sites.workload, "chat", base=base, public_examples=write("faq.jsonl", FAQ * 3))
    rows = [(f"{n} {asked}", said, f"shop{n % 3}") for n in range(300) for asked, said in TICKETS]
    owner.file = write("tickets.jsonl", rows, ("question", "answer", "shop"))
    sites.join("corrected-shops", "--by=shop", max_islands=3)
    recipe, talks = recipe_of(first.training), conversations(row[:2] for row in rows[:30])
    version = sites.train(3, secure_aggregation=True, **RECORD).last()
    assert changed(weights_in(first), weights_in(version)) == {"weight"}
    assert (
        mean_loss(recipe, version.load(recipe.build()), talks)
        < mean_loss(recipe, first.load(recipe.build()), talks) / 2
    )
    for config in ({"secure_aggregation": True}, {"algorithm": "fed_prox"}, {"algorithm": "fed_buff"}):
        plain = sites.train(3, base_version=str(version.number), publish="last", **config).last()
        assert changed(weights_in(version), weights_in(plain)) == {"adapter"}


def test_a_sites_answer_scores_follow_the_correction(start):
    recipe, net = start
    talks = [[{"role": "user", "content": asked}, {"role": "assistant", "content": said}] for asked, said in FAQ]
    sample = AnswerSample(recipe, net, Examples([], talks, {}))
    before = sample.figures()["chrf"]["value"]
    for name, weight in net.named_parameters():
        if CORRECTION in name and weight.is_floating_point():
            weight.data.normal_(std=100)
    assert sample.figures()["chrf"]["value"] < before
