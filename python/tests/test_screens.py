"""Checks what the Python commands show on a terminal of 80 columns and 24 rows, and that a pipe is not affected."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import os
import re
import sys
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import chat_bases
import pytest
from support.site import clinic  # noqa: F401 - a fixture
from terminal import in_this_process

from federated._commands import ask
from federated._evaluate.scoring.measures import figure_table
from federated._evaluate.scoring.thresholds import threshold_scores, threshold_table
from federated._local.fed_simulate.chat import answer_lines
from federated._site import runner
from federated._site.consent import forms, screen
from federated._site.data import SiteData
from federated._util.notes import NoteCode, coded
from federated._util.text import fitted, say

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
FIGURE = {"value": -0.123, "low": -0.234, "high": -0.012}


def use_terminal(monkeypatch, replies=()):
    """Make the captured streams pass for a terminal of the default size, at which the user types these replies."""
    typed = iter(replies)

    def reply(prompt):
        print(prompt + (answer := next(typed)))
        return answer

    for stream in (sys.stdin, sys.stdout):
        monkeypatch.setattr(stream, "isatty", lambda: True)
    monkeypatch.setattr("builtins.input", reply)


def paragraphs(lines):
    return " ".join(" ".join(lines).split())


def join_on_terminal(site, monkeypatch, replies, *options):
    """Return the screen up to the question for consent, and the lines that a pipe gets for the same terms."""
    monkeypatch.setattr(runner, "run", lambda data: data.record())
    measure, measured = SiteData.dry_run, []

    def dry_run(data):
        # Both screens must state the same times, however busy the machine is.
        if not measured:
            measured.append(replace(measure(data), seconds=1, first_seconds=0))
        return measured[0]

    monkeypatch.setattr(SiteData, "dry_run", dry_run)
    invitation = site.invitation([])
    piped = site.fed("join", *invitation, *options, status=1).splitlines()[:-1]
    use_terminal(monkeypatch, replies)
    lines = site.fed("join", *invitation).splitlines()
    assert [line for line in lines if len(line) > 80 and not re.fullmatch(r" +/\S+", line)] == []
    for warning in (line for line in piped if line.startswith("Warning: ")):
        assert paragraphs(lines).count(paragraphs([warning])) == 1
    return lines[: lines.index("Take part? [y/N] y") + 1], piped


def check_consent(lines, piped):
    visible = paragraphs(lines[-24:])
    sent = [line for line in piped if re.match("Sent |Also sent|Your rows are not sent|other sites can", line)]
    assert len(sent) >= 5 and all(line in visible for line in sent)
    # A terminal has clearer words for this line.
    told = [line for line in piped if not line.startswith("The sums are of")]
    assert [line for line in told if paragraphs([line]) not in paragraphs(lines)] == []


def test_consent_to_a_table(clinic, monkeypatch):
    lines, piped = join_on_terminal(clinic, monkeypatch, ["y"])
    check_consent(lines, piped)
    assert "Your consent covers" in paragraphs(lines[-24:]) and "Scroll up" not in paragraphs(lines)


def test_consent_to_a_declared_task_with_warnings(clinic, monkeypatch, tmp_path):
    base = chat_bases.write_base(tmp_path / "base", chat_bases.TURNS + chat_bases.PROMPT)
    rows = [
        {"request": f"Room {n} in Rome for a{n}@example.org" + " soon" * 200 * (n % 4 == 0), "city": {"name": "Rome"}}
        for n in range(80)
    ]
    clinic.name, clinic.file = "screen-task", tmp_path / "rows.jsonl"
    clinic.file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    task = ["--recipe=chat", f"--base={base}", f"--like={clinic.file}", "--target=city", "--option=max_length=160"]
    clinic.fed(
        "workload", "create", clinic.name, *task, "--upload-base", "--yes", f"--dsn={clinic.cluster.dsn('alice')}"
    )
    lines, piped = join_on_terminal(clinic, monkeypatch, ["yes", "y"], "--redact=yes")
    check_consent(lines, [line for line in piped if not line.startswith("    ")])
    text = paragraphs(lines)
    assert "Redact them" in text and "customers" not in text
    assert "redaction is no guarantee" in paragraphs(lines[-24:]) and "The sums add up" in paragraphs(lines[-24:])


@pytest.mark.parametrize("count", [1, 12])
def test_lost_fields_stay_beside_the_question(count):
    remedy = "These are the causes and the remedies. " * 4
    lost = [coded(NoteCode.LOST_FIELDS, f"Warning: redaction loses field{n}[].name. {remedy}") for n in range(count)]
    others = [f"Warning: number {n}." for n in range(30)]
    lines = [*(screen.closing(f"Sent: {n}.") for n in range(10)), *lost, *others]
    shown = list(fitted(forms.terminal_form(lines, os.terminal_size((100, 30))), 100))
    assert all(f"field{n}[].name" in paragraphs(shown[-29:]) for n in range(count))
    assert all(line in paragraphs(shown) for line in map(str.strip, [*lost, *others]))


def test_a_real_terminal_shows_the_lost_fields_at_the_question(clinic, monkeypatch, tmp_path):
    # This note precedes all other warnings.
    first = coded(NoteCode.LOST_FIELDS, "Warning: an early field is lost.")
    monkeypatch.setattr("federated.recipes.chat.declared.DeclaredExampleMaker.notes", lambda *_: [first])
    base = chat_bases.write_base(tmp_path / "base", chat_bases.TURNS + chat_bases.PROMPT)
    answers = [{"kind": "a", "allergy": f"rare{n}"} for n in range(30)]
    clinic.name, clinic.file = "screen-lost", tmp_path / "rows.jsonl"
    clinic.file.write_text(
        "".join(json.dumps({"text": f"Visit {n}", "out": one}) + "\n" for n, one in enumerate(answers))
    )
    task = {"inputs": ["text"], "target": "out", "schema": {"type": "object"}, "redact": True}
    clinic.creator.create(clinic.name, "chat", base=str(base), **task)
    # The warning about these strings is longer than the screen.
    keep = [f"--keep=harmless-string-{n}" for n in range(150)]
    lines = in_this_process("join", *clinic.invitation(keep), width=100, height=30, typed="n\n")
    (end,) = [index for index, line in enumerate(lines) if "Take part?" in line]
    visible = lines[end - 29 : end + 1]
    assert max(map(len, visible[:-1])) <= 100 and "You have not joined" in paragraphs(lines[end:])
    assert "an early field is lost" in paragraphs(visible) and "allergy" in paragraphs(visible)
    assert "Scroll up" in paragraphs(visible)


@pytest.mark.parametrize(("count", "has_reminder"), [(2, False), (30, True)])
def test_warnings_that_scroll_away_are_counted(count, has_reminder, monkeypatch, capsys):
    use_terminal(monkeypatch)
    warnings = [f"Warning: number {n}." for n in range(count)]
    screen.show_short([screen.closing("Sent: weights."), *warnings, *warnings], "Add --dry-run.")
    lines = capsys.readouterr().out.splitlines()
    assert [line for line in lines if line.startswith("Warning")] == warnings
    assert lines[-1] == ("Scroll up to read all 30 warnings." if has_reminder else "Sent: weights.")


def test_a_wide_table_continues_below_with_whole_intervals(monkeypatch, capsys):
    figures = dict.fromkeys(("exact_match", "loss"), FIGURE)
    notes = ["Scores:", *figure_table(dict.fromkeys(("version 12", "base", "version 12 minus base"), figures))]
    notes += threshold_table("version 12", threshold_scores([0.6, 0.97] * 5000, [True, False] * 5000, range(10000)))
    sheet = SimpleNamespace(notes=notes, row_count=1, rejected=[])
    answered = SimpleNamespace(sheet=sheet, scorecard=SimpleNamespace(scores={}))

    def report(as_json=False):
        ask.report(SimpleNamespace(json=as_json), answered, Path("out.csv"), None)
        return capsys.readouterr().out

    piped, document = report(), report(as_json=True)
    use_terminal(monkeypatch)
    lines = report().splitlines()
    assert piped.splitlines()[:-1] == notes and max(map(len, notes)) > 80 >= max(map(len, lines))
    intervals = r"\S+ \(\S+ to \S+\)"
    assert sorted(re.findall(intervals, "\n".join(lines))) == sorted(re.findall(intervals, piped))
    assert sum(line.startswith(notes[2][:10]) for line in lines) == 2 and report(as_json=True) == document


def test_an_answer_is_never_wrapped(monkeypatch, capsys):
    use_terminal(monkeypatch)
    answer = " ".join(["word"] * 30)
    ask.print_answer(SimpleNamespace(json=False, compare=None), "version 1", answer)
    say(*answer_lines({"site": "north", "question": answer, "before": answer, "after": answer, "expected": "no"}))
    assert capsys.readouterr().out.count(answer) == 3
