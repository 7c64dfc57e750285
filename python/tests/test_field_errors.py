"""A test divides its errors by path, in counts that add up to its precision and recall, and fits one screen."""

import json
import random
import string
from collections import Counter, defaultdict
from pathlib import Path

import numpy as np
import pytest
from support.answering import completion, prescribe, save_model

from federated._commands import run as fed
from federated._evaluate.scoring.answer_scores import answer_measures
from federated._evaluate.scoring.field_errors import ERRORS, ExpectedFields
from federated._use.answered_file import answer_file, scorecard_for
from federated._use.predictors.loading import load
from federated._use.predictors.options import PredictOptions
from federated._use.training_file import training_of
from federated._util.text import fitted
from federated._workload.declaration import JSON, LABEL
from federated._workload.training import TrainingSpec

TYPES = ["city", "date", "dish"]


class Spoiler:
    """Makes answers by spoiling expected ones, and counts each error as it makes it. It never compares answers."""

    def __init__(self, seed):
        self.random, self.counts, self.confusions = random.Random(seed), defaultdict(Counter), Counter()
        self.words = []

    def word(self):
        """Return a new word of the input."""
        self.words.append("".join(self.random.choices(string.ascii_lowercase, k=12)))
        return self.words[-1]

    def value(self, path, outcomes):
        """Return the expected and the given value of a copied field."""
        outcome, wanted = self.random.choice(["right", *outcomes]), self.word()
        self.counts[path][outcome] += 1
        given = {"right": wanted, "missing": None, "wrong": wanted[1:].upper(), "not_in_input": f"{wanted[:-1]}9"}
        return (None, self.word()) if outcome == "invented" else (wanted, given[outcome])

    def label(self, path):
        wanted, given = self.random.choice(TYPES), self.random.choice(TYPES)
        self.counts[path]["right" if given == wanted else "wrong"] += 1
        self.confusions[path, wanted, given] += given != wanted
        return wanted, given

    def items(self, make):
        """Return two lists in different orders. A lost item and an extra one would pass for a wrong one."""
        odd = self.random.choice(["missing", "invented"])
        pairs = [make(odd) for _ in range(self.random.randint(0, 4))]
        wanted, given = ([pair[side] for pair in pairs if pair[side] is not None] for side in (0, 1))
        return wanted, self.random.sample(given, len(given))

    def slot(self, odd):
        whole = {"id": self.word(), "kind": {"type": self.random.choice(TYPES)}, "text": self.word(), "x": self.word()}
        outcome = self.random.choice([odd, "right"])
        for key in ("id", "x") if outcome == "right" else ("id", "x", "kind.type", "text"):
            self.counts[f"slots[].{key}"][outcome] += 1
        if outcome != "right":
            return (whole, None) if outcome == "missing" else (None, whole)
        labels, texts = self.label("slots[].kind.type"), self.value("slots[].text", ERRORS)
        return [whole | {"kind": {"type": labels[side]}, "text": texts[side]} for side in (0, 1)]

    def row(self):
        self.words.clear()
        cities = self.value("call.city", ERRORS)
        parts = {
            "intent": self.label("intent"),
            "a.b": self.value('"a.b"', ERRORS),
            "call": [json.dumps({"city": city}, indent=indent) for indent, city in enumerate(cities)],
            "drugs": self.items(lambda odd: self.value("drugs[]", [odd, "wrong", "not_in_input"])),
            "slots": self.items(self.slot),
        }
        wanted, given = (json.dumps({key: pair[side] for key, pair in parts.items()}) for side in (0, 1))
        return " ".join(self.words), (given, [wanted])


@pytest.mark.parametrize("seed", range(3))
def test_the_counts_are_the_errors_that_were_made(seed):
    spoiler = Spoiler(seed)
    inputs, cases = zip(*(spoiler.row() for _ in range(30)), strict=True)
    found = ExpectedFields(inputs, [references for _, references in cases], JSON).errors(cases)

    paths = found["paths"]
    assert {
        path: +Counter({key: own[key] for key in ("right", *ERRORS)}) for path, own in paths.items()
    } == spoiler.counts
    assert {
        (one["path"], one["expected"], one["given"]): one["count"] for one in found["confusions"]
    } == +spoiler.confusions
    assert {path for path, own in paths.items() if not own["copied"]} == {"intent", "slots[].kind.type"}
    errors = [sum(own[key] for key in ERRORS) for own in paths.values()]
    assert errors == sorted(errors, reverse=True)

    made, measures = sum(spoiler.counts.values(), Counter()), answer_measures(cases, np.arange(len(cases)), JSON)
    for metric, total, other in (("field_precision", "given", "missing"), ("field_recall", "expected", "invented")):
        assert sum(own[total] for own in paths.values()) == made.total() - made[other]
        assert measures[metric].figure["value"] == made["right"] / (made.total() - made[other])


def test_the_counts_take_the_closest_reference_and_every_bad_answer():
    cases = [
        ('{"a": 1}', ['{"b": 1}', '{"a": 1}']),
        ("Sorry", ['{"a": 2}']),
        (None, ['{"a": 3}']),
        ('{"a": [4]}', ['{"a": 4}']),
    ]
    paths = ExpectedFields([""] * 4, [references for _, references in cases], JSON).errors(cases)["paths"]
    assert {path: (own["right"], own["missing"], own["invented"]) for path, own in paths.items()} == {
        "a": (1, 3, 0),
        "a[]": (0, 0, 1),
    }


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    return save_model(tmp_path_factory.mktemp("models") / "m", JSON)


def write_test(monkeypatch, rows):
    """Write the input and the expected answer of each row, and prescribe its answer."""
    lines = (json.dumps({"text": f"Q{at} {text}", "out": wanted}) for at, (text, wanted, _) in enumerate(rows))
    Path("test.jsonl").write_text("\n".join(lines))
    prescribe(monkeypatch, lambda at: completion(rows[at][2], 0.995))


def test_errors_and_next_step_fit_one_screen_with_a_comparison(model, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    spoiler = Spoiler(0)
    rows = [spoiler.row() for _ in range(30)]
    write_test(monkeypatch, [(text[:150], json.loads(wanted), given) for text, (given, (wanted,)) in rows])
    predictor, scorecard = load(save_model(model, JSON)), scorecard_for(TrainingSpec.parse(training_of(model)), {})
    models = [("version 21", predictor), ("version 11", predictor)]
    notes = answer_file(Path("test.jsonl"), models, PredictOptions(), scorecard, lambda *_: None).sheet.notes
    screen = list(fitted(notes[2:], 80))
    # The answers' file and two lines of the next step follow.
    assert (
        screen[0].startswith("Scores on") and len(screen) <= 24 - 3 and "" not in screen and max(map(len, screen)) <= 80
    )
    assert "version 21 minus 11" in screen[1] and screen[6].startswith("The worst fields of version 21")


def test_the_screen_names_paths_errors_and_confusions(model, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    wanted = {"items": [{"name": "green tea", "size": "large"}], "paid": True}
    answers = [json.dumps(wanted).replace(*change) for change in (("green", "gren"), ("large", "small\\u001b"))]
    write_test(monkeypatch, [("A big green tea", wanted, answer) for answer in [*answers * 2, answers[0], "{}"]])
    assert fed(["ask", str(save_model(model, JSON)), "--file=test.jsonl"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[7:13] == [
        "The worst fields of m, 3 of 3:",
        "                right   missing  invented  wrong  not in input",
        "  items[].name  2 of 6  1        0         0      3",
        "  items[].size  3 of 6  1        0         2      -",
        "  paid          5 of 6  1        0         0      -",
        'Mislabelled most often: items[].size "large" as "small\\u001b" (2).',
    ]
    assert lines[-1] == "Next: Add rows to the test file, because a verdict needs 30 examples."


def test_labels_have_confusions(model, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    write_test(monkeypatch, [("", "yes", answer) for answer in ("yes", "no", " no", "Yes")])
    assert fed(["ask", str(save_model(model, LABEL)), "--file=test.jsonl", "--json"]) == 0
    document = json.loads(capsys.readouterr().out)
    assert document["scores"]["m"]["confusions"] == [
        {"path": "", "expected": "yes", "given": "no", "count": 2},
        {"path": "", "expected": "yes", "given": "Yes", "count": 1},
    ]
    assert 'Mislabelled most often: "yes" as "no" (2), "yes" as "Yes" (1).' in document["notes"]
    assert document["next_step"]["code"] == "small_test"


def test_half_of_a_surrogate_pair_can_be_shown(model, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    write_test(monkeypatch, [("", {"a": "x"}, r'{"a": "\ud83d", "\ud83d": 1}')] * 2)
    assert fed(["ask", str(save_model(model, JSON)), "--file=test.jsonl"]) == 0
    assert "Mislabelled" in capsys.readouterr().out
