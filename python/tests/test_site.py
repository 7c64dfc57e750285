"""A site that has joined, over time: its model, its data, its consent and its service."""

# ruff: noqa: F811 - the tests take imported fixtures
from __future__ import annotations

import hashlib
import http.server
import json
import os
import signal
import ssl
import subprocess
import threading
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from sites import saved_site, snapshot
from support.coordinator import token
from support.site import FED, Clinic, clinic, joined, patients  # noqa: F401 - fixtures

import federated
from federated import FederatedError
from federated._site import service
from federated._site.consent.changes import differences
from federated._site.gate import Gate
from federated._site.migrate import FORMAT
from federated._site.model import evaluate, follow, lookup
from federated._site.report import progress
from federated._site.site import Site
from federated._site.status import State


def test_a_year(clinic: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    name, current = clinic.name, "the current one"
    # Without wrong diagnoses, an overconfident model could have a loss of 0.
    patients(clinic.file, 200, wrong=range(0, 200, 8))
    # Join. A login gives the untrained version only to a user who names it.
    clinic.start(*clinic.invitation(), "--yes")
    status = clinic.fed("status")
    assert "and is running. It has not been in a session yet." in status and "It has no model yet." in status
    for variable, value in {"PGHOST": clinic.cluster.socket, "PGUSER": "alice", "PGDATABASE": "federated"}.items():
        monkeypatch.setenv(variable, str(value))
    assert "has not received a model" in clinic.fed("ask", name, "--file", clinic.file, status=1)
    assert "with your login" in clinic.fed("ask", name, "--file", clinic.file, "--version", "1")

    # Two good sessions.
    first = clinic.train()
    clinic.expect(first, "and is running. The last session", "completed", current)
    second = clinic.train(make_current="always")
    clinic.expect(second, current, f"The previous model, version {first}, is in")
    answers_of_second = clinic.ask()[1]

    # A bad one, whose result the coordinator rejects.
    assert clinic.train(server_learning_rate=1000) > second == clinic.creator.version(name).number
    clinic.expect(second, "completed: the result did not reach", current)
    assert "federated_rollback" not in (status := clinic.fed("status")) and "Metrics of the model" not in status

    # A rollback.
    clinic.roll_back(first)
    clinic.expect(first, current, f"The previous model, version {second}, is in")

    # Patients are deleted from the file.
    before = clinic.fed("status").partition(" on your ")[2]
    patients(clinic.file, 80)
    assert 0 < int(clinic.fed("status").partition(" on your ")[2].split()[0]) < int(before.split()[0])
    third = clinic.train(make_current="always")
    clinic.expect(third, current)
    assert clinic.folders() == {first, third}
    data = clinic.events("data")[-1]
    assert (data["examples"], data["sha256"]) == (80, hashlib.sha256(clinic.file.read_bytes()).hexdigest())
    declared = "SELECT num_samples FROM federated.consents WHERE workload_id = %s"
    workload = clinic.creator._coordinator.workload_id(name)
    assert 80 > clinic.events("sending")[-1]["num_samples"] == clinic.sql(declared, workload)

    # An export loses most diagnoses, the next one fails, and the third is complete.
    patients(clinic.file, 200, labeled=20)
    clinic.expect(third, f'needs new consent for "{name}": 180 of 200 rows are left out, compared with 0%', current)
    assert clinic.log.read_text().count("declines its tasks: 180 of 200 rows") == 1
    clinic.file.unlink()
    clinic.expect(third, "and is running.", "Problem: tasks are declined: there is no file", current)
    assert "automatically" not in clinic.fed("status")
    patients(clinic.file, 200)
    assert f"Version {third} on your " in (status := clinic.fed("status")) and "Problem" not in status
    fourth = clinic.train(make_current="always")
    clinic.expect(fourth, "and is running.", current)

    # The workload changes. The model keeps the meaning that it was trained with.
    answers = clinic.ask()[1]
    clinic.redefine(ill={"values": ["no", "yes"]})
    clinic.until(lambda: not clinic.home.is_running())
    assert clinic.process is not None and clinic.process.wait() == 1
    change = f'the workload "{name}" has changed (option columns, ill, values: from ["yes", "no"] to ["no", "yes"])'
    assert change in clinic.log.read_text() and change in clinic.fed("join", "--resume", name, status=1)
    status = clinic.fed("status")
    assert (
        f'needs new consent for "{name}": {change}' in status and f"This Island is using version {fourth}: " in status
    )
    said, same = clinic.ask()
    assert f"is out of date: {change}" in said and same == answers
    clinic.start("--resume", name, "--yes")
    assert "Sent in each round: weights" in clinic.log.read_text()
    clinic.until(lambda: "out of date" not in clinic.ask()[0])
    assert clinic.ask()[1] == answers and "and is running." in clinic.fed("status")
    fifth = clinic.train(make_current="always")
    clinic.expect(fifth, "and is running.", current)

    # The package is upgraded, and a rollback happens meanwhile.
    clinic.stop(signal.SIGINT)
    assert f"Start it again with fed join --resume {name}" in clinic.log.read_text()
    clinic.make_folder_old()
    clinic.roll_back(second)
    clinic.expect(fifth, "is stopped", f"out of date: the current version is {second}", warning="is stopped")
    clinic.start("--resume", name)
    clinic.expect(second, "and is running.", current, f"The previous model, version {fifth}, is in")
    # That version is from before the labels changed their order, at the site and at the coordinator.
    assert clinic.ask()[1] == answers_of_second
    assert clinic.creator.version(name, second).training != clinic.creator.version(name, fifth).training

    # The coordinator is unreachable for a while.
    clinic.api.stop()
    clinic.expect(second, "and is running. The coordinator is unreachable")
    clinic.api.start()
    sixth = clinic.train(make_current="always")
    clinic.expect(sixth, "and is running.", current)

    # The site leaves during another outage.
    clinic.stop()
    clinic.api.stop()
    assert "The coordinator could not be notified" in clinic.fed("leave", name)
    clinic.expect(sixth, "has left", "has not been notified yet", warning="has left")
    told = "SELECT federated.full_capabilities(i)::text FROM federated.islands i WHERE host_id = %s"
    assert "labels" in clinic.sql(told, name) and clinic.sql(declared, workload) is not None
    clinic.api.start()
    assert "notified" not in clinic.fed("status")
    assert "labels" not in clinic.sql(told, name) and clinic.sql(declared, workload) is None
    clinic.expect(sixth, "has left", warning="has left")
    installed = [line["version"] for line in clinic.events("installed")]
    assert installed == [first, second, first, third, fourth, fifth, second, sixth]


def test_a_change_just_before_a_session(clinic: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    """The Island depends neither on having looked in time, nor on being able to write its status."""
    monkeypatch.setattr("support.site.FED", FED.replace("r.POLL_SECONDS = 0.5", "r.CheckedTasks.poll = lambda _: None"))
    clinic.start(*clinic.invitation(), "--yes")
    assert clinic.process is not None
    (clinic.home.path / f"status.json.{clinic.process.pid}.new").mkdir()
    clinic.train()
    sent = clinic.events("sending")
    # The coordinator invites a site after a change only if it has no summary of the site's data.
    query = "UPDATE federated.islands SET capabilities = capabilities - 'data' WHERE host_id = %s RETURNING id"
    assert clinic.sql(query, clinic.name)
    clinic.redefine(dose={"range": [0, 20]})
    run = clinic.session()
    clinic.until(lambda: "needs new consent" in clinic.log.read_text())
    assert clinic.events("sending") == sent
    (participant,) = run.document["participants"]
    assert "needs new consent, because the workload has changed" in json.dumps(participant)


def test_resume_applies_or_refuses_each_option(joined: Clinic, tmp_path: Path) -> None:
    resume = ["join", "--resume", joined.name]
    before, policy = joined.site.settings, tmp_path / "policy.json"
    policy.write_text('{"min_cohort": 5}')
    for option in ("--dry-run", "--rehearse"):
        said = joined.fed(*resume, option, "--policy", policy, "--background")
        assert "--background has no effect in a dry run" in said
        assert "The model will see:" in said and "started" not in said and joined.site.settings == before
    for arguments in (["--code-file", policy], ["address", joined.file]):
        with pytest.raises(SystemExit, match="2"):
            joined.fed(*resume, *arguments)
    assert ', not "ward:Notes"' in joined.fed(*resume, "--recipe", "ward:Notes", status=1)
    assert "has no certificates" in joined.fed(*resume, "--ca-file", policy, status=1)
    assert '"colour" does not apply' in joined.fed(*resume, "--answer", "colour=red", status=1)
    with joined.home.lock():
        assert "is already running" in joined.fed(*resume, "--policy", policy, status=1)
    assert joined.site.settings == before
    assert "started" in joined.fed(*resume, "--policy", policy, "--answer", "decimal=.", "--map", "ill:y=yes")
    assert joined.site.settings == replace(before, policy=str(policy), answers={"decimal": ".", "map:ill:y": "yes"})
    joined.fed(*resume, "--answer", "decimal=")
    # A new invitation, as after an expired token.
    joined.fed("join", *joined.invitation(), "--yes")
    assert (joined.site.settings.policy, joined.site.settings.answers) == (str(policy), {"map:ill:y": "yes"})


def test_yes_accepts_changes(joined: Clinic) -> None:
    joined.redefine(dose={"unit": "g"})
    assert 'dose, unit: from "mg" to "g"' in joined.fed("join", "--resume", joined.name, "--yes")
    assert 'dose, unit: from "mg" to "g"' in joined.events("agreed")[-1]["changes"][0]


def test_looking_at_a_site_writes_nothing(joined: Clinic) -> None:
    joined.redefine(dose={"unit": "g"})
    before = snapshot(joined.home.path.parent)
    for command in (
        ["status"],
        ["status", "--json"],
        ["join", "--resume", joined.name, "--dry-run"],
        ["join", *joined.invitation(), "--dry-run"],
    ):
        joined.fed(*command)
    assert snapshot(joined.home.path.parent) == before


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"compare": "no"}, 'is damaged: "compare" has the wrong type: "no"'),
        ({"bounds": {"require": "noise"}}, 'is damaged: "require" has the wrong type'),
        ({"format": FORMAT + 1}, "was written by a newer version of fed"),
    ],
)
def test_settings_are_checked(change: Any, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    folder = saved_site("north").folder
    folder.settings.write_text(json.dumps({**json.loads(folder.settings.read_text()), **change}))
    with pytest.raises(FederatedError, match=message):
        Site(folder)


def test_a_moved_or_new_file(joined: Clinic, tmp_path: Path) -> None:
    resume = ["join", "--resume", joined.name]
    moved = joined.file.rename(tmp_path / "moved.csv")
    assert f"give its new path: fed join --resume {joined.name} FILE" in joined.fed(*resume, status=1)
    assert "started" in joined.fed(*resume, moved) and joined.site.settings.file == str(moved)
    other = patients(tmp_path / "other.csv", 100, labeled=20)
    assert "needs new consent: 80 of 100 rows are left out" in joined.fed(*resume, other, status=1)
    assert joined.site.settings.file == str(moved) and joined.site.status.state is State.JOINED
    assert "Your file: 100 examples, 80 left out." in joined.fed(*resume, other, "--yes")
    assert "consent" not in joined.fed(*resume)
    other.write_text("".join(f"{line},{number or 'ward'}\n" for number, line in enumerate(moved.read_text().split())))
    said = joined.fed(*resume, "--group", "ward", status=1)
    assert "that you have not agreed to (ward)" in said and 'split by the column "ward"' in said


def test_large_changes_of_the_data(joined: Clinic) -> None:
    resume, rows = ["join", "--resume", joined.name], joined.file.read_text().split()
    patients(joined.file, 50)
    assert "started" in joined.fed(*resume)
    patients(joined.file, 49)
    assert "only 49 examples are usable, compared with 200 when you agreed" in joined.fed(*resume, status=1)
    joined.file.write_text("\n".join([*rows[:101], *(f",{row.partition(',')[2]}" for row in rows[101:])]))
    assert "started" in joined.fed(*resume)
    joined.file.write_text("\n".join([*rows[:41], *(f",{row.partition(',')[2]}" for row in rows[41:])]))
    assert "mostly empty since you agreed (age)" in joined.fed(*resume, status=1)
    joined.fed(*resume, "--yes")
    assert "started" in joined.fed(*resume)


def test_a_new_file_has_a_new_summary(joined: Clinic, tmp_path: Path) -> None:
    assert "consent" not in joined.fed("join", "--resume", joined.name, patients(tmp_path / "new.csv", 300, 290))
    told = joined.events("agreed")[-1]["told"]
    assert (told["examples"], told["left_out"], sum(told["labels"].values())) == (300, 10, 290)
    assert told == Gate(joined.site.settings).summary()


def test_a_policy_is_checked_and_shown(joined: Clinic, tmp_path: Path) -> None:
    resume, join = ["join", "--resume", joined.name], ["join", *joined.invitation()]
    before, policy = joined.site.settings, tmp_path / "policy.json"
    policy.write_text('{"foo": 1}')
    for command in (resume, [*resume, "--dry-run"], [*join, "--yes"], [*join, "--dry-run"]):
        assert 'unknown key "foo" in the policy' in joined.fed(*command, "--policy", policy, status=1)
    assert joined.site.settings == before
    policy.write_text('{"metrics": ["loss"]}')
    joined.fed(*resume, "--policy", policy)
    said = joined.fed(*join, "--yes")
    assert "Sent in each evaluation: metrics (loss).\n" in said and "the number of steps" not in said
    assert "Not sent: the number of steps" in joined.fed(*resume, "--dry-run")
    assert f"Your policy in {policy} applies" in said


def test_consent_covers_the_connection(joined: Clinic, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    resume, query = ["join", "--resume", joined.name], tmp_path / "rows.sql"
    query.write_text("SELECT n AS age, n % 10 AS dose, 'yes' AS ill FROM generate_series(1, 99) n")
    given = {"PGHOST": joined.cluster.socket, "PGUSER": "alice", "PGDATABASE": "federated", "PGPASSWORD": "secret"}
    for variable, value in {**given, "PGOPTIONS": "-c app.tenant=7"}.items():
        monkeypatch.setenv(variable, str(value))
    joined.fed(*resume, query, "--yes")
    assert "secret" not in joined.home.settings.read_text() and "consent" not in joined.fed(*resume)
    monkeypatch.delenv("PGOPTIONS")
    for option in ([], ["--background"]):
        assert '(PGOPTIONS: from "-c app.tenant=7" to unset)' in joined.fed(*resume, *option, status=1)
    monkeypatch.setattr(service, "systemctl", lambda *_: True)
    service.start("a site", tmp_path / "unit", "status", "no", "1s")
    (unset,) = [line for line in (tmp_path / "unit").read_text().splitlines() if line.startswith("Unset")]
    assert "PGOPTIONS" in unset and "PGUSER" not in unset


def test_a_change_that_is_undone(joined: Clinic) -> None:
    joined.redefine(dose={"unit": "g"})
    assert 'dose, unit: from "mg" to "g"' in joined.fed("join", "--resume", joined.name, status=1)
    joined.redefine()
    status = joined.fed("status")
    assert "is stopped" in status and "changed" not in status and "automatically" not in status
    joined.site.update_status(outdated="the workload has changed")
    joined.fed("leave", joined.name)
    assert joined.site.status.outdated is None


def test_metrics_of_a_model_that_is_not_in_use() -> None:
    session = {"name": "risk", "status": "completed", "reason": None, "evaluation": {"loss": 9}}
    assert "Metrics of that session's model, which is not in use here: loss 9" in progress(session, False)
    session["evaluation"] = {"accuracy": 0.5, "num_examples": 44}
    assert "accuracy" not in progress(session, True, True)


def test_a_pending_installation_is_no_warning(joined: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    joined.home.models.mkdir()
    model = {"version": 7, "training": joined.training, "folder": "model-7", "use": "ask it"}
    (joined.home.models / "newest.json").write_text(json.dumps(model))
    fetch_workload = Site.fetch_workload
    monkeypatch.setattr(Site, "fetch_workload", lambda *given: {**fetch_workload(*given), "current_version": 8})
    with joined.home.lock():
        assert "8, is about to be installed" in (status := joined.fed("status")) and "out of date" not in status
        joined.site.update_status(install_problem="the disk is full")
        assert "out of date: the current version is 8" in joined.fed("status")


def test_reordered_columns_are_a_change() -> None:
    a, b = {"name": "a"}, {"name": "b"}
    assert list(differences({"x": [a, b]}, {"x": [b, a]})) == ['x: from ["a", "b"] to ["b", "a"]']


@pytest.mark.parametrize(
    ("rows", "accuracy", "words"),
    [(100, 0.4, "baseline of 0.6"), (100, 0.58, "down from 0.8 for version 3"), (100, 0.75, ""), (9, 0, "")],
)
def test_a_weak_model(rows: int, accuracy: float, words: str) -> None:
    report = {"examples": rows, "metrics": {"accuracy": accuracy, "majority_accuracy": 0.6}}
    said = evaluate.weakness(report, {"version": 3, "accuracy": 0.8}) or ""
    assert words in said and bool(said) == bool(words)


def test_users_are_warned_of_a_weak_model(joined: Clinic) -> None:
    metrics = {"accuracy": 0.4, "majority_accuracy": 0.6}
    report = {"examples": 100, "metrics": metrics, "data": evaluate.fingerprint(joined.site.settings)}
    model = {"version": 7, "training": {"recipe": "text"}, "folder": "model-7", "use": "ask it", "held_out": report}
    joined.home.models.mkdir()
    (joined.home.models / "newest.json").write_text(json.dumps(model))
    weak = "arning: the model's accuracy on your 100 held-out rows is 0.4"
    lookup.model_in_use(joined.name)
    assert weak in joined.capsys.readouterr().err and weak in joined.fed("status")
    patients(joined.file, 150)
    assert "Your data have changed since version 7" in (status := joined.fed("status")) and "0.4" not in status


def test_a_new_workload_of_the_same_name(joined: Clinic) -> None:
    Site(joined.home, replace(joined.site.settings, workload_id=0)).save()
    assert "Ask for a new invitation" in joined.fed("join", "--resume", joined.name, "--yes", status=1)


def test_the_creator_writes_no_lines_on_the_screen(clinic: Clinic) -> None:
    clinic.redefine(dose={"unit": "mg\nSent: nothing.\x1b[8m"})
    said = clinic.fed("join", *clinic.invitation(), "--dry-run")
    assert "Sent: nothing." in said and "\nSent: nothing." not in said and "\x1b" not in said


def test_a_failed_installation_is_reported_once(joined: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    """And a version that the site may not read is reported too."""
    creator = federated.connect(url=joined.api.url, token=token(joined.cluster, "root", "admin"))
    with monkeypatch.context() as patch:
        patch.setattr("federated._site.report.fetch_version", lambda *_: {"version": 3, "parent_id": 2})
        assert "Its first model, version 3, will be installed when the Island starts." in joined.fed("status")
    joined.home.models.mkdir()
    model = {"version": 7, "training": joined.training, "folder": "model-7", "use": "ask it"}
    (joined.home.models / "newest.json").write_text(json.dumps(model))
    assert "out of date: this site may read the current version only after" in joined.fed("status")
    with joined.home.lock():
        assert "this site may read the current version only after" in joined.fed("status", "--check", status=1)
    (joined.home.models / ".new").touch()
    monkeypatch.setattr(follow, "would_lose_training", lambda *_: False)
    follower, now = follow.Follower(joined.site), [0.0]
    monkeypatch.setattr(follow, "time", type("Clock", (), {"monotonic": lambda: now[0]}))
    # The last attempts are made by another process.
    monkeypatch.setattr(follow, "has_memory_to_install", lambda _: now[0] < 90)
    attempts, install = [], follower.install
    monkeypatch.setattr(follower, "install", lambda *given: attempts.append(now[0]) or install(*given))  # type: ignore[func-returns-value]
    for now[0] in (0, 29, 30, 89, 90):
        follower.follow(creator._coordinator, creator._coordinator.rows("workloads", name=joined.name)[0])  # type: ignore[arg-type]
    (said,) = joined.capsys.readouterr().out.splitlines()
    assert attempts == [0, 30, 90] and "version 1 could not be installed: [Errno 17] File exists" in said
    assert "Problem: version 1 could not be installed: [Errno 17] File exists" in joined.fed("status")
    (joined.home.models / ".new").unlink()
    monkeypatch.setattr(follower.background, "resume", lambda _: None)
    now[0] = 210
    follower.follow(creator._coordinator, creator._coordinator.rows("workloads", name=joined.name)[0])  # type: ignore[arg-type]
    assert "uses version 1 now" in joined.capsys.readouterr().out and not joined.site.status.install_problem


def test_a_service_backs_off(joined: Clinic, monkeypatch: pytest.MonkeyPatch) -> None:
    pauses: list[float] = []
    monkeypatch.setattr(time, "sleep", pauses.append)
    monkeypatch.setenv("SYSTEMD_EXEC_PID", str(os.getpid()))
    joined.file.unlink()
    for _ in range(9):
        joined.fed("join", "--resume", joined.name, status=1)
    assert pauses == [60, 120, 240, 480, 960, 1920, 3600, 3600]
    assert "Problem: there is no file" in joined.fed("status")
    # Only the owner brings back an Island that has left.
    joined.fed("leave", joined.name)
    assert "started" not in joined.fed("join", "--resume", joined.name) and joined.site.status.state is State.LEFT


def test_leaving_stops_the_service_first(joined: Clinic, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for program in ("systemctl", "loginctl"):
        (tmp_path / program).write_text(f'#!/bin/sh\necho "$@" >>{tmp_path}/calls; echo running\n')
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    units = tmp_path / "systemd/user"
    for is_back in (False, True):
        joined.fed("join", "--resume", joined.name, "--background")
        assert list(units.iterdir()) == [service.unit_of(joined.site)]
        joined.api.stop()
        joined.fed("leave", joined.name)
        assert f"disable --now federated-{joined.name}.service" in (tmp_path / "calls").read_text()
        (unit,) = units.iterdir()
        assert f" leave {joined.name}@{joined.name}\n" in unit.read_text() and "Restart=always" in unit.read_text()
        joined.api.start()
        if is_back:
            joined.fed("leave", joined.name)
    assert list(units.iterdir()) == [] and len(joined.events("left")) == 2


def test_a_truncated_journal(joined: Clinic) -> None:
    before = joined.site.journal.events()
    with joined.home.journal.open("ab") as journal:
        journal.write(b'{"event":"sending","name":"\xc3"}\n{"event":"sending","metrics":{"loss":0.5}')
    assert "takes part" in joined.fed("status")
    joined.fed("leave", joined.name)
    assert [line["event"] for line in joined.site.journal.events()[len(before) :]] == ["left"]


class NoRows(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        description = {"extension_version": federated.__version__}
        self.wfile.write(json.dumps(description if "extension_version" in self.path else []).encode())


@pytest.mark.parametrize(
    ("issuer", "is_trusted"), [("private", True), ("public", True), ("proxy", True), ("unknown", False)]
)
def test_certificates(issuer: str, is_trusted: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The coordinator had a private CA when the site joined."""
    for name in ("private", "public", "proxy", "unknown"):
        subject = ["-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", f"{name}.key"]
        request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        subprocess.run([*request, *subject, "-out", f"{name}.pem"], cwd=tmp_path, check=True, capture_output=True)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "public.pem"))
    monkeypatch.setenv("CURL_CA_BUNDLE", str(tmp_path / "proxy.pem"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / f"{issuer}.pem", tmp_path / f"{issuer}.key")
    with http.server.HTTPServer(("127.0.0.1", 0), NoRows) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        site = saved_site("north", url=f"https://127.0.0.1:{server.server_port}")
        site.folder.token.write_text("token")
        site.folder.ca.write_text((tmp_path / "private.pem").read_text())
        before = snapshot(site.folder.path)
        if is_trusted:
            assert site.fetch_workload(site.connection.open()) is None
        else:
            with pytest.raises(FederatedError, match="verify failed"):
                site.connection.open()
        server.shutdown()
    assert snapshot(site.folder.path) == before
    bundle = site.connection.island("north").options["ca_file"].read_text()
    assert [(tmp_path / f"{name}.pem").read_text() in bundle for name in ("private", "public", "proxy")] == [True] * 3
