"""Questions that commands ask in a terminal."""

import io

import pytest

from federated import _commands as commands
from federated._commands.connection import settle
from federated._read.sheet import Question


class Keyboard(io.StringIO):
    def isatty(self):
        return True


@pytest.mark.parametrize(
    ("choices", "typed", "chosen"),
    [(["yes", "no"], "Y\n", "yes"), (["yes", "no"], "\nn\n", "no"), (["Year", "no"], "y\nn\nyear\n", "Year")],
)
def test_only_yes_and_no_can_be_abbreviated(choices, typed, chosen, monkeypatch, capsys):
    monkeypatch.setattr("sys.stdin", Keyboard(typed))
    settle(Question("key", "Which?", choices), answers := {})
    assert answers == {"key": chosen}
    assert capsys.readouterr().out.count("Type one of") == typed.count("\n") - 1


def test_the_end_of_input_is_not_reported_as_a_crash(monkeypatch, capsys):
    monkeypatch.setattr("sys.stdin", Keyboard())
    monkeypatch.setattr("federated._commands.join.command", lambda _: settle(Question("key", "?", ["a", "b"]), {}))
    assert commands.run(["join"]) == 1
    assert "input ended" in capsys.readouterr().err
