"""--max-epsilon caps the sessions with dp_mode record over all workloads on one dataset."""

import json
import re
import shutil
import subprocess
from itertools import product
from pathlib import Path

import numpy as np
import psycopg
import pytest
from conftest import add_island
from sites import saved_site, snapshot, write_format_3
from support.coordinator import TREE
from support.site import clinic, idle  # noqa: F401 - fixtures
from support.waiting import until
from test_privacy_reservations import TERMS, TRAINER, ended, machine  # noqa: F401 - a fixture

from federated import FederatedError
from federated._read.sheet import GROUP
from federated._site.budget import accounts, caps, describe, ledger, repair
from federated._site.consent import gaps, guarantees
from federated._site.folder import root, write_json
from federated._site.gate import Gate
from federated._site.options import apply_options
from federated._site.settings import Budget, Tenancy
from federated._site.site import Site
from federated._site.status import State
from federated._util import program

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
TABLE = {"recipe": "table", "recipe_revision": 3}
PERSONS = {**TABLE, "options": {"group": "patient"}}
PRIVATE = {**TABLE, "privacy": {**TERMS, "epsilon": 6}}
RECORD = {"dp_mode": "record", "epsilon_budget": 3}
CHARGE = {"workload": "", "session_id": "s", "round": 1, "unit": "row", "dataset": ""}
CHARGE |= {"noise_multiplier": 2.0, "sampling_rate": 0.2, "steps": 10}


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))


def joined(name, epsilon=None, dataset=None, **values):
    site = saved_site(name, **{"workload": name, "training": TABLE, **values})
    settings = apply_options(site.settings, {"--max-epsilon": epsilon, "--dataset": dataset}, {})
    site.settings = caps.save_limit(settings)
    site.save()
    return site


def charge(site, host_id=None, **values):
    host_id = host_id or site.host_id
    site.folder.session_ledgers.mkdir(parents=True, exist_ok=True)
    with ledger.own_ledger(site.folder, host_id).open("a") as file:
        print(json.dumps({**CHARGE, "host_id": host_id, **values}), file=file)


def total(site, member=None):
    return accounts.session_spent(site.settings, member, site.settings.spec.privacy_unit)["site_spent"]


def test_the_last_cap_holds_for_its_dataset_and_unit():
    old = [saved_site(f"old{cap}", training=TABLE, budget=Budget(session_epsilon=cap)) for cap in (5, 3)]
    for site in old:
        write_format_3(site.folder)
    old = [Site(site.folder) for site in old]
    sites = [*old, joined("plain"), joined("ward", 2, "ward"), joined("persons", training=PERSONS)]
    assert [caps.limit(site.settings) for site in sites] == [3, 3, 3, 2, 3]
    raising = joined("raising", 7)
    assert [caps.limit(site.settings) for site in sites] == [7, 7, 7, 2, 7]
    assert Gate(old[1].settings).rules["record_epsilon"] == 3 and not caps.limits()
    assert apply_options(raising.settings, {"--max-epsilon": 7}, {}) == raising.settings


def test_a_unit_keeps_a_cap_of_its_own():
    rows, persons = joined("rows", 3), joined("persons", 5, training=PERSONS)
    assert (caps.limit(rows.settings), caps.limit(persons.settings)) == (3, 5)


def restart(site, epsilon, is_deliberate=False):
    site.settings = apply_options(site.settings, {"--max-epsilon": epsilon}, {})
    site.settings = caps.with_lowered_cap(site, epsilon, is_deliberate)
    site.save(caps.save_and_tell(site))
    return caps.limit(site.settings)


@pytest.mark.parametrize("training", [TABLE, {**TABLE, "privacy": TERMS}])
def test_only_a_new_value_moves_a_cap(training, capsys):
    first, second = joined("first", 8, training=training), joined("second", 2, training=training)
    assert restart(first, 8) == 2 and "--max-epsilon 2 of second also caps first" in " ".join(description(first))
    assert restart(first, 7) == 7 and "the cap of second from 2 to 7" in capsys.readouterr().out
    assert restart(second, 2) == 7 and "also caps" not in " ".join(description(first) + description(second))
    assert "may spend 7, which first has set" in " ".join(description(second))


@pytest.mark.parametrize("training", [TABLE, PRIVATE], ids=["sessions", "workloads"])
def test_a_repeated_value_can_lower_a_cap_but_never_raises_it(training, capsys):
    low, high = joined("low", 2, training=training), joined("high", 8, training=training)
    assert restart(low, 2) == 8 and restart(low, 2, is_deliberate=True) == 2
    assert "the cap of high from 8 to 2" in capsys.readouterr().out
    assert restart(high, 8, is_deliberate=True) == 2 and restart(high, 7) == 7
    high.update_status(state=State.LEFT)
    assert restart(low, None) == 7 and restart(low, 2) == 2


def test_the_printed_command_takes_a_total_back(idle):  # noqa: F811
    idle.fed("join", *idle.invitation(), "--yes", "--max-epsilon", 2)
    joined("high", 8)
    said = " ".join(idle.fed("join", "--resume", idle.name, "--max-epsilon", 2).split())
    assert caps.limit(idle.site.settings) == 8
    idle.fed(*re.search("and run fed (join .*? --accept-changes)", said)[1].split())
    assert caps.limit(idle.site.settings) == 2


def enforced_limit(settings):
    """Return the most that fed lets the site's own workload spend, whatever the shared cap."""
    if terms := accounts.terms(settings, ""):
        return terms.get("own_epsilon", terms["epsilon"])
    return Gate(settings).rules["record_epsilon"]


@pytest.mark.parametrize("training", [TABLE, PRIVATE], ids=["sessions", "workloads"])
def test_no_sequence_of_restarts_lets_a_value_pass_in_silence(training):
    for starts in product(product("ab", (2, 5)), repeat=3):
        shutil.rmtree(root(), ignore_errors=True)
        sites = {name: joined(name, 3, training=training) for name in "ab"}
        own, cap = dict.fromkeys(sites, 3), 3
        for name, value in starts:
            site, other = sites[name], "b" if name == "a" else "a"
            new = cap if value == own[name] else value
            site.settings = apply_options(site.settings, {"--max-epsilon": value}, {})
            named = [effect.partition(".")[0] for effect in caps.effects_on_peers(site)]
            assert named == ([f"the cap of {other} from {cap} to {new}"] if new != cap else []), starts
            site.settings = caps.save_limit(site.settings)
            site.save()
            own[name], cap = value, new
            for one in sites.values():
                assert (enforced_limit(one.settings), caps.limit(one.settings)) == (own[one.name], cap), starts
                figures = set(re.findall(r"\d", " ".join(describe.at_start(one))))
                assert figures == ({str(cap), str(own[one.name])} if cap != own[one.name] else set()), starts


def test_a_proposal_names_the_islands_of_another_unit_but_not_of_other_data():
    rows, _, _ = joined("rows", 3, "ward"), joined("persons", None, "ward", training=PERSONS), joined("lab", 4, "lab")
    rows.settings = apply_options(rows.settings, {"--max-epsilon": 6}, {})
    before = snapshot(root())
    assert caps.effects_on_peers(rows) == ["the cap of persons from 3 to 6"] and snapshot(root()) == before


def test_each_tenant_gets_the_own_limit():
    site, _ = joined("shops", 2, training=PRIVATE, tenants=Tenancy("00", 5, "shop")), joined("b", 9, training=PRIVATE)
    terms = accounts.terms(site.settings, site.members.get("acme").dataset)
    assert (terms["own_epsilon"], terms["site_epsilon"], terms["by"]) == (2, 9, "shop")


def test_a_used_up_limit_is_named_unless_the_workload_has_nothing_left():
    low, high = joined("low", 2, training=PRIVATE), joined("high", 50, training=PRIVATE)
    assert "declines all" not in " ".join(describe.at_start(low))
    for site, steps in ((low, 40), (high, 400)):
        ledger.add_lacking([{**CHARGE, "host_id": site.name, "workload": site.name, "steps": steps}])
    for lines in (describe.at_start(low), description(low)):
        assert "is spent and you have approved 2 in total" in " ".join(lines)
    assert not list(describe.at_start(high))


def test_a_renamed_dataset_keeps_the_sites_own_cap():
    site = joined("site", 3, "ward")
    site.settings = caps.save_limit(apply_options(site.settings, {"--dataset": "lab"}, {}))
    assert caps.limit(joined("neighbour", None, "lab").settings) == 3


def test_earlier_charges_count_once_and_outlive_their_folder():
    first, second = joined("first"), joined("second")
    charge(first)
    once = total(second)
    charge(first)
    before = snapshot(root())
    assert (twice := total(second)) > once > 0 and snapshot(root()) == before
    ledger.session_path().write_text('{"cut off')
    for _ in range(2):
        repair.catch_up()
        assert len(ledger.entries(ledger.session_path())) == 2
    shutil.rmtree(first.folder.path)
    assert total(second) == twice and total(joined("persons", training=PERSONS)) == 0


def test_a_lost_ledger_regains_the_names_of_datasets():
    ward, lab = joined("ward", 3, "ward"), joined("lab", 3, "lab")
    charge(ward, shared_dataset="ward")
    assert total(ward) == total(joined("unnamed")) > total(lab) == 0


def test_a_tenant_has_one_total_under_a_hashed_name():
    first, second = (joined(f"site{key}", tenants=Tenancy(key, 5, "shop")) for key in ("00", "11"))
    first.members.save(member := first.members.get("acme"))
    charge(first, member.host_id)
    for _ in range(2):
        assert total(second, second.members.get("acme")) > total(second, second.members.get("other")) == 0
        repair.catch_up()
    before = total(second)
    shutil.rmtree(member.folder.path)
    repair.catch_up()
    assert total(second) == total(second, second.members.get("acme")) == before
    assert "acme" not in ledger.session_path().read_text()


def description(site):
    (member,) = site.members.known()
    in_sessions = describe.describe_sessions(site, member, accounts.session_account(site, member))
    return [*describe.describe(site.settings, member.dataset, member), *in_sessions]


def test_both_kinds_have_the_same_warnings_and_name_both_totals():
    chat, choices = {"recipe": "chat"}, {"redact": True, "answers": {GROUP: "patient"}}
    fixed = joined("fixed", training={**chat, "privacy": {**TERMS, "epsilon": 40}}, **choices)
    chosen = joined("chosen", 40, training=chat, **choices)
    assert (lines := description(fixed)[1:]) == description(chosen)[1:]
    assert all(words in " ".join(lines) for words in ("next to nothing", "rare phrases", "created with --group"))
    charge(chosen)
    ledger.add_lacking([{**CHARGE, "workload": "fixed", "steps": 40}])
    figures = [set(re.findall(r"\d\.\d\d\b", " ".join(description(site)))) for site in (fixed, chosen)]
    assert figures[0] == figures[1] and len(figures[0]) == 3
    low, high, both = sorted(map(float, figures[0]))
    assert both == pytest.approx(low + high, abs=0.011)


@pytest.mark.parametrize(
    ("recipe", "options", "error"),
    [
        ("regression", {"--dataset": "ward"}, "needs a workload with record-level privacy"),
        ("regression", {}, "cannot be met"),
        ("table", {"--share": ("counts",)}, "no exact figures"),
        ("table", {"--validate-only": True}, "no exact figures"),
    ],
)
def test_impossible_demands_are_refused(recipe, options, error):
    settings = joined("site", training={"recipe": recipe}).settings
    with pytest.raises(FederatedError, match=error):
        apply_options(settings, {"--require": ("record-noise",), **options}, {})


def test_a_kept_guarantee_holds_only_for_its_own_untuned_model():
    folder, model = joined("site").folder, {"version": 4, "digest": "aa"}
    of_0_7_0 = {"statement": "epsilon 1 per row: adding or removing one conversation"}
    write_json(folder.path / "guarantee.json", {"digest": "aa", "guarantee": of_0_7_0})
    tuned, joint = guarantees.model_lines("site", 4, guarantees.last_known(folder, model), is_tuned=True)
    assert "uses: none" in tuned and "version 4" in joint and joint.endswith("one row")
    assert guarantees.last_known(folder, {**model, "digest": "bb"})["statement"].startswith("unknown")


@pytest.fixture
def island(machine, tmp_path):  # noqa: F811
    """Return a function that starts fed as a site with a cap of 3 does, but with a shell script as its trainer."""

    def start(name, workload=None, dataset=None, is_held=False):
        name = f"{tmp_path.name}-{name}"
        if workload is None:
            machine.server.publish(workload := name, {"weights": np.zeros(4, np.float32)})
        site, client = joined(name, 3, dataset, workload=workload), add_island(machine.cluster, name)
        policy = Gate(site.settings).write_policy(site.folder)
        accounts.write_terms(site, site.members.known())
        client._inner.options.update(policy=policy, dp_sgd="row", state_dir=site.folder.fed_state)
        machine.commands[name] = [program.path(), *client._inner.arguments(workload), "--train", TRAINER]
        if is_held:
            Path(f"{name}.held").touch()
        machine.start(name)
        return site

    return start


def begin(machine, site):  # noqa: F811
    run = machine.session(site.name, **RECORD)
    until(Path(f"{site.name}.training").exists)
    return run


def test_a_killed_site_keeps_its_share_of_the_cap(machine, island):  # noqa: F811
    holder, other, lab = island("a", dataset="ward", is_held=True), island("b"), island("c", dataset="lab")
    run = begin(machine, holder)
    machine.kill(holder.name)
    small = {**RECORD, "epsilon_budget": 1}
    assert "another session has reserved" in ended(machine.session(other.name, **small))["reason"]
    Path(f"{holder.name}.held").unlink()
    machine.start(holder.name)
    assert ended(run)["status"] == ended(machine.session(lab.name, **RECORD))["status"] == "completed"
    assert "budget for all workloads" in ended(machine.session(other.name, **small))["reason"]
    repair.catch_up()
    assert len(ledger.entries(ledger.session_path())) == 8 and 2.99 < total(other) <= 3


def test_a_cancelled_session_releases_its_share(machine, island):  # noqa: F811
    run = begin(machine, island("a", is_held=True))
    assert ledger.reservations(ledger.session_path())
    run.cancel()
    until(lambda: not ledger.reservations(ledger.session_path()))


def test_neighbours_decline_before_any_charge(machine, island):  # noqa: F811
    first = island("a")
    assert not list(describe.neighbours(first))
    island("b", first.name)
    assert "--dataset" in next(describe.neighbours(first))
    assert "--dataset" in ended(machine.session(first.name, 2, **RECORD))["reason"] and total(first) == 0


def test_two_islands_of_one_workload_are_told_that_they_share_the_cap():
    north, _ = (joined(name, 3, workload="w") for name in ("north", "south"))
    assert "share one --max-epsilon" in next(gaps.shared_budget(north))
    east, _ = (joined(name, 3, name, workload="other") for name in ("east", "west"))
    assert not list(gaps.shared_budget(east))


def test_neither_the_weekly_job_nor_a_start_without_a_share_spends_all_epsilon(server, cluster):
    columns = [{"name": "age", "range": [0, 100]}, {"name": "ill", "values": ["no", "yes"]}]
    server.create("deliberate", "table", columns=columns, target="ill", epsilon=8)
    _, job, advice = (TREE / "docs/sessions.md").read_text().split("$$")
    keys = ", ".join(re.findall(r'`("\w+": [^`]+)`', advice))
    job = job.replace("mortality", "deliberate").replace("'{", f"'{{{keys}, ")
    with psycopg.connect(cluster.dsn("alice"), autocommit=True) as owner:
        (session,) = owner.execute(job).fetchone()
        (document,) = owner.execute("SELECT federated_session(%s)", [session]).fetchone()
    assert document["privacy"]["workload_epsilon_left"] == 7
    start = [program.path(), "session", "start", "--workload=deliberate", "--rounds=3", "--dsn", cluster.dsn("alice")]
    refused = subprocess.run(start, capture_output=True, text=True)
    said = " ".join(refused.stderr.split())
    assert refused.returncode and "of which 7 is left" in said and "--config epsilon_budget=7" in said
