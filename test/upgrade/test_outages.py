"""Sites meet outages in a round, and the model gets the same bytes as without.

No test waits for a timeout. Each holds the sites in the middle of training, and moves the coordinator's times instead.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from federated._local.cluster import Cluster
from forked import Forked
from inputs import COLUMNS, write_data
from relay import Relay
from releases import NEW
from support.coordinator import Coordinator
from support.waiting import until

NAMES = ("north", "south", "lakeside")
# While its folder has the file "hold", a site saves a checkpoint and waits: after step 2, or after a restart step 3.
SITE = """
import os, pathlib, time
import federated
from federated._commands import main
from federated._island import worker
from federated._site.model.follow import Follower
from federated.recipes.checkpoint import Checkpoint
assert federated.__file__.startswith(os.environ["PYTHONPATH"])

def step(self, *sums, step=Checkpoint.step):
    step(self, *sums)
    if self.file and self.position.steps in (2, 3):
        self.save()
        pathlib.Path("training").touch()
        while os.path.exists("hold"):
            time.sleep(0.1)

def save_file(*arguments, save_file=worker.save_file):
    if os.path.exists("full"):
        pathlib.Path("/dev/full").write_text("update")
    save_file(*arguments)
    pathlib.Path("finished").touch()

Checkpoint.step, worker.save_file, Follower.follow = step, save_file, lambda *_: None
main()
"""
TASK = """
SELECT t.state FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
JOIN federated.islands i ON i.id = t.island_id WHERE r.session_id = %s AND r.round_no = 1 AND i.host_id = %s
"""
SILENCE = """
WITH absent AS (SELECT id FROM federated.islands WHERE host_id = ANY (%s)),
    main AS (UPDATE federated.heartbeats SET last_seen = now() - interval '1 hour' WHERE island_id IN (TABLE absent)),
    spare AS (DELETE FROM federated.spare_heartbeats WHERE island_id IN (TABLE absent))
UPDATE federated.sessions SET silence_from = now() - %s::interval WHERE id = %s RETURNING federated.wake_worker()
"""

pytestmark = pytest.mark.filterwarnings("ignore:a round of 3 Islands")


class Site:
    """Runs fed join in a folder of its own, and reaches the coordinator through a relay."""

    def __init__(self, folder: Path, port: int) -> None:
        self.name, self.folder, self.relay = folder.name, folder, Relay(("127.0.0.1", port))
        homes = {f"XDG_{kind}_HOME": str(folder / kind) for kind in ("DATA", "CONFIG", "STATE")}
        self.env = {**os.environ, **homes, **NEW}
        folder.mkdir()
        write_data(folder)

    def start(self, *arguments: str, typed: str = "") -> None:
        arguments = arguments or ("--resume", self.name)
        log = self.folder / "log"
        self.process = Forked(SITE, "join", *arguments, log=log, env=self.env, cwd=self.folder, typed=typed)

    def stop(self, how: int = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.wait()

    def keys(self, *arguments: str) -> str:
        process = Forked(SITE, "keys", self.name, *arguments, log=self.folder / "keys", env=self.env, cwd=self.folder)
        assert process.wait() == 0, process.log.read_text()
        return process.log.read_text()

    def has_said(self, text: str) -> bool:
        return text in self.process.log.read_text()

    def release(self) -> None:
        (self.folder / "hold").unlink(missing_ok=True)


class Federation:
    """Holds three sites with a workload, and their newest session."""

    def __init__(self, coordinator: Coordinator, sites: list[Site]) -> None:
        self.coordinator, self.sql, self.sites = coordinator, coordinator.sql, sites
        self.digests: dict[bool, bytes] = {}
        self.is_masked = False

    def until(self, condition: Callable[[], Any]) -> None:
        def logs() -> str:
            return "\n".join([*(site.process.log.read_text() for site in self.sites), str(self.run.document)])

        until(condition, lambda: self.session("finished_at IS NULL"), logs)

    def session(self, expression: str) -> Any:
        return self.sql(f"SELECT {expression} FROM federated.sessions s WHERE id = %s", self.run.id)

    def task(self, site: Site) -> str:
        return self.sql(TASK, self.run.id, site.name)

    def begin(self, **config: Any) -> None:
        """Start a session, and return when all sites are in the middle of its round."""
        for site in self.sites:
            for marker in ("training", "finished"):
                (site.folder / marker).unlink(missing_ok=True)
            (site.folder / "hold").touch()
        config |= {"min_participants": 3, "base_version": "1", "seed": 1, "batch_size": 16, "local_steps": 6}
        config |= {"secure_aggregation": self.is_masked, "heartbeat_timeout": 900, "round_timeout": 8 * 3600}
        self.run = self.coordinator.creator.start("ward", 1, **config)
        self.until(lambda: all((site.folder / "training").exists() for site in self.sites))
        if self.is_masked:
            self.until(lambda: self.attempt("state") == "mask")

    def attempt(self, column: str) -> Any:
        query = f"SELECT {column} FROM federated.secagg_attempts WHERE session_id = %s ORDER BY id DESC"
        return self.sql(query, self.run.id)

    def finish(self) -> bytes:
        """Let the sites finish, and return the digest of the round's model."""
        for site in self.sites:
            site.release()
        self.until(lambda: self.session("status") == "completed")
        assert [self.task(site) for site in self.sites] == ["done"] * 3
        query = """SELECT v.digest FROM federated.rounds r JOIN federated.model_versions v ON v.id = r.result_version_id
                   WHERE r.session_id = %s AND r.kind = 'train'"""
        return bytes(self.sql(query, self.run.id))

    def is_idle(self) -> bool:
        return self.session("coalesce((federated.next_step(s)).due_at > now(), true)")

    def be_absent(self, site: Site) -> None:
        """Let an hour pass without a heartbeat of a site. One that was on its way makes this start over."""

        def has_noticed() -> bool:
            if not self.is_alive(site):
                return self.is_idle()
            self.sql(SILENCE, [site.name], "1 hour", self.run.id)
            return False

        self.until(has_noticed)
        assert self.is_masked or self.task(site) != "assigned"

    def is_alive(self, site: Site) -> bool:
        return self.session(f"federated.is_alive(s, (SELECT id FROM federated.islands WHERE host_id = '{site.name}'))")


@pytest.fixture(scope="module")
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Federation]:
    folder, sites = tmp_path_factory.mktemp("outages"), []
    with ExitStack() as stack:
        stack.callback((cluster := Cluster(fsync="off")).close)
        with cluster.connect() as admin:
            admin.execute("CREATE ROLE alice LOGIN IN ROLE federated_creator")
        coordinator = Coordinator(cluster, stack)
        coordinator.creator.create("ward", "table", columns=COLUMNS, target="ill")
        for name in NAMES:
            sites.append(site := Site(folder / name, coordinator.api.port))
            stack.callback(site.relay.close)
            url, code = f"http://127.0.0.1:{site.relay.address[1]}", coordinator.admin.invite("ward", name)
            site.start(url, "table.csv", "--yes", "--compare=no", typed=code)
            stack.callback(site.stop, signal.SIGKILL)
        for site in sites:
            wait_for_start(site)
        words = sites[0].keys().splitlines()[1]
        for site in sites:
            site.keys("--words", words)
        yield Federation(coordinator, sites)


def wait_for_start(site: Site) -> None:
    until(lambda: site.has_said("is ready"), lambda: site.process.poll() is None, site.process.log.read_text)


@pytest.fixture(params=["plain", "masked"])
def play(federation: Federation, request: pytest.FixtureRequest) -> Federation:
    """Return the federation, once it knows the result of an undisturbed session."""
    federation.is_masked = request.param == "masked"
    if federation.is_masked not in federation.digests:
        federation.begin()
        federation.digests[federation.is_masked] = federation.finish()
    return federation


def check_result(play: Federation) -> None:
    assert play.finish() == play.digests[play.is_masked]


def test_each_site_in_turn_is_killed(play: Federation) -> None:
    play.begin()
    for site, how in zip(play.sites, (signal.SIGKILL, signal.SIGKILL, signal.SIGTERM), strict=True):
        site.stop(how)
        play.be_absent(site)
        site.start()
        play.until(lambda site=site: site.has_said("continues round 1 after step 2 of"))
    check_result(play)


def test_two_sites_lose_their_network_in_turn(play: Federation) -> None:
    north, south, _ = play.sites
    play.begin()
    for site in (north, south):
        site.relay.count_anew(limit=0)
        play.be_absent(site)
        if site is south:
            # It finishes during the outage, and comes back with its update.
            site.release()
            play.until((south.folder / "finished").exists)
        site.relay.cut()
        play.until(lambda site=site: play.is_alive(site) and play.task(site) != "dropped")
    check_result(play)


def test_a_disk_is_full_for_a_while(play: Federation) -> None:
    north = play.sites[0]
    north.stop()
    north.start()
    wait_for_start(north)
    (north.folder / "full").touch()
    play.begin(min_updates=3)
    north.release()
    play.until(lambda: play.task(north) == "declined")
    (north.folder / "full").unlink()
    assert "waiting for north" in str(play.run.document["notices"])
    play.sql("""UPDATE federated.tasks SET finished_at = now() - interval '1 hour' WHERE state = 'declined'
                RETURNING federated.wake_worker()""")
    check_result(play)
    assert north.has_said("continues round 1 after step 6 of 6")


def test_nobody_reaches_the_coordinator(play: Federation) -> None:
    play.begin()
    for site in play.sites:
        site.relay.count_anew(limit=0)

    def is_credited() -> bool:
        if play.session("outage_time > federated.heartbeat_timeout(s)"):
            return True
        # The coordinator notices an outage after half of heartbeat_timeout, so time must not leap beyond it.
        play.sql(SILENCE, list(NAMES), "8 minutes", play.run.id)
        return False

    play.until(is_credited)
    for site in play.sites:
        site.relay.cut()
    check_result(play)


def test_a_finished_site_is_switched_off(play: Federation) -> None:
    north, *others = play.sites
    play.begin()
    north.release()
    play.until(lambda: play.task(north) == "done")
    north.stop(signal.SIGKILL)
    play.be_absent(north)
    for site in others:
        site.release()
    if play.is_masked:
        play.until(lambda: play.attempt("state") == "agree")
        # This is more often than a stage can be extended, and an attempt repeated.
        for _ in range(15):
            play.sql("""UPDATE federated.secagg_attempts SET deadline = now() WHERE state IN ('advertise', 'agree')
                        RETURNING federated.wake_worker()""")
            play.until(play.is_idle)
        assert "waiting for north" in str(play.run.document["notices"])
    else:
        play.until(lambda: play.session("status") == "completed")
    north.start()
    wait_for_start(north)
    check_result(play)
