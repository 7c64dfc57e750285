"""Checks the migration of sites' folders, and the sites that it leaves waiting or closed.

test/upgrade does the same with folders that the releases themselves made.
"""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
from sites import SETTINGS_OF_0_3_0, keep_only, saved_site, snapshot, write_format_3, write_format_4
from support.site import clinic, joined  # noqa: F401 - fixtures

from federated._site import migrate, runner
from federated._site.budget import caps, ledger
from federated._site.folder import read_json, root
from federated._site.joining import proposal
from federated._site.settings import RECORD_NOISE, Bounds, Budget, Tenancy
from federated._site.site import Site, all_sites
from federated._site.status import State

TABLE = {"recipe": "table", "recipe_revision": 3}
TEXT = {"recipe": "text", "recipe_revision": 3}
CHAT = {"recipe": "chat", "recipe_revision": 2}
DECLARED = {**CHAT, "options": {"inputs": ["note"], "target": "code"}}
WITH_KIND = {**DECLARED, "answer": {"kind": "label", "keys": []}}
JSON_TASK = {**DECLARED, "answer": {"kind": "json", "keys": []}}
SUMS = {"summary": {"sum_slots": 9}, "share": ("counts",)}
LABELS = {"summary": {"labels": {"yes": 9}}, "tenants": Tenancy("00", 5, "shop")}
UNCORRECTED = {"agreed": ["counts", "metrics"]}


def with_schema(schema, left_out):
    training = {**CHAT, "options": {**DECLARED["options"], "schema": json.dumps(schema)}, "answer": {"kind": "json"}}
    return {"training": training, "summary": {"examples": 20, "left_out": left_out}}


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))


def old_site(name="north", stored=None, **values):
    site = saved_site(name, **{"training": TABLE, **values})
    write_format_3(site.folder, **stored or {})
    return site.folder


def formats():
    return {read_json(file).get("format") for file in root().glob("*/settings.json")}


def contents():
    return {path: path.read_bytes() for path in root().rglob("*") if path.is_file()}


@pytest.mark.parametrize(
    ("values", "stored", "change"),
    [
        (SUMS, {}, None),
        (SUMS, UNCORRECTED, "paired sums"),
        ({**SUMS, "share": ()}, UNCORRECTED, None),
        ({**SUMS, "training": {"recipe": "regression"}}, UNCORRECTED, None),
        (LABELS, {}, None),
        (LABELS, UNCORRECTED, "label counts"),
        ({**LABELS, "training": {**TABLE, "privacy": {"epsilon": 3}}}, UNCORRECTED, None),
        ({"training": WITH_KIND, "redact": True}, {}, None),
        ({"training": WITH_KIND}, {"reads_values": False}, "in one way"),
        ({"training": DECLARED, "mask": True}, {"reads_values": False}, "by field"),
        ({"training": DECLARED}, {"reads_values": False}, None),
        ({"training": CHAT, "redact": True}, {"reads_values": False}, None),
        (with_schema({"type": ["object", "null"]}, left_out=2), {}, "is null"),
        (with_schema({"type": "object", "required": ["urea"]}, left_out=2), {}, "is null"),
        (with_schema({"type": ["object", "null"]}, left_out=0), {}, None),
        (with_schema({"properties": {"smoker": {"type": ["boolean", "null"]}}}, left_out=2), {}, None),
        ({}, {"sends_all_metrics": False}, "all metrics"),
        ({}, {"yes_accepts_changes": False}, "--yes would"),
    ],
)
def test_a_site_waits_only_if_it_would_go_beyond_its_consent(values, stored, change):
    settings = Site(old_site(stored=stored, **values)).settings
    assert [change in line for line in settings.pending_changes] == ([True] if change else [])
    assert not settings.closed_reason and formats() == {migrate.FORMAT}


@pytest.mark.parametrize(
    ("values", "is_closed"),
    [
        ({"training": CHAT}, True),
        ({"training": TABLE}, False),
        ({"training": {"recipe": "ward:Notes"}}, False),
        ({"training": {"recipe": "ward:Notes"}, "decisions": {"decided:answers": "00"}}, True),
    ],
)
def test_an_obsolete_split_closes_only_sites_that_read_conversations(values, is_closed):
    assert bool(Site(old_site(stored={"split_rules": "0.7.0"}, **values)).settings.closed_reason) == is_closed


def test_a_site_with_the_present_rules_keeps_every_setting():
    site = saved_site("north", training=CHAT, redact=True, layout={"split": "ID"}, answers={"group": "ID"})
    write_format_3(site.folder)
    assert Site(site.folder).settings == replace(site.settings, is_encoding_unchecked=True, learns_expected_words=False)


@pytest.mark.parametrize(
    ("values", "keeps_term", "is_offered"),
    [
        ({}, False, True),
        ({"redact": None, "training": {**JSON_TASK, "options": {**DECLARED["options"], "redact": True}}}, False, True),
        ({"tenants": Tenancy("00", 5, "shop")}, False, True),
        ({"training": {**JSON_TASK, "privacy": {"epsilon": 3}}}, False, False),
        ({"bounds": Bounds(require=(RECORD_NOISE,))}, False, False),
        ({"validate_only": True}, False, False),
        ({"training": WITH_KIND}, False, False),
        ({"redact": False}, True, False),
        ({"redact": None, "mask": True}, True, False),
        ({"training": {**DECLARED, "answer": {"kind": "text"}}}, True, False),
        ({"training": CHAT}, True, False),
        ({"training": CHAT, "learns_expected_words": False}, False, True),
    ],
)
def test_format_4_loses_only_the_expected_words_of_a_site_that_redacts_by_field(values, keeps_term, is_offered):
    site = saved_site("north", **{"training": JSON_TASK, "redact": True, **values})
    write_format_4(site.folder)
    settings = Site(site.folder).settings
    assert settings == replace(site.settings, learns_expected_words=keeps_term) and formats() == {migrate.FORMAT}
    assert settings.could_learn_expected_words == is_offered


def test_format_4_skips_the_steps_for_older_formats():
    site = saved_site("north", training=TEXT, budget=Budget(session_epsilon=3), pending_changes=("it would send more",))
    site.journal.record("left")
    write_format_4(site.folder)
    others = contents().keys()
    assert Site(site.folder).settings == site.settings and contents().keys() == others


def test_a_site_of_format_4_keeps_its_rule_while_its_folder_cannot_be_migrated():
    folder = saved_site("north", training=JSON_TASK, redact=True).folder
    write_format_4(folder)
    with folder.lock():
        assert not Site(folder).settings.learns_expected_words and formats() == {4}


def test_implicit_values_become_explicit(tmp_path):
    site = saved_site("north", training=TEXT, file=str(tmp_path), redact=True)
    site.journal.record("agreed", told={"examples": 110, "left_out": 10})
    site.journal.record("left")
    keep_only(site.folder, *SETTINGS_OF_0_3_0)
    assert Site(site.folder).status.state is State.LEFT
    expected = {"answers": {"documents": "no"}, "summary": {"examples": 110, "left_out": 10}, "timed_samples": 90}
    expected |= {"compare": False, "merges_4bit": True, "always_redacted": False, "layout": {}}
    assert read_json(site.folder.settings).items() >= expected.items() and formats() == {migrate.FORMAT}
    before = snapshot(root())
    all_sites()
    assert snapshot(root()) == before


def old_machine():
    shutil.rmtree(root(), ignore_errors=True)
    for cap in (3, 5):
        old_site(f"cap{cap}", budget=Budget(session_epsilon=cap))
    old_site("waiting", UNCORRECTED, **SUMS)
    ledger.session_path().write_text('{"steps": 1}\n{"cut off')


class Killed(BaseException):
    """Stands for a signal, which no handler of the migration catches."""


def test_an_interrupted_migration_ends_as_an_undisturbed_one(monkeypatch):
    old_machine()
    all_sites()
    expected, replace_file = contents(), Path.replace
    assert formats() == {migrate.FORMAT} and caps.limits(for_sessions=True) == {"row": {"": 3}}
    assert ledger.session_path().read_text() == '{"steps": 1}\n{"cut off'
    for survived in range(4):
        old_machine()
        done = []

        def dying(path, target, done=done, survived=survived):
            if len(done) == survived:
                shutil.copy(path, f"{target}.1.new")
                raise Killed
            done.append(replace_file(path, target))

        with monkeypatch.context() as patch, pytest.raises(Killed):
            patch.setattr(Path, "replace", dying)
            all_sites()
        all_sites()
        assert contents() == expected


def test_migrations_can_run_at_once():
    old_machine()
    all_sites()
    expected = contents()
    old_machine()
    with ThreadPoolExecutor(4) as pool:
        for running in [pool.submit(migrate.migrate_folders) for _ in range(4)]:
            running.result()
    assert contents() == expected


def test_no_folder_changes_its_format_beside_a_running_site_of_an_earlier_release():
    old_machine()
    with old_site("running").lock():
        sites = {site.name: site for site in all_sites()}
        assert formats() == {3} and sites["waiting"].settings.pending_changes
        assert caps.limit(sites["cap5"].settings) == 3
    all_sites()
    assert formats() == {migrate.FORMAT}


def test_a_folder_opens_on_a_full_disk(monkeypatch):
    def full(*_):
        raise OSError(28, "No space left on device")

    old_machine()
    monkeypatch.setattr(os, "fsync", full)
    assert [bool(site.settings.pending_changes) for site in all_sites()] == [False, False, True]
    assert formats() == {3}


def said_by(clinic, *arguments, status=0):
    return " ".join(clinic.fed(*arguments, status=status).split())


def test_only_accept_changes_ends_the_wait(joined, monkeypatch):
    resume = ("join", "--resume", joined.name)
    command = f"agree with fed join --resume {joined.name} --accept-changes"
    write_format_3(joined.home, agreed=list(joined.site.settings.agreed))
    assert command in said_by(joined, "status") and command in said_by(joined, "status", "--check", status=1)
    assert json.loads(joined.fed("status", "--json"))[0]["state"] == "needs consent"
    assert "paired sums" in said_by(joined, *resume, "--dry-run")
    for options in ([], ["--yes"]):
        assert command in said_by(joined, *resume, *options, status=1)
    with monkeypatch.context() as patch:
        patch.setenv("FEDERATED_SERVICE", "1")
        said = said_by(joined, *resume)
        assert command in said and "started" not in said
    assert "started" in joined.fed(*resume, "--accept-changes")
    assert "paired sums" in joined.events("agreed")[-1]["changes"][0]
    assert "consent" not in joined.fed(*resume) + joined.fed("status")


def test_a_new_invitation_ends_the_wait_only_in_a_terminal(joined, monkeypatch):
    write_format_3(joined.home, agreed=list(joined.site.settings.agreed))
    join = ("join", *joined.invitation())
    said = said_by(joined, *join, "--yes", status=1)
    assert "paired sums" in said and "the code is still valid" in said and joined.site.settings.pending_changes
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda *_: "yes")
    said = said_by(joined, *join)
    assert "needs new consent: it would send paired sums" in said and "started" in said
    assert "paired sums" in joined.events("agreed")[-1]["changes"][0] and not joined.site.settings.pending_changes


def test_a_closed_site_does_everything_but_train(clinic, monkeypatch):
    resume, closed = ("join", "--resume", clinic.name), "this site is closed: to go on"
    clinic.start(*clinic.invitation(), "--yes")
    first, second = clinic.train(), clinic.train(make_current="always")
    clinic.expect(second)
    clinic.stop()
    site, log = clinic.site, clinic.folder / "versions"
    # A custom recipe that reads conversations is closed by these two values, whatever its model is.
    closing = {"has_obsolete_split": True, "decisions": {"decided:answers": "00"}}
    site.settings = replace(site.settings, **closing, compare=True)
    site.save()
    monkeypatch.setattr(runner, "run", lambda data: pytest.fail("a closed site has started"))

    status = said_by(clinic, "status")
    assert closed in status and "will be compared" not in status
    assert json.loads(clinic.fed("status", "--json"))[0]["state"] == "closed"
    assert closed in said_by(clinic, "join", *clinic.invitation(), "--yes", status=1)
    clinic.roll_back(first)
    hook = ("--on-version", f"echo $FED_VERSION >>{log}")
    assert closed in said_by(clinic, *resume, *hook, "--accept-changes", status=1)
    clinic.expect(first, warning="is stopped")
    assert log.read_text() == f"{first}\n"
    monkeypatch.setenv("FEDERATED_SERVICE", "1")
    assert closed in said_by(clinic, *resume)
    assert "has left" in clinic.fed("leave", clinic.name)


def test_a_custom_recipe_is_closed_once_it_reads_conversations(joined, monkeypatch):
    data_of = proposal.data_of

    def with_decisions(site):
        data = data_of(site)
        examples = data.recipe.examples

        def deciding(sheet):
            sheet.layout["decided:answers"] = "00"
            return examples(sheet)

        data.recipe.examples = deciding
        return data

    site = joined.site
    site.settings = replace(site.settings, has_obsolete_split=True)
    site.save()
    assert "started" in joined.fed("join", "--resume", joined.name)
    monkeypatch.setattr(proposal, "data_of", with_decisions)
    assert "is closed" in said_by(joined, "join", "--resume", joined.name, "--accept-changes", status=1)
    assert "is closed" in said_by(joined, "status")


def test_a_join_to_a_closed_workload_does_not_spend_the_invitation(clinic, monkeypatch):
    monkeypatch.setattr(runner, "run", lambda data: print("started"))
    workload, invitation = clinic.creator._coordinator.workload_id(clinic.name), clinic.invitation()
    clinic.creator._coordinator.call(
        "set_training", workload_id=workload, training={**clinic.training, "recipe_revision": 2}
    )
    said = said_by(clinic, "join", *invitation, "--yes", status=1)
    assert "this workload is closed" in said and "the code is still valid" in said and not clinic.home.path.exists()
    clinic.redefine()
    assert "started" in clinic.fed("join", *invitation, "--yes")


@pytest.mark.parametrize("accented", [1, 100], ids=["one row", "half of the rows"])
def test_a_site_that_relied_on_a_guessed_encoding_stops_until_it_answers(clinic, monkeypatch, accented):
    monkeypatch.setattr(runner, "run", lambda data: print("started"))
    header, *rows = clinic.file.read_text().splitlines()
    rows[:accented] = [f"{row.rpartition(',')[0]},sí" for row in rows[:accented]]
    clinic.file.write_bytes("\n".join([header, *rows]).encode("cp1252"))
    clinic.fed("join", *clinic.invitation(), "--yes", "--map", "ill:sí=yes", "--answer", "encoding=cp1252")
    # Without the second answer, a doubt about the misread target would stop the site before the encoding does.
    write_format_3(clinic.home, answers={"map:ill:sí": "yes", "values:ill": "right"})
    resume = ("join", "--resume", clinic.name, "--yes")

    said = said_by(clinic, *resume, status=1)
    assert "--answer encoding=NAME" in said and f"fed join --resume {clinic.name}" in said
    said = said_by(clinic, *resume, "--answer", "encoding=cp1251", status=1)
    assert f"{accented} of its rows may differ" in said and "encoding" not in clinic.site.settings.answers
    assert f"fed join --resume {clinic.name} --answer encoding=cp1251, or add" in said
    said = said_by(clinic, *resume, "--answer", "encoding=cp1252")
    assert "started" in said and "consent" not in said
    assert "started" in clinic.fed(*resume, "--answer", "encoding=cp1251", "--accept-changes")


def test_a_byte_order_mark_that_now_overrides_the_answer_cannot_move_rows_unasked(clinic, monkeypatch):
    monkeypatch.setattr(runner, "run", lambda data: print("started"))
    text = clinic.file.read_text().replace(",yes", ",sí")
    maps = ("--map", "ill:sí=yes", "--map", "ill:sÃ\xad=no")
    # The site knows the rows that the answer gave while it overrode the mark. A stray byte makes them no UTF-8.
    clinic.file.write_bytes(text.encode().replace(b"\n", b"\n\xff\n", 1))
    clinic.fed("join", *clinic.invitation(), "--yes", *maps, "--answer", "encoding=cp1252")
    resume = ("join", "--resume", clinic.name, "--yes")
    write_format_3(clinic.home)
    assert "started" in clinic.fed(*resume)

    write_format_3(clinic.home)
    clinic.file.write_bytes(text.encode("utf-8-sig"))
    assert "of its rows may differ" in said_by(clinic, *resume, status=1)
    assert "started" in clinic.fed(*resume, "--accept-changes")


def test_a_site_does_not_start_before_its_coordinator_is_upgraded(joined, monkeypatch):
    monkeypatch.setattr(runner, "run", lambda data: pytest.fail("the site has started"))
    monkeypatch.setattr("federated._client.connections.coordinator.VERSION", "99.0.0")
    assert "upgrade it first" in said_by(joined, "join", "--resume", joined.name, status=1)


def test_another_encoding_cannot_regroup_a_table_unasked(joined):
    header, *rows = joined.file.read_text().splitlines()
    lines = [f"{header},name", *(f"{row},Müller{number}" for number, row in enumerate(rows))]
    joined.file.write_bytes("\n".join(lines).encode("cp1252"))
    resume = ("join", "--resume", joined.name, "--group", "name")
    joined.fed(*resume, "--answer", "encoding=cp1252", "--accept-changes")
    said = said_by(joined, *resume, "--answer", "encoding=cp1251", "--yes", status=1)
    assert "200 of its rows may differ" in said and 'line 2 has "Mьller0"' in said
    said = said_by(joined, "join", *joined.invitation(), "--answer", "encoding=cp1251", "--yes", status=1)
    assert "200 of its rows may differ" in said
    assert "Mьller" in joined.fed(*resume, "--answer", "encoding=cp1251", "--accept-changes")
    (change,) = joined.events("agreed")[-1]["changes"]
    assert "may differ" in change and "ller" not in change, "the journal quotes no row"
