"""fed ask answers each line of an open pipe as it arrives."""

import csv
import json
import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from support.answering import save_model
from support.serving import TEXTS, command
from support.waiting import until
from table_models import ROW, saved_model

import federated
from federated._commands import run

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture(scope="module")
def table(tmp_path_factory):
    return saved_model(tmp_path_factory.mktemp("table") / "risk")


@pytest.fixture(scope="module")
def task(tmp_path_factory):
    return save_model(tmp_path_factory.mktemp("task") / "task", "label")


def exchange(process, line):
    process.stdin.write(line + "\n")
    process.stdin.flush()
    return process.stdout.readline()


def captured_lines(count):
    """Return the captured output once it has so many lines. capfd would truncate it while it is being written."""
    text = Path("/proc/self/fd/1").read_text()
    return text.split("\n")[:-1] if text.count("\n") == count else None


def test_an_open_pipe_answers_each_line(table):
    rows = [ROW, {"age": 50, "visits": [{"day": 1}, {"day": 2}]}]
    with command("ask", table, "--file", "-", "--format", "jsonl") as process:
        answers = [json.loads(exchange(process, json.dumps(row))) for row in rows]
        expected = [one["p(yes)"] for one in federated.load(table).predict(rows)]
        assert [one["p(yes)"] for one in answers] == pytest.approx(expected)
        for bad, note in (("{broken", "not valid JSON"), ("{}", "empty"), ('{"seen": "01/02/2022"}', "day or")):
            answer = json.loads(exchange(process, bad))
            assert answer["prediction"] is None and note in answer["note"]
        process.stdin.write(f'\n{{"seen": "01/02/2022"}}\n5\n{json.dumps(ROW)}')
        *failed, last = map(json.loads, process.communicate()[0].splitlines())
        assert [one["prediction"] for one in failed] == [None, None] and process.returncode == 0
        assert last == answers[0]


def test_a_pipe_that_closes_at_once_is_read_by_line_and_scored(table):
    rows = [{**ROW, "seen": day, "y": "yes"} for day in ("25/02/2022", "01/02/2022", "2022-03-04")]
    with command("ask", table, "--file", "-", "--json") as process:
        output, report = process.communicate("".join(f"{json.dumps(row)}\n" for row in [*rows, ROW]))
    assert [json.loads(line)["prediction"] is None for line in output.splitlines()] == [False, True, False, False]
    assert "Scores on 3 examples" in report and "no answer to 1 of 3" in report and process.returncode == 0
    with command("ask", table, "--file", "-", "--json") as process:
        assert "no line of standard input" in process.communicate('{"other": 1}\n')[1] and process.returncode == 1


def test_an_open_pipe_writes_one_csv_header(table):
    with command("ask", table, "--file", "-") as process:
        lines = [exchange(process, json.dumps(ROW)), exchange(process, json.dumps({"id": 7, **ROW}))]
        lines.append(process.stdout.readline())
        first, second = csv.DictReader(lines)
        assert first == second and first["age"] == "61" and "no column for id" in process.communicate()[1]


def test_an_open_pipe_keeps_a_language_model_loaded(task, monkeypatch, capfd):
    reading, writing = os.pipe()
    with open(reading) as stdin, ThreadPoolExecutor(1) as pool, open(writing, "w") as pipe:
        monkeypatch.setattr("sys.stdin", stdin)
        status = pool.submit(run, ["ask", str(task), "--file", "-", "--json", "--max-new-tokens", "5"])
        for count, text in enumerate(TEXTS, 1):
            print(json.dumps({"text": text, "out": "Yes"}), file=pipe, flush=True)
            output = until(partial(captured_lines, count), lambda: not status.done())
    expected = federated.load(task).predict(TEXTS, max_new_tokens=5)
    assert [json.loads(line)["prediction"] for line in output] == [one["out"] for one in expected]
    assert status.result() == 0 and "Scores on 4 examples" in capfd.readouterr().err
    assert [json.loads(line)["correct"] for line in output] == [False] * 4
