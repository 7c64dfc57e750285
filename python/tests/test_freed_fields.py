"""A schema only proposes a field as free of personal details. Nothing but a site's answer for that field frees it."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import random
import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from sites import settings_with, write_format_4
from support.site import clinic  # noqa: F401 - fixture
from test_declared import write
from test_declared_values import base  # noqa: F401 - fixture
from test_schema_sites import stored_anywhere
from test_screens import paragraphs, use_terminal

from federated._client.invitations import create_invitation
from federated._commands import run as fed
from federated._local.fed_simulate.consortium import Consortium
from federated._site import runner
from federated._site.consent import fields
from federated._site.consent.changes import sharing_changes
from federated._site.consent.offers import EXPECTED_WORDS
from federated._site.context import context_of
from federated._site.gate import Gate
from federated._site.joining import questions
from federated._site.options import apply_options
from federated._site.settings import Bounds, read_settings, write_settings
from federated._site.site import folder_of
from federated.errors import FederatedError

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
FREE_DRUGS = "--answer=personal:drugs[]=no"
ROWS = [
    {"text": f"It is drug{n}, for ache{n}", "out": {"drugs": [f"drug{n}"], "effect": f"ache{n}"}, "ward": n % 2}
    for n in range(32)
]


def schema_with(*proposed):
    types = {"drugs": {"type": "array", "items": {"type": "string"}}, "effect": {"type": "string"}, "a=b": {}}
    return {
        "properties": {key: part | ({"x-personal": False} if key in proposed else {}) for key, part in types.items()}
    }


def training_with(*proposed, target="out"):
    options = {"inputs": ["text", "personal:note"], "target": target, "schema": json.dumps(schema_with(*proposed))}
    return {"recipe": "chat", "recipe_revision": 2, "base": {"name": "base"}, "options": options}


def site_with(**values):
    return settings_with(**{"training": training_with("drugs", "a=b"), "redact": True} | values)


def answered(settings, option):
    answers = dict([option.partition("=")[::2]])
    return fields.with_answers(apply_options(settings, {}, answers), answers)


def test_in_any_history_a_field_is_freed_only_by_an_answer_to_its_present_proposal(tmp_path):
    draw, paths = random.Random(0), {"drugs": "drugs[]", "effect": "effect", "a=b": "a=b"}
    settings, freed, file = site_with(), set(), tmp_path / "settings.json"
    for _ in range(150):
        before = settings
        if draw.random() < 0.3:
            keys, target = draw.sample(sorted(paths), draw.randint(0, 3)), draw.choice(["out"] * 5 + ["other"])
            freed &= {paths[key] for key in keys if target == settings.spec.options["target"]}
            settings = settings.with_training(training_with(*keys, target=target))
        elif (path := draw.choice(sorted(paths.values()))) in settings.proposed_fields:
            answer = draw.choice(["no", "no", "yes", ""])
            freed = freed | {path} if answer == "no" else freed - {path}
            settings = answered(settings, f"personal:{path}={answer}")
        else:
            with pytest.raises(FederatedError, match="needs a field that the schema proposes"):
                answered(settings, f"personal:{path}=no")
        write_settings(file, settings)
        settings = read_settings(file)
        assert context_of(settings).freed_fields == freed and not settings.answers
        assert bool(sharing_changes(before, settings)) == bool(freed - set(before.freed_fields))


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"redact": None, "mask": True}, "needs redaction, without"),
        ({"validate_only": True}, "trains nothing"),
        ({"bounds": Bounds(require=("record-noise",))}, "record-level privacy"),
        ({"training": training_with("drugs") | {"privacy": {"epsilon": 3}}}, "record-level privacy"),
    ],
)
def test_a_site_without_the_rule_is_not_asked_and_frees_nothing(values, problem):
    with pytest.raises(FederatedError, match=problem):
        fields.with_answers(site_with(**values), {"personal:drugs[]": "no"})
    assert not fields.unanswered(site_with(**values))
    assert not context_of(site_with(**values, personal={"drugs[]": "no"})).freed_fields


def test_an_answer_is_checked_and_changes_nothing_that_the_gate_sends():
    with pytest.raises(FederatedError, match='must be yes or no, but is "false"'):
        answered(site_with(), "personal:drugs[]=false")
    with pytest.raises(FederatedError, match=r"it proposes drugs\[\], a=b$"):
        answered(site_with(), "personal:drugs=no")
    assert answered(site_with(), "personal:note=remark").answers == {"personal:note": "remark"}
    protected = site_with(summary={"examples": 9, "left_out": 0})
    freed = replace(protected, personal={"drugs[]": "no"})
    assert Gate(freed).rules == Gate(protected).rules and Gate(freed).summary() == Gate(protected).summary()


@pytest.fixture
def started(clinic, base, monkeypatch):
    """Give the clinic a task with proposals, and return the fields that its members have freed at each start."""
    clinic.name, clinic.file = f"{clinic.name}-task", write(clinic.folder / "rows.jsonl", ROWS)
    task = {"inputs": ["text"], "target": "out", "schema": schema_with("drugs", "effect"), "redact": True}
    clinic.creator.create(clinic.name, "chat", base=str(base), **task)
    found = []

    def run(data):
        (freed,) = {one.recipe.site_context.freed_fields for one in data.members.values()}
        found.append(set(freed))

    monkeypatch.setattr(runner, "run", run)
    return found


def test_an_unattended_site_frees_a_field_only_by_name(clinic, started):
    resume = ("join", "--resume", clinic.name)
    said = clinic.fed("join", *clinic.invitation(), "--yes")
    command = next(line for line in said.splitlines() if "protects drugs[]" in line).partition(", run fed ")[2]
    assert command in clinic.fed("status") and started == [set()]
    assert "would share more (the rare values of drugs[])" in clinic.fed(*shlex.split(command), status=1)
    said += clinic.fed(*resume, FREE_DRUGS, "--dry-run")
    assert "Warning: you have declared these fields free of personal details: drugs[]." in said
    assert "drugs[]=no" in clinic.fed("status") and "Your rows have" not in said

    clinic.fed(*shlex.split(command), "--accept-changes")
    clinic.creator.set_options(clinic.name, schema=schema_with("effect"))
    clinic.fed(*resume, "--accept-changes")
    clinic.creator.set_options(clinic.name, schema=schema_with("drugs", "effect", "a=b"))
    clinic.fed(*resume, "--accept-changes", "--answer=personal:a=b=no")
    taken_back = clinic.fed(*resume, "--answer=personal:a=b=yes")
    assert "drugs[]=no" in taken_back and "protects a=b again" in taken_back and "again from now on" not in said
    assert started[1:] == [{"drugs[]"}, set(), {"a=b"}, set()]


def test_a_joined_site_learns_expected_values_only_after_accept_changes(clinic, started, monkeypatch):
    check_consent_to_expected_values(clinic, clinic.invitation(), started, monkeypatch)


def test_all_tenants_learn_expected_values_only_after_accept_changes(clinic, started, monkeypatch):
    workload, code = clinic.admin._coordinator.workload_id(clinic.name), clinic.folder / "code"
    code.write_text(create_invitation(clinic.admin._coordinator, workload, clinic.name, None, 2)["code"])
    join = [clinic.api.url, clinic.file, f"--code-file={code}", "--by=ward"]
    check_consent_to_expected_values(clinic, join, started, monkeypatch)


def check_consent_to_expected_values(clinic, join, started, monkeypatch):
    def run(data):
        (learns,) = {one.recipe.site_context.learns_expected_words for one in data.members.values()}
        started.append(learns)

    def said_by(*arguments):
        return " ".join(clinic.fed(*arguments).split())

    monkeypatch.setattr(runner, "run", run)
    clinic.home = folder_of(clinic.name)
    resume, offer = ("join", "--resume", clinic.name), f"does not learn {EXPECTED_WORDS}"
    assert offer not in said_by("join", *join, "--yes") + said_by("status") and started == [True]

    write_format_4(clinic.home)
    assert offer in said_by(*resume) and offer in said_by(*resume, "--yes")
    assert f"would share more ({EXPECTED_WORDS})" in said_by(*resume, "--dry-run")
    assert offer in (status := said_by("status")) and f"{clinic.name} --accept-changes" in status
    assert started[1:] == [False, False]

    assert offer not in said_by(*resume, "--accept-changes") + said_by(*resume) + said_by("status")
    assert started[3:] == [True, True] and EXPECTED_WORDS in clinic.events("agreed")[-1]["changes"][0]


def test_an_answer_about_a_field_waits_for_the_question_about_redaction(clinic, base, started, monkeypatch):
    clinic.name += "-open"
    task = {"inputs": ["text"], "target": "out", "schema": schema_with("drugs")}
    clinic.creator.create(clinic.name, "chat", base=str(base), **task)
    join = ("join", *clinic.invitation())
    assert "add --redact yes" in clinic.fed(*join, FREE_DRUGS, "--yes", "--redact=no", status=1)
    monkeypatch.setattr(questions, "optional_doubts", lambda _: [])
    use_terminal(monkeypatch, ["no", "yes", "y"])
    assert "yes / no" not in clinic.fed(*join, "--answer=personal:effect=no", status=1)
    assert "needs redaction" in paragraphs([clinic.fed(*join, FREE_DRUGS, status=1)]) and not started
    assert "personal details: drugs[]." in paragraphs([clinic.fed(*join, FREE_DRUGS)]) and started == [{"drugs[]"}]


def test_a_terminal_shows_the_rare_values_of_all_tenants_and_keeps_none(clinic, started, monkeypatch):
    workload = clinic.admin._coordinator.workload_id(clinic.name)
    code = clinic.folder / "code"
    code.write_text(create_invitation(clinic.admin._coordinator, workload, clinic.name, None, 2)["code"])
    monkeypatch.setattr(questions, "optional_doubts", lambda _: [])
    use_terminal(monkeypatch, ["no", "yes", "y"])
    said = paragraphs([clinic.fed("join", clinic.api.url, clinic.file, f"--code-file={code}", "--by=ward")])
    example = said.partition('32 different values in drugs[]. These are among the rarest: "')[2].partition('"')[0]
    assert example.startswith("drug") and 'Can the field "effect" contain personal details' in said
    assert started == [{"drugs[]"}] and "all tenants, including future ones" in said and "protects effect" not in said
    files = [file for file in (clinic.folder / "federated").rglob("*") if file.is_file()]
    assert not stored_anywhere(clinic, example) and not any(example.encode() in one.read_bytes() for one in files)


@pytest.mark.parametrize(("options", "replies"), [([FREE_DRUGS], []), ([], ["no", "yes"])])
def test_a_simulation_frees_only_the_named_field(base, tmp_path, monkeypatch, capsys, options, replies):
    def join(self, arguments, run):
        for own in arguments.values():
            assert [word for word in own if "personal:" in word] == [FREE_DRUGS]
        raise FederatedError("the sites would start")

    monkeypatch.setattr(Consortium, "join", join)
    monkeypatch.chdir(tmp_path)
    Path("schema.json").write_text(json.dumps(schema_with("drugs", "effect")))
    if replies:
        use_terminal(monkeypatch, replies)
    task = [f"--base={base}", "--target=out", "--option=schema=@schema.json", "--option=redact=true", "--compare=no"]
    assert fed(["simulate", str(write(tmp_path / "rows.jsonl", ROWS)), "--by=ward", "--recipe=chat", *task, *options])
    said = paragraphs(capsys.readouterr())
    assert "the sites would start" in said and "these fields as they are: drugs[]." in said
    assert ("add --answer personal:effect=no" in said) == (not replies)
