"""The recipe `text` on tiny random encoders of the architectures that people use."""

import csv
import json
import random
from types import SimpleNamespace

import old_revisions
import pytest
import tokenizers
import torch
import transformers
from peft import AutoPeftModelForSequenceClassification
from sites import settings_with

import federated
from federated import FederatedError
from federated._bases import base_of, describe
from federated._commands import run
from federated._island.models import adapt
from federated._read import read
from federated._site.consent.dry_run import DryRunTask, dry_run
from federated._site.model.install import ModelFile, install
from federated._site.model.report import held_out
from federated._use.exports.formats import FORMS
from federated.recipes import Examples, new_training, recipe_of
from federated.recipes.classifier import Head

TOPICS = {"heart": "pulse valve chest", "lung": "cough breath wheeze", "skin": "rash itch mole"}
FILLER = ["the", "a", "patient", "has", "today", "again"]
LABELS = list(TOPICS)
SHAPE = {"hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
# The class that saves each base, what its config has besides, and whether the mean over its tokens is exported.
BASES = {
    "bert": ("BertModel", {}, True),
    "bert-without-pooler": ("BertForMaskedLM", {}, True),
    "bert-classifier": ("BertForSequenceClassification", {"num_labels": 5}, True),
    "deberta": ("DebertaV2Model", {"relative_attention": True, "pos_att_type": ["p2c", "c2p"]}, True),
    "distilbert": ("DistilBertModel", {"hidden_dim": 32}, True),
    "electra": ("ElectraModel", {"embedding_size": 16}, True),
    "modernbert": ("ModernBertModel", dict.fromkeys(("bos_token_id", "cls_token_id", "sep_token_id"), 1), True),
    "roberta": ("RobertaForMaskedLM", {"max_position_embeddings": 34}, True),
    "mpnet": ("MPNetModel", {}, False),
    "gpt2": ("GPT2LMHeadModel", {"bos_token_id": 1}, False),
}


def notes(seed, count, labels=LABELS):
    draw = random.Random(seed)
    chosen = [draw.choice(labels) for _ in range(count)]
    return [
        (" ".join(draw.choices(FILLER, k=draw.randrange(1, 5)) + draw.choices(TOPICS[label].split(), k=3)), label)
        for label in chosen
    ]


def examples(seed, count, labels=LABELS):
    return [(text, LABELS.index(label)) for text, label in notes(seed, count, labels)]


def write_base(folder, name):
    words = ["[PAD]", "[SEP]", "[UNK]", "[CLS]", *FILLER, *" ".join(TOPICS.values()).split()]
    backend = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: n for n, word in enumerate(words)}, "[UNK]"))
    backend.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    if name != "gpt2":
        special = [("[CLS]", 3), ("[SEP]", 1)]
        backend.post_processor = tokenizers.processors.TemplateProcessing("[CLS] $A [SEP]", special_tokens=special)
    padding = {} if name == "gpt2" else {"pad_token": "[PAD]"}
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=backend, eos_token="[SEP]", **padding)
    tokenizer.save_pretrained(folder)
    kind, more, _ = BASES[name]
    torch.manual_seed(0)
    kind, ids = getattr(transformers, kind), {"eos_token_id": 1, "pad_token_id": tokenizer.pad_token_id}
    kind(kind.config_class(vocab_size=len(words), **SHAPE, **ids, **more)).save_pretrained(folder)
    return folder


@pytest.fixture(scope="module")
def bert(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("bert"), "bert")


def recipe_on(base, **options):
    return recipe_of({**new_training("text", labels=LABELS, **options), "base": describe(str(base))})


def trained(recipe, rounds=2, **config):
    """At one site."""
    torch.manual_seed(0)
    net = recipe.build().train()
    for _ in range(rounds):
        recipe.train(net, DryRunTask(Examples(examples(0, 90), [], {}), {**recipe.config, "seed": 0, **config}))
    return net.eval()


def exported(recipe, net, folder, form):
    (folder / "source").mkdir(exist_ok=True)
    adapt(net).save(folder / "source/model.safetensors")
    FORMS[form](folder / "source", folder / form, base_of(None, recipe.training, folder / "none"))
    return folder / form


def assert_same_logits(recipe, net, loaded, folder):
    texts = [text for text, _ in notes(1, 20)]
    tokens = transformers.AutoTokenizer.from_pretrained(folder)(texts, padding=True, return_tensors="pt")
    with torch.no_grad():
        torch.testing.assert_close(loaded(**tokens).logits, net(**recipe.encode(texts)), atol=0.01, rtol=0)


@pytest.mark.parametrize("name", BASES)
def test_every_architecture_learns_and_is_exported_as_trained(name, tmp_path):
    base = write_base(tmp_path / "base", name)
    recipe = recipe_on(base, rank=2)
    texts = [text for text, _ in notes(1, 20)]
    tokens = recipe.encode(texts)
    with torch.no_grad():
        embeddings = recipe.build().eval().embed(**tokens)
        states = transformers.AutoModel.from_pretrained(base)(**tokens).last_hidden_state
    assert embeddings.norm(dim=1).max() <= 1.01
    if BASES[name][2]:
        mean = torch.nn.functional.layer_norm((states * tokens["attention_mask"][..., None]).sum(1), [32])
        assert torch.cosine_similarity(embeddings, mean).min() > 0.99
    net = trained(recipe, learning_rate=0.003)
    assert any(tensor.any() for key, tensor in net.state_dict().items() if key.endswith("lora_B.weight"))
    assert recipe.report(net, examples(1, 60))["metrics"]["accuracy"] > 0.9
    folder = exported(recipe, net, tmp_path, "merged")
    loaded, report = transformers.AutoModelForSequenceClassification.from_pretrained(folder, output_loading_info=True)
    assert not report["missing_keys"] and list(loaded.config.id2label.values()) == LABELS
    assert_same_logits(recipe, net, loaded, folder)


@pytest.mark.parametrize(("name", "options"), [("bert", {}), ("bert", {"rank": 2}), ("distilbert", {"pooling": "cls"})])
def test_an_adapter_loads_on_the_unchanged_base(name, options, tmp_path):
    recipe = recipe_on(write_base(tmp_path / "base", name), **options)
    net = trained(recipe, learning_rate=0.003)
    folder = exported(recipe, net, tmp_path, "peft")
    loaded = AutoPeftModelForSequenceClassification.from_pretrained(folder, num_labels=3)
    assert_same_logits(recipe, net, loaded.eval(), folder)


def test_an_adapter_that_would_pool_differently_is_refused(tmp_path):
    recipe = recipe_on(write_base(tmp_path / "base", "roberta"))
    with pytest.raises(FederatedError, match='export it in the format "merged"'):
        exported(recipe, recipe.build(), tmp_path, "peft")


def test_the_pooling_of_sentence_transformers_is_stored(server, tmp_path):
    base = write_base(tmp_path / "base", "bert")
    (base / "1_Pooling").mkdir()
    (base / "1_Pooling/config.json").write_text('{"pooling_mode_cls_token": true, "pooling_mode_mean_tokens": false}')
    training = server.create("pooled-by-cls", "text", base=str(base), labels=LABELS, max_length=9).training
    assert training["options"] == {"labels": LABELS, "max_length": 9, "pooling": "cls"}
    assert str(tmp_path) not in json.dumps(training)


def test_the_frozen_encoder_reads_each_text_once(bert):
    recipe, seen = recipe_on(bert), []
    net = recipe.build()
    net.encoder.register_forward_hook(lambda _, __, output: seen.append(len(output.logits)))
    data = Examples(examples(0, 90), examples(1, 9), {})
    for _ in range(3):
        recipe.train(net, DryRunTask(data, dict(recipe.config)))
        recipe.evaluate(net, SimpleNamespace(data=data))
    assert sum(seen) == len({text for text, _ in [*data.trained, *data.held_out]})
    assert all(name.startswith("head.") for name in net.state_dict())


def test_a_base_that_lacks_weights_of_the_encoder_is_refused(tmp_path):
    config = write_base(tmp_path, "bert") / "config.json"
    config.write_text(json.dumps({**json.loads(config.read_text()), "num_hidden_layers": 2}))
    with pytest.raises(FederatedError, match=r"lacks 16 of the weights .* such as bert.encoder.layer.1"):
        recipe_on(tmp_path).build()


def test_an_encoder_in_4_bits_keeps_its_added_layers_exact(tmp_path, monkeypatch):
    pytest.importorskip("bitsandbytes")
    monkeypatch.setitem(SHAPE, "hidden_size", 64)
    monkeypatch.setitem(SHAPE, "intermediate_size", 64)
    recipe = recipe_on(write_base(tmp_path / "base", "bert"), load_in_4bit=True, rank=2)
    net = trained(recipe)
    quantized = [
        name for name, part in net.named_modules() if name.endswith("base_layer") and "4bit" in str(type(part))
    ]
    assert len(quantized) == len(net.base_layers) == 6
    folder = exported(recipe, net, tmp_path, "merged")
    assert transformers.pipeline("text-classification", folder)("itch mole rash")[0]["label"] == "skin"


def test_a_text_is_cut_to_the_positions_of_the_base(tmp_path):
    recipe = recipe_on(write_base(tmp_path, "roberta"))
    assert recipe.embed(recipe.build(), [("rash " * 99, 0)]).shape == (1, 32)


def test_nearly_parallel_embeddings_are_told_apart():
    torch.manual_seed(0)
    labels = torch.arange(600) % 3
    embeddings = torch.nn.functional.normalize(1 + 0.05 * torch.eye(16)[labels] + 0.01 * torch.randn(600, 16))
    for has_bias in (True, False):
        head = Head(4, 16, has_bias)
        head.statistics.measure(embeddings[:300], labels[:300], 1)
        assert (head(embeddings[300:]).argmax(1) == labels[300:]).float().mean() > 0.98
    # One example of each class has no variance.
    head = Head(3, 16)
    head.statistics.measure(embeddings[:3], labels[:3], 1)
    assert head(embeddings[:3]).argmax(1).tolist() == [0, 1, 2]


def test_the_start_is_derived_again_only_from_other_statistics():
    torch.manual_seed(0)
    head, other, embeddings = Head(3, 16), Head(3, 16), torch.randn(60, 16)
    head.statistics.measure(embeddings, torch.arange(60) % 3, 1)
    other.statistics.measure(embeddings, torch.arange(60) // 20, 1)
    start = head.start
    head.load_state_dict({name: tensor.clone() for name, tensor in head.state_dict().items()})
    assert head.start is start
    head.load_state_dict(other.state_dict())
    assert torch.equal(head(embeddings), other(embeddings))
    assert head.double().start.weight.dtype == torch.double


@pytest.fixture(scope="module")
def federation(bert):
    """Three sites, none of which has all labels. Gives a function that runs a session from a version."""
    recipe = recipe_on(bert)
    shares = {"north": (40, LABELS[:2]), "south": (70, LABELS[1:]), "west": (25, LABELS[:1])}
    sites = {name: Examples(examples(count, count, labels), [], {}) for name, (count, labels) in shares.items()}

    def train(net=None, rounds=2, sites=sites, **config):
        config = {**recipe.config, "seed": 1, "show": False, **config}
        session = federated.simulate("notes", net or recipe.build(), recipe.train, sites=sites, rounds=rounds, **config)
        assert session.status == "completed"
        return session.last().load(recipe.build()).eval()

    def accuracy(net):
        return recipe.report(net, examples(9, 90))["metrics"]["accuracy"]

    pooled = [example for site in sites.values() for example in site.trained]
    return SimpleNamespace(recipe=recipe, train=train, accuracy=accuracy, pooled=pooled)


@pytest.mark.parametrize("config", [{}, {"secure_aggregation": True}])
def test_the_first_round_sums_the_pooled_statistics(federation, config):
    recipe, net = federation.recipe, federation.train(**config)
    own = Head(3, 32).statistics
    own.measure(recipe.embed(net, federation.pooled), recipe.truth(federation.pooled), 1)
    summed = net.head.statistics
    for name in ("shares", "sums", "products"):
        torch.testing.assert_close(
            getattr(summed, name) / summed.shares.sum(), getattr(own, name), atol=1e-4 if config else 1e-6, rtol=0
        )
    assert net.head.weight.any() and federation.accuracy(net) > 0.95


DISTORTING = [{"dp_sigma": 0.001}, {"algorithm": "fed_avgm"}, {"aggregation": "median"}]


@pytest.mark.parametrize("config", DISTORTING)
def test_a_session_that_would_distort_the_sums_skips_them(federation, config):
    sites = {f"site{seed}": Examples(examples(seed, 60), [], {}) for seed in range(3)}
    net = federation.train(rounds=3, sites=sites, learning_rate=0.01, local_epochs=20, **config)
    assert net.head.start is None and federation.accuracy(net) > 0.8


def test_a_later_session_with_noise_keeps_the_statistics(federation):
    first = federation.train(rounds=1)
    before = first.head.start.whitening.clone()
    net = federation.train(first, dp_sigma=0.01)
    torch.testing.assert_close(net.head.start.whitening, before, atol=0.01, rtol=0)
    assert federation.accuracy(net) > 0.95


def test_fed_ask_reads_the_texts_as_they_were_trained(server, cluster, bert, tmp_path, capsys):
    labels = ["=heart", "lung", "skin"]
    server.create("wards", "text", base=str(bert), labels=labels, max_length=6)
    recipe = recipe_of(server.version("wards").training)
    server.publish("wards", trained(recipe))
    file, dsn = tmp_path / "new.csv", ["--dsn", cluster.dsn("alice")]
    file.write_text(f"id,Description\nT-1,cough wheeze breath cough {'rash ' * 50}\nT-2,\n-3,pulse valve chest\n")
    assert run(["ask", "wards", "--file", str(file), "--out", str(file), *dsn]) == 1
    assert run(["ask", "wards", "--file", str(file), *dsn]) == 0
    assert 'the column "Description"' in capsys.readouterr().out
    header, *rows = csv.reader((tmp_path / "new-answers.csv").read_text("utf-8-sig").splitlines())
    assert header[2:] == [*(f"p({label}) (version 2)" for label in labels), "version 2"]
    assert [(row[0], row[-1]) for row in rows] == [("T-1", "lung"), ("T-2", "no text"), ("-3", "'=heart")]
    assert sum(map(float, rows[0][2:5])) == pytest.approx(1, abs=1e-3)
    file.write_text("Subject,Description\nmy chest,pulse valve\n")
    assert run(["ask", "wards", "--file", str(file), *dsn]) == run(["ask", "wards", "rash", "--compare", *dsn]) == 1
    said = capsys.readouterr().err
    assert "Which column has the texts?" in said and "the base model is not a classifier" in said
    with pytest.raises(FederatedError, match="Ollama cannot run a classifier"):
        server.version("wards").save(tmp_path / "wards", "ollama")
    folder = server.version("wards").save(tmp_path / "wards", "merged")
    (row,) = federated.load(folder).predict(["pulse valve chest"])
    assert row["label"] == "=heart" and row["p(=heart)"] == pytest.approx(float(rows[2][2]), abs=1e-3)
    assert transformers.pipeline("text-classification", folder)("itch mole rash")[0]["label"] == "skin"


def test_the_dry_run_says_what_the_first_round_reveals(bert, tmp_path):
    rows = [*notes(0, 40, LABELS[:2]), ("rash", "skin"), ("NULL", "skin")]
    (tmp_path / "notes.csv").write_text("text,label\n" + "".join(f"{text},{label}\n" for text, label in rows))
    recipe = recipe_on(bert)
    data = recipe.examples(read(tmp_path / "notes.csv", recipe.columns))
    assert data.left_out == {43: "no text"}
    assert "fewer than 5 persons: skin." in "".join(recipe.disclosures(data))
    first, *others = recipe.notes_on_statistics(data)
    assert "mean embedding" in first and others == list(recipe.disclosures(data))
    assert {"accuracy", "auc", "recall", "precision"} <= set(dry_run(recipe, data).metrics)


@pytest.mark.parametrize("multi_label", [False, True])
def test_the_first_round_reveals_nothing_of_a_label_of_few_persons(bert, multi_label):
    recipe = recipe_on(bert, multi_label=multi_label)

    def statistics(rare_text, persons):
        rows = [*notes(0, 40, LABELS[:2]), *[(f"{rare_text} {'a ' * n}", "skin") for n in range(8)]]
        labels = [tuple(int(name == one) for one in LABELS) if multi_label else LABELS.index(name) for _, name in rows]
        groups = [*range(100, 140), *(n % persons for n in range(8))]
        data = Examples([(text, label) for (text, _), label in zip(rows, labels, strict=True)], [], {}, groups=groups)
        recipe.train(net := recipe.build(), DryRunTask(data, {**recipe.config, "seed": 1}))
        return net.head.statistics

    few, enough = statistics("rash", 4), statistics("rash", 5)
    if multi_label:
        assert not few.label_sums[:, 2].any() and few.label_sums[:, :2].all() and enough.label_sums[:, 2].all()
        return
    assert not few.sums[2].any() and enough.sums[2].any()
    for name, value in statistics("mole itch", 4).named_buffers():
        torch.testing.assert_close(value, getattr(few, name), atol=0.01, rtol=1e-4)
    # The coordinator weights the site by all its examples.
    torch.testing.assert_close(few.shares[:2], enough.shares[:2])


def test_revision_1_draws_a_missing_pooler_the_same_way_each_time(tmp_path):
    base = describe(str(write_base(tmp_path, "bert-without-pooler")))
    training = {"recipe": "text", "options": {"labels": LABELS}, "base": base}
    first, second = (old_revisions.network(training).bert.pooler.dense.base_layer.weight for _ in range(2))
    assert torch.equal(first, second)


def test_a_site_evaluates_the_model_that_it_keeps(bert, tmp_path):
    (tmp_path / "notes.csv").write_text("body,label\n" + "".join(f"{text},{label}\n" for text, label in notes(3, 200)))
    recipe = recipe_on(bert)
    adapt(trained(recipe)).save(tmp_path / "result")
    file = ModelFile(tmp_path / "result", "notes", 2, None)
    settings = settings_with(file=str(tmp_path / "notes.csv"), answers={"text": "body"}, split_salt="north")
    report = install(tmp_path / "models", file, None, recipe.training, settings)["held_out"]
    assert report["metrics"]["accuracy"] > 0.9 and sum(map(sum, report["confusion"])) == report["examples"] > 9


def test_status_lists_the_commonest_errors_of_many_labels():
    confusion = [[5 * (row == column) + 2 * ((row, column) == (3, 7)) for column in range(9)] for row in range(9)]
    report = {"examples": 47, "metrics": {}, "classes": list("abcdefghi"), "confusion": confusion, "positive": None}
    assert list(held_out(2, report))[1:] == [
        "A class has fewer than ten of these rows, so AUC, recall and precision are unreliable.",
        '    "d" was predicted as "h": 2 of 7',
    ]
