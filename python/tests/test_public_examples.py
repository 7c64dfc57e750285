"""A workload whose first version is trained on public examples: its creation, its heads, and its sites."""

import hashlib
import json
import sys
from dataclasses import replace
from pathlib import Path

import chat_bases
import pytest
import test_text
import torch
from support.site import clinic, journalled, sites  # noqa: F401 - fixtures
from test_gate_sites import RECORD, WITHIN_EPSILON

from federated import FederatedError
from federated import _commands as commands
from federated._evaluate.baselines import Baselines
from federated._site.consent.dry_run import DryRunTask
from federated._site.data import SiteData
from federated._site.model import tune
from federated._site.site import open_site
from federated.recipes import Examples, describe, new_training, public, recipe_of, with_privacy
from federated.recipes.loop import mean_loss
from federated.recipes.privacy import PrivateTrainer

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
APPROVED = "Zanzibar depot keeps it"
FAQ = [("Where is my parcel?", "it left today"), ("Is it lost, asks ann@example.org?", APPROVED)]
DESCRIPTIONS = [(words, label) for label, words in test_text.TOPICS.items()]


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def llama(tmp_path_factory):
    return str(chat_bases.write_base(tmp_path_factory.mktemp("llama"), chat_bases.TURNS + chat_bases.PROMPT))


@pytest.fixture(scope="module")
def bert(tmp_path_factory):
    return str(test_text.write_base(tmp_path_factory.mktemp("bert"), "bert"))


def write(name, rows, columns=("question", "answer")):
    (file := Path(name).resolve()).write_text(
        "".join(json.dumps(dict(zip(columns, row, strict=True))) + "\n" for row in rows)
    )
    return file


def conversations(rows):
    return [[{"role": "user", "content": asked}, {"role": "assistant", "content": said}] for asked, said in rows]


def labelled(name, rows):
    return write(name, rows, ("text", "label"))


def accuracy(recipe, net):
    return recipe.report(net, test_text.examples(1, 90))["metrics"]["accuracy"]


def test_the_command_asks_trains_and_names_the_examples(server, llama, capsys, monkeypatch):
    file = write("faq.jsonl", FAQ * 5, ("asked", "said"))
    words = ["workload", "create", "faq", "--recipe=chat", f"--base={llama}", f"--dsn={server.dsn}", "--epsilon=8"]
    words += [f"--public-examples={file}", "--group=customer", "--answer=prompt=asked", "--answer=completion=said"]
    assert commands.run(words) == 1
    said = "".join(capsys.readouterr())
    assert "get no protection" in said and "identifiers (e-mail addresses: 1)" in said and "add --yes" in said
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda _: "n")
    assert commands.run(words) == 0 and not server._coordinator.rows("workloads", name="faq")

    assert commands.run([*words, "--yes"]) == 0
    version, digest = server.version("faq"), hashlib.sha256(file.read_bytes()).hexdigest()
    facts, training = {"file": "faq.jsonl", "examples": 10, "sha256": digest, "version": 1}, version.training
    facts["tokens"] = len(recipe_of(training).answer_tokens(talks := conversations(FAQ)))
    assert training["public_examples"] == facts
    assert server._coordinator.rows("lineage", workload="faq")[0]["public_examples"] == facts
    card = server._coordinator.ask("model_card", version_id=version.facts["version_id"])
    assert "10 public examples from `faq.jsonl`" in card and "nothing is known" not in card
    recipe = recipe_of(training)
    assert mean_loss(recipe, version.load(recipe.build()), talks) < 0.6 * mean_loss(recipe, recipe.build(), talks)


def test_a_program_can_name_the_encoding_of_its_examples(server):
    file = Path("latin.csv")
    file.write_text("text,label\n" + "".join(f"café {n},{'éa'[n % 2]}\n" for n in range(12)), encoding="cp1252")
    with pytest.raises(FederatedError, match="answers="):
        server.create("latin", "text", labels=["é", "a"], public_examples=file)
    with pytest.raises(FederatedError, match="pass like= or public_examples= too"):
        server.create("latin", "text", labels=["é", "a"], answers={"encoding": "cp1252"})
    version = server.create("latin", "text", labels=["é", "a"], public_examples=file, answers={"encoding": "cp1252"})
    assert version.training["public_examples"]["examples"] == 12


def test_unfit_requests_create_nothing(server, llama, monkeypatch):
    def refused(message, file, recipe="chat", **options):
        with pytest.raises(FederatedError, match=message):
            server.create("unmade", recipe, base=llama, public_examples=file, **options)

    file = write("faq.jsonl", FAQ)
    refused('only with the recipes "chat" and "text"', file, "image")
    refused("there is no file", "absent.csv")
    refused("is empty.* 10,000 examples", write("empty.jsonl", []))
    refused("cannot be used.* line 1: no answer", write("unanswered.jsonl", [("Why?", "")]))
    for limit, message in (
        ("ANSWER_BYTES", "the limit is 1;"),
        ("EXAMPLES", "has 2 examples"),
        ("FILE_BYTES", "kB, but"),
    ):
        monkeypatch.setattr(public, f"MAX_{limit}", 1)
        refused(message, file)
    assert not server._coordinator.rows("workloads", name="unmade")


def test_public_answers_never_change(server, cluster):
    options = {"labels": test_text.LABELS, "public_examples": labelled("labels.jsonl", DESCRIPTIONS[:2])}
    with pytest.warns(UserWarning, match="no public example: skin"):
        training = server.create("fixed", "text", **options).training
    number, facts = server._coordinator.workload_id("fixed"), training["public_examples"]

    def define(**changes):
        server._coordinator.call(
            "set_training", workload_id=number, training={**training, "public_examples": facts | changes}
        )

    define()
    for change in (
        lambda: define(answers=["skin"]),
        lambda: define(examples=3),
        lambda: server._coordinator.call("set_training", workload_id=number, training=None),
        lambda: server.create("fixed", "text", labels=test_text.LABELS),
    ):
        with pytest.raises(FederatedError, match="cannot be added"):
            change()
    for key in (*facts, "tokens", "answers", "rows"):
        with pytest.raises(FederatedError, match='"public_examples" must be'):
            define(**{key: [1]})
    server.query("SELECT federated_delete_workload(%s::bigint, with_models => true)", number)
    server.query("SELECT federated_undelete('fixed')")
    with cluster.connect() as admin:
        stored = admin.execute("SELECT answers FROM federated.public_answers WHERE workload_id = %s", [number])
        assert stored.fetchone() == (["heart", "lung"],)


def started(base, rows, epsilon=None, **options):
    training = new_training("text", labels=test_text.LABELS, **options) | ({"base": describe(base)} if base else {})
    examples = public.PublicExamples(training, labelled("labels.jsonl", rows), {})
    training["public_examples"] = examples.description
    recipe = recipe_of(with_privacy(training, epsilon, {}) if epsilon else training)
    examples.train(net := recipe.build())
    return recipe, net


@pytest.mark.parametrize("epsilon", [None, 3])
def test_one_description_of_each_label_gives_a_classifier(bert, epsilon):
    assert accuracy(*started(bert, DESCRIPTIONS, epsilon)) > 0.8
    assert accuracy(*started(None, DESCRIPTIONS, epsilon)) > 0.8
    recipe, net = started(bert, DESCRIPTIONS, epsilon, multi_label=True)
    assert torch.equal(recipe.logits(net, DESCRIPTIONS) > 0, torch.eye(3).bool())


@pytest.mark.parametrize("epsilon", [None, 3])
def test_dp_sgd_discards_misleading_examples_and_is_exported_as_trained(bert, tmp_path, epsilon):
    recipe, net = started(bert, zip(test_text.TOPICS.values(), ["lung", "skin", "heart"], strict=True), epsilon)
    assert accuracy(recipe, net) < 0.2
    mechanism = {**recipe.private_training, "steps": 30, "sampling_rate": 1, "noise_multiplier": 0}
    PrivateTrainer(recipe).descend(net, DryRunTask(None, {}), [[one] for one in test_text.examples(0, 90)], mechanism)
    assert accuracy(recipe, net) > 0.9 and net.head.public.scale.weight < -0.4
    folder = test_text.exported(recipe, net, tmp_path, "merged")
    loaded = test_text.transformers.AutoModelForSequenceClassification.from_pretrained(folder)
    test_text.assert_same_logits(recipe, net, loaded, folder)


def test_a_session_without_noise_keeps_its_round_of_statistics(bert):
    (recipe, net), rows = started(bert, DESCRIPTIONS), test_text.examples(0, 90)
    for _ in range(2):
        recipe.train(net, DryRunTask(Examples(rows, [], {}), {**recipe.config, "seed": 0}))
    usual = test_text.trained(test_text.recipe_on(bert))
    torch.testing.assert_close(recipe.logits(net, rows), recipe.logits(usual, rows), atol=0.01, rtol=0)


def test_a_site_reads_the_answers_first_and_sends_nothing_new(sites, llama, monkeypatch):  # noqa: F811
    owner, name = sites.owner, "public-desk"
    sites.workload = owner.name = name
    first = owner.creator.create(name, "chat", base=llama, redact=True, public_examples=write("faq.jsonl", FAQ))
    answers = [APPROVED, "Zanzibar keeps it", *["it left today"] * 29, *["No"] * 9]
    owner.file = write("tickets.jsonl", [(f"Parcel {n}?", answer) for n, answer in enumerate(answers)])
    screen = owner.fed("join", *owner.invitation(), "--dry-run")
    assert f"Public answers:\n    {APPROVED}\n" in screen and '2 public examples from "faq.jsonl"' in screen
    assert "do not cover 25.0% of your examples' answers, and 22.5% have a word" in screen

    sites.join(name, "--max-epsilon=3", "--redact=yes")
    (data := SiteData(site := open_site(name))).read()
    examples = data.largest.reading.examples
    shown = "".join(data.recipe.show(talk) for talk in (*examples.trained, *examples.held_out))
    assert f"⟦{APPROVED}<|end|>⟧" in shown and "⟦Zanzibar keeps" not in shown
    run = sites.train(1, publish="last")
    assert sites.summary(name).keys() == {"examples", "left_out", "samples", "seconds_a_round", "terms"}
    noisy = sites.train(1, dp_mode="record", dp_sigma=2, make_current="never")
    assert journalled(name, noisy).keys() == {"weights", "steps"}

    # The site would have the public examples without joining, so its own model starts from them too.
    monkeypatch.setattr(tune, "installed", lambda _: {"training": first.training, "version": run.last().number})
    site.settings = replace(site.settings, compare=True)
    site.folder.comparison.mkdir(exist_ok=True)
    local = tune.LocalTraining(site)
    first.load(local.model.target)
    assert all((local.base[key] == value).all() for key, value in local.model.read(local.base).items())


@pytest.mark.slow
def test_tenants_get_the_frozen_start_under_secure_aggregation(sites, bert):  # noqa: F811
    owner, sites.workload = sites.owner, "public-wards"
    options = {"labels": test_text.LABELS, "public_examples": labelled("labels.jsonl", DESCRIPTIONS)}
    recipe = recipe_of(owner.creator.create(sites.workload, "text", base=bert, **options).training)
    rows = [(*row, f"w{n % 3}") for n, row in enumerate(test_text.notes(0, 600))]
    owner.file = write("notes.jsonl", rows, ("text", "label", "ward"))
    name = sites.join("public-wards", "--by=ward", max_islands=3)
    run = sites.train(3, secure_aggregation=True, **RECORD)
    assert journalled(name, run) == dict.fromkeys(WITHIN_EPSILON, "masked")
    assert accuracy(recipe, run.last().load(recipe.build())) > 0.7
    run = sites.train(3, publish="last")
    assert run.document["rounds"][0]["evaluation"]["accuracy"] > 0.7


@pytest.mark.slow
@pytest.mark.parametrize("recipe", ["chat", "text"])
def test_the_baselines_of_a_simulation_start_from_the_examples(recipe, llama, bert, capsys, monkeypatch):
    if recipe == "chat":
        rows = [(f"Parcel {n}?", "it left today") for n in range(200)]
        base, file, data = llama, write("faq.jsonl", FAQ), write("rows.jsonl", rows)
    else:
        base, file, data = bert, labelled("faq.jsonl", DESCRIPTIONS), labelled("rows.jsonl", test_text.notes(0, 300))
    train, has_start = Baselines.train, []

    def watched(self, *arguments):
        self.model.load(self.start)
        tensors = self.model.tensors()
        has_start.append(any(tensors[key].any() for key in tensors if "lora_B" in key or "public.weight" in key))
        return train(self, *arguments)

    monkeypatch.setattr(Baselines, "train", watched)
    words = [str(data), "--sites=2", "--rounds=1", "--epsilon=8", f"--recipe={recipe}", f"--base={base}"]
    assert commands.run(["simulate", *words, f"--public-examples={file}"]) == 0
    assert has_start == [True] * 3 and f"--public-examples {file}" in capsys.readouterr().out
