#!/usr/bin/python3 -BIS
"""Measures the CPU time of tests, including the servers that they start.

A daemon leaves its parent, so its time would be lost to wait(). A timer is therefore a child subreaper, which adopts
all orphans below it. FEDERATED_TIMER has the process ID of the nearest one.

usage: cpu_time.py run COMMAND...    run a test under a timer, and print its times under the name of the last argument
       cpu_time.py stamp COMMAND...  run several tests, and print the CPU seconds after each line that ends one
       cpu_time.py adopt PID FD      become the timer of a child process, which waits for a line from this pipe
       cpu_time.py read              print the CPU seconds of the nearest timer so far
"""

import ctypes
import os
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
# pg_regress, Playwright and test/chaos end the line of a test with its duration.
END_OF_TEST = re.compile(rb"( \d+ ms|\([\d.]+ ?(ms|s|m)\))$")


def tree_seconds(pid):
    """Return the CPU time of a process and of all its descendants, running or reaped."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        threads = os.listdir(f"/proc/{pid}/task")
    except (FileNotFoundError, ProcessLookupError):
        return 0
    children = []
    for thread in threads:
        with suppress(FileNotFoundError, ProcessLookupError):
            children += Path(f"/proc/{pid}/task/{thread}/children").read_text().split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + sum(map(tree_seconds, children))


def nearest_timer():
    return os.environ.get("FEDERATED_TIMER", os.getpid())


class Stopwatch:
    """Measures the tests that run one after another below a process."""

    def __init__(self, pid):
        self.pid, self.wall, self.cpu = pid, time.monotonic(), tree_seconds(pid)

    def cpu_line(self):
        # A scan misses a process that is reaped meanwhile, as a test's backend often is. A second one then has it.
        before, self.cpu = self.cpu, max(self.cpu, tree_seconds(self.pid), tree_seconds(self.pid))
        return f"# cpu: {self.cpu - before:.2f}"

    def lap(self, name):
        """Return the lines with the wall and CPU time since the last lap."""
        before, self.wall = self.wall, time.monotonic()
        return f"# duration: {self.wall - before:.3f} s {name}\n{self.cpu_line()}"


def adopt_orphans():
    # This fails under some emulators, which only loses the time of daemons.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1), 0, 0, 0)


def reap_until(child):
    """Reap processes until this one has exited, and return its exit status."""
    # A Ctrl-C also reaches the child, which may need time to stop its servers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    while True:
        pid, status = os.wait()
        if pid == child:
            return os.WEXITSTATUS(status) if os.WIFEXITED(status) else 128 + os.WTERMSIG(status)


def run(*command):
    adopt_orphans()
    stopwatch = Stopwatch(os.getpid())
    env = {**os.environ, "FEDERATED_TIMER": str(os.getpid())}
    status = reap_until(os.posix_spawnp(command[0], command, env, setsigdef=[signal.SIGPIPE, signal.SIGXFSZ]))
    print(stopwatch.lap(command[-1]))
    return status


def stamp(*command):
    stopwatch = Stopwatch(nearest_timer())
    with subprocess.Popen(command, stdout=subprocess.PIPE) as tests:
        for line in tests.stdout:
            sys.stdout.buffer.write(line)
            if END_OF_TEST.search(line):
                sys.stdout.buffer.write(f"{stopwatch.cpu_line()}\n".encode())
            sys.stdout.buffer.flush()
    return tests.returncode


def adopt(child, pipe):
    adopt_orphans()
    os.write(int(pipe), b"\n")
    return reap_until(int(child))


def read():
    print(f"{tree_seconds(nearest_timer()):.2f}")


if __name__ == "__main__":
    sys.exit({"run": run, "stamp": stamp, "adopt": adopt, "read": read}[sys.argv[1]](*sys.argv[2:]))
