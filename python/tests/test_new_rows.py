"""A site judges the rows that it has gained since its consent."""

import csv
import random
import shutil
import signal
from pathlib import Path

import pytest
from support.site import clinic  # noqa: F401 - a fixture
from test_tenants import own_home, provider, write  # noqa: F401 - a fixture

from federated import _commands as commands
from federated._site import dataset, new_rows
from federated._site.folder import Folder
from federated._site.tenants import report
from federated.recipes import new_training, recipe_of

# ruff: noqa: F811
COLUMNS = {"age": {"range": [0, 100]}, "sex": {"values": ["f", "m"]}, "ill": {"values": ["no", "yes"]}}
TABLE = new_training("table", columns=COLUMNS, target="ill")


def people(count, seed, **fixed):
    draw = random.Random(seed)
    return [
        {"age": round(draw.uniform(20, 90), 4), "sex": draw.choice("fm"), "ill": draw.choice(["no", "yes"]), **fixed}
        for _ in range(count)
    ]


class Member:
    def __init__(self, rows, training=TABLE):
        self.folder, self.recipe = Folder(Path.cwd()), recipe_of(training)
        new_rows.accept(self.folder, self.reading(rows))

    def reading(self, rows):
        with (file := Path("rows.csv")).open("w") as stream:
            csv.writer(stream).writerows([rows[0], *(row.values() for row in rows)])
        return dataset.Reading(file, *dataset.load(self.recipe, file, {}))

    def read(self, rows):
        new_rows.record(self.folder, self.reading(rows))
        return new_rows.last_findings(self.folder)


@pytest.mark.parametrize(
    ("fault", "kind", "cause", "remedy"),
    [
        ({"sex": "woman"}, "treated as missing", 'sex is "woman"', "--map"),
        ({"sex": ""}, "missing", "sex is missing", "export"),
        ({"age": 150}, "clamped or out of range", "age is 150", "unit"),
        ({"age": 900}, "left out", "age is 900", "unit"),
        ({"age": "old"}, "left out", "age: ", "Correct"),
        ({"ill": "transferred"}, "left out", 'ill is "transferred"', "new workload"),
        ({"surplus": "cell"}, "left out", "cells", "Correct"),
    ],
)
def test_old_rows_do_not_dilute_a_loss_in_any_order(fault, kind, cause, remedy):
    member = Member(old := people(3000, 1))
    rows = old[100:] + people(30, 2) + people(20, 3, **fault)
    random.Random(0).shuffle(rows)
    for _ in range(2):
        (alert,) = member.read(rows).alerts
        assert f"New rows, {kind}: 20 of 50 (40%, compared with 0% when you agreed)" in alert
        assert cause in alert and remedy in alert
        assert ("new label" in alert) == ("ill" in fault)
    assert not member.read(old).lines


def test_months_of_good_rows_do_not_dilute_a_bad_week():
    member = Member(rows := people(300, 1))
    rows += people(2000, 2) + people(1, 3, ill="transferred")
    for _ in range(2):
        found = member.read(rows)
        assert not found.alerts and "left out: 1 of 2,001" in found.notes[0]
    assert "10 of 10" in member.read(rows + people(10, 4, sex="woman")).alerts[0]


def test_a_fault_adds_up_in_a_file_that_grows_slowly():
    member = Member(old := people(300, 1))
    assert [len(member.read(old + people(count, 2, sex="x")).alerts) for count in (1, 2, 3)] == [0, 0, 1]


@pytest.mark.parametrize("fixed", [{}, {"age": 50}], ids=["distinct rows", "equal rows"])
def test_the_usual_losses_raise_no_alert_in_a_moving_window(fixed):
    draw = random.Random(0)
    rows = [{**row, "sex": row["sex"] if draw.random() > 0.1 else "x"} for row in people(9000, 1, **fixed)]
    member = Member(rows[:600])
    assert not any(member.read(rows[start : start + 600]).alerts for start in range(20, 8400, 300))
    assert member.read(rows[8600:] + people(200, 2, **fixed, sex="x")).alerts


def test_texts_with_a_new_label_are_named():
    def texts(numbers, label):
        return [{"text": f"note number {number}", "label": label} for number in numbers]

    old = texts(range(100), "card") + texts(range(100, 200), "loan")
    member = Member(old, new_training("text", labels=["card", "loan"]))
    (alert,) = member.read(texts(range(200, 210), "crypto") + old).alerts
    assert "left out: 10 of 10" in alert and "crypto" in alert and "new workload" in alert


@pytest.mark.parametrize("counts", [(20, 50, 0, 3000), (3, 3, 1, 12), (40, 200, 31, 313)])
def test_the_statistic_is_that_of_scipy(counts):
    lost, rows, before, rows_before = counts
    table = [[lost, rows - lost], [before, rows_before - before]]
    expected = pytest.importorskip("scipy.stats").chi2_contingency(table, False, "log-likelihood")[0]
    assert new_rows.g_statistic(*counts) == pytest.approx(expected)


def test_a_folder_of_an_earlier_release_starts_with_its_next_reading():
    member = Member(old := people(300, 1) + people(50, 2, sex="x"))
    shutil.rmtree(member.folder.new_rows)
    assert not member.read(old).lines
    assert "compared with 14%" in member.read(old + people(50, 3, sex="x")).alerts[0]


def test_each_tenant_is_judged_alone_and_forgotten(capsys):
    rows = [(tenant, *row.values()) for tenant in "ab" for row in people(60, tenant)]
    data = provider(write(rows, "age sex ill"), TABLE)
    data.accept()
    write(rows + [("b", *row.values()) for row in people(10, 1, sex="woman")], "age sex ill")
    data.read()
    data.record()
    assert 'Tenant "b": Warning: New rows, treated as missing: 10 of 10' in capsys.readouterr().out
    assert "new rows lose data: 1." in next(report.alerts(data.site))
    assert commands.run(["leave", "acme", "--tenant", "b"]) == 0
    assert not list(report.alerts(data.site)) and not data.tenants.folder_of("b").new_rows.exists()


def test_the_check_fails_until_the_loss_is_fixed_or_accepted(clinic):
    def restart(*options):
        clinic.stop(signal.SIGKILL)
        clinic.log.unlink()
        clinic.start("--resume", clinic.name, *options)

    clinic.start(*clinic.invitation(), "--yes")
    # With 30 new rows, the site would decline instead.
    with clinic.file.open("a") as file:
        file.writelines(f"{age},5,sick\n{age},15,no\n" for age in range(20, 34))
    clinic.expect(clinic.train())
    for said in (clinic.log.read_text(), clinic.fed("status"), clinic.fed("status", "--check", status=1)):
        assert "left out: 14 of 28" in said and 'ill is "sick"' in said and "dose is 15" in said
    assert "sick" not in clinic.sql("SELECT jsonb_agg(federated.full_capabilities(i))::text FROM federated.islands i")
    restart("--map", "ill:sick=yes", "--yes")
    said = clinic.fed("status", "--check", status=1)
    assert "sick" not in said and "dose is 15" in said and "dose is 15" in clinic.log.read_text()
    said = clinic.fed("join", "--resume", clinic.name, "--dry-run")
    assert "New rows, clamped" in said and "needs new consent" not in said
    restart("--accept-changes")
    assert "OK" in clinic.fed("status", "--check") and "new rows lose" in clinic.events("agreed")[-1]["changes"][0]
    clinic.stop()
    clinic.fed("leave", clinic.name)
    assert not clinic.home.new_rows.exists()
