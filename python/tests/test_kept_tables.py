"""Reads tables as databases, statistics programs and Spark write them, and writes answers for spreadsheets."""

from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import numpy as np
import openpyxl
import pandas as pd
import pyarrow as pa
import pyreadstat
import pytest
from pyarrow import parquet

from federated._commands.answer_files import write_answers
from federated._read import Question, read
from federated._read.formats import database
from federated._read.parsing.classes import classes
from federated._read.parsing.dates import reading
from federated._read.split import split
from federated._site import dataset
from federated.errors import FederatedError
from federated.recipes import new_training, recipe_of
from federated.recipes.table.cells import read_cells
from federated.recipes.table.columns import Column
from federated.recipes.table.draft import Wishes, draft

ROWS = pd.DataFrame({"age": 20.5 + np.arange(100) % 61, "ill": ["no", "yes"] * 50})


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def values(file, name, **about):
    column = Column({"name": name, **about})
    found = read_cells(read(file, [name]), [column], False).by_column[name].numbers()
    return pytest.approx((found if column.classes else column.unscaled(found)).tolist(), nan_ok=True, rel=1e-9)


def drafted(file):
    result = draft(Path(file), Wishes("ill"), {})
    return {about.pop("name"): about for about in result.options["columns"]}, " ".join(result.notes)


@pytest.mark.parametrize("count", [3, database.BATCH_ROWS + 1])
def test_two_columns_of_one_name_need_an_answer_unless_they_are_equal(cluster, count):
    with cluster.connect() as connection:
        query = f"SELECT n AS id, n AS age, n AS id, -n AS age FROM generate_series(1, {count}) n"
        sheets = [database.run(connection, query, {})]
    Path("a.jsonl").write_text('{"id": 1, "age": 1, "id": 1, "age": -1}')
    for sheet in (*sheets, read("a.jsonl")):
        assert sheet.find("id") == "id" and sheet.head(1)[0].values == {"id": 1, "age": 1, "age (2)": -1}
        with pytest.raises(Question):
            sheet.find("age")


@pytest.mark.parametrize("names", [[0, 1], ["no", "yes", "unknown"], ["f", "t"], ["False", "True"]])
def test_truth_values_match_in_every_type(names):
    for pair in ((False, True), "01", "ft", "NY", ("0.000", "1.000"), (Decimal("0.000"), Decimal("1.000"))):
        assert [*map(classes("ill", names).index, pair)] == [0, 1]


def test_classes_that_differ_stay_apart():
    names = [0, 1, "no", "yes", "1.1", "1.10"]
    assert [*map(classes("x", names).index, [*names, "t"])] == [*range(6), None]
    for column, names, cell in (
        ("sex", [0, 1], "f"),
        ("x", ["f", "m"], 0),
        ("x", [0, 1, 2], True),
        ("x", [1, 2000], "1.000"),
    ):
        assert classes(column, names).index(cell) is None
    assert classes("dose", ["0.5", "1.5"]).index(Decimal("1.500")) == 1


def test_the_draft_uses_what_a_file_says_about_itself():
    rows = ROWS.assign(arm=[0, 0, 1, 1] * 25, age=ROWS.age.mask(ROWS.index < 9, 88))
    labels = {"arm": {1: "Active", 0: "Placebo"}, "age": {88: "Don't know"}}
    pyreadstat.write_sav(rows, "a.sav", variable_value_labels=labels)
    columns, notes = drafted("a.sav")
    assert columns["arm"]["values"] == ["Placebo", "Active"] and 88 in columns["age"]["missing"] and "Don't" in notes
    rows.to_csv("codes.csv")
    assert values("codes.csv", "arm", **columns["arm"]) == rows.arm.tolist()
    pyreadstat.write_sav(rows[1:3], "b.sav", variable_value_labels={"arm": {0: "Drug", 1: "Placebo"}})
    assert values("b.sav", "arm", **columns["arm"]) == [np.nan, 0]
    rows["arm"] = pd.Categorical.from_codes(rows.arm, ["low", "high"], ordered=True)
    rows.assign(record_id=rows.index, visit_complete=[0, 2] * 50).sample(60, random_state=0).to_parquet("a.parquet")
    columns, _ = drafted("a.parquet")
    assert columns["arm"]["values"] == ["low", "high"]
    assert columns["visit_complete"] == columns["__index_level_0__"] == {"ignore": "bookkeeping"}


def test_durations_are_days_unless_the_name_has_another_unit():
    rows = ROWS.assign(stay=pd.to_timedelta(ROWS.age, "D"), stay_hours=pd.to_timedelta(ROWS.age, "h"))
    rows.to_csv("a.csv"), rows.to_parquet("a.parquet"), rows.to_json("a.json", orient="records", date_format="iso")
    seconds = ROWS.assign(stay=86400 * ROWS.age, stay_hours=3600 * ROWS.age)
    pyreadstat.write_sav(seconds, "a.sav", variable_format={"stay": "DTIME11", "stay_hours": "TIME8"})
    for file in ("a.csv", "a.parquet", "a.json", "a.sav"):
        for name in ("stay", "stay_hours"):
            assert values(file, name, **drafted(file)[0][name]) == ROWS.age.tolist()
    Path("a.csv").write_text(f'stay\n1 year 2 mons 3 days\n-01:30:00\n"{timedelta(-0.5)}"\n')
    assert values("a.csv", "stay", range=[-9, 999]) == [428, -1 / 16, -0.5]


@pytest.mark.parametrize(
    "text",
    ["Monday, March 3, 2025", "the 3rd of March 2025", "Mon, 03 Mar 2025 08:00 +0100", "Mon Mar  3 08:00:00 2025"],
)
def test_a_date_may_have_a_weekday_or_an_ordinal(text):
    assert reading(text, "day") == reading(text, "month") == date(2025, 3, 3)


def test_a_date_may_have_the_time_of_a_sas_timestamp():
    assert reading("03MAR2025:08:30:00", "month") == date(2025, 3, 3)


def test_a_parquet_folder_is_read_whole_or_refused():
    ROWS.to_parquet("parts", partition_cols=["ill"])
    Path("parts/_SUCCESS").touch()
    assert sorted(tuple(row.values()) for _, row in read("parts").rows) == sorted(map(tuple, ROWS.values))
    Path("parts/part-9.parquet").touch()
    with pytest.raises(FederatedError, match="part-9"):
        read("parts")
    Path("parts/_delta_log").mkdir()
    with pytest.raises(FederatedError, match="Delta"):
        read("parts")


def test_one_impossible_date_costs_one_cell():
    parquet.write_table(pa.table({"day": pa.array([10**8, 0, None], pa.date32())}), "a.parquet")
    parquet.write_table(pa.table({"day": pa.array([-(10**17), 0, None], pa.timestamp("ms", "UTC"))}), "b.parquet")
    writers = {"sav": (12219379200, "DATE11"), "xport": (3653, "DATE9"), "dta": (3653, "%td")}
    for kind, (day, style) in writers.items():
        write = getattr(pyreadstat, f"write_{kind}")
        write(pd.DataFrame({"day": [1e15, day, None]}), f"a.{kind}", variable_format={"day": style})
    for file in Path().iterdir():
        assert [str(row["day"])[:10] for _, row in read(file).rows] == ["beyond the", "1970-01-01", "None"]
    parquet.write_table(pa.table({"day": [datetime(9999, 12, 31)]}), "spark", use_deprecated_int96_timestamps=True)
    assert read("spark").rows[0].values == {"day": datetime(9999, 12, 31)}


def test_a_cut_or_doubled_file_is_refused():
    pyreadstat.write_xport(ROWS, "a", file_format_version=5), pyreadstat.write_xport(ROWS[["age"]], "b")
    pyreadstat.write_dta(ROWS, "c")
    old, counted, stata = (Path(name).read_bytes() for name in "abc")
    for content in (old[:-80], old + old[240:], counted[:-80], stata[:-20]):
        Path("d").write_bytes(content)
        with pytest.raises(FederatedError, match=r"incomplete|2 data sets"):
            read("d")


def test_a_placeholder_never_puts_most_rows_aside():
    (rows := ROWS.assign(patient=[*range(1, 21), *[0] * 80])).to_csv("a.csv")
    columns = {"age": {"range": [0, 99]}, "ill": {"values": ["no", "yes"]}}
    for salt in map(str, range(40)):
        recipe = recipe_of(new_training("table", columns=columns, target="ill", group="patient"), salt)
        sheet, table = dataset.load(recipe, Path("a.csv"), {})
        for data in (table, split(range(100), {}, [(salt, one) for one in rows.patient])):
            assert 0 < len(data.held_out) == 100 - len(data) <= 20 and not {*data.groups} & {*data.held_out_groups}
    assert '80 of 100 rows have "0"' in sheet.warnings[0]


def test_a_very_wide_file_gives_short_messages():
    Path("a.csv").write_text("ill" + ",gene" * 30_000 + "\nno" + ",1" * 30_000)
    assert len(str(read("a.csv", ["ill"]).which_column("age", "the age"))) < 3000
    with pytest.raises(FederatedError, match="30,001 columns"):
        drafted("a.csv")


def test_ids_and_formulas_stay_text_in_typed_answers():
    Path("a.csv").write_text("id;note\n00123;=1+1\n3/4;#N/A\n")
    for name in ("out.xlsx", "out.parquet"):
        write_answers(Path(name), None, read("a.csv", ["id"]), {"p": {2: "0,25"}, "note": {3: "odd"}})
    expected = [("id", "input_note", "p", "note"), ("00123", "=1+1", 0.25, None), ("3/4", "#N/A", None, "odd")]
    assert list(openpyxl.load_workbook("out.xlsx", data_only=True).active.values) == expected
    assert [tuple(row.values()) for _, row in read("out.parquet").rows] == expected[1:]


def test_a_sites_labels_decide_where_its_codes_would_mislead():
    labels = {"ill": {1: "Yes", 2: "No"}, "age": {88: "Don't know", 0: "no missing years"}}
    pyreadstat.write_sav(pd.DataFrame({"ill": [1, 2], "age": [88, 0]}), "a.sav", variable_value_labels=labels)
    assert values("a.sav", "ill", values=[0, 1]) == [1, 0] and values("a.sav", "age", range=[0, 99]) == [np.nan, 0]
