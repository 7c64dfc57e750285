"""Pins what stored workloads depend on, for each revision of each built-in recipe.

Revisions share code, so a change to one can reach the others. If a released revision fails here, move the change into a
new revision. To pin a new revision or trait, review the file that the failure names and copy it to revision_pins/.
"""

import hashlib
import json
import re
import textwrap
import zlib
from dataclasses import fields
from pathlib import Path

import chat_bases
import numpy as np
import old_revisions
import pytest
import test_image
import test_text
import torch
from PIL import Image
from safetensors.torch import load_file, save_file

import federated
from federated._bases import base_of
from federated._island.models.adapters import module_model
from federated._read.split import fold_of
from federated._site import dataset
from federated._site.consent.dry_run import DEFAULTS, DryRunTask
from federated._use.exports.formats import unpack, write_merged
from federated._use.training_file import write_training
from federated._workload.training import DESCRIPTORS, descriptor_of
from federated.recipes import recipe_class, recipe_of
from federated.recipes.context import rebind

PINS = Path(__file__).with_name("revision_pins")
CASES = {
    f"{name}-{number}{suffix}": (name, number, not variant.has_no_base)
    for name, revisions in DESCRIPTORS.items()
    for number, descriptor in enumerate(revisions, 1)
    for suffix, variant in (("", descriptor), ("-without-base", descriptor.without_base))
    if variant
}
COLUMNS = {"age": {"range": [0, 100]}, "stage": {"values": ["a", "b", "c"]}, "ill": {"values": ["no", "yes"]}}
OPTIONS = {
    "chat": {},
    "image": {"labels": test_image.LABELS},
    "regression": {"columns": COLUMNS, "target": "ill"},
    "table": {"columns": COLUMNS, "target": "ill"},
    "text": {"labels": test_text.LABELS},
}
# CPUs round these differently. All other pins are exact.
APPROXIMATE = ("buffers", "losses", "evaluation_loss", "probabilities")
TOLERANCE = 1e-3


def fixed_values(name, shape):
    """Return values that depend only on the name and the shape. NumPy never changes the stream of RandomState."""
    values = np.random.RandomState(zlib.crc32(name.encode())).uniform(-0.2, 0.2, tuple(shape))
    return torch.tensor(values, dtype=torch.float32)


def write_base(name, folder):
    """Write a tiny base whose weights do not depend on how a library initialises them."""
    module, kind = {
        "chat": (chat_bases, chat_bases.TEMPLATES["turns"][0]),
        "image": (test_image, "dinov2"),
        "text": (test_text, "bert"),
    }[name]
    file = module.write_base(folder, kind) / "model.safetensors"
    # Scales stay near 1, or else all inputs would get nearly the same embedding.
    weights = {key: fixed_values(key, old.shape) + bool((old == 1).all()) for key, old in load_file(file).items()}
    save_file(weights, file, {"format": "pt"})
    return {"name": str(folder)}


def write_images(folder):
    for number in range(30):
        label = test_image.LABELS[number % 3]
        # The images are noise, because separable classes would make every loss zero.
        pixels = 128 + 600 * fixed_values(str(number), (20, 24, 3)).numpy()
        (folder / label).mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels.astype(np.uint8)).save(folder / label / f"{number}.png")
    return folder


def write_data(name, folder):
    """Write a recipe's data. Each file ends with incomplete or invalid rows, and a duplicate."""
    if name == "image":
        return write_images(folder / "images")
    if name == "chat":
        lines = ["question,answer", *(f"Where is parcel {n}?,Yes it left at {n % 7}." for n in range(30)), "Why?,"]
    elif name == "text":
        topics = [(word, label) for label, words in test_text.TOPICS.items() for word in words.split()]
        rows = [f"Patient {filler} {word},{label}" for filler in test_text.FILLER for word, label in topics]
        lines = ["text,label", *rows, "rash,bone", ",skin"]
    else:
        rows = [f"{20 + n},{'abc'[n % 3]},{'yes' if n * n % 7 > 1 else 'no'}" for n in range(40)]
        lines = ["age,stage,ill", *rows, ",a,no", "50,,yes", "105,b,no", "700,b,no", "50,d,no", "50,a,"]
    (file := folder / "data.csv").write_text("\n".join([*lines, lines[1], ""]))
    return file


def describe_split(recipe, data):
    def digest(examples):
        shown = json.dumps([recipe.show(example) for example in examples])
        return f"{len(examples)} examples, {hashlib.sha256(shown.encode()).hexdigest()[:12]}"

    parts = {"trained": data.trained, "held_out": data.held_out, "fold": fold_of(data, 1, 3).held_out}
    return {**{name: digest(part) for name, part in parts.items()}, "left_out": sorted(data.left_out)}


def describe_model(recipe, data):
    """Return the tensors that are sent, and the losses with fixed weights, which also depend on the encoding."""
    model = module_model(net := recipe.build())
    tensors = {name: model.tensors()[name] for name in sorted(model.travels())}
    # Arbitrary buffers would be invalid, so rounds that move no weight compute them.
    config = {**DEFAULTS, **recipe.config, "learning_rate": 0, "local_epochs": 1, "seed": 1}
    for number in (1, 2):
        task = DryRunTask(data, config, round=number, total_rounds=9)
        recipe.train(net, task)
    buffers = {}
    with torch.no_grad():
        for name, tensor in tensors.items():
            values = fixed_values(name, tensor.shape).to(tensor)
            if any(tensor.data_ptr() == parameter.data_ptr() for parameter in net.parameters()):
                tensor.copy_(values)
            else:
                buffers[name] = float((tensor * values).abs().sum())
        net.eval()
        return {
            "tensors": {name: list(tensor.shape) for name, tensor in tensors.items()},
            "buffers": buffers,
            "losses": recipe.example_losses(net, data.trained[:]).tolist() if recipe.has_example_losses else [],
            "metrics": sorted(metrics := recipe.session_metrics(net, task)),
            "evaluation_loss": float(metrics["loss"]),
        }


def describe_traits(descriptor):
    """Return the traits that are set. The paths of classes may change, and a variant has a pin of its own."""
    unpinned = ("trainer", "correcting_trainer", "private_adapter_trainer", "schema", "without_base")
    names = [field.name for field in fields(descriptor) if field.name not in unpinned]
    return {name: value for name in names if (value := getattr(descriptor, name))}


def describe_closed(training, file, folder):
    """Return the tensors of a closed revision, and what its exported model predicts with fixed weights."""
    model = module_model(old_revisions.network(training))
    weights = {name: fixed_values(name, model.tensors()[name].shape) for name in sorted(model.travels())}
    (source := folder / "source").mkdir()
    save_file(weights, source / "model.safetensors")
    unpack(source, training)
    exported = source
    if base := base_of(None, training, source / "adapter_config.json"):
        write_merged(source, exported := folder / "merged", base)
    write_training(exported, training)
    predictor = federated.load(exported)
    rows = predictor.predict(file)
    return {
        "traits": describe_traits(descriptor_of(training)),
        "tensors": {name: list(tensor.shape) for name, tensor in weights.items()},
        "probabilities": [row[f"p({predictor.class_names[0]})"] for row in rows if row[predictor.target] is not None],
        "notes": {line: row["note"] for line, row in enumerate(rows, 2) if row["note"]},
    }


def describe_revision(name, revision, has_base, folder):
    is_stored_as_given = (name, revision) == ("table", 1)
    options = OPTIONS[name] if is_stored_as_given else recipe_class(name).stored_options(OPTIONS[name])
    training = {"recipe": name, "recipe_revision": revision, "options": options}
    if has_base:
        training["base"] = write_base(name, folder / "base")
    file = write_data(name, folder)
    if descriptor_of(training).is_closed:
        return describe_closed(training, file, folder)
    recipe, unsalted = recipe_of(training, "salt"), recipe_of(training)
    for one in (recipe, unsalted):
        # The split is pinned by what show() returns, and redaction is a site's choice, not a part of a revision.
        rebind(one, drops_rare_words=False)
    data = dataset.load(recipe, file, {})[1]
    defaults = ("options", "config", "private_options", "private_training", "max_grad_norm", "anneals")
    return {
        "traits": describe_traits(descriptor_of(training)),
        **{key: getattr(recipe, key) for key in defaults},
        "resolved_options": recipe.resolved_options(),
        "example": recipe.show(data.trained[0]).splitlines(),
        "split": describe_split(recipe, data),
        "unsalted_split": describe_split(unsalted, dataset.load(unsalted, file, {})[1]),
        **describe_model(recipe, data),
    }


def format_pin(pin):
    """Return indented JSON in which lists of numbers fill their lines."""

    def fill(match):
        return textwrap.fill(json.dumps(json.loads(match[0])), 100, subsequent_indent="    ", break_on_hyphens=False)

    return re.sub(r"\[\n[-+.,e\d\s]+]", fill, json.dumps(pin, indent=2)) + "\n"


@pytest.mark.parametrize("case", CASES)
def test_a_revision_matches_its_pin(case, tmp_path, monkeypatch):
    monkeypatch.setenv("FEDERATED_DEVICE", "cpu")
    text = json.dumps(describe_revision(*CASES[case], tmp_path), default=str)
    actual = json.loads(text, parse_float=lambda number: float(f"{float(number):.6g}"))
    (file := tmp_path / f"{case}.json").write_text(format_pin(actual))
    assert (PINS / file.name).exists(), f"{case} has no pin; review {file} and copy it to {PINS}"
    expected = json.loads((PINS / file.name).read_text())
    for key in expected.keys() & APPROXIMATE:
        expected[key] = pytest.approx(expected[key], rel=TOLERANCE, abs=TOLERANCE / 10)
    assert actual == expected, f"{case} has changed; its new values are in {file}"


@pytest.mark.parametrize(("name", "revision"), [("table", 1), ("table", 2), ("text", 1)])
def test_a_closed_revision_says_how_to_go_on_instead_of_training(name, revision):
    training = {"recipe": name, "recipe_revision": revision, "options": OPTIONS[name]}
    message = f'revision {revision} of the recipe "{name}" can no longer be trained.*create a new workload'
    with pytest.raises(federated.FederatedError, match=message):
        recipe_of(training)


def test_no_pinned_revision_is_removed():
    assert {file.stem for file in PINS.glob("*.json")} <= CASES.keys()


@pytest.mark.parametrize(("name", "revision", "option"), [("text", 2, "multi_label"), ("image", 1, "pixel_range")])
def test_an_older_revision_refuses_a_newer_option(name, revision, option):
    training = {"recipe": name, "recipe_revision": revision, "options": {**OPTIONS[name], option: True}}
    with pytest.raises(federated.FederatedError, match=f'has no option "{option}"'):
        recipe_of(training)
