"""A forked process must behave as a new interpreter does, or the other tests would prove nothing about real ones."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from fork_client import TORCH_COMMANDS, imports_torch
from forked import Forked
from support.waiting import until

# It names PyTorch, and so is forked, but does not wait for its import in a cold start.
PRELUDE = "import atexit, gc, os, signal, sys  # import torch\n"
IS_FORKED = "print(gc.get_freeze_count() > 10000)"
PROGRAMS = {
    "context": "print(sys.argv, sys.path, os.getcwd(), os.environ['NAME'], os.umask(0), __name__, sys.stdin.read())",
    "descriptors": "print(os.listdir('/proc/self/fd'))",
    "exit code": "atexit.register(print, 'at exit'); sys.exit(3)",
    "exit message": "sys.exit('refused')",
    "exception": "print('before'); raise ValueError('wrong')",
    "signal": "os.kill(os.getpid(), signal.SIGTERM)",
    "kill": "os.kill(os.getpid(), signal.SIGKILL)",
}


def run(code, folder, is_cold):
    env = {**os.environ, "NAME": "value", "PYTHONPATH": str(folder)} | ({"FEDERATED_STARTUP": ""} if is_cold else {})
    command = [sys.executable, "-c", PRELUDE + code, "a b"]
    done = subprocess.run(command, input="typed", env=env, cwd=folder, umask=0o27, capture_output=True, text=True)
    return done.returncode, done.stdout, done.stderr.splitlines()[-1:]


def test_programs_are_forked(tmp_path):
    assert [run(IS_FORKED, tmp_path, is_cold)[1] for is_cold in (False, True)] == ["True\n", "False\n"]


def test_a_variable_that_libraries_read_on_import_causes_a_cold_start(tmp_path, monkeypatch):
    monkeypatch.setenv("HF_HOME", str(tmp_path))
    assert run(IS_FORKED, tmp_path, is_cold=False)[1] == "False\n"


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_fork_behaves_as_a_cold_start(name, tmp_path):
    assert run(PROGRAMS[name], tmp_path, is_cold=False) == run(PROGRAMS[name], tmp_path, is_cold=True)


@pytest.mark.parametrize(("number", "code"), [(signal.SIGTERM, 7), (signal.SIGKILL, -signal.SIGKILL)])
def test_a_signal_to_the_proxy_reaches_the_fork(number, code):
    program = "signal.signal(signal.SIGTERM, lambda *_: sys.exit(7)); print(os.getpid(), flush=True)\n"
    program += "while True: __import__('time').sleep(0.1)"
    with subprocess.Popen([sys.executable, "-c", PRELUDE + program], stdout=subprocess.PIPE) as proxy:
        fork = int(proxy.stdout.readline())
        proxy.send_signal(number)
    assert (fork != proxy.pid, proxy.returncode) == (True, code)
    until(lambda: not Path(f"/proc/{fork}").exists())


def test_forked_reads_its_input_and_logs_its_output(tmp_path):
    process = Forked("import sys; print(input(), sys.argv[1]); sys.exit(2)", "b", log=tmp_path / "log", typed="a\n")
    assert (process.wait(), process.log.read_text()) == (2, "a b\n")


def test_only_commands_that_need_torch_are_forked():
    assert all(imports_torch(["-m", "federated._commands", command]) for command in TORCH_COMMANDS)
    assert not imports_torch(["-m", "federated._commands", "status"])
    assert not imports_torch(["-c", "import torch, sys; print(sys.modules)"])
