"""A signal to stop takes effect once, even if it arrives while a finalizer runs."""

import signal
import sys
import threading
import weakref

import pytest
from support.coordinator import free_port
from support.waiting import PATIENCE, until

from federated import _commands as commands
from federated._util.signals import resending_lost


def in_finalizer(function, *arguments):
    weakref.finalize(set(), function, *arguments)


def lose_signal(number):
    in_finalizer(signal.raise_signal, number)
    until(lambda: False, log=lambda: "the signal was lost")


def test_a_command_stops(monkeypatch):
    monkeypatch.setattr("federated._commands.new.command", lambda _: lose_signal(signal.SIGINT))
    assert commands.run(["new"]) == 130


def test_fed_serve_stops(common_path, monkeypatch, request, capsys):
    # A shell's background jobs ignore SIGINT.
    handler = signal.signal(signal.SIGINT, signal.SIG_IGN)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, handler))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(common_path))
    monkeypatch.setattr("federated._commands.serve.run", lambda _: lose_signal(signal.SIGTERM))
    assert commands.run(["serve", str(common_path / "trial"), "--port", str(free_port())]) == 0
    assert "The coordinator has stopped" in capsys.readouterr().out


def test_a_second_ctrl_c_is_not_followed_by_a_third(monkeypatch):
    monkeypatch.setattr("federated._util.signals.RESEND_SECONDS", PATIENCE)
    threads = set(threading.enumerate())
    with pytest.raises(KeyboardInterrupt), resending_lost(signal.SIGINT, KeyboardInterrupt):
        in_finalizer(signal.raise_signal, signal.SIGINT)
        (timer,) = set(threading.enumerate()) - threads
        signal.raise_signal(signal.SIGINT)
    assert timer.finished.is_set()


def test_other_errors_of_finalizers_are_still_reported(monkeypatch):
    reported = []
    monkeypatch.setattr(sys, "unraisablehook", reported.append)
    with resending_lost(signal.SIGINT, KeyboardInterrupt):
        in_finalizer(int, "no number")
    assert [lost.exc_type for lost in reported] == [ValueError]
    assert sys.unraisablehook == reported.append
