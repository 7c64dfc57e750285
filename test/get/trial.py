"""Follows docs/several-sites.md as three users without root, each in a network namespace: trial.py WHEEL DATA.

Run it as root under `unshare --mount --net --pid --fork --mount-proc`, with a Python that has the recipes' libraries.
The users borrow those, and install only the wheel. Users, namespaces and processes end with this program.
"""

import faulthandler
import os
import pty
import re
import resource
import signal
import site
import subprocess
import sys
import time
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
USERS = {"lead": 61001, "north": 61002, "south": 61003}
FILES = {"lead": ("cleveland", "sample"), "north": ("cleveland", "patients"), "south": ("hungarian", "patients")}
HEADER = "age,sex,cp,trestbps,chol,fbs,restecg,thalach,exang,oldpeak,slope,ca,thal,died"
LIBRARIES = Path(site.getsitepackages()[0])


def sh(command: str) -> None:
    subprocess.run(["sh", "-ec", command], check=True)


def manual(text: str, page: str = "several-sites.md") -> str:
    told = [TOP / "test/docs/commands", TOP / "docs" / page, text]
    return subprocess.run(told, capture_output=True, text=True, check=True).stdout.strip()


def prepare(wheel: Path, data: Path) -> None:
    """Three machines on one switch, without PostgreSQL."""
    assert os.getpid() == 1, "this changes mounts and the network: run it under unshare"
    content = wheel.read_bytes()
    tables = {name: (data / f"processed.{file}.data").read_text() for name, (file, _) in FILES.items()}
    sh("mount -t tmpfs none /run; cp /etc/passwd /run/passwd; mount --bind /run/passwd /etc/passwd")
    sh("ip link add switch type bridge; ip link set switch up")
    if Path("/usr/lib/postgresql").exists():
        sh("mount -t tmpfs none /usr/lib/postgresql")
    # Python and the libraries keep their paths, under which their bytecode is cached, but the parents must be open.
    folders = {"/run/python": Path(sys.base_prefix).resolve(), "/run/venv": Path(sys.prefix).resolve()}
    for spare, folder in folders.items():
        sh(f"mkdir {spare}; mount --bind -o ro {folder} {spare}")
    for spare, folder in folders.items():
        if closed := [parent for parent in folder.parents if parent.exists() and not parent.stat().st_mode & 0o001]:
            sh(f"mount -t tmpfs none {closed[-1]}")
        if not folder.exists():
            sh(f"mkdir -p {folder}; mount --bind {spare} {folder}")
    for number, (name, uid) in enumerate(USERS.items(), 1):
        home = Path("/run/home", name)
        home.mkdir(parents=True)
        (home / wheel.name).write_bytes(content)
        (home / f"{FILES[name][1]}.csv").write_text(f"{HEADER}\n" + re.sub(r"(?m),[1-4]$", ",1", tables[name]))
        sh(f"""
            echo {name}:x:{uid}:{uid}::{home}:/bin/sh >>/etc/passwd; chown -R {uid}:{uid} {home}; chmod 700 {home}
            ip netns add {name}; ip link add {name} type veth peer name eth0 netns {name}
            ip link set {name} master switch up; ip -n {name} address add 10.77.0.{number}/24 dev eth0
            ip -n {name} link set eth0 up; ip -n {name} link set lo up""")


class Terminal:
    """A user's commands on a terminal."""

    def __init__(self, user: str, commands: str) -> None:
        uid, home, self.user, self.unread = USERS[user], f"/run/home/{user}", user, ""
        env = {"HOME": home, "PATH": f"{home}/fed/bin:/usr/bin:/usr/sbin", "LANG": "C.UTF-8", "OMP_NUM_THREADS": "1"}
        env["PYTHONPYCACHEPREFIX"] = str(Path(sys.prefix, "bytecode").resolve())
        become = ["ip", "netns", "exec", user, "setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"]
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            # A test run in the background ignores SIGINT. The command would inherit that, and Ctrl-C would not stop it.
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.chdir(home)
            os.execvpe("ip", [*become, "sh", "-ec", commands], env)

    def read(self) -> bool:
        try:
            text = os.read(self.terminal, 65536).decode(errors="replace").replace("\r", "")
        except OSError:
            return False
        print("".join(f"# {self.user}: {line}\n" for line in text.splitlines() if line), end="", flush=True)
        self.unread += text
        return True

    def expect(self, pattern: str, answer: str = "") -> str:
        while not (found := re.search(pattern, self.unread)):
            assert self.read(), f"{self.user} has not seen {pattern}"
        self.unread = self.unread[found.end() :]
        os.write(self.terminal, answer.encode())
        return found[0]

    def wait(self) -> str:
        while self.read():
            pass
        assert os.waitpid(self.pid, 0)[1] == 0
        return self.unread


def cpu_seconds() -> float:
    """Of all processes that have been waited for."""
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def main() -> None:
    faulthandler.dump_traceback_later(1200, exit=True)  # no wait below has a time limit of its own
    serve, create, join, start = map(manual, ("--listen", "workload create", "fed join", "session start"))
    dump = manual("--dump", "reference/installation.md")
    prepare(Path(sys.argv[1]), Path(sys.argv[2]))
    for name in USERS:
        install = f"""
            {sys.executable} -m venv --without-pip fed
            echo {LIBRARIES} >"$(echo fed/lib/python*/site-packages)/borrowed.pth"
            fed/bin/python -m pip install --quiet --no-deps --no-index --no-compile --ignore-installed federated-*.whl"""
        Terminal(name, install).wait()

    began, used = time.monotonic(), cpu_seconds()
    server = Terminal("lead", f"exec {serve}")
    address = server.expect(r"10\.77\.0\.1:\d+")
    server.expect("Ctrl-C")
    lead = Terminal("lead", create)
    lead.expect(r"\[n\]o: ", "y\n")
    codes = re.findall(r"(?m)^(?:\w{4}-){3}\w{4}$", lead.wait())
    sites = [Terminal(name, "exec " + join.replace("HOST:PORT", address)) for name in ("north", "south")]
    for terminal, code in zip(sites, codes, strict=True):
        terminal.expect(r"not shown\): ", f"{code}\n")
    for terminal in sites:
        terminal.expect(r"\[y/N\] ", "y\n")
    Terminal("lead", start).wait()
    for terminal in sites:
        terminal.expect(r"uses\s+version\s+\d+\s+now")
    wall = time.monotonic() - began
    for terminal in (*sites, server):
        terminal.expect("", "\x03")
        os.waitpid(terminal.pid, 0)
    print(f"# figure: from fed serve to a model at both sites in {wall:.0f} s, {cpu_seconds() - used:.0f} s of CPU")

    server = Terminal("lead", f"exec {serve}")
    server.expect("Ctrl-C")
    assert "the current one" in " ".join(Terminal("south", "fed status").wait().split())
    server.expect("", "\x03")
    server.wait()
    # The wheel's own pg_dump.
    Terminal("lead", dump).wait()
    print("ok 1 - two sites train a model with fed serve\n1..1")


main()
