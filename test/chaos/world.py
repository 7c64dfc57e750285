"""A federation on this machine, with everybody who looks after it."""

import asyncio
import contextlib
import functools
import itertools
import json
import pathlib
import socket
import subprocess
import sys
import time
from datetime import datetime

import faults
import sessions
from bystander import Bystander
from disks import can_mount
from https import Site
from islands import GROUP, Islands
from oracle import OF_THE_SERVER, Oracle
from pooler import Pooler
from proxy import Proxy
from server import Server

PATIENCE = 60  # seconds in which everything is well again after the last fault
RECEIVER = pathlib.Path(__file__).resolve().parent.parent / "webhooks" / "receiver"
FEATURES = ("a group", "a group in two processes", "the pooler", "a group behind the pooler", "several slices through the pooler",
            "intermittent devices", "a damaged cache")


def free_port():
    with contextlib.closing(socket.socket()) as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class World:
    def __init__(self, directory):
        self.directory = directory
        directory.chmod(0o755)
        self.server = Server(directory)
        sessions.create_workloads(self.server)
        self.site = None  # it is there from the first run over HTTPS on
        self.stranger = None  # the port of whoever answers in the server's place
        self.proxy = Proxy()
        ports = {route: self.proxy.listen(functools.partial(self.connect, route)) for route in ("direct", "pooler", "https")}
        self.islands = Islands(self.server, ports, sessions.WORKLOADS)
        self.pooler = Pooler(self.server, self.islands.logins)
        self.port = free_port()
        self.receiver = subprocess.Popen([sys.executable, "-B", RECEIVER, directory, str(self.port)])
        self.forgotten = []  # between these times the server took what it does not know any more
        self.excuses = []  # and a masked session may fail with these words
        self.oracle = Oracle(self)
        self.bystander = Bystander(self)
        self.plan, self.running = None, {}  # this run, and the kinds of its sessions by id
        self.problems = []  # violations that were seen during its faults

    def connect(self, route):
        if self.stranger:
            return asyncio.open_connection("127.0.0.1", self.stranger)
        if route == "https":
            return asyncio.open_connection("127.0.0.1", self.site.port)
        return asyncio.open_unix_connection(self.pooler.socket if route == "pooler" else self.server.address / ".s.PGSQL.5432")

    def prepare(self, plan):
        self.server.configure(f"federated.update_durability = {'unlogged' if plan.unlogged else 'logged'}")
        if plan.https and not self.site:
            self.site = Site(self.server)
            self.islands.authority = self.site.authority
        elif plan.https:
            # An earlier run may have restored a dump, with new keys. A starting Island exits if its token is refused.
            token = self.server.value("SELECT federated_issue_token('probe', 'viewer')")
            assert self.settles(lambda: self.site.accepts(token)), "PostgREST has not read the current keys"
        self.pooler.kill()
        if plan.pooler:
            self.pooler.start()
        self.islands.arrange(plan)
        if plan.outlasts:  # the server can miss only whom it has heard
            self.islands.wait_until_ready()

    def forget(self, since, excuses):
        """The server was set back to an earlier state."""
        self.forgotten.append((since, time.time()))
        self.excuses += excuses

    def has_forgotten(self, text):
        at = datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()
        return any(begin <= at <= end for begin, end in self.forgotten)

    def sit_out(self, fault):
        """A fault that strikes only the first creator lasts until a session of the second has ended."""
        begun = time.monotonic()
        if not fault.point:  # there the test itself locks a table for everybody
            self.problems += self.bystander.play()
        time.sleep(max(0, fault.seconds - (time.monotonic() - begun)))

    def play(self, plan, tally):
        """The sessions of a plan among its faults; what is wrong afterwards."""
        self.plan, self.running, self.forgotten, self.excuses, self.problems = plan, {}, [], [], []
        self.prepare(plan)
        effective = set()
        for fault in plan.faults:
            if self.have_ended(self.running):  # a fault among nothing would prove nothing
                for kind in plan.sessions:
                    self.start(kind)
            if ("disk" not in fault.kind or can_mount()) and faults.strike(self, fault, tally):
                effective.add(fault.kind)
        if not self.settles(lambda: self.have_ended(self.running)):
            return [*self.problems, "sessions do not end", *self.oracle.check_authors(), *self.oracle.check_islands(), *self.state(self.running)]
        problems = [*self.problems, *self.oracle.check_authors(), *self.oracle.check_sessions(self.running)]  # meanwhile the worker tidies up
        tally.features.update(set(self.features(effective)))
        if not self.settles(lambda: self.server.value("SELECT count(*) = 0 FROM federated.retired_tables")):
            return [*problems, "retired tables are not dropped"]
        # The end of a table is seen before its files are gone.
        self.settles(lambda: not self.server.run(OF_THE_SERVER["a file without a table"]))
        # PostgreSQL starts the launcher again within seconds.
        self.settles(lambda: not self.server.run(OF_THE_SERVER["health() complains"]))
        return [*problems, *self.oracle.check_server()]

    def start(self, kind, **keys):
        """Start a session with the Islands of this run, and return its id."""
        session = sessions.start(self.server, kind, f"http://127.0.0.1:{self.port}", self.plan.outlasts, islands=self.islands.names(), **keys)
        self.running[session] = kind
        return session

    def features(self, effective_faults):
        """Yield the features that this run has really used, judged by its accepted updates and not by its plan."""
        damaged = any(kind.startswith("cache") for kind in effective_faults)
        routes = {host.name: process.route for process in self.islands.processes for host in process.hosts}
        for host, session in self.server.run("SELECT host_id, session_id::text FROM federated.contributions WHERE session_id::text = ANY(%s)",
                                             list(self.running)):
            member, pooled, kind = host.startswith(GROUP), routes[host] == "pooler", self.running[session]
            uses = (member, member and self.plan.group == 2, pooled, pooled and member, pooled and kind in sessions.LARGE,
                    kind == "intermittent", damaged)
            yield from itertools.compress(FEATURES, uses)

    def have_ended(self, running):
        return self.server.value("SELECT count(*) = 0 FROM federated.sessions WHERE id::text = ANY(%s) AND finished_at IS NULL", list(running))

    def finish(self):
        """Receivers may be behind: what is wrong with what they got of all runs."""
        self.settles(lambda: self.server.value("SELECT count(*) = 0 FROM federated.webhook_deliveries WHERE state <> 'delivered'"))
        return list(self.oracle.check_webhooks())

    def settles(self, condition):
        """Whether it comes true without any further help than machines get from their owners."""
        waited, last = 0, time.monotonic()
        while not condition():
            waited, last = waited + min(time.monotonic() - last, 1), time.monotonic()  # the whole machine may have stood still
            if waited > PATIENCE:
                return False
            self.look_after()
            time.sleep(0.05)
        return True

    def look_after(self):
        """What administrators of server and Islands do."""
        self.server.ensure_up()
        self.server.run("""SELECT federated_confirm_logins()
            WHERE EXISTS (SELECT FROM federated.logins l, pg_control_system() here WHERE l.system_identifier <> here.system_identifier)""")
        for session, private in self.server.run("""SELECT id, config ? 'dp_sigma' FROM federated.sessions
                WHERE status = 'paused' AND (reason ~ 'federated_charge_lost_rounds' OR reason ~ 'a different cluster')"""):
            if private:
                self.server.run("SELECT federated_charge_lost_rounds(%s, 1, 'chaos')", session)
            self.server.run("SELECT federated_resume_session(%s)", session)

    def state(self, running):
        """Of sessions that hang, and what the machine's processes wait for."""
        rows = self.server.run("""SELECT s.name, s.status, s.current_round, s.reason, s.last_error, (SELECT d::text FROM federated.due d WHERE d.session_id = s.id)
            FROM federated.session_list s WHERE s.id::text = ANY(%s)""", list(running))
        with open(self.directory / "processes", "wb") as file:
            subprocess.run(["ps", "-eo", "pid,ppid,stat,wchan:25,etimes,args"], stdout=file, check=False)
        return [", ".join(map(str, row)) for row in rows]

    def received(self):
        """The ids of all deliveries that the receiver has seen."""
        with open(self.directory / f"{self.port}.log", encoding="utf-8") as file:
            return {json.loads(line)["headers"]["Federated-Delivery"] for line in file if line.endswith("}\n")}

    def close(self):
        self.islands.close()
        self.pooler.kill()
        if self.site:
            self.site.close()
        self.receiver.kill()
        self.receiver.wait()
        self.server.close()
