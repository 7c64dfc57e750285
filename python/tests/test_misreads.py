"""Files that invite a silent misread. Each is read correctly, or reported with its line."""

import csv
import io
import random

import pytest

from federated import FederatedError
from federated._read import Question, read
from federated._read.conversations.formats import reader
from federated._read.parsing.numbers import decimal_sign, number


@pytest.fixture
def sheet_of(tmp_path):
    def make(content, *wanted, **answers):
        path = tmp_path / "table.csv"
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return read(path, wanted, answers)

    return make


def cells(sheet):
    return [list(row.values.values()) for row in sheet.rows]


def test_more_and_fewer_cells_than_the_header(sheet_of):
    sheet = sheet_of("question,answer,\nMay I?,No, you may not.\nWhen?,Today,,\nWho?\n", "question")
    assert cells(sheet) == [["When?", "Today"], ["Who?", ""]]
    assert [(row.line, why[:20]) for row, why in sheet.rejected] == [(2, "3 cells instead of 2")]
    assert sheet.notes == ["There are fewer than 2 cells in line 4. The missing cells are treated as empty."]
    with pytest.raises(FederatedError, match="matches the header: 2 rows, such as line 2: 3 cells instead of 2"):
        sheet_of("age,dose\n44,1,5\n27,2,5\n", "age", "dose")


@pytest.mark.parametrize("header", ['"age"\t"stay"', '""\t"age"\t"stay"'])
def test_row_names_of_r(sheet_of, header):
    sheet = sheet_of(f'{header}\n"1"\t44\t3\n"4"\t27\t5\n', "age", "stay")
    assert sheet.columns == ["age", "stay"] and cells(sheet) == [["44", "3"], ["27", "5"]] and sheet.notes


@pytest.mark.parametrize("later", ["Why?", '"Soon? Why?'])
def test_a_stray_quote_swallows_no_rows(sheet_of, later):
    sheet = sheet_of(f'question\tanswer\n"Late? When?\tToday\nWho?\tJo\n{later}\tRain\nHow?\tBy bus\n', "question")
    assert cells(sheet) == [['"Late? When?', "Today"], ["Who?", "Jo"], [later, "Rain"], ["How?", "By bus"]]
    assert "A quote is not closed in line" in sheet.notes[0]


def test_quotes_that_pair_up_by_chance_are_reported(sheet_of):
    sheet = sheet_of('item,price\n"Pipe,3\nNail,1\nBolt 5",2\n', "item")
    assert sheet.notes == [
        "A quoted cell in line 2 spans lines that look like separate rows. Check for a missing quote."
    ]


def test_whatever_the_csv_module_writes_is_read_back(sheet_of):
    draw = random.Random(1)
    for _ in range(300):
        rows = [["a" + "".join(draw.choices(',;"x \n', k=draw.randrange(6))) + "z" for _ in "12"] for _ in range(4)]
        text = io.StringIO()
        csv.writer(text, delimiter=draw.choice(",;\t")).writerows([["question", "answer"], *rows])
        assert cells(sheet_of(text.getvalue(), "question", "answer")) == rows


def test_any_bytes_give_a_table_or_a_message(sheet_of):
    draw = random.Random(2)
    pieces = [
        b",",
        b";",
        b"\t",
        b'"',
        b"\n",
        b"\n",
        b"\r",
        b"1",
        b"2.5",
        b"age",
        b" ",
        b"\xe4",
        b"\0",
        b"sep=",
        b"\xc2\xb2",
    ]
    for _ in range(1500):
        try:
            sheet = sheet_of(b"".join(draw.choices(pieces, k=draw.randrange(30))), "age")
        except FederatedError:
            continue
        assert all(list(row.values) == sheet.columns for row in sheet.rows)


def test_a_row_of_data_is_not_the_header(sheet_of):
    sheet = sheet_of("Description,Type\nBroken,Incident\nHow long?,Question\nLate,Incident\n", "question")
    assert sheet.columns == ["Description", "Type"] and len(sheet.rows) == 3
    for text in (
        "63,?,1\n67,2.5,0\n41,3,0\n",
        "Broken,Incident\nLate,Incident\nHow?,Request\n",
        "63,,,\n6,1,2,\n7,1,2,3\n",
    ):
        sheet = sheet_of(text, "age")
        assert not sheet.has_header and (len(sheet.rows) == 3 or "line 1" in sheet.notes[0])
    assert sheet_of("2023,2024\n1,2\n", header="yes").columns == ["2023", "2024"]
    assert len(sheet_of("age,ill\n1,2\n", "age", header="no").rows) == 2


def test_repeated_names_matter_only_when_needed(sheet_of):
    text = "Age,Complete?,Complete?\n44,yes,no\n"
    assert sheet_of(text, "age").find("age") == "Age"
    with pytest.raises(Question, match=r"'complete=Complete\?' or 'complete=Complete\? \(2\)'"):
        sheet_of(text, "age").find("complete")
    assert sheet_of(text, "age", complete="Complete?").find("complete") == "Complete?"


def test_a_range_does_not_turn_thousands_into_thousandths(sheet_of):
    text = 'age,cost\n44,"4,350"\n27,620\n'
    with pytest.raises(Question, match=r'Line 2 has "4,350" in the column cost. Does that mean 4350 or 4.35'):
        decimal_sign(sheet_of(text), {"cost": (0, 1000)})
    assert decimal_sign(sheet_of(text + "30,7.5\n"), {"cost": (0, 1000)}) == "."
    assert number("4,350", decimal_sign(sheet_of(text, decimal="."), {"cost": (0, 1000)})) == 4350


def test_an_answer_wins_over_a_known_name(sheet_of):
    sheet = sheet_of("Conversation,text,response\n7,Where?,Here.\n", prompt="text", completion="response")
    assert [part["content"] for part in reader(sheet)(sheet.rows[0].values)] == ["Where?", "Here."]
    assert sheet_of("a b;c d\n1 2;3 4\n", separator="space").columns == ["a", "b;c", "d"]


@pytest.mark.parametrize("wanted", [("age", "ill", "sbp", "dbp"), ("age", "sbp", "dbp")])
def test_a_header_in_two_rows(sheet_of, wanted):
    sheet = sheet_of("age,Blood pressure,,ill\n,sbp,dbp,\n44,120,80,no\n", *wanted)
    assert sheet.rows == [(3, {"age": "44", "sbp": "120", "dbp": "80", "ill": "no"})] and not sheet.notes
    # The row above is a title here, and the row below is data.
    assert sheet_of("Export,,\n,age,sbp\n1,,120\n", *wanted).rows == [(3, {"age": "", "sbp": "120"})]


def test_spaces_as_separator_are_suggested(sheet_of):
    with pytest.raises(Question, match="If spaces separate the columns, add --answer separator=space"):
        sheet_of("age ill\n44 no\n", "age").need("age", "age (years)")
