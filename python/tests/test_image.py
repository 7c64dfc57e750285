"""The recipe `image` on tiny random encoders."""

import csv
import json
import random
import shutil
from contextlib import suppress
from dataclasses import replace

import numpy as np
import peft
import pytest
import torch
import transformers
from PIL import Image
from support.site import clinic  # noqa: F401 - a fixture
from support.waiting import has_ended
from test_image_files import edited
from test_record_privacy import flat, independent, task
from test_text import exported

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._bases import describe, difference
from federated._read.images import sheet
from federated._site import dataset
from federated._site.consent.dry_run import DryRunTask
from federated._site.model.follow import Follower
from federated._site.model.install import ModelFile, install
from federated._site.model.tune import LocalTraining
from federated._site.site import Site, folder_of
from federated.recipes import new_training, privacy, recipe_of, with_privacy
from federated.recipes.classifier.centring import Centre
from federated.recipes.clipping import clipped_sum
from federated.recipes.recipe import Statistic

COLOURS = {"blue": (60, 60, 200), "green": (60, 200, 60), "red": (200, 60, 60)}
LABELS = list(COLOURS)
SHAPE = {"hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2, "image_size": 16, "patch_size": 8}
BASES = {
    "dinov2": ("Dinov2Model", SHAPE),
    "vit": ("ViTForImageClassification", {**SHAPE, "intermediate_size": 16, "num_labels": 5}),
    "resnet": ("ResNetForImageClassification", {"embedding_size": 8, "hidden_sizes": [16], "depths": [1]}),
}
PREPROCESSING = {
    "image_processor_type": "BitImageProcessor",
    "size": {"shortest_edge": 16},
    "crop_size": {"height": 16, "width": 16},
}


def write_base(folder, name):
    torch.manual_seed(0)
    kind = getattr(transformers, BASES[name][0])
    kind(kind.config_class(**BASES[name][1])).save_pretrained(folder)
    (folder / "preprocessor_config.json").write_text(json.dumps(PREPROCESSING))
    return folder


def write_images(folder, each, seed=0):
    random = np.random.default_rng(seed)
    for label, colour in COLOURS.items():
        (folder / label).mkdir(parents=True)
        for number in range(each):
            pixels = (colour + random.integers(-50, 50, (20, 24, 3))).astype(np.uint8)
            Image.fromarray(pixels).save(folder / label / f"smith-{number}.{('png', 'jpg', 'tif')[number % 3]}")
    return folder


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("dinov2"), "dinov2")


@pytest.fixture
def scans(tmp_path):
    return write_images(tmp_path / "scans", 20)


def recipe_on(base, salt="north", **options):
    return recipe_of({**new_training("image", labels=LABELS, **options), "base": describe(str(base))}, salt)


def trained(recipe, data):
    net = recipe.build().train()
    for _ in range(2):
        recipe.train(net, DryRunTask(data, {**recipe.config, "seed": 0}))
    return net.eval()


def sides(recipe, path, **answers):
    data = dataset.load(recipe, path, answers)[1]
    return [{picture.name.partition(" ")[0] for picture, _ in side} for side in (data.trained, data.held_out)]


@pytest.mark.parametrize(("name", "rank"), [("dinov2", 2), ("vit", 0), ("resnet", 0)])
def test_every_architecture_learns_and_is_exported_as_trained(name, rank, scans, tmp_path):
    base = write_base(tmp_path / "base", name)
    recipe = recipe_on(base, rank=rank)
    data = dataset.load(recipe, scans, {})[1]
    net, pictures = trained(recipe, data), [picture for picture, _ in data.held_out]
    assert recipe.report(net, data.held_out)["metrics"]["accuracy"] == 1
    folder = exported(recipe, net, tmp_path, "merged")
    kind = transformers.AutoModelForImageClassification
    models = [kind.from_pretrained(folder)]
    if name == "resnet":
        with pytest.raises(FederatedError, match='export it in the format "merged"'):
            exported(recipe, net, tmp_path, "peft")
        with pytest.raises(FederatedError, match='"rank" must be 0 for a resnet model'):
            recipe_on(base, rank=2).build()
    else:
        plain = kind.from_pretrained(base, num_labels=3, ignore_mismatched_sizes=True)
        models.append(peft.PeftModel.from_pretrained(plain, exported(recipe, net, tmp_path, "peft")))
    processor = transformers.AutoImageProcessor.from_pretrained(folder)
    pixels = processor([Image.open(picture.path) for picture in pictures], return_tensors="pt")
    with torch.no_grad():
        for model in models:
            torch.testing.assert_close(model(**pixels).logits, net(**recipe.encode(pictures)), atol=0.02, rtol=0)


def test_sites_compare_the_preprocessing(base, tmp_path):
    copy = shutil.copytree(base, tmp_path / "copy")
    (copy / "processor_config.json").write_text("{}")
    assert difference(describe(str(base)), copy) == "it has the unexpected file processor_config.json"
    (copy / "preprocessor_config.json").write_text(json.dumps({**PREPROCESSING, "do_normalize": False}))
    assert difference(describe(str(base)), copy) == "preprocessor_config.json differs"


def test_embeddings_are_cached_by_content_and_dropped_with_their_images(base, scans, tmp_path, monkeypatch):
    def restart(base=base):
        """Returns how many files are decoded for the listing, and how many images are embedded."""
        recipe, decoded, embedded = recipe_on(base), [], []
        recipe.cache_file = tmp_path / "cache"
        with monkeypatch.context() as patch:
            patch.setattr(sheet, "describe", lambda *given, own=sheet.describe: decoded.append(1) or own(*given))
            data = dataset.load(recipe, scans, {})[1]
        net = recipe.build()
        net.encoder.register_forward_hook(lambda _, __, output: embedded.extend(output.logits))
        vectors.update(
            zip([*data.trained, *data.held_out], recipe.embed(net, [*data.trained, *data.held_out]), strict=True)
        )
        return len(decoded), len(embedded)

    vectors = {}
    assert restart() == (60, 60)
    first = dict(vectors)
    (scans / "red/smith-0.png").rename(scans / "red/jones.png")
    assert restart() == (0, 0) and all(torch.equal(vectors[example], first[example]) for example in first)
    Image.new("RGB", (9, 9), "red").save(scans / "red/jones.png")
    assert restart() == (1, 1)
    stored = (tmp_path / "cache").read_bytes()
    gone = [picture.name for (picture, _), vector in first.items() if vector.numpy().tobytes() not in stored]
    assert gone == ["red/smith-0.png"] and b"smith" not in stored
    assert restart(write_base(tmp_path / "other", "vit")) == (0, 60)


def test_the_error_of_a_task_names_no_file(base, scans, capsys):
    recipe = recipe_on(base)
    data = dataset.load(recipe, scans, {})[1]
    picture = data.trained[0][0]
    Image.new("RGB", (9, 9)).save(picture.path)
    with pytest.raises(FederatedError, match=r"^an image was changed or removed after the data were read$"):
        trained(recipe, data)
    assert f"{picture.name}: it has changed" in capsys.readouterr().err


def test_duplicates_and_patients_stay_on_one_side(base, tmp_path):
    """Patient N has two images. Another patient has a copy of the first, and a row without a patient of the second."""
    scans, rows, groups = write_images(tmp_path / "scans", 16), [], []
    files = [str(path.relative_to(scans)) for path in sorted(scans.glob("*/*"))]
    for number, pair in enumerate(zip(files[::2], files[1::2], strict=True)):
        copies = [f"green/copy-{number}-{index}.png" for index in (0, 1)]
        for name, copy in zip(pair, copies, strict=True):
            Image.open(scans / name).save(scans / copy)
        groups.append([*pair, *copies])
        rows += zip(groups[-1], ("red", "red", "red", "blue"), (number, number, f"x{number}", ""), strict=True)
    with (scans / "list.csv").open("w") as file:
        csv.writer(file).writerows([("File name", "Label", "Patient ID"), *rows])
    for salt in (None, "north", "south"):
        _, held_out = sides(recipe_on(base, salt), scans / "list.csv")
        assert held_out and all(len(held_out.intersection(group)) in (0, 4) for group in groups)
        _, held_out = sides(recipe_on(base, salt), scans)
        assert held_out and all((group[0] in held_out) == (group[2] in held_out) for group in groups)


def test_doubtful_labels_are_pointed_out(base, scans):
    shutil.copy(scans / "red/smith-0.png", scans / "blue/copy.png")
    (scans / "green").rename(scans / "grean")
    note = dataset.load(recipe_on(base), scans, {})[1].note
    assert "blue 21, green 0, red 20." in note and "add --map label:grean=green." in note
    assert "different labels: blue/copy.png, red/smith-0.png." in note
    assert "green 20" in dataset.load(recipe_on(base), scans, {"map:label:grean": "green"})[1].note


def test_a_private_workload_uses_an_image_once(base, scans):
    (scans / "red/z.png").symlink_to("smith-0.png")
    data = dataset.load(recipe_of(with_privacy(recipe_on(base).training, 3, {}), "north"), scans, {})[1]
    assert {line.name: reason for line, reason in data.left_out.items()} == {"red/z.png": "a duplicate"}
    assert len(data.trained) + len(data.held_out) == 60


def test_dicom_files_name_their_patients(base, tmp_path):
    def write(patients):
        for number in range(24):
            (folder := tmp_path / LABELS[number % 2]).mkdir(exist_ok=True)
            patient = f"{'Pp'[number % 2]}{number % patients}"
            edited(folder / str(number), "MR_small.dcm", PatientID=patient, WindowWidth=900 + number)
        trained, held_out = sides(recipe_on(base), tmp_path)
        return [{int(name.partition("/")[2]) % 3 for name in side} for side in (trained, held_out)]

    trained, held_out = write(3)
    assert held_out and not trained & held_out
    # An anonymiser may give all files the same ID.
    assert set.intersection(*write(1))


def test_the_contact_sheet_shows_the_crop(base, scans, tmp_path, monkeypatch):
    for number, path in enumerate(scans.glob("red/*")):
        pixels = np.full((16, 64, 3), (255, 255, 0), np.uint8)
        pixels[:, 20:44] = (200 + number, 0, 0)
        Image.fromarray(pixels).save(path, "PNG")
    monkeypatch.chdir(tmp_path)
    recipe = recipe_on(base)
    (tmp_path / "north-contact-sheet.png").touch(0o644)
    (line,) = recipe.preview(dataset.load(recipe, scans, {})[1], "north")
    red, green, blue = np.asarray(Image.open(tmp_path / "north-contact-sheet.png")).T
    assert "north-contact-sheet.png shows" in line
    assert (tmp_path / "north-contact-sheet.png").stat().st_mode & 0o777 == 0o600
    assert ((red >= 200) & (green == 0)).sum() == 8 * 128**2 and not ((green == 255) & (blue == 0)).any()


def test_a_statistic_is_clipped_sampled_and_noised_like_a_gradient(monkeypatch):
    monkeypatch.setattr(privacy.os, "urandom", random.Random(1).randbytes)
    statistic = Statistic(4000, lambda unit: torch.tensor(unit)[:, None] * torch.eye(1, 4000), print)
    units = [[50.0, 70.0]] * 1000 + [[float("nan")]]
    total = privacy.noisy_sum(statistic, units, {"steps": 9, "sampling_rate": 0.2, "noise_multiplier": 2})
    assert total[0] == pytest.approx(1800, rel=0.06) and total[1:].std() == pytest.approx(6, rel=0.05)
    assert Centre(8).contributions(100 * torch.randn(50, 8)).norm(dim=1).max() == pytest.approx(1)


@pytest.mark.parametrize("has_bias", [True, False])
@pytest.mark.parametrize("has_start", [True, False])
def test_an_ordinary_head_is_clipped_as_autograd_would_clip_it(base, has_bias, has_start):
    torch.manual_seed(0)
    recipe, vectors = recipe_on(base), 0.1 * torch.randn(30, 32) + 0.1
    recipe.embeddings, units = dict(enumerate(vectors)), [[(index, index % 3)] for index in range(30)]
    net = recipe.build()
    net.head.has_bias = has_bias
    if has_start:
        net.head.statistics.measure(vectors, torch.arange(30) % 3, 1)
    quick, exact = (flat(clipped_sum(recipe, net, units, 5, is_rowwise)) for is_rowwise in (True, False))
    torch.testing.assert_close(quick, exact, atol=1e-3, rtol=1e-3)


@pytest.mark.parametrize("scope", ["workload", "session"])
def test_private_training_centres_nearly_parallel_embeddings(base, monkeypatch, scope):
    monkeypatch.setattr(privacy.os, "urandom", random.Random(1).randbytes)
    terms = recipe_of(with_privacy(recipe_on(base).training, 3, {})).privacy
    recipe = recipe_on(base).with_privacy()
    recipe = recipe if scope == "session" else recipe_of({**recipe.training, "privacy": terms})
    noise = torch.randn(1200, 32, generator=torch.Generator().manual_seed(0))
    vectors = 0.17 + 0.03 * torch.eye(32)[torch.arange(1200) % 3] + 0.005 * noise
    recipe.embeddings, examples = dict(enumerate(vectors)), [(index, index % 3) for index in range(1200)]

    def after_session(**config):
        net, trainer = recipe.build(), privacy.PrivateTrainer(recipe)
        given = task(independent(examples), **terms, noise_multiplier=3)
        for number in range(1, 7):
            vars(given).update(round=number, total_rounds=6, config=config)
            trainer.train(net, given)
        with torch.no_grad():
            torch.testing.assert_close(net.last_layer()(vectors * net.scale), net.head(vectors), atol=0.01, rtol=0)
        return net.head, recipe.report(net, examples)["metrics"]["loss"]

    head, loss = after_session(secure_aggregation=True)
    centre = head.start.centre if scope == "session" else head.statistics.estimate()[0]
    assert (centre - vectors.mean(0)).norm() < 0.03 and all(part.abs().max() <= 1 for part in head.statistics.buffers())
    assert scope == "session" or head.statistics.rounds == 2
    # The median would distort the sums.
    head, uncentred_loss = after_session(aggregation="median")
    assert not head.statistics.sums.any() and loss < uncentred_loss / 2


def test_three_commands(clinic, base, scans, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.chdir(tmp_path)
    clinic.name = name = "cells"
    clinic.home, clinic.file = folder_of(name), scans
    create = ["workload", "create", name, "--recipe", "image", "--base", base, "--dsn", clinic.cluster.dsn("alice")]
    assert "has no subfolders with images" in clinic.fed(*create, "--like", "scans/red", status=1)
    create += ["--like", write_images(tmp_path / "samples", 1)]
    with monkeypatch.context() as patch:
        patch.setattr("sys.stdin.isatty", lambda: True)
        patch.setattr("builtins.input", lambda _: "n")
        assert "No workload was created" in clinic.fed(*create)
        assert "blue (1), green (1), red (1)" in clinic.fed(*create, "--yes")
    (scans / "red/smith.txt").write_text("text")
    invitation = clinic.invitation()
    said = clinic.fed("join", *invitation, "--dry-run")
    assert "61 in all, 1 left out" in said and "red/smith.txt: not a PNG" in said and "as 16 x 16 pixels" in said
    assert (tmp_path / "cells-contact-sheet.png").exists() and not clinic.home.path.exists()

    def stop_when_done(*_):
        if has_ended(run):
            raise EOFError

    # All in this process, because each other one would import the libraries again.
    run = clinic.session(recruit_timeout=600)
    monkeypatch.setattr(Follower, "follow", stop_when_done)
    with suppress(EOFError):
        commands.run(["join", *invitation, "--yes"])
    assert run.status == "completed"
    result = clinic.creator.version(name)
    file = ModelFile(result.save("result.safetensors"), name, result.number, None)
    install(clinic.home.models, file, None, result.training, clinic.site.settings)
    Site(clinic.home, replace(clinic.site.settings, compare=True)).save()
    (clinic.home.path / "comparison").mkdir()
    with monkeypatch.context() as patch:
        # The comparison finds the Island's embeddings.
        patch.delattr("federated.recipes.classifier.Network.embed")
        LocalTraining(clinic.site).run()
    status = clinic.fed("status")
    assert "fed ask cells FOLDER" in status and "accuracy 1" in status and "alone" in status and "changed" not in status
    everything = "SELECT schema_to_xml('federated', true, false, '')::text"
    assert "blue" in clinic.sql(everything) and "smith" not in clinic.sql(everything)

    new = write_images(tmp_path / "new", 2, seed=1)
    (new / "notes.txt").touch()
    said = clinic.fed("ask", name, "new/")
    assert "No answer for notes.txt" in said and "the answers are in new-answers.csv" in said
    header, *rows = csv.reader((tmp_path / "new-answers.csv").read_text("utf-8-sig").splitlines())
    assert [title.partition(" ")[0] for title in header[:4]] == ["path", *(f"p({label})" for label in LABELS)]
    assert [row[0].partition("/")[0] == row[-1] for row in rows] == [True] * 4 + [False] + [True] * 2
    assert clinic.fed("ask", name, "new/red/smith-1.jpg").splitlines()[0] == "red"
    assert 'no file or folder "nothing"' in clinic.fed("ask", name, "nothing", status=1)
    folder = result.save(tmp_path / "export", "merged")
    (row,) = federated.load(folder).predict([new / "blue/smith-0.png"])
    assert row["label"] == "blue" and row["p(blue)"] == pytest.approx(float(rows[0][1]), abs=1e-3)
    assert federated.load(folder).predict(new)[0]["path"] == "blue/smith-0.png"
    assert transformers.pipeline("image-classification", folder)(str(new / "red/smith-0.png"))[0]["label"] == "red"

    assert clinic.home.cache.exists() and clinic.fed("leave", name) and not clinic.home.cache.exists()
