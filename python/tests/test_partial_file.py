"""An interrupted fed ask --file continues with the missing rows, and never uses a stale answer."""

import io
import os
import stat
from pathlib import Path

import pandas as pd
import pytest
from safetensors.torch import load_file, save_file
from support.answering import completion, prescribe, save_model

from federated._commands import run as fed
from federated._read import read
from federated._use.predictors.partial_file import PartialFile
from federated._workload.declaration import LABEL

ROWS, PARTIAL = "text\n" + "".join(f"Q{number}\n" for number in range(10)), Path("rows-answers.fed-partial")


@pytest.fixture
def ask(tmp_path, monkeypatch):
    """Return a function that runs fed ask until Ctrl-C at a row, and returns the rows that the model was given."""
    monkeypatch.chdir(tmp_path)
    save_model(tmp_path / "m", LABEL)
    Path("rows.csv").write_text(ROWS)

    def run(*options, stop_at=None, status=0):
        def answer_to(number):
            if number == stop_at:
                raise KeyboardInterrupt
            return completion(f"Köln\n{number}", number / 10, cut_after=number % 2 or None)

        calls = prescribe(monkeypatch, answer_to)
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(ROWS.encode())))
        assert fed(["ask", "m/", "--file=rows.csv", *options]) == (status if stop_at is None else 130)
        return [number for _, numbers in calls for number in numbers]

    return run


def test_the_same_command_continues_and_writes_the_same_file(ask, capsys):
    ask("--out=whole.csv")
    ask(stop_at=6)
    assert f'saved in "{PARTIAL}". The same command continues' in capsys.readouterr().err
    assert stat.S_IMODE(PARTIAL.stat().st_mode) == 0o600 and b"Q" not in PARTIAL.read_bytes()
    assert ask() == [6, 7, 8, 9] and "6 of 10 answers are taken from" in capsys.readouterr().err
    assert Path("rows-answers.csv").read_bytes() == Path("whole.csv").read_bytes()
    assert sorted(os.listdir()) == ["m", "rows-answers.csv", "rows.csv", "whole.csv"]


def test_a_kill_within_a_write_loses_only_that_answer(ask):
    ask(stop_at=6)
    os.truncate(PARTIAL, PARTIAL.stat().st_size - 1)
    assert ask(stop_at=8) == [5, 6, 7, 8, 9]
    assert ask() == [8, 9]


def test_another_prompt_limit_or_model_is_answered_anew(ask):
    ask(stop_at=9)
    assert len(ask("--max-new-tokens=7", stop_at=0)) == len(ask("--system=Be brief", stop_at=0)) == 10
    Path("rows.csv").write_text("text\nQ9\nQ2\nQ1?\n")
    assert ask(stop_at=9) == [1, 9]
    weights = load_file("m/model.safetensors")
    weights["model.norm.weight"][-1] += 0.001
    save_file(weights, "m/model.safetensors")
    assert ask() == [1, 2, 9]


@pytest.mark.parametrize(
    ("options", "saved"),
    [(["--out=-"], [PARTIAL.name]), (["--file=-", "--out=a.csv"], ["a.fed-partial"]), (["--file=-"], [])],
)
def test_streams_continue_unless_no_file_is_involved(ask, capfd, options, saved):
    ask(*options, stop_at=6)
    assert [path.name for path in Path().glob("*partial")] == saved
    assert ("no answers are saved" in capfd.readouterr().err) == (not saved)
    assert len(ask(*options)) == (4 if saved else 10) and not list(Path().glob("*partial"))


@pytest.mark.parametrize(("out", "saved"), [("-", []), (os.devnull, []), ("a.csv", ["a.fed-partial"])])
def test_the_answers_to_a_query_reach_the_disk_only_beside_a_file(ask, capfd, monkeypatch, out, saved):
    Path("rows.sql").write_text("SELECT text FROM rows")
    monkeypatch.setattr("federated._read.reader.query", lambda *_: read("rows.csv", ["text"]))
    ask("--file=rows.sql", f"--out={out}", stop_at=6)
    assert [path.name for path in Path().glob("*partial")] == saved
    assert ("no answers are saved" in capfd.readouterr().err) == (not saved)


def test_the_file_stays_until_the_last_of_two_commands_has_finished(ask):
    (other := PartialFile(PARTIAL)).open()
    ask()
    other.append("key", completion("mine"))
    assert b"mine" in PARTIAL.read_bytes()
    other.close(is_finished=True)
    assert not PARTIAL.exists()


def test_a_link_in_its_place_is_not_followed(ask, capsys):
    Path("notes.txt").write_text("mine")
    PARTIAL.symlink_to("notes.txt")
    assert len(ask()) == 10 and "an interruption loses them" in capsys.readouterr().err
    assert Path("notes.txt").read_text() == "mine"


def test_a_late_error_loses_no_answer(ask, monkeypatch):
    def fail(*_):
        raise OSError("No space left on device")

    monkeypatch.setattr("federated._commands.typed_answers.write_workbook", fail)
    ask("--out=a.xlsx", status=1)
    assert ask("--out=a.csv") == [] and len(pd.read_csv("a.csv")) == 10


@pytest.mark.parametrize(
    ("out", "reason"), [("m", "is a folder"), ("rows.csv/a.csv", "cannot be written"), ("a.xlsx", "a workbook holds")]
)
def test_the_output_is_checked_before_generating(ask, monkeypatch, capsys, out, reason):
    monkeypatch.setattr("federated._commands.typed_answers.MAX_ROWS", 9)
    assert ask(f"--out={out}", status=1) == [] and reason in capsys.readouterr().err
    assert sorted(os.listdir()) == ["m", "rows.csv"]
