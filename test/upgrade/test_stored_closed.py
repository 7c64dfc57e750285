"""A closed site does everything but train, and goes on in a new workload. test_stored_pins.py uses its models."""

import pytest
from archives import CLOSED
from pins import pinned
from releases import NEW
from store import WORKLOADS

pytestmark = pytest.mark.releases(*CLOSED)


@pytest.fixture(scope="session")
def refusals(archive, observed):
    """Return the results of starting each closed site with each kind of consent."""
    cases = [(name, option) for name in CLOSED[archive.version] for option in ("--yes", "--accept-changes")]
    commands = [(name, ["join", "--resume", f"{name}-site", option]) for name, option in cases]
    return dict(zip(cases, archive.attempt(NEW, *commands), strict=True))


@pytest.fixture(scope="session")
def services(archive, refusals):
    """Return the results of starting each closed site as a service. A test that changes a site requests this first."""
    commands = [(name, ["join", "--resume", f"{name}-site"]) for name in CLOSED[archive.version]]
    return archive.attempt(NEW | {"FEDERATED_SERVICE": "1"}, *commands)


def test_only_these_sites_are_closed(archive, status):
    assert {name for name in archive.workloads if status[name]["state"] == "closed"} == set(CLOSED[archive.version])


def test_a_closed_site_shows_its_model_and_its_comparison(archive, status):
    for name in CLOSED[archive.version]:
        messages = " ".join(status[name]["messages"])
        assert status[name]["version"] == 2 and "using version 2" in messages and "new workload" in messages, messages
    if archive.version == "0.4.0":
        assert status["table"]["comparison"]["version"] == 2


def test_a_closed_site_refuses_to_train_with_one_sentence(refusals):
    for refused in refusals.values():
        assert refused.returncode == 1 and refused.words.startswith("fed: "), refused.output
        assert "closed" in refused.words and "new workload" in refused.words and ". " not in refused.words


def test_the_service_of_a_closed_site_ends_without_a_failure(services):
    """Otherwise systemd would keep restarting it."""
    for ended in services:
        assert ended.returncode == 0 and "closed" in ended.words, ended.output


def test_a_closed_site_leaves_and_keeps_its_journal(archive, services):
    journal = archive.home / "chat-site/journal"
    known = journal.read_text()
    consents = "SELECT count(*) FROM federated.consents WHERE workload_id = federated_find_workload('chat')"
    assert archive.sql(consents) == 1
    archive.run(NEW, ("chat", ["leave", "chat-site"]))
    assert archive.sql(consents) == 0
    assert journal.read_text().startswith(known) and '"left"' in journal.read_text().removeprefix(known)


@pytest.mark.releases("0.3.0")
def test_a_closed_site_leaves_a_workload_in_the_trash(archive, services, completed_sessions):
    workload = archive.sql("SELECT federated_find_workload('text')")
    archive.sql("SELECT count(federated_delete_session(id)) FROM federated.sessions WHERE workload_id = %s", workload)
    archive.sql("SELECT federated_delete_workload(%s, true)", workload)
    archive.run(NEW, ("text", ["leave", "text-site"]))
    assert archive.sql("SELECT federated_undelete('text')") == workload
    assert archive.sql("SELECT count(*) FROM federated.consents WHERE workload_id = %s", workload) == 0


def train_in_new_workload(archive, name):
    """Follow the advice of the refusal, and return the status of the site in its new workload."""
    creation, joining = WORKLOADS[name]
    new = f"new-{name}"
    base = "chat" if name == "support" else name
    archive.run(NEW, (base, ["workload", "create", new, *creation, "--dsn", archive.dsn]))
    if archive.since("0.4.0"):
        (invitation,) = archive.documents(NEW, ("", ["workload", "invite", new, f"{name}-site", "--json"]))
        address, code = f"127.0.0.1:{archive.port}", invitation["code"]
    else:
        address = f"http://127.0.0.1:{archive.port}"
        code = archive.sql("SELECT federated_invite_site(federated_find_workload(%s), %s)", new, f"{name}-site")
    (archive.folder / "code").write_text(code)
    archive.start_site(NEW, new, address, *joining, "--code-file", "code", "--yes")
    archive.run_sessions(new, [new])
    archive.stop_sites()
    assert list(archive.updates(new, new)) == [f"{name}-site"]
    return archive.status(NEW, [f"{name}-site@{new}"])[new]


@pytest.mark.releases("0.3.0", "0.7.0")
def test_a_closed_site_trains_in_a_new_workload(archive, services):
    name = "support" if archive.since("0.7.0") else "table"
    assert train_in_new_workload(archive, name)["state"] == "joined"


@pytest.mark.releases("0.4.0")
def test_the_spent_epsilon_follows_a_closed_site_into_its_new_workload(archive, services):
    old, new = pinned("epsilon", archive.version)["private"], train_in_new_workload(archive, "private")["privacy"]
    assert new["spent"] == pytest.approx(old["spent"], abs=0.02)
    assert new["site_spent"] > 1.2 * old["site_spent"] > 0 and new["site_epsilon"] == old["site_epsilon"]
