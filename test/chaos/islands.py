"""Five Islands, each with its own disk, journal and identity, and the processes of fed that serve them."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys

import trainer
from disks import Disk
from server import wait_for

NUMBERS = range(1, 6)
GROUP = "group"
# The Islands of each process, by the number of processes that the group has. Island 1 is never a member.
LAYOUTS = {0: ((1,), (2,), (3,), (4,), (5,)), 1: ((1,), (2, 3, 4, 5)), 2: ((1,), (2, 3), (4, 5))}
TRAINER = pathlib.Path(trainer.__file__).resolve()


def descendants(pid):
    """Only what we have started ourselves: others may run the same test."""
    listed = subprocess.run(["ps", "-o", "pid=", "--ppid", str(pid)], capture_output=True, text=True, check=False)
    return [found for child in listed.stdout.split() for found in (int(child), *descendants(child))]


class Host:
    """An Island's name and files."""

    def __init__(self, directory, name, disk):
        self.name, self.state, self.key = name, disk.path / name, None
        self.journal, self.identity = directory / f"{name}.journal", directory / f"{name}.identity"

    def entry(self):
        """Return its entry in a members file."""
        return {"samples": trainer.samples(self.name), "state_dir": str(self.state), "journal": str(self.journal), "identity": str(self.identity)}

    def sent(self):
        """Return the entries of its journal, oldest first."""
        if not self.journal.exists():
            return []
        with open(self.journal, encoding="utf-8", errors="replace") as file:
            return [json.loads(line) for line in file if line.endswith("}\n")]


class Process:
    """A fed that serves one Island, or several members of the group. Its route is "direct", "pooler" or "https"."""

    def __init__(self, federation, hosts, route):
        self.federation, self.hosts, self.route, self.name = federation, hosts, route, hosts[0].name
        self.login = GROUP if len(hosts) > 1 else self.name
        self.log = federation.directory / f"{self.name}.log"
        self.process = None

    def host_options(self):
        if self.login != GROUP:
            return ["--state-dir", self.hosts[0].state, "--journal", self.hosts[0].journal, "--identity", self.hosts[0].identity]
        members = self.log.with_suffix(".members")
        members.write_text(json.dumps({host.name: host.entry() for host in self.hosts}), encoding="utf-8")
        return ["--state-dir", self.log.with_suffix(".state"), "--members", members]

    def start(self, by_trainer=False):
        """fed and its trainer, of which either may start the other."""
        worker = [sys.executable, "-S", "-B", str(TRAINER)]
        directory, port = self.federation.directory, self.federation.ports[self.route]
        command = [self.federation.fed, "island", "run", "--host-id", self.login, "--heartbeat", "0.5", *self.host_options(),
                   "--trust", directory / "trust", "--worker", "-" if by_trainer else " ".join(worker)]
        for workload in self.federation.workloads:
            command += ["--accept", f"{workload}:{trainer.samples(self.name)}"]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        if self.route == "https":
            command += ["--url", f"https://127.0.0.1:{port}", "--ca-file", self.federation.authority,
                        "--token-file", directory / f"{self.login}.token", "--poll", "0.2"]
        else:
            environment |= {"PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": self.login, "PGDATABASE": "postgres",
                            "PGSSLMODE": "disable", "PGCONNECT_TIMEOUT": "3"}
        with open(self.log, "ab") as log:
            self.begin = log.tell()
            self.process = subprocess.Popen(worker + command if by_trainer else command, env=environment, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)

    def is_ready(self):
        """Whether it has spoken with the server since it was started."""
        return (b" Islands are ready" if self.login == GROUP else b" is ready") in self.log.read_bytes()[self.begin:]

    def signal(self, number):
        self.process.send_signal(number)

    def wait(self):
        self.process.wait(60)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def sleep(self):
        """All of its machine."""
        for pid in self.process.pid, *self.trainers():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)

    def wake(self):
        for pid in *self.trainers(), self.process.pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)

    def trainers(self):
        """All that fed has started, which is the trainer and who watches over it."""
        return descendants(self.process.pid)

    def ended(self):
        """How the process has ended, if it has."""
        return self.process.poll()


class Islands:
    """Islands 2 to 5 are either single Islands or members of the group. These have different names, and share only the disk."""

    def __init__(self, server, ports, workloads):
        self.server, self.directory, self.ports, self.workloads = server, server.directory, ports, workloads
        self.authority = None  # who vouches for the server over HTTPS
        self.fed = pathlib.Path(server.bindir) / "fed"
        self.disks = {number: Disk(self.directory / f"disk-{number}", 50) for number in NUMBERS}
        self.singles = {number: self.new_host(f"island-{number}", number) for number in NUMBERS}
        self.members = {number: self.new_host(f"{GROUP}.{number}", number) for number in NUMBERS[1:]}
        self.logins = [GROUP, *(host.name for host in self.singles.values())]
        self.processes, self.layout = [], None
        for login in self.logins:
            server.run(f'CREATE ROLE "{login}" LOGIN IN ROLE federated_island')
        server.run("SELECT federated_register_group(%s, %s, %s)", GROUP, len(self.members), GROUP)
        for host in self.singles.values():  # fed registers and enrolls the members
            server.run("SELECT federated_register_island(%s, role_name => %s)", host.name, host.name)
            server.run("SELECT federated_enroll_identity(%s, decode(%s, 'hex'))", host.name, host.key)
        self.issue_tokens()

    def run_fed(self, *arguments):
        return subprocess.run([self.fed, "island", *map(str, arguments)], capture_output=True, text=True, check=True).stdout.strip()

    def new_host(self, name, number):
        host = Host(self.directory, name, self.disks[number])
        host.key = self.run_fed("keygen", host.identity)
        self.run_fed("trust", self.directory / "trust", name, host.key)
        return host

    def issue_tokens(self):
        """Into their files, where those that run find them."""
        for login in self.logins:
            new = self.directory / "new.token"
            new.touch(mode=0o600)
            new.write_text(self.server.value("SELECT federated_issue_token(%s, 'island', '1 day')", login), encoding="ascii")
            new.replace(self.directory / f"{login}.token")

    def arrange(self, plan):
        """Start the processes that a plan needs, unless they are running. With both HTTPS and the pooler, only the group uses the pooler."""
        layout = plan.group, plan.https, plan.pooler
        if layout == self.layout:
            return
        for process in self.processes:
            process.kill()
        self.processes, self.layout = [], layout
        for numbers in LAYOUTS[plan.group]:
            is_group = len(numbers) > 1
            route = "pooler" if plan.pooler and (is_group or not plan.https) else "https" if plan.https else "direct"
            self.processes.append(Process(self, [(self.members if is_group else self.singles)[number] for number in numbers], route))
            self.processes[-1].start()

    def wait_until_ready(self):
        if not wait_for(lambda: all(process.is_ready() for process in self.processes), 120):
            raise AssertionError("not all Islands report that they are ready")

    def hosts(self):
        return [host for process in self.processes for host in process.hosts]

    def names(self):
        return [host.name for host in self.hosts()]

    def __getitem__(self, number):
        """Return the process that serves this Island."""
        return next(process for process in self.processes if self.hosts()[number - 1] in process.hosts)

    def close(self):
        for process in self.processes:
            process.signal(signal.SIGCONT)
            process.kill()
        for disk in self.disks.values():
            disk.close()
