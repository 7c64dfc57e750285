"""Redaction of a declared task with free text replaces a name that fills an input."""

import pytest
from chat_bases import TEMPLATES, write_base
from test_field_redaction import Reader, write

# The tokenizer has each of them as a word, so that only the capital tells that it is a name.
NAMES = ["Baker", "Stone", "Wood", "Young", "Brown", "Cook", "King", "Fox", "Hill", "Price", "Ward", "Bell"]
ANSWER = "The test shows hepatitis."


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("chat_bases.WORDS", [name.lower() for name in NAMES])
        return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def read(base, tmp_path):
    def reader(column, cells, other_inputs=("text",), **options):
        rows = [{column: cell, "text": f"What did test {n} show?", "out": ANSWER} for n, cell in enumerate(cells)]
        file = write(tmp_path / "rows.jsonl", rows)
        return Reader(base, file, kind="text", inputs=(column, *other_inputs), **options)

    return reader


def names_read(site):
    prompts = " ".join(talk[-2]["content"] for talk in site.draws()).lower()
    return [name for name in NAMES if name.lower() in prompts]


@pytest.mark.parametrize(
    ("column", "form"),
    [
        ("who", str),
        ("who", str.upper),
        ("who", "{} family".format),
        ("who", "{}, M.".format),
        ("who", lambda name: {"seen": [{"with": name}]}),
        ("surname", str.lower),
    ],
)
def test_a_rare_name_is_replaced_and_the_answer_is_still_learned(read, column, form):
    site = read(column, map(form, NAMES))
    assert not names_read(site) and not site.sheet.warnings
    assert set(site.all_learned().split("\n")) == {ANSWER}


def test_the_only_input_can_be_a_name(read):
    assert not names_read(read("who", NAMES, other_inputs=()))


@pytest.mark.parametrize("form", ["{} is broken.", "{} is what I want to ask about"])
def test_the_first_word_of_a_sentence_stays(read, form):
    site = read("topic", map(form.format, NAMES))
    assert len(names_read(site)) == len(site.examples.trained)


def test_a_frequent_value_stays_and_only_a_column_of_names_is_warned_of(read):
    cells = [*NAMES[:4], *["Stone"] * 20]
    for column in ("material", "surname"):
        site = read(column, cells)
        assert names_read(site) == ["Stone"]
        assert ('"surname" may have names' in site.note) == (column == "surname")
    assert "--answer person=surname" in site.note
    settled = read("surname", cells, answers={"person": "surname"})
    assert not names_read(settled) and not settled.sheet.warnings
