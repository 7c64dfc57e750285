"""Checks that a regression gets the right event and the right rows, or says why it may not."""

import numpy as np
import pandas as pd
import pytest
from test_regression import options_of, patients

from federated._site import dataset
from federated.errors import FederatedError
from federated.recipes import new_training, recipe_of
from federated.recipes.regression.draft import draft
from federated.recipes.regression.events import event_of
from federated.recipes.table.draft import Wishes


@pytest.fixture
def drafted(tmp_path):
    def run(rows, target="died", **given):
        rows.to_csv(tmp_path / "rows.csv", index=False)
        result = draft(tmp_path / "rows.csv", Wishes(target), given, {})
        return result.options, " ".join(note for note in result.notes if note.startswith("Warning"))

    return run


def cohort():
    return patients()[["age", "stage", "days", "died"]].reset_index(drop=True)


def load(file, family="cox"):
    return dataset.load(recipe_of(new_training("regression", **options_of(family))), file, {})


@pytest.mark.parametrize(
    ("column", "values", "event", "is_known"),
    [
        ("CNSR", [0, 1], 0, True),
        ("isCensored", ["no", "yes"], "no", True),
        ("alive", ["False", "True"], "False", True),
        ("status", ["cancer death", "censored"], "cancer death", True),
        ("status", ["Expired", "Living"], "Expired", True),
        ("status", ["Charged Off", "Fully Paid"], "Charged Off", True),
        ("status", ["event", "no event"], "event", True),
        ("status", ["Checked", "Unchecked"], "Checked", True),
        ("status", ["ja", "nein"], "ja", True),
        ("status", ["gone", "here"], "gone", True),
        ("cens", [0, 1], 1, False),
        ("status", [1, 2], 2, False),
        ("status", ["A", "B"], "B", False),
    ],
)
def test_the_alphabet_never_chooses_the_event_unannounced(column, values, event, is_known):
    assert event_of(column, values, {"gone": 1.0, "here": 0.0}, has_time=True) == (event, is_known)


def test_a_guess_gets_a_warning_unless_the_event_is_given(drafted):
    rows = cohort().replace({"yes": "L", "no": "M"})
    assert "--option positive=L or M" in drafted(rows, time="days")[1]
    assert not drafted(rows, time="days", positive="L")[1]


def test_draft_and_site_warn_when_one_outcome_loses_its_rows(drafted, tmp_path):
    rows = cohort().assign(days=lambda rows: rows.days.where(rows.died == "yes"))
    for text in (drafted(rows, time="days")[1], load(tmp_path / "rows.csv")[0].warnings[0]):
        assert "100% of the rows with died = no" in text and 'lack of "days"' in text
    assert not drafted(cohort().assign(age=lambda rows: rows.age.where(rows.index % 3 > 0)), time="days")[1]


def test_parts_of_the_follow_up_are_named(drafted):
    rows = cohort().assign(days=lambda rows: rows.days * 40 + rows.index % 31)
    assert "--time or --ignore followup_days" in drafted(rows.rename(columns={"days": "followup_days"}))[1]
    rows["seen"] = pd.Timestamp("2015-01-01") + pd.to_timedelta(7 * rows.index, "D")
    rows = rows.assign(left=rows.seen + pd.to_timedelta(rows.days, "D"), span=rows.days / 30.4)
    text = drafted(rows, time="days")[1]
    assert "--ignore left" in text and "--ignore span" in text and "--ignore seen" not in text
    with pytest.raises(FederatedError, match="their difference"):
        drafted(rows, time="left")


def test_unsupported_layouts_are_named(drafted):
    with pytest.raises(FederatedError, match=r"start and stop.*not supported"):
        drafted(cohort().assign(tstart=lambda rows: rows.days / 2).rename(columns={"days": "tstop"}), time="tstop")
    with pytest.raises(FederatedError, match=r"0, 1, 2.*Competing events"):
        drafted(cohort().assign(died=[0, 1, 2] * 100), time="days")


@pytest.mark.parametrize("label", ["Total", "Gesamt:", ""])
def test_totals_and_subtotals_enter_neither_the_draft_nor_the_fit(drafted, tmp_path, label):
    rows = patients()[["age", "cost"]].round().assign(kind=["Total", "Partial"] * 150)

    def total(part, text):
        return pd.DataFrame([{"age": part.age.sum(), "cost": part.cost.sum(), "kind": text}])

    options, _ = drafted(rows, "cost", family="linear")
    parts = [rows[:99], total(rows[:99], "North Total"), rows[99:], total(rows[99:], "Subtotal"), total(rows, label)]
    assert drafted(pd.concat(parts), "cost", family="linear")[0] == options
    examples = dataset.load(recipe_of(new_training("regression", **options)), tmp_path / "rows.csv", {})[1]
    assert examples.left_out == dict.fromkeys((101, 303, 304), "a row of totals")


def test_an_infinite_cell_costs_one_row(tmp_path):
    cohort().assign(age=lambda rows: rows.age.mask(rows.index == 7, np.inf)).to_parquet(tmp_path / "rows.parquet")
    assert load(tmp_path / "rows.parquet")[1].left_out == {8: 'age: "inf" is not a number'}
