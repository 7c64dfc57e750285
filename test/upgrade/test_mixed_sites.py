"""A released site trains a chat model beside two of this version, with automatic settings and after a change."""

import signal
from contextlib import ExitStack

import pytest
from federated._simulation.cluster import Cluster
from machine import write_bases
from releases import RELEASES
from support.coordinator import Coordinator
from support.waiting import until
from test_outages import NAMES, PACKAGES, VERSIONS, Federation, Site, wait_for_start

pytestmark = pytest.mark.filterwarnings("ignore:a round of 3 Islands")

ROUNDS = 3
FINISHED_TASKS = """
SELECT count(*) FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
WHERE r.session_id = %s AND r.kind = 'train' AND t.state = 'done'
"""


@pytest.fixture(scope="module", params=VERSIONS)
def mixed(request, tmp_path_factory):
    if not (RELEASES / request.param).exists():
        pytest.skip("the released versions are not here")
    folder, sites = tmp_path_factory.mktemp("mixed"), []
    write_bases(folder / "bases")
    # auto_settings recognises the family of a base by its name.
    base = str((folder / "bases/chat").rename(folder / "SmolLM2-tiny"))
    with ExitStack() as stack:
        stack.callback((cluster := Cluster(fsync="off")).close)
        with cluster.connect() as admin:
            admin.execute("CREATE ROLE alice LOGIN IN ROLE federated_creator")
        coordinator = Coordinator(cluster, stack)
        coordinator.creator._drafted_answer = {"kind": "text", "keys": []}
        coordinator.creator.create("desk", "chat", base=base, inputs=["question"], target="answer", system="Answer.")
        for name, version in zip(NAMES, (request.param, "current", "current"), strict=True):
            package = PACKAGES[version] | {"FEDERATED_BASE": base}
            sites.append(site := Site(folder / name, package, coordinator.api.port))
            stack.callback(site.relay.close)
            url, code = f"http://127.0.0.1:{site.relay.address[1]}", coordinator.admin.invite("desk", name)
            site.start(url, "chat.csv", "--yes", "--compare=no", typed=code)
            stack.callback(site.stop, signal.SIGKILL)
        for site in sites:
            wait_for_start(site)
        words = sites[0].keys().splitlines()[1]
        for site in sites:
            site.keys("--words", words)
        yield Federation(coordinator, sites, "mixed")


def train(mixed, **config):
    config |= {"auto_settings": True, "min_participants": 3, "base_version": "1", "heartbeat_timeout": 900}
    mixed.run = mixed.coordinator.creator.start("desk", ROUNDS, seed=1, **config)
    mixed.until(lambda: mixed.session("status") == "completed")
    assert mixed.sql(FINISHED_TASKS, mixed.run.id) == ROUNDS * len(mixed.sites)
    return mixed.run.document


@pytest.mark.parametrize("is_masked", [False, True], ids=["plain", "masked"])
def test_all_sites_train_with_the_automatic_settings(mixed, is_masked):
    document = train(mixed, secure_aggregation=is_masked)
    assert document["settings_note"]["chosen"].items() >= {"learning_rate": 0.005, "publish": "last"}.items()
    assert mixed.session("result_version_id = current_version_id")


def test_an_old_site_and_a_killed_one_need_new_consent(mixed):
    creator, (old, killed, _) = mixed.coordinator.creator, mixed.sites
    killed.stop(signal.SIGKILL)
    assert sorted(creator.set_options("desk", system="Answer briefly.")) == sorted(NAMES)
    killed.start()
    for site in mixed.sites:
        assert site.process.wait() == 1, site.process.log.read_text()
        assert site.has_said('to "Answer briefly."'), site.process.log.read_text()
    old.start()
    assert old.process.wait() == 1, old.process.log.read_text()

    for site in mixed.sites:
        site.start("--resume", f"{site.name}@desk", "--accept-changes")
    until(lambda: all(island["ready"] for island in creator.islands("desk")))
    version = train(mixed)["result_version"]
    assert creator.version("desk", version).training["options"]["system"] == "Answer briefly."

    # Only the sites of this version can go on with a schema.
    creator.set_options("desk", schema={"type": "string", "maxLength": 500})
    for site in mixed.sites:
        assert site.process.wait() == 1, site.process.log.read_text()
        site.start("--resume", f"{site.name}@desk", "--accept-changes")
    assert old.process.wait() == 1 and old.has_said('no option "schema"'), old.process.log.read_text()
    until(lambda: {one["host_id"] for one in creator.islands("desk") if one["ready"]} == set(NAMES) - {old.name})
