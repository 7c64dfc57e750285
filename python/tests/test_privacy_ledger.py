"""The rules of the site's privacy ledger, and the consent screen's warnings."""

import json
from itertools import permutations
from pathlib import Path

import pytest
from sites import saved_site

pytest.importorskip("torch")

from test_tenants import TABLE, own_home  # noqa: F401

from federated import FederatedError
from federated._site import dataset, leaving
from federated._site.budget import accounts, caps, describe, ledger, repair
from federated._site.consent import gaps, guarantees
from federated._site.settings import Budget
from federated.recipes import recipe_of, with_privacy

PRIVATE = with_privacy(TABLE, 3, {})
ROUND = {"workload": "risk", "unit": "row", "dataset": "", "noise_multiplier": 3.2, "sampling_rate": 0.2, "steps": 10}
WARD, LAB = {"dataset": "ward"}, {"dataset": "lab"}


def tenant(name, column="shop", **more):
    return {"dataset": f"tenant {name}", "by": column, "session_id": column, **more}


def spent(charges, asked):
    ledger.path().parent.mkdir(parents=True, exist_ok=True)
    ledger.path().write_text("".join(f"{json.dumps({**ROUND, **charge})}\n" for charge in charges))
    own = {key: asked[key] for key in asked.keys() & {"dataset", "by"}}
    return accounts.spent(
        {**PRIVATE["privacy"], "ledger": str(ledger.path()), "workload": "risk", "dataset": "", **own}
    )


RULES = {
    "names are disjoint": ([WARD, LAB], WARD, 1),
    "a name overlaps unnamed data": ([{}, WARD, LAB], WARD, 2),
    "unnamed data overlap the costliest name": ([WARD, LAB, LAB], {}, 2),
    "Island names do not matter": ([{"host_id": "a"}, {"host_id": "b"}], {}, 2),
    "units are not added": ([{}, {"unit": "person"}], {}, 1),
    "tenants are disjoint": ([tenant(1), tenant(2)], tenant(1), 1),
    "a tenant overlaps unnamed data": ([{}, tenant(1)], tenant(1), 2),
    "unnamed data overlap the costliest tenant": ([tenant(1), tenant(2), tenant(2)], {}, 2),
    "another column overlaps": ([tenant(1), tenant(2), tenant(3, "region")], tenant(3, "region"), 2),
    "a tenant overlaps the costliest name": ([WARD, LAB, tenant(1)], tenant(1), 2),
    "a name does not join tenants": ([WARD, tenant(2), tenant(2)], tenant(1), 1),
    "a name overlaps the costliest tenant": ([WARD, tenant(1), tenant(2)], WARD, 2),
    "unnamed data overlap a name and a tenant": ([WARD, tenant(1)], {}, 2),
    "tenants of 0.4.0 count by ID": ([{"dataset": "tenant 1"}, {"dataset": "tenant 2"}], tenant(1), 1),
}


@pytest.mark.parametrize(("charges", "asked", "rounds"), RULES.values(), ids=RULES)
def test_the_rounds_that_count_do_not_depend_on_their_order(charges, asked, rounds):
    expected = spent([{"steps": 10 * rounds}], {})
    assert expected["spent"] > 0.9
    for order in permutations(charges):
        assert spent(order, asked) == pytest.approx(expected)


def test_another_workload_counts_only_for_the_site():
    assert spent([{"workload": "other"}], {}) == {"spent": 0, "site_spent": spent([{}], {})["spent"]}


@pytest.mark.parametrize(("first", "second", "limit"), [("", "ward", 3), ("ward", "", 3), ("ward", "lab", 10)])
def test_a_later_workload_does_not_raise_the_budget_of_overlapping_data(first, second, limit):
    caps.save_limit(saved_site("a", training=PRIVATE, budget=Budget(first)).settings)
    later = saved_site("b", training=with_privacy(TABLE, 10, {}), budget=Budget(second))
    assert accounts.terms(later.settings, second)["site_epsilon"] == limit


def test_an_old_ledger_gets_the_rounds_of_the_journal_once():
    site, session = saved_site("north", training=PRIVATE), {"host_id": "north", "session_id": "s"}
    expected = spent([{}] * 3, {})["spent"]
    spent([{**session, "round": 1}], {})
    ledger.path().write_text(ledger.path().read_text() + '{"cut off')
    for number in (1, 2, 2, 3):
        site.journal.record("sending", **session, round=number, record_noise_multiplier=3.2)
    assert "lacks 2 rounds" in next(repair.stale_ledger(site))
    for _ in range(2):
        repair.repair_ledger(site)
        assert accounts.account(site.settings, "")["spent"] == pytest.approx(expected)


def reading_of(name, rows_each=1):
    lines = [f"p{index // rows_each},{index},1,no\n" for index in range(90)]
    Path(name).write_text("patient_id,age,dose,ill\n" + "".join(lines))
    return dataset.Reading(Path(name), *dataset.load(recipe_of(PRIVATE), Path(name), {}))


def test_the_same_data_get_no_second_name():
    first = saved_site("a", training=PRIVATE, file="a.csv", budget=Budget("ward"))
    first.journal.record("data", sha256=reading_of("a.csv").digest)
    second = saved_site("b", training=PRIVATE, budget=Budget("lab"))
    gaps.refuse_second_name(second, reading_of("other.csv", 2))
    for reading in (reading_of("a.csv", 2), reading_of("copy.csv")):
        with pytest.raises(FederatedError, match='same data as the dataset "ward"'):
            gaps.refuse_second_name(second, reading)


def test_the_screen_warns_of_a_weak_or_void_guarantee():
    for epsilon in (8, 9):
        private = saved_site(f"e{epsilon}", training=with_privacy(TABLE, epsilon, {}), file="a.csv")
        assert ("next to nothing" in "".join(describe.describe(private.settings, ""))) == (epsilon == 9)
    assert not list(gaps.voided_guarantees(private, reading_of("a.csv")))
    plain = saved_site("plain", training=TABLE, file="a.csv")
    saved_site("other", training=TABLE, file="b.csv")
    for site in (plain, private):
        (warning,) = gaps.voided_guarantees(site, reading_of("a.csv"))
        assert "allows sessions without an epsilon. It uses the same data, so any such session voids" in warning


def test_the_warning_about_persons_names_the_column_and_no_option_of_the_site():
    site = saved_site("north", training=PRIVATE, answers={"group-column": "patient_id"})
    assert 'Splitting your data by "patient_id" does not' in "".join(describe.describe(site.settings, ""))


@pytest.mark.parametrize(
    ("first", "second", "warns"), [("", "", True), ("x", "", True), ("x", "x", True), ("x", "y", False)]
)
def test_two_islands_of_a_workload_are_warned_unless_their_datasets_differ(first, second, warns):
    saved_site("elsewhere", training=PRIVATE, workload="other")
    saved_site("a", training=PRIVATE, budget=Budget(first))
    assert len(list(gaps.shared_budget(saved_site("b", training=PRIVATE, budget=Budget(second))))) == warns


def test_leaving_releases_only_the_sites_own_reservations_and_no_charge():
    site, before = saved_site("north", training=PRIVATE), spent([{"host_id": "north"}], {})
    others = [{"workload": "risk", "host_id": "south"}, {"workload": "other", "host_id": "north"}]
    file = Path(f"{ledger.path()}.reserved")
    file.write_text(json.dumps([{"workload": "risk", "host_id": "north"}, *others]))
    leaving.leave(site)
    assert json.loads(file.read_text()) == others
    assert accounts.account(site.settings, "")["spent"] == before["spent"]


def test_status_explains_a_charge_for_a_session_that_has_released_nothing():
    guarantee = {"session": "noisy", "version": None, "statement": "Nothing has been released yet.", "rounds": 0}
    assert "still counts" in guarantees.session_line(guarantee)
    assert "still counts" not in guarantees.session_line({**guarantee, "rounds": 1})
