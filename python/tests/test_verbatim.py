"""Paths name the fields of an answer, and a copied value is found in its input."""

import unicodedata

import pytest

from federated._workload.field_paths import path_of, walk
from federated._workload.verbatim import SearchedText, is_copied


def test_each_field_has_its_own_path():
    answer = {"seller": {"name": "A"}, "items": [{"name": "B"}, {"name": "C"}], "seller.name": [["D"]], "": "E"}
    paths = [(path_of(steps), value) for steps, value in walk(answer) if isinstance(value, str)]
    assert paths == [
        ("seller.name", "A"),
        ("items[].name", "B"),
        ("items[].name", "C"),
        ('"seller.name"[][]', "D"),
        ('""', "E"),
    ]
    assert path_of((0, "name")) == "[].name"


@pytest.mark.parametrize(
    "text, value, expected",
    [
        ("Serotonin  syndrome followed.", "serotonin syndrome", ["Serotonin  syndrome"]),
        ("12 High\r\nStreet", "12 High Street", ["12 High\r\nStreet"]),
        ("总价\n1011元", "总价1011", ["总价\n1011"]),
        ("Große Straße", "GROSSE STRASSE", ["Große Straße"]),
        (unicodedata.normalize("NFD", "Un Café"), "café", [unicodedata.normalize("NFD", "Café")]),
        ("an ACE inhibitor in place", "ace", ["ACE"]),
        ("Rash, rash and rash", "rash", ["rash", "rash"]),
        ("Kopfschmerzen", "schmerz", ["schmerz"]),
        ("serotonin syndrome", "sotonin syndrome", []),
        ("hypertension", "hypotension", []),
        ("café", "cafe", []),
        ("Maß", "mas", []),
        ("anything", " ", []),
    ],
)
def test_a_value_is_found_whatever_its_case_and_white_space(text, value, expected):
    assert [text[place.start : place.stop] for place in SearchedText(text).find(value)] == expected


@pytest.mark.parametrize(
    "text, values, expected",
    [
        ("A skin\nrash", ["Skin rash"] * 19 + ["fever"], True),
        ("A skin rash", ["skin rash"] * 18 + ["fever"] * 2, False),
        ("A skin rash", ["rash"] * 4, False),
        ("A skin rash", ["rash"] * 5 + ["", " "], True),
        ("Some note from a woman", ["m", "f", "no"] * 5, False),
        ("Size M, in 5 ml", ["M", "ml"] * 5, True),
        ("患者咳嗽三天", ["咳嗽"] * 5, True),
    ],
)
def test_a_field_is_copied_if_the_inputs_contain_nearly_all_of_its_values(text, values, expected):
    assert is_copied((value, SearchedText(text)) for value in values) == expected
