"""Starts a site as a fork of this process, so that all sites share its imports and its loaded base model."""

from __future__ import annotations

import gc
import os
import signal
import sys
import tempfile
import threading
import traceback
import warnings
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NoReturn

from ..._bases.loading import available_devices
from ..._util.children import ends_with_this


def can_fork() -> bool:
    """Return whether a fork can train. It cannot use its parent's GPU, nor the system libraries of macOS."""
    return sys.platform == "linux" and available_devices() == ["cpu"]


class Fork:
    """Runs a function in a child process, with the interface of `start_kept()`: closing `stdin` ends the child."""

    def __init__(self, main: Callable[[], int], log: Path, env: Mapping[str, str], kept_pipe: int) -> None:
        watched, held = os.pipe()
        self.stdin = os.fdopen(held, "wb")
        self.returncode: int | None = None
        ends_with_this(self)
        # A child lets go of this process's pipes, so it needs its own copy of the one that it must keep open.
        kept = os.dup(kept_pipe)
        # Otherwise the library tokenizers warns of the fork on the terminal.
        os.environ.setdefault("TOKENIZERS_PARALLELISM", "false")
        # A fork hangs in OpenMP if its thread has used OpenMP before, so a new thread makes it.
        with warnings.catch_warnings(), ThreadPoolExecutor(1) as thread:
            warnings.filterwarnings("ignore", ".*multi-threaded.*", DeprecationWarning)
            self.pid: int = thread.submit(lambda: os.fork() or run_child(main, log, env, watched)).result()
        os.close(watched)
        os.close(kept)

    def poll(self) -> int | None:
        return self.wait(os.WNOHANG)

    def wait(self, options: int = 0) -> int | None:
        if self.returncode is None and (ended := os.waitpid(self.pid, options))[0]:
            code = os.waitstatus_to_exitcode(ended[1])
            # A shell reports a signal in this way.
            self.returncode = code if code >= 0 else 128 - code
        return self.returncode


def run_child(main: Callable[[], int], log: Path, env: Mapping[str, str], watched: int) -> NoReturn:
    """Exit without the parent's cleanup, which would stop its server and remove its folders."""
    code = 1
    try:
        # A garbage collection would copy the pages of the parent's objects, and run their finalizers.
        gc.freeze()
        detach(log, env)
        threading.Thread(target=terminate_at_end_of, args=[watched], daemon=True).start()
        code = main()
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def detach(log: Path, env: Mapping[str, str]) -> None:
    """Give the child the session, signals, streams, environment and random numbers of a new process."""
    import numpy as np
    import torch

    os.setsid()
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND), 1)
    os.dup2(1, 2)
    sys.stdin = os.fdopen(0, closefd=False)
    sys.stdout = sys.stderr = os.fdopen(1, "w", buffering=1, errors="replace", closefd=False)
    os.environ.clear()
    # The parent may have started the threads of the library tokenizers. A fork has none, and would wait for them.
    os.environ.update(env, TOKENIZERS_PARALLELISM="false")
    tempfile.tempdir = None
    torch.set_num_threads(int(env["OMP_NUM_THREADS"].partition(",")[0] or 1))
    torch.seed()
    np.random.seed()


def terminate_at_end_of(pipe: int) -> None:
    os.read(pipe, 1)
    os.kill(os.getpid(), signal.SIGTERM)
