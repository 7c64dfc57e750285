"""Tests how fed simulate finds, by their values, the faults of a table that would make its figures meaningless."""

from collections import Counter

import numpy as np
import pandas as pd
import pytest
from test_study import cells

from federated._commands import simulate
from federated._local.fed_simulate import partition
from federated._local.fed_simulate.notes import Notes
from federated._local.fed_simulate.reading import IDENTITY
from federated._read.parsing.dates import reading
from federated._read.sheet import GROUP
from federated._util.notes import NoteCode, coded


@pytest.fixture
def check(tmp_path, capsys):
    def read(rows, *options):
        rows.to_csv(tmp_path / "rows.csv", index=False)
        args = simulate.parse(simulate.parser(), [f"{tmp_path}/rows.csv", "--by=site", "--target=y", *options])
        args.sheets, args.said = simulate.read_sites(args), capsys.readouterr().out
        return args

    return read


def people(count=300):
    """Return one row for each person, with ordinary columns that repeat and depend on each other."""
    draw = np.random.default_rng(0)
    rows = pd.DataFrame({"site": draw.choice(["north", "south"], count), "sex": draw.choice(["f", "m"], count)})
    rows["x1"], rows["x2"] = draw.integers(20, 90, count), draw.normal(220, 50, count).astype(int)
    rows["x3"], rows["x4"], rows["x5"] = 2020 - rows.x1, rows.x1 // 10, draw.integers(20, 120, count) * 500
    rows["seen"] = pd.Timestamp("2020-01-01") + pd.to_timedelta(draw.integers(0, 100, count), "D")
    return rows.assign(y=np.where(rows.x1 > 55, "yes", "no"))


def test_an_ordinary_table_gets_no_note(check):
    assert check(people()).said == "" and check(people(1500)[["site", "sex", "x1", "y"]]).said == ""


@pytest.mark.parametrize("spelling", [("0", "1"), ("N", "Y"), ("FALSE", "1.0")])
def test_spellings_of_yes_and_no_are_merged(check, spelling):
    rows = people()
    rows.loc[rows.site == "north", "y"] = rows.y.map(dict(zip(("no", "yes"), spelling, strict=True)))
    args = check(rows)
    sample, _ = partition.write_part(partition.pooled([*args.sheets.values()]), args.data[0].parent, "sample")
    columns = simulate.drafting.draft_columns(simulate.changed(args, like=sample), args.options).options["columns"]
    assert columns[-1]["values"] == ["no", "yes"] and 'spell "y" differently' in args.said


@pytest.mark.parametrize(
    ("north", "south"), [(("alive", "dead"), ("no", "yes")), ((1, 2), (0, 1)), (("ok", "died"), ("ok", "deceased"))]
)
def test_other_spellings_get_a_warning_until_they_are_mapped(check, north, south):
    rows = people()
    rows["y"] = [{"north": north, "south": south}[site][y == "yes"] for site, y in zip(rows.site, rows.y, strict=True)]
    (warning,) = check(rows).notes.warnings
    assert "--map y:" in warning
    assert check(rows, *(f"--map=y:{old}={south[1]}" for old in north if old not in south)).notes.warnings == []


def test_a_site_that_lacks_a_class_gets_no_warning_but_another_unit_does(check):
    rows = people()
    assert check(rows.assign(y=rows.y.where(rows.site == "north", "no"))).said == ""
    (warning,) = check(rows.assign(y=rows.x2 * np.where(rows.site == "north", 1, 2.2))).notes.warnings
    assert "different units" in warning


@pytest.mark.parametrize("options", [(), ("--recipe=regression", "--time=x2")])
def test_copies_are_found_despite_their_row_numbers(check, options):
    rows = people()
    rows = pd.concat([rows, *[rows[:30]] * 4]).assign(row=range(420))
    args = check(rows, *options)
    (warning,) = args.notes.warnings
    assert "120 of 420 rows are copies" in warning and "group" not in args.options
    sides = [cells(side.values(), "row") for side in partition.set_aside(args.sheets, None)]
    trained, tested = ({int(row) if int(row) < 300 else int(row) % 30 for row in side} for side in sides)
    assert trained.isdisjoint(tested)


def read_files(folder, files, *options):
    for name, rows in files.items():
        rows.to_csv(folder / name, index=False)
    args = simulate.parse(simulate.parser(), [*(str(folder / name) for name in files), "--target=y", *options])
    simulate.read_sites(args)
    return args


@pytest.mark.parametrize("options", [(), ("--by=site",), ("--sites=2",)])
def test_files_in_different_notations_are_pooled_with_their_values(tmp_path, options):
    rows = people(80).assign(dose=np.arange(80) / 8 + 1000, room=["1,2"] * 10 + ["a"] * 70)
    rows[:40].to_csv(tmp_path / "de.csv", index=False, sep=";", decimal=",", date_format="%d.%m.%Y")
    rows[40:].to_csv(tmp_path / "us.csv", index=False, date_format="%m/%d/%Y")
    args = simulate.parse(simulate.parser(), [f"{tmp_path}/de.csv", f"{tmp_path}/us.csv", "--target=y", *options])
    found = pd.DataFrame([row for sheet in simulate.read_sites(args).values() for _, row in sheet.rows])
    found = found.astype({"dose": float}).sort_values("dose")
    assert [*found.dose] == [*rows.dose] and [*found.room] == [*rows.room]
    assert [reading(text, "day") for text in found.seen] == [*rows.seen.dt.date]


@pytest.mark.parametrize("options", [(), ("--by=site",)])
def test_copies_are_found_if_each_file_numbers_its_rows(tmp_path, options):
    parts = {"a.csv": people()[:150], "b.csv": people()[150:]}
    files = {name: pd.concat([rows, rows[:30]]).assign(row=range(180)) for name, rows in parts.items()}
    # With --by, a site has each number twice, which may also get the warning about an identifier.
    assert "60 of 360 rows are copies" in read_files(tmp_path, files, *options).notes.warnings[-1]


def test_measurements_that_are_unique_in_each_file_reveal_copies_between_files(tmp_path):
    rows = pd.DataFrame(np.random.default_rng(0).normal(size=(200, 4)), columns=[*"uvwy"])
    warnings = read_files(tmp_path, {"a.csv": rows[:120], "b.csv": rows[80:]}).notes.warnings
    assert any("40 of 240 rows are copies" in warning for warning in warnings)


def test_equal_test_rows_are_independent_unless_they_are_marked_as_copies(check, tmp_path):
    from federated._local.fed_simulate.study import Study
    from federated.recipes import new_training, recipe_of

    args = check(people(100).assign(x1=lambda rows: rows.x1 // 50)[["site", "x1", "y"]])
    for sheet in args.sheets.values():
        for _, row in sheet.rows[:3]:
            row.update({"x1": "1", "y": "yes", IDENTITY: "copy 0"})
    columns = [{"name": "x1", "range": [0, 1]}, {"name": "y", "values": ["no", "yes"]}]
    training = new_training("table", columns=columns, target="y")
    study = Study("study", recipe_of(training), tmp_path, None, Notes())
    for name, sheet in args.sheets.items():
        study.add_site(name, sheet)
    study.add_tests(args.sheets)
    sizes = Counter(group for test in study.tests.values() for group in test.held_out_groups)
    assert sorted(sizes.values()) == [1] * 94 + [6]


IDENTIFIERS = {
    "scattered": lambda rows, draw: draw.choice(10**8, len(rows), replace=False),
    "serial": lambda rows, draw: 1000 + np.arange(len(rows)),
    "serial at each site": lambda rows, draw: rows.groupby("site").cumcount(),
    "code": lambda rows, draw: [f"01-7{number:03}" for number in range(len(rows))],
}


@pytest.mark.parametrize("kind", IDENTIFIERS)
def test_an_identifier_is_found_under_any_name(check, kind):
    rows, draw = people(200), np.random.default_rng(1)
    rows["q"] = IDENTIFIERS[kind](rows, draw)
    visits = rows.loc[rows.index.repeat(draw.integers(1, 4, len(rows)))].sample(frac=1, random_state=0)
    visits["z"] = draw.normal(size=len(visits)).round(1)
    visits["w"] = draw.integers(0, 50, len(visits))
    assert check(visits).options["group"] == "q"
    assert check(visits, "--group=").options["group"] == ""
    # A name that suggests something else leaves the choice to the user.
    for name in ("case_number", "study_code"):
        args = check(visits.rename(columns={"q": name})[["site", name, "sex", "z", "w", "y"]].assign(y=visits.w % 2))
        assert "group" not in args.options and args.notes.warnings[0].endswith(f"--group {name}")
    # Without any trait that stays with a person, the numbers alone raise only a suspicion.
    (warning,) = check(visits.assign(y=draw.integers(0, 2, len(visits)))[["site", "q", "z", "w", "y"]]).notes.warnings
    assert warning.endswith("--group q")


def test_advice_is_given_once(capsys):
    notes = Notes()
    suspicions = ['Warning: "a. B" repeats. Add --group q', "Warning: q has 9 values. Add --group q, or else."]
    notes.say(coded(NoteCode.SUGGESTED_GROUP, text, "q") for text in suspicions)
    for site, column in (("north", "x"), ("south", "z"), ("east", "z")):
        notes.say([f"Warning: {column} is odd. Add --map."], site)
    said = capsys.readouterr().out
    assert said.count("--group") == said.count("--map") == 1 and said.count("z is odd") == 2
    assert notes.warnings[1].startswith("Warning: at north, x is odd") and len(notes.warnings) == 4


@pytest.mark.parametrize("recipe", [["table", "--target=label"], ["text"], ["chat", "--target=label"]])
@pytest.mark.parametrize("names", [("patient_id", "mrn"), ("patient_id", None), (None, "mrn")])
def test_each_file_is_grouped_by_its_own_column_of_persons(tmp_path, recipe, names):
    for site, name in enumerate(names):
        rows = pd.DataFrame(
            {"text": [f"visit {row} of P{site}{row // 3}" for row in range(45)], "label": [*"aab"] * 15}
        )
        if name:
            rows[name] = rows.text.str.split().str[-1]
        rows.to_csv(tmp_path / f"{site}.csv", index=False)
    args = simulate.parse(simulate.parser(), [f"{tmp_path}/0.csv", f"{tmp_path}/1.csv", "--recipe", *recipe])
    sides = partition.set_aside(simulate.read_sites(args), args.options.get("group"))
    for site, name in enumerate(names):
        trained, tested = ({text.split()[-1] for text in cells([side[str(site)]], "text")} for side in sides)
        assert tested and trained.isdisjoint(tested) == bool(name)


def test_a_site_without_a_column_of_persons_is_read_without_a_group(tmp_path):
    from federated._local.fed_simulate.study import Study
    from federated.recipes import new_training, recipe_of

    people(60).to_csv(tmp_path / "a.csv", index=False)
    people(120)[60:].assign(mrn=np.arange(60) // 3).to_csv(tmp_path / "b.csv", index=False)
    args = simulate.parse(simulate.parser(), [f"{tmp_path}/a.csv", f"{tmp_path}/b.csv", "--target=y"])
    sites, tests = partition.set_aside(simulate.read_sites(args), args.options["group"])
    columns = [{"name": "x1", "range": [0, 100]}, {"name": "y", "values": ["no", "yes"]}]
    training = new_training("table", columns=columns, target="y", group=args.options["group"])
    study = Study("study", recipe_of(training), tmp_path, None, Notes())
    for name, sheet in sites.items():
        study.add_site(name, sheet)
    study.add_tests(tests)
    assert [one.sheet.found[GROUP] for one in study.sites.values()] == ["", "mrn"]
    assert len(set(study.tests["b"].held_out_groups)) == 4
