"""Files as people save them give what a clean file gives, and what has two meanings is asked."""

from __future__ import annotations

import csv
import gzip
import io
import json
import zipfile
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from federated import FederatedError
from federated._read import Question, read
from federated._read.parsing.dates import day_number, first_part, seconds_of
from federated._read.parsing.numbers import decimal_sign, number
from federated._read.sheet import Row, Sheet

COLUMNS = ("question", "answer")
CELLS = st.text(st.characters(categories=("L", "N", "P", "Zs"), max_codepoint=0x17F), min_size=1, max_size=30).filter(
    lambda text: text == text.strip() and text.casefold() not in COLUMNS
)


def rows(path: Path, **answers: str) -> list[list[str]]:
    return [list(row.values.values()) for row in read(path, COLUMNS, answers).rows]


@settings(max_examples=60)
@given(
    table=st.lists(st.tuples(CELLS, CELLS), min_size=2, max_size=8),
    separator=st.sampled_from(",;\t|"),
    ends=st.sampled_from(["\n", "\r\n"]),
    encoding=st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-32"]),
    titles=st.lists(st.sampled_from(["Export of 3 May", ""]), max_size=2),
    header=st.sampled_from([("question", "answer"), ("Question", "ANSWER"), (" question ", "answer")]),
    gap=st.booleans(),
)
def test_odd_files_read_as_clean_ones(
    tmp_path: Path,
    table: list[tuple[str, str]],
    separator: str,
    ends: str,
    encoding: str,
    titles: list[str],
    header: tuple[str, str],
    gap: bool,
) -> None:
    text = io.StringIO()
    lines = csv.writer(text, delimiter=separator, lineterminator=ends)
    lines.writerows([[title, ""] for title in titles])
    lines.writerow(header)
    for row in table:
        lines.writerow(row)
        if gap:
            lines.writerow(["", ""])
    path = tmp_path / "table.csv"
    path.write_bytes(text.getvalue().encode(encoding))
    assert rows(path) == [list(row) for row in table]


@pytest.mark.parametrize(
    ("encoding", "answer"),
    [
        ("cp1252", "Für Pakete nach Österreich dauert es länger."),
        ("mac_roman", "Für Pakete nach Österreich dauert es länger."),
        ("cp1252", "Il arrivera demain en été, c'est sûr."),
        ("cp1250", "Przesyłka dotrze jutro rano, proszę czekać na żółtą łódź."),
        ("cp1251", "Она придет завтра утром."),
    ],
)
def test_code_pages_and_what_excel_writes(tmp_path: Path, encoding: str, answer: str) -> None:
    path = tmp_path / "table.csv"
    path.write_bytes(f"sep=;\nquestion;answer\n1;{answer}\n".encode(encoding))
    assert rows(path, encoding=encoding) == [["1", answer]]


def test_sentences_without_quotes(tmp_path: Path) -> None:
    """Commas within the only column separate nothing."""
    path = tmp_path / "questions.csv"
    sentences = ["Hello, where is it?", "Why, and when?", "Who?", "Well, yes, but how?"]
    for title in ("question", "Frage"):
        path.write_text("\n".join([title, *sentences]))
        assert rows(path) == [[sentence] for sentence in sentences]
    assert read(path).separator == ","


def test_workbooks(tmp_path: Path) -> None:
    book = pytest.importorskip("openpyxl").Workbook()
    book.active.append(["Conversations of May"])
    for row in ([], ["Question", "Answer"], ["Where?", "Here."], [], ["When?", 3]):
        book.active.append(row)
    book.create_sheet("empty")
    book.save(tmp_path / "a.xlsx")
    assert rows(tmp_path / "a.xlsx") == [["Where?", "Here."], ["When?", 3.0]]
    assert [row.line for row in read(tmp_path / "a.xlsx", COLUMNS).rows] == [4, 6]
    book["empty"].append(["question", "answer"])
    book.save(tmp_path / "b.xlsx")
    with pytest.raises(Question, match=r"Which sheet.*sheet=Sheet or sheet=empty"):
        rows(tmp_path / "b.xlsx")
    book["empty"]["A1"] = "Ask Jo before you change a line"
    book["empty"]["B1"] = None
    book.save(tmp_path / "c.xlsx")
    assert rows(tmp_path / "c.xlsx") == rows(tmp_path / "a.xlsx")
    assert rows(tmp_path / "c.xlsx", sheet="Sheet") == rows(tmp_path / "a.xlsx")


def test_names_that_do_not_fit(tmp_path: Path) -> None:
    """Many programs export text as .xls, and some a web page."""
    book = pytest.importorskip("openpyxl").Workbook()
    for row in (["question", "answer"], ["Where?", "Here."]):
        book.active.append(row)
    book.save(tmp_path / "a.xlsx")
    for name in ("a.csv", "a.xls", "a"):
        (tmp_path / "a.xlsx").rename(tmp_path / name)
        assert rows(tmp_path / name) == [["Where?", "Here."]]
        (tmp_path / name).rename(tmp_path / "a.xlsx")
    (tmp_path / "b.xls").write_text("question\tanswer\nWhere?\tHere.\n")
    assert rows(tmp_path / "b.xls") == [["Where?", "Here."]]
    for text, message in (
        ("\n<html><table><tr><td>question", "is a web page or XML: open it in a spreadsheet program"),
        ("PK\x03\x04 of a letter", "cannot be read as a workbook"),
        ("", "has no data"),
    ):
        (tmp_path / "b.xls").write_text(text)
        with pytest.raises(FederatedError, match=message):
            rows(tmp_path / "b.xls")


def test_fill_characters(tmp_path: Path) -> None:
    """Columns of a fixed width are filled with NUL, of which UTF-16 has many."""
    path = tmp_path / "table.csv"
    for answer in ("Für Österreich.", "Она придет завтра, утром."):
        path.write_text(f"question,answer\nWhen?\0\0,{answer!r}\n".replace("'", '"'), "utf-8")
        assert rows(path) == [["When?", answer]]
        path.write_text(f"question;answer\nWhen?;{answer}\n", "utf-16-le")
        with pytest.raises(FederatedError, match="utf-16-le, with --answer encoding=NAME"):
            rows(path)
        assert rows(path, encoding="utf-16-le") == [["When?", answer]]


@pytest.mark.parametrize(
    "text",
    [
        '[{"text": "a"}, {"text": "b"}]',
        '{"data": [{"text": "a"}, {"text": "b"}]}',
        '{"text": "a"}\r\n\r\n{"text": "b"}\r\n',
    ],
)
def test_json(tmp_path: Path, text: str) -> None:
    (tmp_path / "a.jsonl").write_text(text, newline="")
    assert rows(tmp_path / "a.jsonl") == [["a"], ["b"]]


def test_a_broken_line_of_json_is_rejected_alone(tmp_path: Path) -> None:
    (tmp_path / "a.jsonl").write_text('{"a": \n{"a": 1}\n7\n{"a": 2}\n\n{"a": 3}\n')
    sheet = read(tmp_path / "a.jsonl")
    assert [(line, row["a"]) for line, row in sheet.rows] == [(2, 1), (4, 2), (6, 3)]
    assert [(row.line, reason) for row, reason in sheet.rejected] == [
        (1, 'not valid JSON ("Expecting value: column 7")'),
        (3, "not a JSON object"),
    ]


@pytest.mark.parametrize(
    "text", ['{"q": {"0": "a", "1": "b"}, "n": {"0": 1, "1": 2}}', '{"0": {"q": "a", "n": 1}, "1": {"q": "b", "n": 2}}']
)
def test_json_as_pandas_writes_it(tmp_path: Path, text: str) -> None:
    (tmp_path / "a.json").write_text(text)
    assert rows(tmp_path / "a.json") == [["a", 1], ["b", 2]]


def test_what_is_no_data(tmp_path: Path) -> None:
    path = tmp_path / "a.json"
    for text, message in (
        ("", "has no data"),
        ('{"a": 1}\n{"a"', "line 2: Expecting ':' delimiter: column 5$"),
        ('[\n{"a": 1},\n]', "line 2 column 9"),
        ("// exported\n{}", "is not valid JSON"),
        ("[1]", "must be an object"),
        ("1", "must be an object"),
        ("[" * 100_000, "is not valid JSON"),
    ):
        path.write_text(text)
        with pytest.raises(FederatedError, match=message):
            read(path)
    with pytest.raises(FederatedError, match="there is no file"):
        read(tmp_path / "b.csv")


def numbers(path: Path, cells: list[Any], low: float = 0, high: float = 1e9, **answers: str) -> list[float | None]:
    path.write_text("\n".join(json.dumps({"x": cell}) for cell in cells))
    sheet = read(path, ("x",), answers)
    decimal = decimal_sign(sheet, {"x": (low, high)})
    return [number(values["x"], decimal) for _, values in sheet.rows]


def test_numbers_of_any_country(tmp_path: Path) -> None:
    path = tmp_path / "numbers.jsonl"
    assert numbers(path, ["1.234,5", "7", "", "n/a", 2.5]) == [1234.5, 7, None, None, 2.5]
    assert numbers(path, ["1,234.5", "1 234", "1'234", "\uff17"]) == [1234.5, 1234, 1234, 7]
    assert numbers(path, ["1.234", "0,5"]) == [1234, 0.5]
    # Only one of its two meanings is within the range.
    assert numbers(path, ["1.234"], high=10) == [1.234]
    with pytest.raises(Question, match=r'Line 2 has "1\.234" in the column x\. Does that mean 1\.234 or 1234\?'):
        numbers(path, ["7", "1.234"])
    assert numbers(path, ["1.234"], decimal=",") == [1234]
    # Nobody writes thousands with a leading zero.
    assert numbers(path, ["0.125"]) == numbers(path, ["0,125"]) == [0.125]
    with pytest.raises(FederatedError, match=r'the decimal separator must be .*, but got "comma"'):
        numbers(path, ["1.234"], decimal="comma")
    assert number(Decimal("1.500"), ",") == 1.5
    with pytest.raises(ValueError, match='"many" is not a number'):
        numbers(path, ["7", "many"])


def days(cells: list[Any], **answers: str) -> list[str | None]:
    sheet = Sheet(["x"], [Row(line, {"x": cell}) for line, cell in enumerate(cells, 2)], answers)
    found = [day_number(cell, first_part(sheet, ["x"])) for cell in cells]
    return [None if day is None else date.fromordinal(int(day)).isoformat() for day in found]


def test_dates_of_any_country() -> None:
    same = [
        "2025-04-03",
        "2025/4/3",
        "20250403",
        "2025-04-03T23:30:00Z",
        "3 April 2025",
        "Apr 3, 2025",
        "03-APR-2025 7:05 PM",
    ]
    assert days([*same, date(2025, 4, 3), datetime(2025, 4, 3, 12), "", "n/a", None]) == ["2025-04-03"] * 9 + [None] * 3
    assert days(["03/04/2025", "13.04.2025"]) == ["2025-04-03", "2025-04-13"]
    assert days(["03/04/2025", "4/13/2025 10:15"]) == ["2025-03-04", "2025-04-13"]
    assert days(["04/04/2025"]) == ["2025-04-04"]
    assert days(["June 3, 2025", "Sept 3 2025", "6/30/2025, 2:30:00 PM"]) == ["2025-06-03", "2025-09-03", "2025-06-30"]
    for cell in ("03.04.25", "31 June 2025", "Ma 3, 2025", "45750", 45750, "soon"):
        with pytest.raises(ValueError, match=f'"{cell}" is not a date such as'):
            days([cell])


def test_days_and_months_are_never_guessed() -> None:
    with pytest.raises(Question, match=r'Line 3 has "03/04/2025" in the column x\. Does the day or the month come'):
        days(["2025-04-03", "03/04/2025"])
    answers = {"date-order": "month"}
    assert days(["03/04/2025"], **answers) == ["2025-03-04"]
    with pytest.raises(
        FederatedError, match='line 2 has "13/04/2025" in the column x, but line 3 has "04/13/2025" in the column x'
    ):
        days(["13/04/2025", "04/13/2025"])
    with pytest.raises(FederatedError, match="may have swapped day and month"):
        days([date(2025, 3, 4), "13/04/2025"], **answers)
    with pytest.raises(FederatedError, match='date-order must be day or month, but got "year"'):
        days(["03/04/2025"], **{"date-order": "year"})


@pytest.mark.parametrize(
    ("decimal", "cells", "expected"),
    [
        (".", ["(375.98)", "($375.98)", "$ (375.98)", "-$375.98", "$-375.98", "375.98-", "(375.98) USD"], -375.98),
        (",", ["1.875,83-", "1.875,83- \u20ac", "-1 875,83 kr", "EUR -1875,83"], -1875.83),
        (".", ["$1,984.43", "US$ 1,984.43", "CHF 1'984.43", "\u00a31984.43"], 1984.43),
        (",", ["12,-", "12,- \u20ac", "CHF 12.-"], 12),
        (".", ["(2.5%)", "(2.5)%"], -2.5),
        (".", ["$ -"], 0),
    ],
)
def test_amounts(tmp_path: Path, decimal: str, cells: list[str], expected: float) -> None:
    for cell in cells:
        assert number(cell, decimal) == expected
        assert numbers(tmp_path / "a.jsonl", [cell]) == [expected]


@pytest.mark.parametrize("cell", ["(-5)", "-5-", "(5", "5-6", "1$2", "$", "$$5", "$5\u20ac", "CAD 2", "(5)-"])
def test_text_that_resembles_an_amount(cell: str) -> None:
    with pytest.raises(ValueError, match="is not a number"):
        number(cell, ".")


def test_dates_of_sas_and_excel() -> None:
    def day(cell: Any, since: int = 2015, epoch: str | None = None) -> date:
        bounds = date(since, 1, 1).toordinal(), date(2029, 12, 31).toordinal()
        return date.fromordinal(int(day_number(cell, "day", bounds, epoch) or 0))

    same = ["03APR2025:08:30:00", "03APR25:08:30:00", "3-Apr-25", "20250403T083000", "45750", 45750.6, "45750,6", 23834]
    assert {day(cell) for cell in same} == {date(2025, 4, 3)}
    assert seconds_of(same[0], "day") == seconds_of("2025-04-03 08:30", "day")
    assert day("03APR65", since=1950) == day(23835, 1950, "excel") == day(1919, 1950, "sas") == date(1965, 4, 3)
    for cell, since, message in (
        (23835, 1950, "add --answer date-epoch=excel"),
        (2020, 1950, "add --answer date-epoch=excel"),
        (99999, 2015, "is not a date such as 2025-04-30$"),
        ("03APR25", 1920, "either of two centuries"),
    ):
        with pytest.raises(ValueError, match=message):
            day(cell, since)


def zipped(members: dict[str, bytes]) -> bytes:
    with zipfile.ZipFile(content := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        for name, member in members.items():
            archive.writestr(name, member)
    return content.getvalue()


def test_compressed_files(tmp_path: Path) -> None:
    text = b"question;answer\nWhere?;Here.\n"
    for name, content in {
        "a.csv.gz": gzip.compress(text),
        "a.jsonl.gz": gzip.compress(b'{"question": "Where?", "answer": "Here."}'),
        "a.zip": zipped({"export/": b"", "export/a.csv": text, "__MACOSX/export/._a.csv": b"\0"}),
    }.items():
        (tmp_path / name).write_bytes(content)
        assert rows(tmp_path / name) == [["Where?", "Here."]]
        (tmp_path / name).write_bytes(content[:30])
        with pytest.raises(FederatedError, match="cannot be unpacked"):
            rows(tmp_path / name)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"ARROW1\0\0", "is an Arrow or Feather file, which fed cannot read; export the table as CSV"),
        (b"SQLite format 3\0", "is an SQLite database"),
        (gzip.compress(b"a.csv".ljust(257, b"\0") + b"ustar\0", mtime=0), "is a tar archive, .* unpack it first"),
        (zipped({"a.csv": b"1", "b.csv": b"2"}), "is a zip archive of 2 files"),
    ],
    ids=range(4),
)
def test_other_formats_are_named(tmp_path: Path, content: bytes, message: str) -> None:
    (tmp_path / "data").write_bytes(content)
    with pytest.raises(FederatedError, match=message):
        read(tmp_path / "data")
