"""Runs a guide's commands on a terminal, and answers their questions as the guide does."""

import fcntl
import os
import pty
import re
import signal
import struct
import subprocess
import termios
import threading
from contextlib import ExitStack, suppress

from support.waiting import until

CODE_PROMPT = "Code from your invitation (not shown):"
PROMPT = rf"(?:{re.escape(CODE_PROMPT)}|\[y/N\]|\[n\]o:|\w / \w+:)"


def last_question(screen: str) -> str:
    """Return the prompt at the end of a screen. A list of choices gets the sentence that it belongs to."""
    *above, prompt = screen.strip().splitlines()
    if " / " not in prompt:
        return prompt
    sentences = re.split(r"(?<=[.…]) ", " ".join(" ".join(above).split()))
    return f"{sentences[-1]} {prompt}"


def shown_answers(page: str) -> dict[str, str]:
    """Return each question in a page's screens, with the answer that the page types after it."""
    answers = {}
    for screen in re.findall(r"^```\w*\n(.*?)^```$", page, re.DOTALL | re.MULTILINE):
        for found in re.finditer(rf"({PROMPT}) ?(\w*)$", screen, re.MULTILINE):
            answers[last_question(screen[: found.end(1)])] = found[2]
    return answers


class GuideReader(ExitStack):
    """Plays a user who follows a page. Commands that keep running are stopped at the end."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.answers = shown_answers(page)
        self.asked: set[str] = set()

    def start(self, command: str, folder: str = ".", code: str = "") -> GuideTerminal:
        terminal = GuideTerminal(command, folder, {**self.answers, CODE_PROMPT: code}, self.asked)
        self.callback(terminal.stop)
        return terminal

    def run(self, command: str) -> str:
        terminal = self.start(command)
        assert terminal.wait_for_exit() == 0, terminal.screen()
        return terminal.screen()

    def assert_same_questions(self) -> None:
        assert self.asked == set(self.answers)


class GuideTerminal:
    """Runs commands on a terminal of 80 columns. An unknown question gets Ctrl-D, which makes the command fail."""

    def __init__(self, command: str, folder: str, answers: dict[str, str], asked: set[str]) -> None:
        self.answers, self.asked, self.shown = answers, asked, b""
        self.terminal, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
        # In a session of its own, the command cannot ask on the terminal of the person who runs the tests.
        self.process = subprocess.Popen(
            ["bash", "-ec", command], cwd=folder, stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True
        )
        os.close(theirs)
        self.attendant = threading.Thread(target=self.attend, daemon=True)
        self.attendant.start()

    def screen(self) -> str:
        """Return the lines that were shown, without the text that a progress bar has overwritten."""
        lines = self.shown.decode(errors="replace").split("\r\n")
        return "\n".join(line.rpartition("\r")[2] for line in lines)

    def attend(self) -> None:
        # The end of a terminal's output is an error.
        with open(self.terminal, "r+b", buffering=0) as terminal, suppress(OSError):
            while part := terminal.read(65536):
                self.shown += part
                if re.search(rf"{PROMPT} \Z", self.screen()):
                    self.asked.add(question := last_question(self.screen()))
                    terminal.write(f"{self.answers[question]}\n".encode() if question in self.answers else b"\x04")

    def wait_for(self, words: str) -> None:
        until(lambda: words in " ".join(self.screen().split()), self.attendant.is_alive, self.screen)

    def wait_for_exit(self) -> int:
        until(lambda: not self.attendant.is_alive(), log=self.screen)
        return self.process.wait()

    def stop(self) -> None:
        """Signal the whole process group, as Ctrl-C does, because the shell would not pass a signal on."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGTERM)
        self.wait_for_exit()
