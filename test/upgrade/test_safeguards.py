"""Each release resumes a site's folder only if it applies all of the site's safeguards."""

import json
import os
import socket
import subprocess
import sys
from dataclasses import fields, replace
from types import SimpleNamespace

import pytest
from federated._site import lifecycle
from federated._site.consent.dry_run import DryRun
from federated._site.data import SiteData
from federated._site.folder import Folder, read_json
from federated._site.gate import Gate
from federated._site.migrate import EARLIER_CONTENTS
from federated._site.released import Home
from federated._site.safeguards import NO_SAFEGUARD, SAFEGUARDS, is_in_force, required_release
from federated._site.settings import SHARES, Bounds, Budget, Settings, Tenancy, write_settings
from federated._site.site import Site
from machine import COLUMNS, write_data
from packaging.version import Version
from releases import RELEASES, installed
from sites import saved_site

# Earlier releases have no fed join.
VERSIONS = installed("python/federated/recipes")
CHAT = {"recipe": "chat", "base": {"name": "acme/tiny"}}
DECLARED = {**CHAT, "recipe_revision": 2, "options": {"inputs": ["note"], "target": "fields"}}
REGRESSION = {"recipe": "regression"}
PRIVATE = {"recipe": "table", "privacy": {"unit": "row", "epsilon": 3, "delta": 1e-5}}
GROUPED = {"group-column": "patient"}
SHARING = {"share": SHARES, "summary": {"labels": {"yes": 9}, "missing": {"age": 1}}}
NEW = "0.7.0"
# Each site has the oldest release that resumes it, the safeguard that it tests, and its settings.
SITES = {
    "of-0.3.0": ("0.3.0", None, {"sends_all_metrics": False}),
    "of-0.3.0-with-answers": ("0.3.0", None, {"sends_all_metrics": False, "answers": GROUPED, "policy": {}}),
    "consented": ("0.5.0", "consent to changes", {}),
    "answers": ("0.5.0", "consent to changes", {"answers": GROUPED}),
    "policy": ("0.5.0", "consent to changes", {"policy": {"min_cohort": 5}}),
    "answers-and-policy": (NEW, "consent to changes", {"answers": GROUPED, "policy": {"min_cohort": 5}}),
    "shares-all": ("0.5.0", "consent to changes", SHARING),
    "agreed-to-all-it-shares": ("0.5.0", "consent to changes", {"agreed": tuple({*EARLIER_CONTENTS} - {"counts"})}),
    "evaluations": ("0.5.0", "consent to changes", {**SHARING, "max_evaluations": 2}),
    "epochs": ("0.5.0", "bounds", {"sends_all_metrics": False, "bounds": Bounds(5)}),
    "masks-required": ("0.5.0", "bounds", {"bounds": Bounds(require=("secure-aggregation",))}),
    "noise-and-chosen-share": ("0.5.0", "bounds", {**SHARING, "chose_share": True, "bounds": Bounds(5, ("noise",))}),
    "epsilon": ("0.5.0", "record-level privacy", {"training": PRIVATE, "budget": Budget("north")}),
    "max-epsilon": ("0.8.0", "shared epsilon", {"budget": Budget(session_epsilon=3)}),
    "own-epsilon": ("0.10.0", "own epsilon", {"training": PRIVATE, "budget": Budget(given_epsilon=2)}),
    "whole-epsilon": ("0.5.0", "record-level privacy", {"training": PRIVATE, "budget": Budget(given_epsilon=3)}),
    "raised-policy": (
        "0.8.0",
        "agreed epsilon",
        {"budget": Budget(agreed_epsilon=2), "policy": {"min_noise_multiplier": 1, "record_epsilon": 9}},
    ),
    "record-noise": ("0.8.0", "record-level noise only", {"bounds": Bounds(require=("record-noise",))}),
    "validates": ("0.5.0", "validate only", {**SHARING, "validate_only": True}),
    "validates-regression": ("0.5.0", "validate only", {**SHARING, "validate_only": True, "training": REGRESSION}),
    "validates-with-answers": (NEW, "validate only", {**SHARING, "validate_only": True, "answers": GROUPED}),
    "missing-cells": ("0.5.0", "withheld missing cells", {**SHARING, "share": None}),
    "no-cohort": (NEW, "withheld label counts", {**SHARING, "share": ("counts",)}),
    "noise-bound": (NEW, "demand for noise", {**SHARING, "bounds": Bounds(require=("noise",))}),
    "noise-policy": (NEW, "demand for noise", {**SHARING, "policy": {"min_noise_multiplier": 1}}),
    "hidden-weights": (NEW, "limits on metrics", {"policy": {"secagg_weights": "hidden"}}),
    "relaxed-policy": (NEW, "limits on metrics", {"agreed_limits": {"secagg_metrics": "none"}}),
    "not-agreed": (NEW, "agreed contents", {**SHARING, "agreed": tuple({*EARLIER_CONTENTS} - {"missing"})}),
    "masks": (NEW, "masking", {"training": CHAT, "mask": True}),
    "patterns": (NEW, "masking", {"training": CHAT, "mask": True, "mask_patterns": (r"K-\d+",), "answers": GROUPED}),
    "workload-masks": (NEW, "masking", {"training": {**CHAT, "options": {"mask": True}}}),
    "redacts": (NEW, "redaction", {"training": CHAT, "redact": True, "redact_tuning": False}),
    "workload-redacts": (NEW, "redaction", {"training": {**CHAT, "options": {"redact": True}}}),
    "redacts-fields": ("0.10.0", "redaction by field", {"training": DECLARED, "redact": True, "reads_values": True}),
    "chat": (NEW, "internal notes", {"training": CHAT}),
    "log": (NEW, "layout of a message log", {"training": CHAT, "layout": {"conversation": "Ticket Number"}}),
    "chat-of-0.6.0": ("0.8.0", "rules for conversations", {"training": CHAT, "reading_rules": "0.6.0", "split_rules": "0.6.0"}),
    "new-reading": ("0.8.0", "rules for conversations", {"training": CHAT, "reading_rules": "0.8.0"}),
    "tickets": ("0.8.0", "conversations and persons", {"training": CHAT, "layout": {"unit": "ticket_id"}}),
    "customers": ("0.8.0", "conversations and persons", {"training": CHAT, "answers": {"person": "requester"}}),
    "regression": (NEW, "small cells", {"training": REGRESSION}),
    "site-groups": (NEW, "small cells in persons", {"training": REGRESSION, "answers": GROUPED}),
    "workload-groups": (NEW, "small cells in persons", {"training": {**REGRESSION, "options": {"group": "patient"}}}),
    "bins": (NEW, "small cells in persons", {"share": SHARES, "summary": {"sum_slots": 9}, "answers": GROUPED}),
    "tenants": (NEW, "tenants", {"tenants": Tenancy("00", 5, "shop"), "consent": "1", "split_salt": "risk/acme"}),
}
# Earlier releases may fail on these even without the guard, because they do not know a value.
UNKNOWN_VALUES = {"record-noise", "raised-policy"}
# A release has accepted a folder when it goes on to load the recipe.
RESUME = """
import json, sys

class Accepted(BaseException):
    pass

class Finder:
    def find_spec(self, name, *_):
        if name == "torch":
            raise Accepted

sys.meta_path.insert(0, Finder())
import federated
from federated.commands import run
assert federated.__file__.startswith(sys.argv[1])
accepted = []
for name in sys.argv[2:]:
    try:
        assert run(["join", "--resume", name, "--yes"]) == 1
    except Accepted:
        accepted.append(name)
print(json.dumps(accepted))
"""
SUMMARY = """
import json, pathlib, sys
from federated._site import gate, settings
assert gate.__file__.startswith(sys.argv[1])
print(json.dumps(gate.Gate(settings.read_settings(pathlib.Path(sys.argv[2]))).summary()))
"""


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    """Yield the settings of each site. Their coordinator is unreachable, which does not keep them from starting."""
    (file := tmp_path_factory.mktemp("data") / "rows.csv").write_text("shop,age\na,1\n")
    with socket.socket() as coordinator:
        coordinator.bind(("127.0.0.1", 0))
        url, found = f"http://127.0.0.1:{coordinator.getsockname()[1]}", {}
        for name, (*_, values) in SITES.items():
            if "policy" in values:
                (policy := file.with_name(f"{name}.json")).write_text(json.dumps(values["policy"]))
                values = {**values, "policy": str(policy)}
            usual = {"url": url, "workload": "risk", "training": {"recipe": "table"}, "file": str(file)}
            found[name] = Settings(**usual | values)
        yield found


def unguarded_folder(path, settings):
    """Write a site's folder as version 0.6.0 did."""
    (folder := Folder(path)).create()
    folder.token.write_text("token")
    write_settings(folder.settings, settings)
    return folder


def resumed_by(version, home):
    package = str(RELEASES / version / "python")
    names = [path.name for path in (home / "federated").iterdir()]
    env = {**os.environ, "PYTHONPATH": package, "XDG_DATA_HOME": str(home), "TMPDIR": str(home)}
    done = subprocess.run([sys.executable, "-c", RESUME, package, *names], env=env, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return set(json.loads(done.stdout.splitlines()[-1]))


def test_each_field_is_classified():
    parts = {"bounds": Bounds, "budget": Budget, "tenants": Tenancy}
    names = {one.name for one in fields(Settings)} - parts.keys()
    names |= {f"{name}.{one.name}" for name, part in parts.items() for one in fields(part)}
    guarded = {name for safeguard in SAFEGUARDS for name in safeguard.fields}
    assert names - guarded == set(NO_SAFEGUARD) and guarded <= names


@pytest.mark.parametrize("safeguard", SAFEGUARDS, ids=lambda safeguard: safeguard.name)
def test_each_safeguard_has_sites(sites, safeguard):
    names = [name for name, (_, tested, _) in SITES.items() if tested == safeguard.name]
    assert names and not is_in_force(safeguard, sites["of-0.3.0"])
    for name in names:
        assert is_in_force(safeguard, sites[name]), name
        assert Version(SITES[name][0]) >= Version(required_release(sites[name])) >= Version(safeguard.release), name


@pytest.mark.parametrize("version", VERSIONS)
def test_a_release_resumes_only_the_sites_whose_safeguards_it_applies(sites, version, tmp_path):
    for name, settings in sites.items():
        folder = unguarded_folder(tmp_path / "federated" / name, settings)
        Site(folder).save_migrated()
        assert Site(folder).settings == settings
    # Only the settings file can be the reason for a refusal, because the release resumes these copies.
    known = sites.keys() - UNKNOWN_VALUES
    for name in known:
        unguarded_folder(tmp_path / "federated" / f"unguarded-{name}", sites[name])
    expected = {name for name, (oldest, *_) in SITES.items() if Version(oldest) <= Version(version)}
    assert resumed_by(version, tmp_path) == expected | {f"unguarded-{name}" for name in known}


@pytest.mark.skipif("0.9.0" not in VERSIONS, reason="the released versions are not here")
def test_0_9_0_sends_the_summary_of_a_site_with_a_long_first_round(tmp_path, monkeypatch):
    monkeypatch.setattr(SiteData, "dry_run", lambda _: DryRun(100, 1, {}, [], 18000))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    write_data(tmp_path)
    training = {"recipe": "table", "recipe_revision": 3, "options": {"columns": COLUMNS, "target": "ill"}}
    site = saved_site("north", training=training, file=str(tmp_path / "table.csv"), split_salt="a")
    (data := SiteData(site)).read()
    lifecycle.ask_consent(data, SimpleNamespace(options={}, dry_run=False, confirm=None, yes=True))
    site.save()
    summary, release = Gate(Site(site.folder).settings).summary(), RELEASES / "0.9.0"
    assert summary.pop("startup_seconds") == 18000 and summary.pop("samples")
    env = {**os.environ, "PYTHONPATH": str(release / "python"), "FEDERATED_FED": str(release / "bin/fed")}
    command = [sys.executable, "-c", SUMMARY, env["PYTHONPATH"], site.folder.settings]
    done = subprocess.run(command, env=env, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == summary


def test_an_unreadable_policy_counts_as_a_strict_one(sites):
    assert required_release(replace(sites["policy"], policy="/nowhere/policy.json")) == "0.6.0"


def test_a_site_of_0_3_0_gets_no_salt_that_would_make_0_4_0_send_all_metrics(sites, tmp_path):
    Site(folder := unguarded_folder(tmp_path, sites["of-0.3.0"])).save()
    assert "split_salt" not in read_json(folder.settings)


def test_a_program_that_edits_the_settings_keeps_them_guarded(sites, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    Site(folder := unguarded_folder(tmp_path / "federated/north", sites["patterns"])).save()
    stored, home = read_json(folder.settings), Home("north")
    assert home.settings["url"] == sites["patterns"].url
    home.settings = {**home.settings, "file": "other.csv"}
    assert read_json(folder.settings) == {**stored, "file": "other.csv"}
