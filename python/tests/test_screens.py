"""Checks what the Python commands show on a terminal, and that a pipe is not affected."""

# ruff: noqa: F811 - the tests take imported fixtures
import html
import json
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import chat_bases
import pytest
from support.site import clinic, idle  # noqa: F401 - fixtures
from terminal import in_this_process

from federated._commands import ask
from federated._evaluate.scoring.measures import figure_table
from federated._evaluate.scoring.thresholds import threshold_scores, threshold_table
from federated._local.fed_simulate.chat import answer_lines
from federated._site.consent import brief, forms
from federated._site.consent.sent import Sent
from federated._util.notes import briefly
from federated._util.text import say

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


def consent_screen(site, *options, typed="n\n"):
    """Return the lines from the first one to the question for consent, on a terminal of 100 columns and 24 rows."""
    lines = in_this_process("join", *site.invitation(options), width=100, height=24, typed=typed)
    start, end = (next(n for n, line in enumerate(lines) if word in line) for word in ("Workload ", "Take part?"))
    assert max(map(len, lines[:end])) <= 100 and "You have not joined" in paragraphs(lines[end:])
    return [*lines[start:end], "Take part? [y/N]"]


def declare_task(site, folder):
    """Create a workload at a terminal, and return its draft. Redaction loses one of its fields."""
    names = [f"{first}{last}".title() for first in "bcdfglmnpr" for last in ("ovira", "amilo", "etuna", "iroka")]
    rooms = ("single", "double")
    rows = [
        {"text": f"A {rooms[n % 2]} room for {name}", "out": {"guest": name, "room": rooms[n % 2], "diet": f"rare{n}"}}
        for n, name in enumerate(names)
    ]
    base = chat_bases.write_base(folder / "base", chat_bases.TURNS + chat_bases.PROMPT)
    site.name, site.file = f"{site.name[:20]}-task", "rows.jsonl"
    Path(site.file).write_text("".join(json.dumps(row) + "\n" for row in rows))
    words = [f"--base={base}", f"--like={site.file}", "--target=out", f"--dsn={site.cluster.dsn('alice')}"]
    lines = in_this_process("workload", "create", site.name, *words, width=100, height=24, typed="y\n")
    return lines[1 : next(n for n, line in enumerate(lines) if "Create the workload?" in line) + 1]


def test_consent_to_a_table_fits_a_terminal_and_covers_the_full_terms(idle):
    lines = consent_screen(idle)
    assert len(lines) <= 16 and "Your data: 200 examples used, 0 left out. Columns: age, dose, ill." in lines
    assert re.search(r"Sent: weights .* label counts, .* can reveal single rows, .* but no row\.", paragraphs(lines))
    assert "single rows" not in paragraphs(consent_screen(idle, "--share=none"))
    in_this_process("join", *idle.invitation([]), width=100, height=24, typed="y\n")
    agreed = idle.site.settings.agreed
    idle.fed("join", *idle.invitation([]), "--yes")
    assert idle.site.settings.agreed == agreed and {"steps", "missing", "folds"} <= set(agreed)


def test_a_declared_task_fits_a_terminal(idle, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    draft = declare_task(idle, tmp_path)
    assert len(draft) <= 24 and '  room: "double", "single" (required)' in draft
    idle.fed("workload", "set", idle.name, "--until=2999-01-31", f"--dsn={idle.cluster.dsn('alice')}")
    lines = consent_screen(idle, "--redact=yes")
    assert "(--dry-run) until 2999-01-31 or fed leave." in paragraphs(lines)
    assert len(lines) <= 24 and len(paragraphs(lines).split()) <= 250
    for shown in (draft, lines):
        rows = [line.split()[:2] for line in shown if re.match(r" +(guest|room|diet) +\d+%", line)]
        assert rows == [["diet", "0%"]]
    before, after = re.findall(r"(?:One row|Redacted): A \w+ room for (\w+)", paragraphs(lines))
    assert before in Path(idle.file).read_text() and after not in Path(idle.file).read_text()
    assert "can reveal training data despite redaction" in paragraphs(lines)
    # A log never gets the unprotected row.
    assert before not in idle.fed("join", *idle.invitation(["--redact=yes"]), "--yes")

    said = idle.fed("join", "--resume", idle.name, "--install=peft")
    assert f"With --install peft, {idle.name} installs each new version as an adapter." in said

    # The warning about these strings is longer than the screen.
    lines = consent_screen(idle, "--redact=yes", *(f"--keep=harmless-string-{n}" for n in range(150)))
    assert "harmless-string-149" in paragraphs(lines) and "Scroll up" in lines[-2]
    assert "Sent: weights" in paragraphs(lines[-24:])


def test_the_page_for_a_data_protection_officer_has_all_that_is_sent_and_no_row(idle, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    declare_task(idle, tmp_path)
    idle.fed("workload", "set", idle.name, "--purpose=<b>Rooms", f"--dsn={idle.cluster.dsn('alice')}")
    dry_run = idle.fed("join", *idle.invitation(["--dry-run", "--report=page.html", "--keep=Bovira"]))
    source = Path("page.html").read_text()
    page = html.unescape(source)
    sent = re.findall(r"(?m)^(?:Sent |Also sent).*", dry_run)
    assert len(sent) >= 5 and all(line in page for line in sent) and not idle.home.path.exists()
    assert "the rule of five" in page and "whether a job is queued" in page
    assert 'Purpose: "<b>Rooms"' in page and "<b>" not in source
    assert re.findall(r"<h2>(\d)", page) == list("12345") and "no claim of compliance" in page
    assert "room for" in dry_run and not re.search("room for|ovira|amilo|etuna|iroka|rare\\d|double", page)


def test_only_a_mark_shortens_a_note_or_a_warning():
    table = briefly("Shares.", "Warning: lost:", "  a row")
    lines = ["a new note", forms.detail("method"), forms.detail("Warning: a"), "Warning: a", briefly("rule"), table]
    assert forms.terminal_form(lines) == (["  a new note"], ["Warning: a", "Warning: lost:", "  a row"])


def test_a_content_without_a_topic_is_named_by_its_label():
    sent = Sent.__new__(Sent)
    sent.details, sent.contents = {}, [SimpleNamespace(name="novel", label="a novel figure", action="allow")]
    assert brief.sent_line(sent) == "Sent: a novel figure, but no row."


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
