"""Parquet, SPSS, Stata and SAS files: their types, value labels and missing codes."""

from __future__ import annotations

import gzip
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pyreadstat
import pytest
from pyarrow import parquet

from federated import FederatedError
from federated._read import read
from federated._read.formats import typed_files
from federated._use.predictors.loading import TablePredictor
from federated.recipes import new_training, recipe_of
from federated.recipes.table.draft import Wishes, draft

FRAME = pd.DataFrame(
    {
        "age": [None if row == 3 else 30.5 + row for row in range(40)],
        "seen": [date(2020, 1 + row % 12, 1 + row % 28) for row in range(40)],
        "ill": ["no", "yes"] * 20,
    }
)
COLUMNS = {
    "age": {"range": [0, 110]},
    "seen": {"range": ["2015-01-01", "2029-12-31"]},
    "ill": {"values": ["no", "yes"]},
}
WRITERS = {
    "parquet": lambda frame, path: frame.to_parquet(path),
    "sav": lambda frame, path: pyreadstat.write_sav(frame, path, row_compress=True),
    "dta": pyreadstat.write_dta,
    "xpt": pyreadstat.write_xport,
}


def training_of(columns: dict[str, Any]) -> dict[str, Any]:
    return new_training("table", columns=[{"name": name, **about} for name, about in columns.items()], target="ill")


def encoded(path: Path, columns: dict[str, Any], **answers: str) -> tuple[dict[str, list[str]], str]:
    """Return each column's cells as the workload understands them, and the notes."""
    recipe = recipe_of(training_of(columns))
    table = recipe.read(sheet := recipe.read_data(path, answers), with_target=True).by_column
    columns_read = [*recipe.input_columns, recipe.target_column]
    cells = {column.name: [column.decoded(cell.values) for cell in table[column.name]] for column in columns_read}
    return cells, "\n".join(sheet.notes)


@pytest.mark.parametrize("suffix", WRITERS)
def test_a_format_is_read_like_its_csv(tmp_path: Path, suffix: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # The last chunk ends with the file.
    monkeypatch.setattr(typed_files, "CHUNK_CELLS", 3 * 8)
    FRAME.to_csv(csv := tmp_path / "a.csv", index=False)
    WRITERS[suffix](FRAME, path := tmp_path / "data")
    assert encoded(path, COLUMNS) == encoded(csv, COLUMNS)
    assert draft(path, Wishes("ill"), {}) == draft(csv, Wishes("ill"), {})
    predictor = TablePredictor(training_of(COLUMNS))
    assert predictor.predict(path) == predictor.predict(csv)
    (packed := tmp_path / "data.gz").write_bytes(gzip.compress(path.read_bytes()))
    assert read(packed).rows[0] == (1, {"age": 30.5, "seen": date(2020, 1, 1), "ill": "no"})

    path.write_bytes(path.read_bytes()[:-101])
    with pytest.raises(FederatedError, match=r"is an? \w+( transport)? file, but cannot be read: .* export it again"):
        read(path)


def test_types_of_parquet(tmp_path: Path) -> None:
    late = datetime(2020, 1, 1, 23, 30)
    columns = {
        "single": (pa.array([0.1, float("nan")], pa.float32()), 0.1),
        "amount": (pa.array([Decimal("-1.10"), None]), Decimal("-1.10")),
        "category": (pa.array([" a ", None]).dictionary_encode(), "a"),
        "large": (pa.array(["b", None], pa.large_string()), "b"),
        "hive": (pa.array([b"c", None]), "c"),
        "blob": (pa.array([b"\xff", None]), b"\xff"),
        "zoned": (pa.array([late, None], pa.timestamp("ns", "+02:00")), datetime(2020, 1, 2, 1, 30)),
        "west": (pa.array([late, None], pa.timestamp("ms", "-03:30")), datetime(2020, 1, 1, 20)),
        "named": (pa.array([late, None], pa.timestamp("us", "Europe/Berlin")), datetime(2020, 1, 2, 0, 30)),
        "flag": (pa.array([True, None]), True),
        "messages": (pa.array([[{"role": "user"}], None]), [{"role": "user"}]),
    }
    parquet.write_table(pa.table({name: array for name, (array, _) in columns.items()}), tmp_path / "a.parquet")
    sheet = read(tmp_path / "a.parquet")
    assert {name: sheet.cells(name).factors().values for name in sheet.columns} == {
        name: [value, None] for name, (_, value) in columns.items()
    }


@pytest.fixture
def labeled(tmp_path: Path) -> Path:
    frame = pd.DataFrame({"age": [90, 999, *range(30, 68)], "pain": [0, 1, 2, 3] * 10, "ill": [1, 2] * 20})
    frame["dose"] = frame["ill"]
    labels = {
        "age": {90: "90 or older", 999: "refused"},
        "pain": {0: "none", 1: "mild", 2: "other", 3: "other"},
        "ill": {1: "no", 2: "yes"},
        "dose": {1: "12.5", 2: "25"},
    }
    pyreadstat.write_sav(frame, tmp_path / "a.sav", variable_value_labels=labels, missing_ranges={"age": [999]})
    return tmp_path / "a.sav"


def test_a_workload_chooses_between_labels_and_codes(labeled: Path) -> None:
    numbers = {"age": {"range": [0, 110]}, "pain": {"range": [0, 5]}, "dose": {"range": [0, 50]}}
    cells, notes = encoded(labeled, {**numbers, "ill": {"values": ["no", "yes"]}})
    first = {"age": ["90", "missing"], "pain": ["0", "1"], "dose": ["12.5", "25"], "ill": ["no", "yes"]}
    assert {name: values[:2] for name, values in cells.items()} == first and "ill is read by" not in notes
    cells, notes = encoded(labeled, {**numbers, "ill": {"values": [1, 2]}})
    assert cells["ill"][:2] == ["1", "2"] and "ill is read by its codes, not its labels: 1 = no, 2 = yes." in notes
    binary = {**numbers, "ill": {"values": [0, 1]}}
    for answers in ({}, {"map:ill:no": "0", "map:ill:yes": "1"}, {"map:ill:1": "0", "map:ill:2": "1"}):
        cells, notes = encoded(labeled, binary, **answers)
        assert cells["ill"][:2] == ["0", "1"] and "Warning" not in notes


def test_a_draft_of_labels(labeled: Path) -> None:
    assert read(labeled).rows[0].values == {"age": "90 or older", "pain": "none", "ill": "no", "dose": "12.5"}
    age, pain, ill, _ = draft(labeled, Wishes("ill"), {}).options["columns"]
    assert age["range"] == [10, 110] and ill["values"] == ["no", "yes"]
    assert pain["values"] == ["none", "mild", "other (2)", "other (3)"]
    columns = draft(labeled, Wishes("ill", maps={"ill": {"1": "well", "2": "sick"}}), {}).options["columns"]
    assert encoded(labeled, {about.pop("name"): about for about in columns})[0]["ill"][:2] == ["well", "sick"]


def test_missing_values_and_dates_of_stata(tmp_path: Path) -> None:
    pyreadstat.write_dta(
        pd.DataFrame({"smoker": [1, "a"], "seen": [21915, 21916]}),
        path := tmp_path / "a.dta",
        variable_value_labels={"smoker": {1: "yes", "a": "refused"}},
        missing_user_values={"smoker": ["a"]},
        variable_format={"seen": "%tdDD/NN/CCYY"},
    )
    assert [list(row.values()) for _, row in read(path).rows] == [["yes", date(2020, 1, 1)], [None, date(2020, 1, 2)]]
