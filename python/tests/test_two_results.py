"""Two results never reveal one person or site, and a version is never tested on rows that it was trained on."""

import random
import shutil
from contextlib import suppress
from itertools import combinations
from pathlib import Path

import chat_bases
import pytest
import test_image
import test_text
from conftest import Desk
from sites import saved_site
from support.coordinator import token
from support.site import clinic, sites  # noqa: F401 - fixtures
from support.waiting import has_ended, status_of
from support.wards import COLUMNS, LABELS, SPY, Ward
from test_masked_sums import OTHER_ISLANDS, resume, take_offline
from test_tenants import own_home, provider, write  # noqa: F401 - a fixture

import federated
from federated import FederatedError
from federated._site.data import SiteData
from federated._site.site import folder_of
from federated._site.tenants.members import ERASED
from federated.recipes import RECIPES, new_training

# ruff: noqa: F811
pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
OPTIONS = {
    "chat": lambda: {"base": str(chat_bases.write_base(Path("base").resolve(), chat_bases.TURNS + chat_bases.PROMPT))},
    "image": lambda: {"base": str(test_image.write_base(Path("base").resolve(), "dinov2")), "labels": LABELS},
    "regression": lambda: COLUMNS,
    "table": lambda: COLUMNS,
    "text": lambda: {"base": str(test_text.write_base(Path("base").resolve(), "bert")), "labels": LABELS},
}
WEEKLY = ("add", "add", "remove", "correct", "revisit")


class RealSite:
    """Runs a ward's site as a process of its own, and checks each of its sessions."""

    def __init__(self, sites, ward, *options):
        self.sites, self.ward, self.releases = sites, ward, []
        sites.workload = self.name = f"{sites.workload[:25]}-{ward.recipe}"
        group = {"group": "patient_id"} if ward.has_ids else {}
        sites.owner.creator.create(self.name, ward.recipe, **OPTIONS[ward.recipe](), **group)
        sites.owner.file, sites.program = ward.file, SPY + sites.program
        sites.join(self.name, *options)

    def train(self, **config):
        self.ward.write()
        run = self.sites.train(1, **config)
        self.releases.append(self.ward.used(folder_of(self.name).path, run.id))
        self.ward.check(self.releases)
        query = "SELECT max(num_samples) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id"
        assert self.sites.owner.sql(f"{query} WHERE r.session_id = %s", run.id) == len(self.releases[-1][0])
        return self.releases[-1]


@pytest.mark.parametrize("recipe", RECIPES)
def test_rules_hold_through_changes(sites, tmp_path, monkeypatch, recipe):
    monkeypatch.chdir(tmp_path)
    seed = list(RECIPES).index(recipe)
    ward = Ward(
        tmp_path / "ward", recipe, seed, 70, has_ids=recipe != "image", tested=0 if recipe == "regression" else 12
    )
    site = RealSite(sites, ward, *(("--test", ward.test_file) if ward.tests else ()))
    first = site.train()
    ward.add()
    assert site.train() == first
    changes = [ward.remove, ward.correct, ward.revisit, *((ward.move, ward.add_test) if ward.tests else ())]
    for number, change in enumerate(ward.random.sample(changes, len(changes))):
        change(ward.random.randint(1, 3))
        site.train(**({} if recipe == "regression" else {"seed": number, "batch_size": 4 << number % 3}))
    ward.add(70)
    assert set().union(*site.train()) >= {row.serial for row in ward.rows}


def test_a_year_of_weekly_changes(sites, tmp_path):
    ward = Ward(tmp_path / "ward", "table", 1, 40, has_ids=True)
    site, idle = RealSite(sites, ward), {}
    for _ in range(52):
        trained, held_out = site.train()
        idle = {row: idle.get(row, 0) + 1 for row in ward.rows if row.serial not in trained | held_out}
        assert len({row.person for row in idle}) <= 15
        for change in ward.random.choices(WEEKLY, k=2):
            getattr(ward, change)()
    ward.add(70)
    assert set().union(*site.train()) == {row.serial for row in ward.rows}


def masked_session(sites, count, seed):
    """Run a session until it ends or a site declines to train, and return it with that site's reason.

    The random split can change only some sites' rows. If a minority declines, the others may go on without it.
    """
    query = """SELECT min(t.reason) FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
               WHERE r.session_id = %s AND r.kind = 'train' AND t.state = 'declined'"""
    run = sites.start(count, secure_aggregation=True, base_version="1", make_current="never", seed=seed)
    while not (refusal := sites.owner.sql(query, run.id)) and not has_ended(run):
        sites.until(lambda: has_ended(run) or sites.owner.sql(query, run.id))
    # The session may have ended by itself.
    with suppress(FederatedError):
        run.cancel()
    return run, run.document["reason"] if status_of(run) == "failed" else refusal


def test_two_masked_sums_of_the_same_rows_have_the_same_sites(sites, tmp_path):
    wards = {f"sum-{seed}": Ward(tmp_path / str(seed), "table", seed, 60, has_ids=True) for seed in range(4)}
    sites.workload, sites.program = "two-masked-sums", SPY + sites.program
    sites.owner.creator.create(sites.workload, "table", **COLUMNS, group="patient_id")
    for name, ward in wards.items():
        sites.owner.file = ward.file
        sites.join(name)
    for name in wards:
        sites.owner.fed("keys", name, "--words", sites.owner.fed("keys", name).splitlines()[1])
    draw, sums, refusals = random.Random(0), [], 0
    # One further person waits, so that file has the same rows as before.
    for number, change in enumerate(draw.sample(["add", "add", "remove", "correct"], 4) * 2):
        for ward in wards.values():
            getattr(ward, change)()
            ward.write()
        absent = draw.sample(sorted(wards), number % 2)
        for name in absent:
            take_offline(sites, name)
        present = wards.keys() - set(absent)
        run, refusal = masked_session(sites, len(present), seed=number)
        if refusal:
            assert OTHER_ISLANDS in refusal
            refusals += 1
        else:
            assert status_of(run) == "completed", run.document["reason"]
            sums.append({name: wards[name].used(folder_of(name).path, run.id)[0] for name in present})
        for name in absent:
            resume(sites, name)
    assert refusals and len({frozenset(one) for one in sums}) > 1
    for one, other in combinations(sums, 2):
        assert one.keys() == other.keys() or all(one[name] != other[name] for name in one.keys() & other.keys())


class IdleSite:
    """Reads a ward's files and begins turns as a running site does, without a coordinator."""

    def __init__(self, ward):
        group = {"group": "patient_id"} if ward.has_ids else {}
        training = new_training(ward.recipe, **OPTIONS[ward.recipe](), **group)
        test = str(ward.test_file) if ward.tests else None
        self.site = saved_site("north", training=training, file=str(ward.file), split_salt="s", test=test)
        self.ward, self.data, self.releases = ward, SiteData(self.site), []

    def read(self):
        self.ward.write()
        self.data.read()
        return self.data.largest.reading

    def train(self, **config):
        self.read()
        worker, files = self.data.make_worker(), Desk(self.ward.folder, {}, **config).files
        assert self.data.begin_turn(worker, {**files, "FED_HOST_ID": "north"})
        sides = worker.data.trained, worker.data.held_out
        self.releases.append(tuple(self.ward.serials_in(map(self.data.recipe.show, side)) for side in sides))
        return self.releases[-1]

    def remove(self, serials):
        self.ward.rows = [row for row in self.ward.rows if row.serial not in serials]


@pytest.mark.parametrize("seed", range(8))
def test_any_two_releases_keep_the_rule(tmp_path, seed):
    ward = Ward(tmp_path, "table", seed, 25 + 20 * seed, has_ids=seed % 2, tested=8 * (seed % 3))
    site, files, waited = IdleSite(ward), [], {}
    for week in range(40):
        trained, _ = site.train()
        ward.check(site.releases)
        whole = (reading := site.data.largest.reading).whole or reading
        own = ward.serials_in(map(site.data.recipe.show, whole.examples.trained))
        waited = {serial: waited.get(serial, 0) + 1 for serial in own - trained}
        assert max(waited.values(), default=0) <= 12
        files.append(list(ward.rows))
        if week % 9 == 8 and not ward.tests:
            # A restored backup brings an earlier release close again.
            ward.rows = ward.random.choice(files[-5:])
        for change in ward.random.choices(WEEKLY + (("move", "add_test") if ward.tests else ()), k=2):
            getattr(ward, change)(ward.random.randint(1, 2))
        ward.add()


def test_additions_wait_for_the_fifth_person_and_the_site_names_them(tmp_path, capsys):
    ward = Ward(tmp_path, "regression", 0, 60, has_ids=False)
    site = IdleSite(ward)
    first = site.train()
    ward.add(4)
    assert site.train() == first
    site.data.record()
    lines = sorted(line for line, row in enumerate(ward.rows, 2) if row.serial not in first[0])
    said = " ".join(capsys.readouterr().out.split())
    assert f"fewer than 5 persons: 4 ({', '.join(f'line {line}' for line in lines)})." in said
    assert "64 examples, 0 left out" in said
    ward.add()
    assert len(site.train()[0]) == 65 and not site.read().waiting


def test_a_removal_sets_four_persons_aside_until_the_next_change(tmp_path):
    ward = Ward(tmp_path, "regression", 0, 60, has_ids=False)
    site = IdleSite(ward)
    site.train()
    ward.remove()
    second = site.train()
    assert len(second[0]) == 55 and "Rows that are set aside" in site.read().waiting[0]
    assert site.train() == second
    ward.add(5)
    assert len(site.train()[0]) == 64


def test_a_removal_never_leaves_a_result_of_fewer_than_five_persons(tmp_path):
    ward = Ward(tmp_path, "table", 0, 70, has_ids=False)
    site = IdleSite(ward)
    trained, held_out = site.train()
    assert 5 < len(held_out) < 10
    site.remove([min(held_out)])
    assert site.train() == (trained, set())
    ward.check(site.releases)


def test_new_pseudonyms_do_not_hide_a_removal(tmp_path):
    ward = Ward(tmp_path, "regression", 0, 60, has_ids=True)
    site = IdleSite(ward)
    site.train()
    ward.remove()
    ward.rows = [row._replace(person=row.person + 1000) for row in ward.rows]
    site.train()
    ward.check(site.releases)


def test_a_site_with_too_few_rows_sits_out_until_more_come(tmp_path):
    ward = Ward(tmp_path, "table", 0, 13, has_ids=False)
    site = IdleSite(ward)
    site.remove([min(site.train()[0])])
    with pytest.raises(FederatedError, match=r"too few rows remain.*leaves 8 examples"):
        site.read()
    ward.add(12)
    site.train()
    ward.check(site.releases)


def test_a_site_without_held_out_rows_still_trains_and_joins(sites, tmp_path):
    ward = Ward(tmp_path / "ward", "table", 3, 35, has_ids=False)
    site = RealSite(sites, ward)
    _, held_out = site.train()
    while held_out:
        ward.rows = [row for row in ward.rows if row.serial != min(held_out)]
        _, held_out = site.train()
    assert "No held-out row is left" in sites.owner.fed("status", site.name)
    assert "0 held out" in sites.owner.fed("join", "--resume", site.name, "--dry-run")


def test_moved_rows_are_not_tested_but_the_rows_of_a_fold_are(tmp_path):
    ward = Ward(tmp_path, "table", 0, 200, has_ids=False, tested=10)
    site = IdleSite(ward)
    trained, held_out = site.train()
    assert site.train(validation={"fold": 1, "parts": 3})[0] & held_out
    ward.move(100)
    assert site.train()[1] == held_out
    assert site.read().test.counts["examples"] == 110 and len(site.read().test.examples.trained) > 80
    assert trained & {row.serial for row in ward.tests}


def test_a_site_that_trained_without_fingerprints_records_its_training_side(tmp_path):
    ward = Ward(tmp_path, "table", 0, 200, has_ids=False, tested=10)
    site = IdleSite(ward)
    site.train()
    shutil.rmtree(site.site.folder.fingerprints)
    site.site.journal.record("sending", session_id="s", round=1, bytes=1)
    site.read()
    site.data.remember_first_rows()
    ward.move()
    ward.add_test()
    site.train()
    ward.check(site.releases)


def test_a_waiting_row_does_not_make_a_phrase_frequent(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    training = {**new_training("chat"), "base": {"name": OPTIONS["chat"]()["base"]}}
    site = saved_site("north", training=training, file="rows.csv", split_salt="s", redact=True, layout=None)
    rows = [f"Parcel {n}?,It is {'in the old marble tower' if n < 4 else 'here'}.\n" for n in range(40)]

    def taught(rows):
        Path("rows.csv").write_text("question,answer\n" + "".join(rows))
        (data := SiteData(site)).read()
        data.largest.remember(trains=True)
        views = data.recipe.redrawn(data.largest.reading.examples.trained)
        return {view.line: ([one.labels for one in data.recipe.sequences(view)], view.limited) for view in views}

    more = [*rows, *(f"Parcel {n}?,It is in the old marble tower.\n" for n in (50, 51, 52))]
    before = taught(rows)
    assert taught(more) == before
    shutil.rmtree(site.folder.fingerprints)
    assert {line: view for line, view in taught(more).items() if line in before} != before


def test_a_regressions_missing_cells_never_differ_by_one_person(clinic, monkeypatch):
    def sent_with(*persons):
        """Agree to a file in which these persons have rows without a serial number."""
        rows = [f"P{n},{n},{LABELS[n % 2]}" for n in range(60)] + [f"{person},,{LABELS[0]}" for person in persons]
        (file := clinic.folder / f"rows-{len(persons)}.csv").write_text("\n".join(["patient_id,serial,label", *rows]))
        is_joined = folder_of(clinic.name).settings.exists()
        target = ["--resume", clinic.name] if is_joined else [clinic.api.url, "--code-file", code]
        clinic.fed("join", *target, file, "--yes", "--accept-changes" if is_joined else "--share=cohort")
        return clinic.events("agreed")[-1]["told"].get("missing")

    monkeypatch.setattr("federated._site.runner.run", lambda data: None)
    clinic.creator.create(workload := f"{clinic.name[:25]}-fit", "regression", **COLUMNS, group="patient_id")
    admin = federated.connect(url=clinic.api.url, token=token(clinic.cluster, "root", "admin"))
    (code := clinic.folder / "code").write_text(admin.invite(workload, clinic.name))

    assert sent_with(*"ab") == {"serial": 2}
    assert sent_with(*"abc") is None
    assert sent_with(*"abcccccc") is None
    assert sent_with(*"abcdefg") == {"serial": 7}
    # This file is far from the last one, but close to the first.
    assert sent_with("a") is None
    assert sent_with(*"ab") == {"serial": 2}


def test_record_level_noise_needs_no_waiting(tmp_path):
    ward = Ward(tmp_path, "table", 0, 100, has_ids=False)
    site = IdleSite(ward)
    site.train()
    ward.add()
    assert site.read().examples.waiting == 1
    private = site.data.largest.private.reading.examples
    assert len(private) + len(private.held_out) == 101


def test_each_tenant_keeps_the_rule_and_erasing_deletes_its_fingerprints():
    rows = [(tenant, age, 5, "yes" if age % 3 else "no") for tenant in "ab" for age in range(20, 80)]
    data = provider(write(rows, "age dose ill"))
    data.record()
    for member in data.members.values():
        member.remember(trains=True)
    write([*rows, ("a", 90, 5, "no")], "age dose ill")
    data.read()
    assert [one.reading.examples.waiting for one in data.members.values()] == [1, 0]
    folder = data.tenants.get("a").folder
    assert folder.fingerprints.exists()
    data.tenants.opt_out("a", [ERASED])
    assert not folder.fingerprints.exists()


def test_fingerprints_are_keyed_and_a_damaged_file_stops_the_site(tmp_path):
    site = IdleSite(Ward(tmp_path, "table", 0, 50, has_ids=False))
    file, contents = site.site.folder.fingerprints / "trained.npz", []
    for _ in range(2):
        shutil.rmtree(file.parent, ignore_errors=True)
        site.train()
        contents.append(file.read_bytes())
    assert contents[0] != contents[1]
    file.write_bytes(contents[1][:100])
    with pytest.raises(FederatedError, match=r"trained\.npz.* is missing or damaged"):
        site.read()
