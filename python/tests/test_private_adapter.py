"""With "trains": "adapter", record-level sessions of a chat model train the matrices B of its adapter."""

import json
import math
import os
import random
import re
import shlex
import signal
import subprocess
from pathlib import Path

import peft
import pytest
import torch
import transformers
from support.site import clinic, journalled, sites  # noqa: F401 - fixtures
from support.waiting import has_ended, session_column
from test_graphs import gpu  # noqa: F401 - a fixture
from test_output_correction import (  # noqa: F401 - a fixture
    FAQ,
    descend,
    in_own_folder,
    mechanism_of,
    task_with,
    tensors_of,
    weights_in,
    write_base,
)
from test_public_examples import conversations, write

from federated import FederatedError
from federated._commands import run as fed
from federated._util import program
from federated.recipes import describe, new_training, recipe_of, with_privacy
from federated.recipes.chat.private_adapter import MAX_SIGNAL_STEP, REFERENCE_RMS, base_scale
from federated.recipes.loop import mean_loss
from federated.recipes.public import PublicExamples

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
ADAPTER = {"trains": "adapter"}
# A correction could not learn these answers, whose tokens are in no public one.
NOTES = [("Where is my parcel", "Why ~"), ("is it today", "my parcel")]


def started(base, **options):
    """Return the recipe of such a workload, and its version 1."""
    training = new_training("chat", **options) | {"base": describe(base)}
    examples = PublicExamples(training | {"privacy": ADAPTER}, write("faq.jsonl", FAQ * 3), {})
    recipe = recipe_of(with_privacy(training | {"public_examples": examples.description}, 8, ADAPTER))
    examples.train(net := recipe.build())
    return recipe, net


@pytest.fixture
def base(tmp_path):
    return write_base(tmp_path / "base")


@pytest.fixture
def repeatable(monkeypatch):
    monkeypatch.setattr(os, "urandom", random.Random(1).randbytes)


def matrices_b(net):
    return [one for name, one in net.named_parameters() if "lora_B" in name]


def flat(tensors):
    return torch.cat([one.detach().flatten() for one in tensors])


def changed(before, after):
    return {name.split(".lora_")[1][0] for name in before if not torch.equal(before[name], after[name])}


def test_a_unit_adds_its_summed_gradient_with_a_norm_of_at_most_one(base):
    recipe, net = started(base)
    units = [conversations(NOTES), conversations(FAQ[:1])]

    def gradient(unit):
        loss = torch.nn.functional.cross_entropy(*recipe.logits_and_labels(net, unit), reduction="sum")
        return flat(torch.autograd.grad(loss, matrices_b(net)))

    def summed(**changes):
        return flat(recipe.descent(net, task_with(), mechanism_of(recipe, **changes)).clipped_sum(units))

    gradients = list(map(gradient, units))
    torch.testing.assert_close(summed(clip_norm=1e6), sum(gradients), atol=1e-3, rtol=1e-3)
    assert gradients[0].norm() > 1
    torch.testing.assert_close(summed(), sum(one / one.norm().clamp(min=1) for one in gradients), atol=1e-4, rtol=0)


def test_graphs_give_each_unit_the_same_gradient_of_b(base, request, capsys):
    def summed(recipe, net):
        units = [conversations(NOTES), conversations(FAQ[:1])]
        return flat(recipe.descent(net, task_with(), mechanism_of(recipe)).clipped_sum(units)).cpu()

    recipe, net = started(base)
    expected, weights = summed(recipe, net), net.state_dict()
    simulated = request.getfixturevalue("gpu")
    recipe = recipe_of(recipe.training)
    (net := recipe.build()).load_state_dict(weights)
    torch.testing.assert_close(summed(recipe, net), expected, atol=1e-4, rtol=0)
    assert simulated.graphs and "without CUDA graphs" not in capsys.readouterr().err


@pytest.mark.parametrize(("noise", "rounds", "islands", "rank"), [(0.5, 1, 1, 8), (4, 6, 4, 8), (1, 3, 2, 32)])
def test_a_session_leaves_the_stated_noise_in_b(base, repeatable, noise, rounds, islands, rank):
    recipe, net = started(base, rank=rank)
    before, task = flat(matrices_b(net)), task_with(rounds, islands)
    for task.round in range(1, rounds + 1):
        descend(recipe, net, [], task, noise_multiplier=noise)
    averaged = float((flat(matrices_b(net)) - before).std()) / math.sqrt(islands)
    assert averaged == pytest.approx(0.04 * base_scale(net) * math.sqrt(8 / rank), rel=0.05)


def test_smaller_weights_get_smaller_steps(base):
    net = started(base)[1]
    # The test's base has weights of 0.2, and is narrow.
    assert base_scale(net) == 1
    for name, weight in net.named_parameters():
        if "base_layer" in name:
            weight.data *= REFERENCE_RMS / 0.2 / 4
    assert base_scale(net) == pytest.approx(0.5, rel=0.02)


@pytest.mark.parametrize("noise", [0.2, 0.001])
def test_only_b_learns_new_tokens_however_small_the_noise(base, repeatable, noise):
    (recipe, net), talks = started(base), conversations(NOTES)
    before, loss, task = tensors_of(net), mean_loss(recipe, net, talks), task_with(4)
    for task.round in range(1, 5):
        start = flat(matrices_b(net))
        descend(recipe, net, NOTES * 3, task, noise_multiplier=noise, sampling_rate=1, steps=1)
        if noise < 0.01:
            assert (flat(matrices_b(net)) - start).norm() < 1.01 * MAX_SIGNAL_STEP
    assert changed(before, tensors_of(net)) == {"B"} and mean_loss(recipe, net, talks) < 0.75 * loss
    assert all(one.requires_grad for name, one in net.named_parameters() if "lora_" in name)


def test_the_draft_recommends_what_suits_the_answers(server, base, capsys):
    def said(name, rows, *words):
        file = str(write(f"{name}.jsonl", rows))
        words = [word.replace("FILE", file) for word in words]
        command = ["workload", "create", f"advice {name}", "--recipe=chat", f"--base={base}", f"--dsn={server.dsn}"]
        assert fed([*command, *words, "--yes"]) == 0
        return " ".join(capsys.readouterr().out.split())

    texts = [(f"Parcel {number}", f"it left {number}") for number in range(6)]
    draft, public = ["--like=FILE", "--target=answer"], ["--public-examples=FILE", "--epsilon=8"]
    option = """--option 'privacy={"trains": "adapter"}'"""
    assert f"add: --public-examples FILE {option}" in said("drafted", texts, *draft, "--epsilon=8")
    assert said("both", texts, *draft, *public).count(f"add: {option}") == 1
    assert f"add: {option}" in said("undeclared", texts, *public)
    assert "trains" not in server.version("advice undeclared").training["privacy"]
    chosen = f"--option=privacy={json.dumps(ADAPTER)}"
    assert "trains" not in said("unprotected", texts, *draft) + said("chosen", texts, *draft, *public, chosen)
    assert "trains" not in said("labels", FAQ * 3, *draft, *public)
    assert "These answers are labels" in said("slow labels", FAQ * 3, *draft, *public, chosen)


def test_the_guides_command_creates_such_a_workload(server, base, monkeypatch):
    page = (Path(os.environ["FEDERATED_TREE"]) / "docs/examples/private-chat.md").read_text()
    (command,) = re.findall(r"test_private_adapter.py -->\n```sh\nfed (.*?)```", page, re.DOTALL)
    Path("examples.csv").write_text("dialogue,note\n" + "".join(f"Where is my {n},it left {n}\n" for n in range(10)))
    monkeypatch.setenv("FEDERATED_BASE", base)
    words = shlex.split(command.replace("\\\n", ""))
    assert fed([*words, f"--dsn={server.dsn}", "--yes"]) == 0
    share = {"epsilon_budget": 8}
    plan = server._coordinator.call(
        "plan_session", base_workload_id=server._coordinator.workload_id("notes"), total_rounds=10, config=share
    )
    assert plan["config"]["dp_record"]["trains"] == "adapter" and "only a small gain" in json.dumps(plan["notices"])


def test_requests_that_cannot_be_met_are_refused(server, base):
    given = {"base": base, "epsilon": 8, "public_examples": write("faq.jsonl", FAQ)}
    for recipe, changes, message in (
        ("chat", {"privacy": {"trains": "all"}}, 'is "all", but must be "adapter"'),
        ("chat", {"public_examples": None}, "add --public-examples FILE"),
        ("chat", {"epsilon": None}, "epsilon must be a number"),
        ("text", {}, 'works only with the recipe "chat"'),
    ):
        with pytest.raises(FederatedError, match=message):
            server.create("refused", recipe, **{**given, "privacy": ADAPTER, **changes})
    assert not server._coordinator.rows("workloads", name="refused")


def test_a_misspelt_key_is_refused_before_the_draft(capsys):
    words = ["workload", "create", "typo", "--recipe=chat", "--like=missing.csv", "--target=note", "--epsilon=8"]
    assert fed([*words, '--option=privacy={"train": "adapter"}']) == 1
    said = capsys.readouterr().err
    assert 'unknown key "train"' in said and "clip_norm, trains" in said


def test_a_site_that_does_not_know_the_key_cannot_train(server, base, tmp_path):
    examples = write("faq.jsonl", FAQ)
    training = server.create("new", "chat", base=base, epsilon=8, privacy=ADAPTER, public_examples=examples).training
    # Older packages pass all terms to fed.
    terms = json.dumps({**training["privacy"], "ledger": str(tmp_path / "ledger")})
    done = subprocess.run([program.path(), "island", "budget", terms], capture_output=True, text=True)
    assert done.returncode and "trains" in done.stderr


def test_persons_train_under_secure_aggregation_and_survive_a_kill(sites, base, tmp_path):  # noqa: F811
    owner, name = sites.owner, "private-notes"
    sites.workload = name
    given = {"epsilon": 100, "privacy": ADAPTER, "public_examples": write("faq.jsonl", FAQ * 3)}
    first = owner.creator.create(name, "chat", base=base, group="patient", **given)
    rows = [(f"{n} {asked}", note, f"p{n}", f"ward{n % 3}") for n in range(90) for asked, note in NOTES]
    owner.file = write("notes.jsonl", rows, ("question", "answer", "patient", "ward"))
    sites.join(name, "--by=ward", max_islands=3)
    assert "train half of the adapter with noise" in " ".join(owner.fed("join", "--resume", name, "--dry-run").split())

    masked = sites.train(3, secure_aggregation=True, epsilon_budget=60)
    assert masked.document["privacy"]["unit"] == "person" and journalled(name, masked).keys() == {"weights", "steps"}
    assert changed(weights_in(first), weights_in(masked.last())) == {"B"}

    run = owner.creator.start(
        name, 6, epsilon_budget=40, make_current="always", min_participants=3, heartbeat_timeout=600
    )
    sites.until(lambda: session_column(run, "current_round") > 1)
    (killed := sites.processes.pop()).send_signal(signal.SIGKILL)
    killed.wait()
    sites.launch(name, "join", "--resume", name)
    sites.until(lambda: has_ended(run))
    version = run.last()
    assert run.status == "completed" and changed(weights_in(first), weights_in(version)) == {"B"}

    recipe, talks = recipe_of(first.training), conversations(row[:2] for row in rows[:10])
    trained = version.load(recipe.build()).eval()
    assert mean_loss(recipe, trained, talks) < mean_loss(recipe, first.load(recipe.build()), talks)
    load = transformers.AutoModelForCausalLM.from_pretrained
    ids = torch.tensor([recipe.sequences(talks[0])[0].ids])
    for net in (
        peft.PeftModel.from_pretrained(load(base), version.save("peft", "peft")),
        load(version.save("m", "merged")),
    ):
        torch.testing.assert_close(net(ids).logits, trained(ids).logits, atol=2e-3, rtol=0)
    assert (version.save("ollama", "ollama") / "Modelfile").exists()
