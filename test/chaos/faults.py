"""Each kind of fault: strike(world, fault) returns when it is over and the machines are up again, as their owners would have them.

A fault that can miss its target returns False when it has."""

import contextlib
import os
import signal
import time

import psycopg

import scenarios
from server import wait_for
from stranger import Stranger

# Islands mask a model once and open one sum for it, whatever a server that was set back remembers.
REPEATED = ("already revealed", "cannot safely be recomputed", "its state was lost", "is already in round")
NOT_DUMPED = ("the attempt of round",)  # open attempts are not in a dump


@contextlib.contextmanager
def somebody_at(server, table):
    """The process that is about to write to a table, and waits as long as this lasts; None if none comes."""
    with contextlib.closing(server.patiently(server.connect)) as holder:
        holder.execute("BEGIN")
        holder.execute(f"LOCK TABLE federated.{table} IN SHARE MODE")
        waiting = "SELECT pid FROM pg_stat_activity WHERE %s = ANY (pg_blocking_pids(pid)) ORDER BY backend_type = 'client backend' LIMIT 1"
        found = []
        wait_for(lambda: found.extend(server.run(waiting, holder.info.backend_pid)) or found, 2, 0.005)
        yield found[0][0] if found else None


def victim(server, fault, pid):
    """Who is at the point, else a process of the kind, else one that is always there."""
    found = []
    wait_for(lambda: found.extend([pid] if pid else server.processes(fault.process) or server.processes("checkpointer")) or found, 10)
    return found[0]


def send(number):
    def strike(world, fault, pid):
        world.server.signal(victim(world.server, fault, pid), number)
    return strike


def stop_process(world, fault, pid):
    stopped = victim(world.server, fault, pid)
    world.server.signal(stopped, signal.SIGSTOP)
    time.sleep(fault.seconds)
    world.server.signal(stopped, signal.SIGCONT)


def kill_server(world, fault, _pid):
    world.server.cluster.kill_all()
    time.sleep(fault.seconds)


def restart_server(world, fault, _pid):
    world.server.cluster.stop("fast")
    time.sleep(fault.seconds)


def kill_island(world, fault, _pid):
    world.islands[fault.island].kill()
    world.sit_out(fault)
    world.islands[fault.island].start()


def stop_island(world, fault, _pid):
    world.islands[fault.island].signal(signal.SIGSTOP)
    world.sit_out(fault)
    world.islands[fault.island].signal(signal.SIGCONT)


def kill_parent(world, fault, _pid):
    """Of fed, which the trainer has started this time."""
    island = world.islands[fault.island]
    island.kill()
    island.start(by_trainer=True)
    wait_for(island.is_ready, 10)
    world.sit_out(fault)
    island.kill()
    island.start()


def close_laptop(world, fault, _pid):
    """For an hour, as far as the server can tell. Nobody keeps its connections for so long."""
    island = world.islands[fault.island]
    island.sleep()
    world.proxy.cut()
    world.proxy.flow()
    world.server.run("""UPDATE federated.heartbeats SET last_seen = last_seen - interval '1 hour'
        WHERE island_id IN (SELECT id FROM federated.islands WHERE host_id = ANY(%s))""", [island.login, *(host.name for host in island.hosts)])
    world.sit_out(fault)
    island.wake()


def power_off(world, fault, _pid):
    """All Islands of the first creator, for an hour as far as the server can tell."""
    for island in world.islands.processes:
        island.kill()
    world.server.run("UPDATE federated.heartbeats SET last_seen = now() - interval '1 hour'")
    world.sit_out(fault)
    for island in world.islands.processes:
        island.start()


def kill_trainer(world, fault, _pid):
    for pid in world.islands[fault.island].trainers():
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def kill_pooler(world, fault, _pid):
    world.pooler.kill()
    world.sit_out(fault)
    world.pooler.start()


def fill(disk_of):
    def strike(world, fault, _pid):
        disk = disk_of(world.server)
        disk.fill()
        time.sleep(fault.seconds)
        disk.empty()
    return strike


def fill_island_disk(world, fault, _pid):
    world.islands.disks[fault.island].fill()
    world.sit_out(fault)
    world.islands.disks[fault.island].empty()


def use_up_connections(world, fault, _pid):
    """Islands have to connect again, and cannot."""
    with contextlib.ExitStack() as taken:
        for cut in True, False:  # those that they had are free then
            with contextlib.suppress(psycopg.OperationalError):
                while True:
                    taken.enter_context(contextlib.closing(world.server.connect()))
            if cut:
                world.proxy.cut()
        world.proxy.flow()
        time.sleep(fault.seconds)


def use_up_workers(world, fault, _pid):
    """Every slot has a parallel worker that sleeps, and the server's own worker has to be started again."""
    server = world.server
    with contextlib.ExitStack() as taken:
        for _ in range(server.value("SELECT current_setting('max_worker_processes')::integer")):
            db = taken.enter_context(contextlib.closing(server.patiently(server.connect)))
            db.execute("SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')")
            db.execute("SET max_parallel_workers = 1000")
            db.pgconn.send_query(f"SELECT pg_sleep({fault.seconds + 0.5})".encode())
        for pid in server.processes("worker"):
            server.signal(pid, signal.SIGTERM)
        time.sleep(fault.seconds)


def disturb(method, *arguments):
    def strike(world, fault, _pid):
        getattr(world.proxy, method)(*arguments)
        world.sit_out(fault)
        world.proxy.flow()
    return strike


def answer_in_its_place(world, fault, _pid):
    with contextlib.closing(Stranger(world.proxy.run, world.site.certificate() if world.plan.https else None)) as stranger:
        world.stranger = stranger.port
        world.proxy.cut()
        world.proxy.flow()
        world.sit_out(fault)
        world.stranger = None


def promote_standby(world, fault, _pid):
    """The standby is not synchronous: it may lack the last moments."""
    world.server.cluster.kill_all()
    world.server.replace(world.spare)
    time.sleep(fault.seconds)
    world.server.run("SELECT pg_promote()")
    replayed = world.server.value("SELECT extract(epoch FROM pg_last_xact_replay_timestamp())::float8")
    world.forget(replayed or world.copied, REPEATED)


def restore_backup(world, _fault, _pid):
    world.server.cluster.kill_all()
    world.forget(world.copied, REPEATED)
    world.server.replace(world.spare)


def restore_dump(world, fault, pid):
    """Which has no secrets in it, no open attempts, and sessions that wait for an administrator."""
    restore_backup(world, fault, pid)
    world.forget(world.copied, NOT_DUMPED)
    world.islands.issue_tokens()
    world.server.run("SELECT federated_rotate_webhook_secret(id) FROM federated.webhooks")
    world.look_after()


STRIKES = {
    "process killed": send(signal.SIGKILL),
    "process ended": send(signal.SIGTERM),
    "query cancelled": send(signal.SIGINT),
    "process stopped": stop_process,
    "server killed": kill_server,
    "server restarted": restart_server,
    "Island killed": kill_island,
    "Island stopped": stop_island,
    "Island's parent killed": kill_parent,
    "Island asleep": close_laptop,
    "Islands powered off": power_off,
    "trainer killed": kill_trainer,
    "data disk full": fill(lambda server: server.data),
    "WAL disk full": fill(lambda server: server.wal),
    "Island's disk full": fill_island_disk,
    "connections used up": use_up_connections,
    "workers used up": use_up_workers,
    "network cut": disturb("cut"),
    "network slow": disturb("slow_down", 0.05),
    "network silent": disturb("silence"),
    "network changed": disturb("freeze"),
    "network answers": answer_in_its_place,
    "standby promoted": promote_standby,
    "backup restored": restore_backup,
    "dump restored": restore_dump,
    "pooler killed": kill_pooler,
    **scenarios.STRIKES,
}


# Who has never spoken with the server itself may take a page for a wrong address, and ends if it finds no room for its files.
AMONG_FRIENDS = ("network answers", "Island's disk full")


def prepare(world, fault):
    """What has to be there before: Islands that know the server, a standby that follows, or a backup."""
    if fault.kind in AMONG_FRIENDS:
        world.islands.wait_until_ready()
    server, world.copied = world.server, time.time()
    if fault.kind == "standby promoted":
        world.spare = server.copy("-R")
        world.spare.start()
        wait_for(lambda: server.value("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"), 10)
    elif fault.kind == "backup restored":
        world.spare = server.copy()
    elif fault.kind == "dump restored":
        world.spare = server.dumped_copy()


def strike(world, fault, tally):
    """Inject a fault, and return whether it took effect."""
    prepare(world, fault)
    time.sleep(fault.after)
    with contextlib.ExitStack() as held:
        pid = held.enter_context(somebody_at(world.server, fault.point)) if fault.point else None
        missed = STRIKES[fault.kind](world, fault, pid) is False
    world.server.ensure_up()
    tally.count(fault.kind, not missed)
    if fault.point:
        tally.count("at a named point", pid is not None)
    return not missed
