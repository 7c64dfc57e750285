"""Checks that the program recognises a note by its code, whatever its words are."""

import copy
import pickle

from federated._local.fed_simulate.notes import Notes
from federated._local.fed_simulate.partition import by_column
from federated._read import Row, Sheet
from federated._read.conversations import missing_ids
from federated._site.consent.units import is_about_unit
from federated._util.notes import NoteCode, coded, has_code
from federated._util.text import one_line


def test_a_code_survives_copying_and_sanitising():
    notes = ["plain", coded(NoteCode.TEXT_COLUMN, "any\x1bwords", "body")]
    for own in (notes, copy.deepcopy(notes), pickle.loads(pickle.dumps(notes))):
        lines = list(map(one_line, own))
        assert lines == ["plain", "any words"]
        assert [has_code(line, NoteCode.TEXT_COLUMN, "body") for line in lines] == [False, True]
        assert not has_code(lines[1], NoteCode.TEXT_COLUMN, "title")


def test_a_column_name_cannot_defer_a_warning():
    sheet = Sheet(["ticket"], [])
    sheet.warn(missing_ids.warning(sheet, "ticket", [3]))
    sheet.warn('"record-level privacy" is empty.')
    assert list(map(is_about_unit, sheet.warnings)) == [True, False]


def test_a_group_is_suggested_once_for_each_column(capsys):
    suggestions = [("First.", "patient id"), ("Second.", "patient id"), ("Third.", "patient name")]
    Notes().say(coded(NoteCode.SUGGESTED_GROUP, *suggestion) for suggestion in suggestions)
    assert capsys.readouterr().out == "First.\nThird.\n"


def test_a_simulation_names_the_column_of_rows_without_a_site(capsys):
    rows = [Row(line, {"ward": ward}) for line, ward in enumerate(["a", "b", "", ""], 2)]
    assert list(by_column(Sheet(["ward"], rows), "ward")) == ["a", "b"]
    assert capsys.readouterr().out == 'Rows that are left out because they have no value in "ward": 2.\n'
