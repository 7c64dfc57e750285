"""Faults that must strike at a certain moment of a session. Each starts a session for that, beside those that are running.

A fault lasts until the coordinator has reacted to it, so no check depends on the speed of the machine. Each returns whether it took
effect, and adds the violations that it sees to world.problems."""

import contextlib
import os
import signal
import time

from server import wait_for

MARKER = "hang"  # trainers hang while this file exists
FIRST_ROUND = "SELECT id FROM federated.rounds WHERE session_id = %(session)s AND kind = 'train' AND round_no = 1"
TASKS = f"(SELECT t.*, i.host_id FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id WHERE t.round_id IN ({FIRST_ROUND})) t"


def hosts_whose_task(world, session, condition):
    """Return the Islands whose task in the session's first round meets an SQL condition."""
    return {host for host, in world.server.run(f"SELECT host_id FROM {TASKS} WHERE {condition}", session=session)}


def expect_first_round(world, session, hosts, fault):
    """Wait for the first round to end, and report the hosts that have no update in it."""
    world.settles(lambda: world.have_ended([session]) or world.server.run(f"{FIRST_ROUND} AND state <> 'open'", session=session))
    for host in sorted(set(hosts) - hosts_whose_task(world, session, "state = 'done'")):
        task = world.server.run(f"SELECT state, reason FROM {TASKS} WHERE host_id = %(host)s", session=session, host=host)
        world.problems.append(f"{fault.kind}: {host} has no update in the round; its task is {task}")


@contextlib.contextmanager
def hanging_session(world, kind, hosts, only_first=False):
    """Start a session in which the trainers of these hosts, or of the first that gets a task, hang until the block ends."""
    marker = world.directory / MARKER
    marker.touch()
    try:
        yield world.start(kind, rounds=2, hyperparameters={"hang": hosts, "only_first": only_first, "while": str(marker)})
    finally:
        marker.unlink()


def hang_member(world, fault, _pid):
    """The member with the first turn hangs. Those that wait behind it must take part in the round."""
    members = [host.name for host in world.islands[max(fault.island, 2)].hosts]
    with hanging_session(world, "hurried", members, only_first=True) as session:
        marker = world.directory / MARKER
        world.settles(marker.read_text)
        expect_first_round(world, session, set(world.islands.names()) - {marker.read_text()}, fault)


def take_devices_offline(number):
    """All devices but one get this signal while they train, and stay offline until the round's deadline has passed."""
    def strike(world, _fault, _pid):
        leaving = world.islands.processes[1:]
        hosts = [host.name for process in leaving for host in process.hosts]
        with hanging_session(world, "intermittent", hosts) as session:
            # A process trains one member at a time. A device that was offline when the round opened may get no task.
            wait_for(lambda: len(hosts_whose_task(world, session, "fetched_at IS NOT NULL") & set(hosts)) >= len(leaving), 20)
            for process in leaving:
                process.signal(number)
            for process in leaving:
                process.wait()
            world.settles(lambda: not hosts_whose_task(world, session, "state = 'assigned'") or world.have_ended([session]))
            lost = hosts_whose_task(world, session, "state <> 'done' AND fetched_at IS NOT NULL")
            world.server.run(f"UPDATE federated.rounds SET deadline = now() WHERE id IN ({FIRST_ROUND}) RETURNING federated.wake_worker()",
                             session=session)
            world.settles(lambda: not world.server.run(f"{FIRST_ROUND} AND state = 'open' AND deadline < now()", session=session))
        for process in leaving:
            process.start()
        return bool(lost)
    return strike


def flip_bit(descriptor, offset):
    os.pwrite(descriptor, bytes([os.pread(descriptor, 1, offset)[0] ^ 1]), offset)


def damage_cache(damage):
    """Damage the first or the last part of each cached model. Every Island must take part in a round that starts from one of them.

    The fault takes effect if nginx reads a damaged file, which its access time shows."""
    def strike(world, fault, _pid):
        wait_for(lambda: world.site.cached_parts(last=True), 20)
        clients = [process for process in world.islands.processes if process.route == "https"]
        for process in clients:  # a fed that has seen damage avoids the cache for minutes
            process.kill()
        with contextlib.ExitStack() as stack:
            damaged = []
            for path in world.site.cached_parts(last=fault.island % 2 == 0):
                with contextlib.suppress(FileNotFoundError):
                    descriptor = stack.enter_context(open(path, "r+b")).fileno()
                    damage(descriptor, max(0, os.fstat(descriptor).st_size - 15**fault.island))  # 15 B to 759 kB before the end
                    os.utime(descriptor, (0, time.time()))
                    damaged.append(descriptor)
            session = world.start("plain", rounds=1)
            for process in clients:
                process.start()
            expect_first_round(world, session, world.islands.names(), fault)
            return any(os.fstat(descriptor).st_atime > 0 for descriptor in damaged)
    return strike


STRIKES = {
    "member hung": hang_member,
    "devices lose power": take_devices_offline(signal.SIGKILL),
    "devices shut down": take_devices_offline(signal.SIGTERM),
    "cache truncated": damage_cache(os.ftruncate),
    "cache flipped": damage_cache(flip_bit),
    "cache emptied": damage_cache(lambda descriptor, _offset: os.ftruncate(descriptor, 0)),
}
