"""fed as a child of this process, which is its worker: lines of JSON over its standard input and output."""

from __future__ import annotations

import collections
import contextlib
import ctypes
import json
import queue
import signal
import subprocess
import sys
import threading
import time
import warnings
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from .._util import program
from .._util.children import ends_with_this
from ..errors import FederatedError

# What a task has in addition once nobody wants it any more.
TAKEN_BACK = "taken back"
# It is ignored by default, so it does no harm if it arrives late.
WAKE = signal.SIGURG


class Cancelled(BaseException):
    """The task that is being done is not wanted any more."""


def replaced_stop(cancelled: Cancelled, handled: BaseException | None) -> BaseException | None:
    """Return the request to stop, such as KeyboardInterrupt, that was under way. `handled` predates the task."""
    error = cancelled.__context__
    while error is not None and error is not handled:
        if not isinstance(error, (Exception, Cancelled, GeneratorExit)):
            return error
        error = error.__context__
    return None


def imports(thread: int) -> bool:
    """Whether the function that a thread runs is loading a module. It may be part of one itself."""
    frame = sys._current_frames().get(thread)  # noqa: SLF001
    while frame is not None and frame.f_code is not Interruptible.run.__code__:
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            return True
        frame = frame.f_back
    return False


@contextlib.contextmanager
def waking_on_signal() -> Iterator[bool]:
    """Let WAKE end a blocking call such as sleep(), and yield whether it can: only the main thread handles signals."""
    if threading.current_thread() is not threading.main_thread() or signal.getsignal(WAKE) != signal.SIG_DFL:
        yield False
        return
    # A pending exception is raised in the handler, and so the interrupted call is not retried.
    signal.signal(WAKE, lambda *_: None)
    try:
        yield True
    finally:
        signal.signal(WAKE, signal.SIG_DFL)


class Interruptible:
    """Runs a function in one thread that another one can end."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.thread: int | None = None
        self.cancelled = self.can_wake = False

    def run[T](self, function: Callable[[], T]) -> T:
        handled = sys.exc_info()[1]
        try:
            with waking_on_signal() as self.can_wake:
                return self.run_cancellable(function)
        except Cancelled as cancelled:
            # systemd signals fed too, whose end cancels the task while this process is already stopping.
            if stop := replaced_stop(cancelled, handled):
                raise stop from None
            raise

    def run_cancellable[T](self, function: Callable[[], T]) -> T:
        with self.lock:
            self.thread, self.cancelled = threading.get_ident(), False
        try:
            return function()
        finally:
            with self.lock:
                self.thread = None
            if self.cancelled and not isinstance(sys.exc_info()[1], Cancelled):
                # It is on its way, or was swallowed by an `except:` or a finalizer: once more, from here.
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(threading.get_ident()), None)
                raise Cancelled

    def cancel(self) -> None:
        # Half a module would fail whatever needs it from then on.
        while self.thread is not None and imports(self.thread):
            time.sleep(0.01)
        with self.lock:
            if self.thread is not None and not self.cancelled:
                self.cancelled = True
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(self.thread), ctypes.py_object(Cancelled))
                if self.can_wake:
                    signal.pthread_kill(self.thread, WAKE)


class Conversation:
    """Starts fed; what it says comes to `on_event`, its tasks from `tasks()`."""

    def __init__(
        self, arguments: Sequence[str], env: dict[str, str], on_event: Callable[[dict[str, Any]], None]
    ) -> None:
        self.process = subprocess.Popen(
            [program.path(), *arguments, "--worker", "-", "--json"],
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            # fed cuts long lines, perhaps within a character.
            errors="replace",
            bufsize=1,
            # An interrupt from the keyboard is for this process, which then ends fed in good order.
            start_new_session=True,
        )
        ends_with_this(self.process)
        self.on_event = on_event
        self.waiting: queue.SimpleQueue[dict[str, str] | None] = queue.SimpleQueue()
        self.work = Interruptible()
        self.declined, self.charged = threading.Event(), threading.Event()
        # Whether a task that is not done at the end stays the Island's, for when it is back.
        self.keeps_task = False
        self.last_words: collections.deque[str] = collections.deque(maxlen=100)
        self.listeners = [threading.Thread(target=listen, daemon=True) for listen in (self.listen, self.collect)]
        for listener in self.listeners:
            listener.start()

    def listen(self) -> None:
        assert self.process.stdout is not None
        task: dict[str, str] = {}
        for line in self.process.stdout:
            message = json.loads(line)
            if message.get("fed") == "task":
                task = message
                self.waiting.put(task)
            elif message.get("fed") == "cancel":
                self.cancel(task)
            elif message.get("fed") == "charged":
                self.charged.set()
            else:
                if "declined" in message:
                    self.declined.set()
                self.hear(message)
        self.work.cancel()
        self.waiting.put(None)

    def cancel(self, task: dict[str, str]) -> None:
        # It may not have begun yet.
        task[TAKEN_BACK] = "yes"
        self.work.cancel()

    def hear(self, message: dict[str, Any]) -> None:
        """A listener that fails ends nothing."""
        try:
            self.on_event(message)
        except Exception as error:
            warnings.warn(f"on_event raised an exception: {error!r}", stacklevel=2)

    def collect(self) -> None:
        assert self.process.stderr is not None
        self.last_words.extend(self.process.stderr)

    def next_task(self) -> dict[str, str] | None:
        """Waits for one. None once fed has ended."""
        return self.waiting.get()

    def tasks(self) -> Iterator[dict[str, str]]:
        """Until fed has ended. Raises if it did not end well."""
        while (task := self.next_task()) is not None:
            if "charge" in task:
                self.request_charge(task)
            yield task
        self.check_exit()

    def check_exit(self) -> None:
        """Wait for fed, and raise its error if it has failed."""
        status = self.process.wait()
        self.listeners[1].join(5)
        if status != 0:
            raise FederatedError(program.reason("".join(self.last_words)) or f"fed exited with status {status}")

    def request_charge(self, task: dict[str, str]) -> None:
        """Have fed charge the privacy ledger, now that the task is accepted. If it cannot, it cancels the task."""
        self.charged.clear()
        self.send({"fed": "charge"})
        while TAKEN_BACK not in task and not self.charged.wait(0.1):
            if self.process.poll() is not None:
                task[TAKEN_BACK] = "yes"

    def answer(self, failure: str | None = None, reason: str | None = None) -> None:
        """The task is done, or failed. The server gets the words only if the Island's policy shares them.

        `reason` names one of the fixed texts in client/trainer/worker.c, which the server always gets.
        """
        answer = {"fed": "done"} if failure is None else {"fed": "failed", "message": failure, "reason": reason}
        self.declined.clear()
        self.send(answer)

    def send(self, message: object) -> None:
        with contextlib.suppress(BrokenPipeError):
            assert self.process.stdin is not None
            self.process.stdin.write(json.dumps(message) + "\n")

    def wait_for_decline(self) -> None:
        """Until the server knows that the task has failed."""
        if self.declined.wait(10):
            # fed says it just before it tells the server.
            time.sleep(1)

    def close(self) -> None:
        """fed gives back its task, or keeps it, and has a while for that."""
        if self.keeps_task:
            # The end of the line would tell it that this process takes part no more.
            self.process.terminate()
            self.wait()
        with contextlib.suppress(BrokenPipeError):
            assert self.process.stdin is not None
            self.process.stdin.close()
        self.wait()
        for listener in self.listeners:
            listener.join(5)

    def wait(self) -> None:
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
