"""Sites and fed ask score the last answers of conversations, each by its kind."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
from dataclasses import replace
from pathlib import Path
from statistics import fmean

import pytest
from chat_bases import TOOLS, write_base
from support import conversation_answers as talks
from support.answering import completion, prescribe
from support.site import UPDATES, clinic, idle, journalled, sites  # noqa: F401 - fixtures
from tickets import exchange, read, said, site_recipe

from federated._commands import ask
from federated._site.conversation_test import answers_of
from federated._site.data import SiteData
from federated._site.gate import Gate
from federated._site.model.follow import fetch_version
from federated._site.model.keeping import VersionTrial
from federated._site.site import open_site
from federated._use.answerer import Answerer

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
PRESCRIBED = f"""
import sys; sys.path.append({str(Path(__file__).parent)!r})
from federated._use.answerer import Answerer
from support.conversation_answers import prescribed
Answerer.answers = prescribed
"""


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TOOLS)


def data_of(name):
    (data := SiteData(open_site(name))).read()
    return data


def held_out_numbers(name):
    return [int(talk[0]["content"][1:]) for talk in data_of(name).largest.reading.evaluated.held_out]


def assert_figures(score, numbers):
    """Compare a score with the prescribed answers. Half of a text has a ROUGE-L of 2 * 5 / (5 + 10)."""
    assert score["rows"] == score["persons"] == len(numbers)
    for key, is_trained in (("figure", True), ("rival_figure", False)):
        values = [1 if talks.is_right(n, is_trained) else 2 / 3 if talks.kind_at(n) == "text" else 0 for n in numbers]
        assert score[key]["value"] == pytest.approx(fmean(values), abs=1e-4)
    changes = [talks.is_right(n, True) - talks.is_right(n, False) for n in numbers]
    assert (score["wins"], score["losses"]) == (changes.count(1), changes.count(-1))


def assert_score(run, numbers):
    score = run.document["outcome"]["judgement"]["score"]
    assert_figures(score, numbers)
    assert [one["kind"] for one in score["kinds"]] == list(talks.KINDS)
    for one in score["kinds"]:
        assert_figures(one, [n for n in numbers if talks.kind_at(n) == one["kind"]])
    # Each object and each call has two fields. A wrong object lacks one, and a wrong call has a wrong one.
    structured = [n for n in numbers if talks.kind_at(n) in ("json", "tool_call")]
    errors = [talks.kind_at(n) for n in structured if not talks.is_right(n, True)]
    expected, right = 2 * len(structured), 2 * len(structured) - len(errors)
    assert score["field_recall"] == pytest.approx(right / expected)
    assert score["field_precision"] == pytest.approx(right / (expected - errors.count("json")))
    assert (score["metric"], score["decides"], score["change"]) == ("mean_score", True, "better")


def test_sites_score_each_kind_that_five_of_their_persons_have(sites, base, tmp_path, monkeypatch):
    clinic, names = sites.owner, [f"talking-{number}" for number in range(3)]
    sites.workload = "talks"
    sites.program = PRESCRIBED + sites.program
    clinic.creator.create(sites.workload, "chat", base=str(base))
    scored = []
    for place, (name, calls) in enumerate(zip(names, (16, 5, 4), strict=True)):
        numbers = range(1000 * place, 1000 * place + 88)
        others = [n for n in numbers if talks.kind_at(n) != "tool_call"]
        tested = [*others[18:], *numbers[2::4][:calls]]
        clinic.file = talks.write_conversations(tmp_path / f"{name}.jsonl", others[:18])
        sites.join(name, "--test", talks.write_conversations(tmp_path / f"{name}-test.jsonl", tested))
        scored += [n for n in held_out_numbers(name) if calls >= 5 or talks.kind_at(n) != "tool_call"]
    assert sum(sites.summary(name)["test_persons"] for name in names) == len(scored)

    config = {"auto_settings": False, "local_steps": 1}
    assert_score(plain := sites.train(3, **config, make_current="never"), scored)
    # The site with four calls has sent nothing about them, and nobody has sent a key, a label or a tool's name.
    slots = {int(slot) for one in clinic.sql(UPDATES, plain.id, names[2]) for slot in one["sums"] or ()}
    assert 70 in slots and slots.isdisjoint(range(134, 146))
    sent = json.dumps([clinic.sql(UPDATES, plain.id, "%"), *map(sites.summary, names)])
    assert not any(name in sent for name in ("Okafor", "urgent", "plumtide"))

    for name in names:
        clinic.fed("keys", name, "--words", clinic.fed("keys", name).splitlines()[1])
    assert_score(masked := sites.train(3, **config, secure_aggregation=True), scored)
    assert journalled(names[0], masked)["task_scores"] == "masked" and "sums" not in sites.received(masked)

    # The same answers tell a site whether to keep its model.
    monkeypatch.setattr(Answerer, "answers", talks.prescribed)
    coordinator = (data := data_of(names[0])).site.connection.open()
    workload, numbers = data.site.fetch_workload(coordinator), (1, masked.document["result_version"])
    untrained, trained = (fetch_version(coordinator, workload, number) for number in numbers)
    assert "exact match" in VersionTrial(data, coordinator).declined(untrained, trained).reason
    assert VersionTrial(data, coordinator).declined(trained, untrained) is None


def test_a_joined_site_offers_scores_only_after_it_has_agreed(idle, base, tmp_path):
    idle.name, idle.file = "talks-later", talks.write_conversations(tmp_path / "rows.jsonl", range(40))
    idle.creator.create(idle.name, "chat", base=str(base))
    assert "by kind of answer" in " ".join(idle.fed("join", *idle.invitation(), "--yes", "--redact=no").split())
    site = open_site(idle.name)
    assert site.settings.seconds_a_test_row > 0
    summary = {key: value for key, value in site.settings.summary.items() if not key.startswith("test_")}
    agreed = tuple(set(site.settings.agreed) - {"task_scores", "test_size"})
    site.save(replace(site.settings, agreed=agreed, summary=summary, seconds_a_test_row=0))

    assert "does not send the scores of generated answers" in idle.fed("join", "--resume", idle.name, "--yes")
    told = Gate(open_site(idle.name).settings).summary(test_persons=4)
    assert "scores" not in told["terms"] and "test_persons" not in told
    idle.fed("join", "--resume", idle.name, "--accept-changes")
    settings = open_site(idle.name).settings
    assert Gate(settings).summary()["terms"]["scores"] == {"metric": "by_kind", "paths": []}
    assert settings.seconds_a_test_row > 0


def chosen_rows(base, tmp_path, conversations):
    (file := tmp_path / "rows.jsonl").write_text("".join(f"{json.dumps({'messages': one})}\n" for one in conversations))
    return answers_of(read(site_recipe(base), file).examples)


def test_short_answers_that_do_not_repeat_are_free_text_of_which_at_most_50_are_answered(base, tmp_path):
    rows = chosen_rows(base, tmp_path, [exchange(f"Q{n}", f"In {n}") for n in range(700)])
    assert [row.kind for row in rows] == ["text"] * 50


def test_the_last_answer_that_is_learned_is_scored(base, tmp_path):
    endings = [said("user", "Why"), said("assistant", "Rude", weight=0), said("user", "Bye")]
    rows = chosen_rows(
        base, tmp_path, [[*exchange(f"Q{n}", "[1]"), *exchange("So", "Yes"), *endings] for n in range(40)]
    )
    assert {(row.kind, row.expected, row.prompt.messages[-1]["content"]) for row in rows} == {("label", "Yes", "So")}


def test_ask_scores_tool_calls(base, tmp_path, monkeypatch, capsys):
    calls = [{"name": "find", "arguments": {"city": "Oslo", "days": 3}}, {"name": "ring", "arguments": {}}]
    written = [{"type": "function", "function": {**one, "arguments": json.dumps(one["arguments"])}} for one in calls]
    answers = [said("assistant", "One moment", tool_calls=written)] * 4 + [said("assistant", "Yes")] * 2
    rows = [{"messages": [said("user", f"Q{n}"), answer]} for n, answer in enumerate(answers)]
    (file := tmp_path / "test.jsonl").write_text("".join(f"{json.dumps(row)}\n" for row in rows))
    given = [
        completion("", tool_calls=[calls[1], {"name": "find", "arguments": {"days": 3.0, "city": "Oslo"}}]),
        completion("One moment", tool_calls=[{"name": "find", "arguments": {"city": "Rome", "days": 3}}]),
        completion(json.dumps(calls)),
        completion("One moment"),
        completion("Yes"),
        completion("Yes", tool_calls=calls),
    ]
    prescribe(monkeypatch, given.__getitem__)
    ask.command([str(base), "--json", "--file", str(file)])
    scores = json.loads(capsys.readouterr().out)["scores"][base.name]
    figures = {name: figure["value"] for name, figure in scores["figures"].items()}
    # Each of four rows expects four fields. The first answer has all, and the second has two right ones of three.
    expected = {"exact_match": 2 / 6, "valid_json": 2 / 4, "field_precision": 6 / 7, "field_recall": 6 / 16}
    assert figures == pytest.approx(expected | {"rouge_l": 1 / 2, "chrf": 1 / 2}, abs=1e-4)
    assert scores["paths"]["[].arguments.city"]["right"] == 1 and scores["exact_matches"] == 2
