"""A site of the oldest admitted release runs on while its coordinator is updated, and trains beside newer sites."""

import json
import signal

import pytest
from inputs import write_bases, write_data
from machine import free_port, prepared_folder, results_of
from releases import FLOOR, NEW, RELEASES, released
from trial import IS_READY, Trial

pytestmark = pytest.mark.skipif(not (RELEASES / FLOOR).exists(), reason="the released versions are not here")

ROUNDS = 3
# auto_settings recognises the family of a base by its name.
BASE = "SmolLM2-tiny"
CREATE = ["--recipe", "chat", "--base", f"bases/{BASE}", "--like", "chat.csv", "--target", "answer", "--yes"]
PACKAGES = {"north": released(FLOOR), "south": NEW, "lakeside": NEW}


def environment(trial, site, package=None):
    """Give each site a home of its own, as on another machine."""
    return (package or PACKAGES[site]) | {"XDG_DATA_HOME": str(trial.folder / site)}


def joining(trial, creator, workload, site):
    """Invite a site, and return the command with which it joins."""
    (invitation,) = trial.documents(creator, ("", ["workload", "invite", workload, site, "--json"]))
    (trial.folder / f"{site}.code").write_text(invitation["code"])
    options = ["--code-file", f"{site}.code", "--yes", "--compare=no", "--redact=no"]
    return BASE, ["join", f"127.0.0.1:{trial.port}", "chat.csv", *options]


@pytest.fixture(scope="module")
def trial():
    with prepared_folder() as folder:
        write_data(folder)
        write_bases(folder / "bases")
        (folder / "bases/chat").rename(folder / "bases" / BASE)
        trial, old = Trial(folder, free_port()), released(FLOOR)
        try:
            with trial.serving(old):
                trial.run(old, (BASE, ["workload", "create", "desk", *CREATE, "--option", "system=Answer."]))
                command = joining(trial, old, "desk", "north")
                trial.sites["north"] = trial.start(environment(trial, "north"), "north", command)
                trial.wait_until(lambda: "is ready" in trial.sites["north"].log.read_text())
            with trial.serving(NEW):
                yield trial
        finally:
            trial.stop_sites()


@pytest.fixture(scope="module")
def session(trial):
    """Let two sites of this version join, and return the ID and the document of a session of all three."""
    for site in ("south", "lakeside"):
        trial.sites[site] = trial.start(environment(trial, site), site, joining(trial, NEW, "desk", site))
    trial.wait_until(lambda: all("is ready" in site.log.read_text() for site in trial.sites.values()))
    words = trial.run(environment(trial, "north"), ("", ["keys", "north"]))[0].output.splitlines()[1]
    for site in PACKAGES:
        trial.run(environment(trial, site), ("", ["keys", site, "--words", words]))
    config = {"auto_settings": True, "secure_aggregation": True, "min_participants": 3, "heartbeat_timeout": 900}
    start = "SELECT federated_start_session('mixed', federated_find_workload('desk'), %s, %s)"
    session = trial.sql(start, ROUNDS, json.dumps(config | {"seed": 1}))
    trial.wait_until(lambda: trial.sql("SELECT finished_at FROM federated.sessions WHERE id = %s", session))
    return session, trial.sql("SELECT federated_session(%s)", session)


def test_old_and_new_sites_train_with_secure_aggregation(trial, session):
    session_id, document = session
    assert document["status"] == "completed", document
    assert document["settings_note"]["chosen"].items() >= {"learning_rate": 0.005, "publish": "last"}.items()
    assert trial.current_versions()["desk"] == document["result_version"]
    tasks = """SELECT count(*) FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
               WHERE r.session_id = %s AND r.kind = 'train' AND t.state = 'done'"""
    assert trial.sql(tasks, session_id) == ROUNDS * len(PACKAGES)


def test_a_changed_option_needs_new_consent_and_still_admits_the_old_site(trial, session):
    running = {site: trial.sites.pop(site) for site in PACKAGES}
    (killed := running.pop("south")).send_signal(signal.SIGKILL)
    killed.wait()
    trial.run(NEW, (BASE, ["workload", "set", "desk", "--option", "system=Answer briefly."]))
    results = trial.attempt(environment(trial, "south"), (BASE, ["join", "--resume", "south"]))
    for process in running.values():
        process.wait()
        results += results_of(process)
    for stopped in results:
        assert stopped.returncode == 1 and 'to "Answer briefly."' in stopped.words, stopped.output
    accept = BASE, ["join", "--resume", "north", "--accept-changes"]
    started_at = trial.sql("SELECT now()")
    trial.sites["north"] = trial.start(environment(trial, "north"), "north", accept)
    trial.wait_until(lambda: trial.sql(IS_READY, started_at, "desk"))


def test_an_old_site_is_told_to_update_for_a_new_workload_and_keeps_its_invitation(trial):
    trial.run(NEW, (BASE, ["workload", "create", "new-desk", *CREATE]))
    command = joining(trial, NEW, "new-desk", "harbour")
    (refused,) = trial.attempt(environment(trial, "harbour", released(FLOOR)), command)
    assert refused.returncode == 1 and "update fed" in refused.words and "0.12.0" in refused.words, refused.output
    trial.sites["harbour"] = trial.start(environment(trial, "harbour", NEW), "harbour", command)
    trial.wait_until(lambda: trial.sql(IS_READY, "-infinity", "new-desk"))
