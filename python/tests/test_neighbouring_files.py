"""Adding one unit to a file changes one unit of the examples, and the clipped sum by at most the clip norm."""

import csv
import random
from collections import Counter
from itertools import product

import pytest

torch = pytest.importorskip("torch")

import chat_bases  # noqa: E402
import test_image  # noqa: E402
import test_text  # noqa: E402
from test_record_privacy import flat  # noqa: E402

from federated._data.sheet import GROUP  # noqa: E402
from federated._island.worker import Declined  # noqa: E402
from federated._site import dataset  # noqa: E402
from federated._site.data import MemberData  # noqa: E402
from federated._site.folder import Folder  # noqa: E402
from federated._site.members import Member  # noqa: E402
from federated.recipes import new_training, recipe_of, with_privacy  # noqa: E402
from federated.recipes.clipping import clipped_sum, trainable  # noqa: E402
from federated.recipes.privacy import units_of  # noqa: E402

# Every gradient is longer, so each unit uses all of its bound.
CLIP_NORM = 1e-4


def table(folder, revision=3, **options):
    columns = {"age": {"range": [0, 100]}, "sex": {"values": ["f", "m"]}, "ill": {"values": ["yes", "no"]}}
    training = {**new_training("table", columns=columns, target="ill", **options), "recipe_revision": revision}
    return training, {"age": [*["40"] * 9, "71.5", "", "120"], "sex": [*"ffffffm", "?"], "ill": ["yes", "no"]}


def table_of_0_4_0(folder, **options):
    return table(folder, 2, **options)


def table_of_0_3_0(folder, **options):
    training, values = table(folder, 1, **options)
    training["options"]["columns"] = {column["name"]: column for column in training["options"]["columns"]}
    # The median of these ages moves with each row.
    return training, {**values, "age": [*(str(n / 100) for n in range(10_000)), *[""] * 1000]}


def text(folder, **options):
    with pytest.MonkeyPatch.context() as patch:
        # Its Fourier transform mixes the padding into every token.
        patch.setitem(test_text.BASES, "fnet", ("FNetModel", {}, False))
        recipe = test_text.recipe_on(test_text.write_base(folder / "base", "fnet"), **options)
    texts = [" ".join([note] * (1 + index % 3)) for index, (note, _) in enumerate(test_text.notes(0, 40))]
    return recipe.training, {"text": texts, "label": test_text.LABELS}


def label_lists(folder, **options):
    training = new_training("text", labels=test_text.LABELS, multi_label=True, **options)
    return training, {"text": [note for note, _ in test_text.notes(0, 40)], "label": ["heart; lung", "skin", "none"]}


def image(folder, **options):
    recipe = test_image.recipe_on(test_image.write_base(folder / "base", "resnet"), **options)
    paths = sorted(str(path.relative_to(folder)) for path in test_image.write_images(folder / "scans", 5).glob("*/*"))
    return recipe.training, {"path": paths, "label": test_image.LABELS}


def chat(folder, **options):
    recipe = chat_bases.chat_on(chat_bases.write_base(folder / "base", None), **options)
    return recipe.training, {"question": ["Why?", "How?", "Who?"], "answer": ["No " * n for n in range(1, 9)]}


def redacted_chat(folder, **options):
    training, values = chat(folder, redact=True, **options)
    return training, {**values, "answer": [*values["answer"], "a@b.org", "c@d.org"]}


def read(recipe, net, rows, path, answers):
    """Return the recipe that trains with noise, and the training units and held-out units of a file with these rows."""
    with path.open("w", newline="") as file:
        csv.writer(file).writerows(rows)
    member = Member("north", Folder(path.parent), "north", "", None)
    getattr(recipe, "embeddings", {}).clear()
    data = MemberData(member, recipe, dataset.Reading(path, *dataset.load(recipe, path, answers)))
    if not recipe.privacy:
        # An ordinary session has come first, and has filled the recipe's caches.
        recipe.prepare(net, data.reading.examples.trained)
    data = data.for_task({"charge": "on request"})
    found, unit = data.reading.examples, data.recipe.privacy["unit"]
    assert found.is_independent
    sides = units_of(found.trained, found.groups, unit), units_of(found.held_out, found.held_out_groups, unit)
    return data.recipe, sides


def counted(sides):
    return Counter((side, repr(unit)) for side, units in enumerate(sides) for unit in units)


def gradient_sum(recipe, net, units):
    recipe.prepare(net, [example for unit in units for example in unit])
    return flat(clipped_sum(recipe, net, units, CLIP_NORM, recipe.is_rowwise))


WORKLOADS = [table, table_of_0_4_0, text, label_lists, image, chat]
# The workload has an epsilon, or a session of an ordinary workload chooses record-level privacy.
CASES = [
    *product(WORKLOADS, ["workload"], ["row", "grouped-row", "person"]),
    *product([table, table_of_0_3_0, label_lists, image], ["session"], ["row", "grouped-row", "person"]),
    *product([text, redacted_chat], ["session"], ["row", "person"]),
]


@pytest.mark.parametrize(("workload", "scope", "unit"), CASES)
def test_one_unit_changes_one_unit(workload, scope, unit, tmp_path):
    training, values = workload(tmp_path, **({"group": "patient"} if unit == "person" else {}))
    training = with_privacy(training, 3, {}) if scope == "workload" else training
    recipe, draw = recipe_of(training, "north"), random.Random(0)
    answers = {GROUP: "patient"} if unit == "grouped-row" else {}
    answers |= {"annotated": "all"} if workload is label_lists else {}
    torch.manual_seed(0)
    net = recipe.build().eval()
    for parameter in trainable(net):
        torch.nn.init.normal_(parameter, std=0.01)

    def new_row(patient=None):
        return [patient or draw.choice(["", *[f"p{draw.randrange(25)}"] * 2]), *map(draw.choice, values.values())]

    # The image recipe groups by a column named "patient" without being asked.
    header = ["remark" if unit == "row" else "patient", *values]
    rows = [header, *(new_row() for _ in range(200 if training["recipe"] == "table" else 36))]
    private, before = read(recipe, net, rows, tmp_path / "rows.csv", answers)
    total, distances = gradient_sum(private, net, before[0]), []
    for trial in range(30 if scope == "workload" else 6):
        neighbour = list(rows)
        spellings = [f"new{trial}", f"NEW{trial}", f" new{trial}"]
        for row in map(new_row, spellings if unit == "person" else [None]):
            if workload is text and trial % 3 == 0:
                # The longest text of a batch decides the padding of all others.
                row[1] += " again" * 25
            neighbour.insert(draw.choice([1, draw.randint(1, len(neighbour))]), row)
        private, after = read(recipe, net, neighbour, tmp_path / "rows.csv", answers)
        assert not counted(before) - counted(after) and (counted(after) - counted(before)).total() <= 1, trial
        if training["recipe"] != "chat" or trial < (3 if scope == "workload" else 2):
            distances.append(float((gradient_sum(private, net, after[0]) - total).norm()) / CLIP_NORM)
    assert max(distances) == pytest.approx(1, abs=0.001)


def test_a_session_is_declined_if_the_whole_file_decides_what_a_row_means(tmp_path, capsys):
    training, values = label_lists(tmp_path)
    recipe, rows = recipe_of(training, "north"), [list(values), *([text, "skin"] for text in values["text"])]
    with pytest.raises(Declined, match="no_units"):
        read(recipe, recipe.build(), rows, tmp_path / "rows.csv", {})
    assert "--answer annotated=all" in "".join(capsys.readouterr())
