"""A test ends with the one next step that its figures and the version's training support."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from support.answering import completion, prescribe, save_model

from federated._client import history
from federated._commands import run as fed
from federated._evaluate.scoring.field_errors import ERRORS
from federated._evaluate.scoring.next_step import Advisor, Evidence, ScoredAnswer, VersionHistory
from federated._workload.declaration import JSON
from federated._workload.training import TrainingSpec

OPTIONS = {"inputs": ["text"], "target": "out", "max_length": 64}
TRAINED = VersionHistory(
    "my task", 11, is_current=True, is_untrained=False, steps=150, can_continue=True, max_length=64
)
TRAIN = "fed session start --workload 'my task'"
RIGHT = ScoredAnswer(
    is_right=True, is_answered=True, is_malformed=False, cut_after=None, prompt_tokens=20, answer_tokens=10
)
WRONG = replace(RIGHT, is_right=False)
LONG = replace(WRONG, prompt_tokens=90)
HALF = [RIGHT, WRONG] * 20
WORSE = {"compared_with": "version 5", "differences": {"exact_match": {"high": -0.01}}}


def counts(right, **errors):
    return dict.fromkeys(ERRORS, 0) | errors | {"right": right, "expected": 40}


def advise(examples=HALF, scores=None, options=None, **changes):
    spec = TrainingSpec.parse({"recipe": "chat", "recipe_revision": 2, "options": OPTIONS | (options or {})})
    return Advisor(Evidence(scores or {}, examples, True, 512), spec, replace(TRAINED, **changes)).next_step()


def paths(**own):
    return {"scores": {"paths": own}}


def confusion(count):
    return {"scores": {"confusions": [{"path": "", "expected": "a", "given": "b", "count": count}]}}


@pytest.mark.parametrize(
    ("case", "code", "command"),
    [
        ({"is_untrained": True}, "untrained", TRAIN),
        ({"scores": WORSE}, "worse", "fed model rollback 'my task' 5"),
        ({"examples": HALF + [replace(WRONG, is_answered=False)] * 10}, "unanswered", None),
        ({"examples": HALF + [replace(WRONG, cut_after=8)] * 10}, "cut_off", None),
        ({"examples": HALF + [LONG] * 10}, "long_rows", "fed workload set 'my task' --option max_length=128"),
        ({"examples": HALF + [LONG] * 10, "max_length": 128}, "long_rows", TRAIN),
        ({"steps": 50}, "few_steps", TRAIN),
        ({"steps": 50, "can_continue": False}, "few_steps", None),
        ({"examples": HALF[:29]}, "small_test", None),
        ({"examples": HALF + [replace(WRONG, is_malformed=True, cut_after=64)] * 10}, "invalid_json", TRAIN),
        (paths(a=counts(2, missing=38), b=counts(30, wrong=10)), "lost_field", None),
        (paths(a=counts(40, invented=10), b=counts(30, wrong=10)), "invented", None),
        (paths(a=counts(30, not_in_input=10)), "not_in_input", None),
        (confusion(5), "confusion", None),
        (
            {"examples": [RIGHT] * 40, "steps": 50},
            "good",
            "fed model export 'my task' version-11 --as merged --version 11",
        ),
    ],
)
def test_each_cause_has_its_step(case, code, command):
    step = advise(**case)
    assert (step.code, step.command) == (code, command)


@pytest.mark.parametrize(
    "case",
    [
        {"steps": None},
        {"is_untrained": True, "is_current": False},
        {"scores": WORSE, "is_current": False},
        {"scores": WORSE | {"differences": {"exact_match": {"high": 0.01}}}},
        {"scores": WORSE | {"compared_with": "base"}},
        # A higher limit does not help an answer that fails to stop, or a row beyond the model's context.
        {"examples": HALF + [replace(WRONG, cut_after=64)] * 10},
        {"examples": HALF + [replace(WRONG, cut_after=8, answer_tokens=600)] * 10},
        # Long rows are rare, or fail less often than the others.
        {"examples": HALF + [LONG] * 3},
        {"examples": HALF + [LONG] * 10 + [replace(LONG, is_right=True)] * 30},
        # All fields fail alike.
        paths(a=counts(2, missing=38), b=counts(5, wrong=35)),
        paths(a=counts(30, not_in_input=10)) | {"options": {"schema": '{"type": "object"}'}},
        confusion(4),
    ],
)
def test_no_step_is_advised_without_evidence(case):
    assert advise(**case).code == "unknown"


def test_a_folder_gets_steps_that_need_no_coordinator(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    model = save_model(tmp_path / "m", JSON)

    def next_step(text, answer):
        Path("test.csv").write_text("text,out\n" + "".join(f"Q{at} {text},[1234]\n" for at in range(3)))
        prescribe(monkeypatch, lambda _: answer)
        assert fed(["ask", str(model), "--file=test.csv", "--json"]) == 0
        return json.loads(capsys.readouterr().out)["next_step"]

    assert next_step("", completion("[1", cut_after=2))["text"].endswith("--max-new-tokens 16")
    training = json.loads((model / "recipe.json").read_text())
    (model / "recipe.json").write_text(json.dumps(training | {"options": OPTIONS}))
    step = next_step("z" * 70, completion("[1]"))
    assert (step["code"], step["command"]) == ("long_rows", None) and "Raise it to 128" in step["text"]


def provenance(base, **config):
    session = {"config": {"aggregation": "mean", "batch_size": 4, "local_epochs": 2, **config}}
    return {
        "lineage": [{"base_version": base}],
        "training": {"rounds": 5, "samples": 36, "participants": 2, "session": session},
    }


def test_the_steps_of_all_sessions_count(monkeypatch):
    earlier = {6: provenance(1), 7: provenance(1) | {"privacy": {"mode": "record"}}, 8: {"training": None}}
    monkeypatch.setattr(history, "find_version", lambda *given: SimpleNamespace(provenance=earlier[given[-1]]))
    version = SimpleNamespace(coordinator=None, facts={"workload_id": 1})
    totals = [history.total_steps(version, provenance(base, local_steps=3)) for base in (1, 6, 7, 8)]
    assert totals == [15, 15 + 5 * 2 * 5, None, None]


def test_no_command_drops_the_protection_of_the_last_session():
    assert history.is_plain_session(provenance(1))
    protected = [provenance(1, aggregation="krum"), provenance(1, islands=["north"]), {"training": None}]
    protected += [provenance(1) | {key: True} for key in ("secure_aggregation", "privacy")]
    assert not any(map(history.is_plain_session, protected))
