"""A column that identifies persons groups the split, and a site with a new split evaluates no older version."""

import csv
from dataclasses import replace

import pytest
from sites import settings_with
from support.site import clinic  # noqa: F401 - a fixture
from support.waiting import has_ended

from federated._read.person_columns import names_persons
from federated._read.sheet import GROUP
from federated._site import dataset
from federated._site.consent.gaps import person_doubt
from federated._site.folder import Folder
from federated._site.model import splits
from federated.recipes import new_training, recipe_of
from federated.recipes.context import rebind
from federated.recipes.table.draft import Wishes, draft

# ruff: noqa: F811
COLUMNS = {"lab": {"range": [0, 200]}, "ill": {"values": ["no", "yes"]}}


def visits(folder, column, persons=40, rows=200):
    with (file := folder / "visits.csv").open("w") as stream:
        cells = ([f"P{n % persons}", n % persons + n / 1000, ("no", "yes")[n % 2]] for n in range(rows))
        csv.writer(stream).writerows([[column, "lab", "ill"], *cells])
    return file


def doubt_about(file, answers=None, has_epsilon=False, layout=None):
    rebind(recipe := recipe_of(new_training("table", columns=COLUMNS, target="ill")), layout=layout)
    sheet, examples = dataset.load(recipe, file, answers or {})
    return person_doubt(recipe, sheet, examples, has_epsilon), sheet


def test_the_names_that_say_so():
    certain = ["patient_id", "PatientID", "patient_nbr", "MRN", "USUBJID", "Customer No.", "customer", "E-Mail"]
    others = ["id", "subject", "doctor_id", "agent_email", "visit_id", "first_name", "patient_age", "age of patient"]
    assert list(filter(names_persons, certain + others)) == certain


def test_a_persons_column_is_the_safe_answer_and_any_other_a_question(tmp_path):
    doubt, sheet = doubt_about(visits(tmp_path, "patient_id"))
    assert (doubt.key, doubt.safe_answer, doubt.stops) == (GROUP, "patient_id", False) and not sheet.warnings
    doubt, sheet = doubt_about(visits(tmp_path, "id"))
    assert (doubt.choices, doubt.safe_answer, doubt.stops) == (["id", "none"], None, False)
    assert "add --group id" in sheet.warnings[0]
    assert doubt_about(visits(tmp_path, "hospital_name"))[0] is None
    assert doubt_about(visits(tmp_path, "patient_id", persons=200))[0] is None


@pytest.mark.parametrize("column", ["patient_id", "id"])
def test_with_epsilon_only_an_answer_settles_it(tmp_path, column):
    doubt = doubt_about(file := visits(tmp_path, column), has_epsilon=True)[0]
    assert doubt.stops and doubt.safe_answer is None and "--group none" in doubt.problem
    doubt, sheet = doubt_about(file, {GROUP: "none"}, has_epsilon=True)
    assert doubt is None and not sheet.warnings
    doubt, sheet = doubt_about(file, {GROUP: column}, has_epsilon=True)
    assert doubt is None and "epsilon does not protect them" in sheet.warnings[0]


def test_one_repeated_row_does_not_cost_a_joined_site_its_split(tmp_path):
    file = visits(tmp_path, "patient_id", persons=199)
    assert doubt_about(file)[0].safe_answer == "patient_id" and doubt_about(file, layout={})[0].safe_answer is None
    assert doubt_about(visits(tmp_path, "patient_id"), layout={})[0].safe_answer == "patient_id"


def test_the_draft_takes_a_persons_column_as_the_group(tmp_path):
    file = visits(tmp_path, "patient_id")
    assert draft(file, Wishes("ill"), {}).options["group"] == "patient_id"
    declined = draft(file, Wishes("ill", group="none"), {})
    assert "group" not in declined.options and "--group" not in str(declined.notes)
    other = draft(visits(tmp_path, "id"), Wishes("ill"), {})
    assert "group" not in other.options and "add --group id" in other.notes[-1]


def test_a_site_evaluates_only_the_versions_that_it_knows_to_be_free_of_its_old_split(tmp_path):
    folder, settings = Folder(tmp_path), settings_with(split_changed_at=100.0)
    versions = {
        name: {"digest": name, "session_id": session, "parent_id": session and 1}
        for name, session in (("import", None), ("old", "a"), ("new", "b"))
    }
    splits.note_session(folder, "b", settings)
    for version in versions.values():
        splits.note_version(folder.models, [folder], version, settings)

    def old_ones(changed_at):
        own = replace(settings, split_changed_at=changed_at)
        return [name for name in versions if splits.has_old_split(folder.models, name, own)]

    assert old_ones(100.0) == ["old"] and not old_ones(None) and "new" in old_ones(200.0)


@pytest.mark.filterwarnings("ignore:these sites have a new split")
def test_after_a_new_split_only_training_from_version_1_gets_a_figure(clinic):
    def train(**config):
        run = clinic.session(**config)
        clinic.until(lambda: has_ended(run))
        assert run.status == "completed", run.document["reason"]
        return run, any("accuracy" in row for row in run.rounds)

    clinic.start(*clinic.invitation(), "--yes")
    assert train()[1]
    clinic.stop()
    header, *rows = clinic.file.read_text().splitlines()
    clinic.file.write_text("\n".join([f"{header},patient_id", *(f"{row},P{n // 4}" for n, row in enumerate(rows))]))
    clinic.log.unlink()
    clinic.start("--resume", clinic.name, "--accept-changes")
    clinic.until(lambda: "new split holds out" in clinic.fed("status"))
    continued, has_figure = train()
    assert not has_figure and "version 1" in str(continued.document["notices"])
    afresh, has_figure = train(base_version="1")
    assert has_figure
    version = int(afresh.document["result_version"])
    clinic.expect(version, f"Version {version} on your")

    clinic.creator._coordinator.fed("model", "export", clinic.name, str(export := clinic.folder / "my-model"))
    clinic.fed("ask", export, "--file", clinic.file)
