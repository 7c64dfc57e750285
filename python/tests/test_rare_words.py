"""Tests the redaction of the recipe `text`: a word of fewer than five persons has no effect on an update."""

import json
import re
from dataclasses import replace
from types import SimpleNamespace

import pytest
import torch
from sites import settings_with
from support.site import clinic  # noqa: F401 - a fixture
from test_documents import write_table
from test_record_privacy import task as private_task
from test_text import LABELS, bert, examples, notes, recipe_on  # noqa: F401

import federated
from federated._evaluate.training import recipe_trainer, weights_of
from federated._island.models import adapt
from federated._island.models.adapters import module_model
from federated._island.task import Task, state_of
from federated._island.task_state import Assignment
from federated._site import dataset, runner
from federated._site.context import context_of
from federated._site.gate import Gate
from federated._site.site import folder_of
from federated.recipes import Examples, new_training, recipe_in, recipe_of
from federated.recipes.context import rebind
from federated.recipes.privacy import PrivateTrainer
from federated.recipes.public import PublicExamples
from federated.recipes.text.ngrams import hashed_ngrams
from federated.recipes.text.rare_words import Vocabulary

TRAINING = new_training("text", labels=LABELS)
ROWS = examples(0, 90)
VISITS = [f"{day} Okafor came" for day in ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday")]


def bucket(word):
    return int(hashed_ngrams(word)[0][0])


def trained(recipe, rows, groups=(), rounds=1):
    """Return the tensors after a session's rounds at one site."""
    torch.manual_seed(0)
    net, data = recipe.build().train(), Examples(rows, [], {}, groups=groups)
    task = SimpleNamespace(data=data, config={}, round=1, total_rounds=1, seed=0, **recipe.config)
    task.log, task.proximal = lambda **_: None, lambda _: 0.0
    for _ in range(rounds):
        recipe.train(net, task)
    assert task.data is data
    return net.state_dict()


def are_equal(first, second):
    return all(torch.equal(first[name], second[name]) for name in first)


def learns(word, texts, groups=None):
    persons = [*range(100, 100 + len(ROWS)), *(groups or range(len(texts)))]
    weights = trained(recipe_of(TRAINING), [*ROWS, *((text, 0) for text in texts)], persons)
    return bool(weights["linear.weight"][:, bucket(word)].any())


def test_a_word_gets_a_weight_from_the_fifth_person_on():
    assert learns("okafor", VISITS) and not learns("okafor", VISITS[:4])
    assert learns("okafor", [*VISITS[:3], VISITS[3].upper(), VISITS[4].lower()])
    assert not learns("okafor", VISITS, [1, 2, 3, 4, 4])


@pytest.mark.parametrize(
    "texts",
    [
        ["Okafor came today"] * 9,
        ["Okafor came", "OKAFOR CAME", "okafor  came", "Okafor came.", "Okafor, came!"],
        ["Okafor came with a cough" + " and again" * visits for visits in range(9)],
    ],
    ids=["copies", "spellings", "a growing note"],
)
def test_a_repeated_note_counts_once_even_under_several_ids(texts):
    assert not learns("okafor", texts)


def test_a_rare_word_does_not_borrow_the_count_of_its_bucket():
    twin = next(word for number in range(10**6) if bucket(word := f"name{number}") == bucket("cough"))
    first, second = (trained(recipe_of(TRAINING), [*ROWS, (f"{word} rash", 0)]) for word in (twin, "okafor"))
    assert are_equal(first, second)


def test_a_rare_pair_of_frequent_words_gets_no_weight():
    apart = [(f"John has {number} Smith", 1) for number in range(5)]
    (pair,) = set(hashed_ngrams("john smith")[0].tolist()) - {bucket("john"), bucket("smith")}
    weights = trained(recipe_of(TRAINING), [*ROWS, *apart, ("John Smith", 0)])["linear.weight"]
    assert weights[:, bucket("smith")].any() and not weights[:, pair].any()


def test_the_difference_of_two_versions_lacks_the_rare_words_of_a_removed_row():
    def changed_words(recipe):
        difference = trained(recipe, [*ROWS, (note, 0)])["linear.weight"] - trained(recipe, ROWS)["linear.weight"]
        return [word for word in note.split() if difference[:, bucket(word)].any()]

    note, recipe = "Marta Okafor has an affair", recipe_of(TRAINING)
    assert changed_words(recipe) == ["has"]
    rebind(recipe, drops_rare_words=False)
    assert changed_words(recipe) == note.split()


@pytest.mark.parametrize("rank", [0, 2])
def test_neither_statistics_nor_steps_on_an_encoder_depend_on_a_rare_word(bert, rank):  # noqa: F811
    def depends(drops_rare_words):
        recipes = [recipe_on(bert, rank=rank) for _ in range(2)]
        for recipe in recipes:
            rebind(recipe, drops_rare_words=drops_rare_words)
        # The tokenizer knows the first word, which no other row has here.
        rows = [[*examples(0, 60, LABELS[:2]), (f"{word} cough", 0)] for word in ("mole", "Okafor")]
        return not are_equal(*(trained(*pair, rounds=2) for pair in zip(recipes, rows, strict=True)))

    assert depends(False) and not depends(True)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("the form of Okafor was sent", "the form of was sent"),
        ("the form of \uff2fka\xadfor was sent", "the form of was sent"),
        ("sent the form", "sent the form"),
        ("the form of John Smith", "the form of John"),
        ("the form of john smith", "the form of john"),
        ("the form of Mark Brown", "the form of Mark"),
        ("the brown mark", "the brown mark"),
        ("form 12-34", "form 12-"),
        ("王明", "王"),
        ("Okafor", "."),
    ],
)
def test_an_encoder_reads_no_rare_name_or_number_of_frequent_parts(text, expected):
    texts = [f"{letter} 明 the form of John was 34 sent to Smith mark 12 in brown 王" for letter in "abcde"]
    assert Vocabulary([*texts, text], range(6)).redacted(text) == expected


def test_the_count_follows_the_examples_that_are_trained_on():
    recipe, rows = recipe_of(TRAINING), [*ROWS, *((text, 0) for text in VISITS)]
    for part, groups, is_learned in ((rows, (), True), (rows, [*range(94), 93], False), (rows[:-1], (), False)):
        assert trained(recipe, part, groups)["linear.weight"][:, bucket("okafor")].any() == is_learned


@pytest.fixture
def file(tmp_path):
    rows = [(f"{text} name{number}", label) for number, (text, label) in enumerate(notes(0, 120))]
    return write_table(tmp_path / "notes.csv", [("text", "label"), *rows])


def has_name(net, example):
    return bool(net.linear.weight[:, bucket(example[0].split()[-1])].any())


def test_a_site_is_evaluated_on_whole_texts_as_they_are_predicted(file):
    recipe = recipe_of(TRAINING)
    data, net = dataset.load(recipe, file, {})[1], recipe.build()
    torch.nn.init.normal_(net.linear.weight)
    for rows in (data.trained, data.held_out):
        assert torch.equal(recipe.logits(net, rows), recipe_of(TRAINING).logits(net, rows)) and "name" in rows[0][0]


def test_a_model_that_stays_at_the_site_learns_all_words(file, tmp_path):
    recipe = recipe_of(TRAINING)
    data, model = dataset.load(recipe, file, {})[1], module_model(recipe.build())
    recipe_trainer(recipe, model, data, {}, "north", tmp_path).one_round(
        "alone", weights_of(model, model.travels()), 1, 1
    )
    assert all(has_name(model.target, example) for example in data.trained)


def test_no_hyperparameter_makes_a_task_stay_at_the_site(tmp_path):
    wishes = dict.fromkeys(("stays_at_site", "_state"), True)
    (file := tmp_path / "task").write_text(json.dumps({"kind": "train", "config": {"hyperparameters": wishes}}))
    files = {"FED_TASK": str(file), "FED_HOST_ID": "north", "FED_SESSION": "s", "FED_ROUND": "1"}
    task = Task(Assignment(files, adapt({}), {}), None, print)
    assert task.stays_at_site and not state_of(task).stays_at_site


def test_record_level_noise_replaces_redaction_and_needs_no_cap(file):
    settings = settings_with(training=TRAINING)
    assert settings.drops_rare_words and Gate(settings).dp_sgd_unit == "row"
    recipe = recipe_in(context_of(settings), TRAINING).with_privacy()
    data, net = dataset.load(recipe, file, {})[1], recipe.build()
    PrivateTrainer(recipe).train(net, private_task(data, unit="row", noise_multiplier=1e-30, sampling_rate=1, steps=1))
    assert (net.linear.weight[:, bucket(data.trained[0][0].split()[-1])].abs() > 1e-6).any()
    assert "edaction" not in data.note


def test_public_examples_are_not_redacted(tmp_path):
    file = write_table(tmp_path / "public.csv", [("text", "label"), *((f"about {one}", one) for one in LABELS)])
    public, net = PublicExamples(TRAINING, file, {}), recipe_of(TRAINING).build()
    public.train(net)
    assert not list(public.problems()) and all(has_name(net, example) for example in public.examples.trained)


def test_a_high_price_is_a_warning(tmp_path):
    rows = [(f"cough word{number} name{number}", LABELS[number % 3]) for number in range(30)]
    sheet, _ = dataset.load(recipe_of(TRAINING), write_table(tmp_path / "few.csv", [("text", "label"), *rows]), {})
    assert "leaves out 67% of your words" in sheet.warnings[0] and "--redact no" in sheet.warnings[0]
    rows = [("cough " * 19 + f"name{number}", LABELS[number % 3]) for number in range(30)]
    sheet, data = dataset.load(recipe_of(TRAINING), write_table(tmp_path / "few.csv", [("text", "label"), *rows]), {})
    assert not sheet.warnings and "Redaction leaves out 5% of your words" in data.note


@pytest.fixture
def site(clinic, file):  # noqa: F811
    clinic.name, clinic.file = f"{clinic.name[:40]}-text", file
    clinic.home = folder_of(clinic.name)
    clinic.creator.create(clinic.name, "text", labels=LABELS)
    return clinic


def test_only_redacting_less_needs_consent(site, monkeypatch):
    monkeypatch.setattr(runner, "run", lambda data: data.record())
    invitation = site.invitation()
    said = site.fed("join", *invitation, "--dry-run")
    assert re.search(r"edaction leaves out 1\d% of your words", said) and "record-level noise does not redact" in said
    assert "name" not in said.partition("The model will see:\n")[2].splitlines()[0]
    site.fed("join", *invitation, "--yes")
    # Sites that joined before this default have stored no choice either.
    assert site.site.settings.redact is None and site.site.settings.drops_rare_words
    assert "rare words" in site.fed("join", "--resume", site.name, "--redact=no", status=1)
    said = site.fed("join", "--resume", site.name, "--redact=no", "--accept-changes")
    assert "Warning: without redaction" in said and "edaction leaves out" not in said
    assert not context_of(site.site.settings).drops_rare_words
    site.fed("join", "--resume", site.name, "--redact=yes")
    assert context_of(site.site.settings).drops_rare_words
    assert 'needs the recipe "chat"' in site.fed("join", "--resume", site.name, "--keep=Okafor", status=1)
    assert not replace(site.site.settings, validate_only=True).drops_rare_words


def test_a_session_of_a_real_site_teaches_no_name(site):
    site.start(*site.invitation(), "--yes")
    folder = site.creator.version(site.name, site.train()).save(site.folder / "model", "merged")
    net = federated.load(folder).net
    named = sum(has_name(net, (f"name{number}", 0)) for number in range(120))
    # A few names share a bucket with a frequent word or pair.
    assert named < 5 and has_name(net, ("cough", 0))
