"""The open sites of each release train another session, and go on where they have stopped."""

import json

import pytest
from archives import TRAINED
from comparing import assert_kept
from inputs import TENANTS
from trial import REGRESSIONS


def each_trained(*workloads):
    """Run a test for each of these workloads, with the archives in which it trains."""
    cases = []
    for name in workloads:
        versions = [version for version, trained in TRAINED.items() if name in trained]
        assert versions, name
        cases.append(pytest.param(name, marks=pytest.mark.releases(*versions)))
    return pytest.mark.parametrize("workload", cases)


def of_sessions(archive, workload, expression):
    """Return a value of the stored session, and of the new one."""
    query = f"SELECT {expression} FROM federated.sessions WHERE workload_id = federated_find_workload(%s) AND name = %s"
    return archive.sql(query, workload, "before"), archive.sql(query, workload, "after")


@each_trained("table", "text", "image", "chat", "tenants", "cost", "documents", "support", "notes", "orders")
def test_a_site_keeps_its_encoding_and_split(archive, trained, workload):
    """Both versions evaluated the stored model on the held-out examples: one after training it, and one before."""
    old = archive.updates(workload, "before")
    for host_id, (first, *_) in archive.updates(workload, "after").items():
        *_, last, evaluated = old[host_id]
        assert (last["kind"], evaluated["kind"], first["kind"]) == ("train", "evaluate", "train")
        metrics = evaluated["metrics"]["evaluation"]
        assert metrics["loss"] > 0.01, "any split has a loss of zero"
        if workload == "documents":
            # Several documents have the same score, and the CPU's rounding decides whether such a tie is exact.
            metrics = {key: value for key, value in metrics.items() if key != "auc"}
        if workload == "cost" and "error" in metrics:
            # Releases before 0.13.0 reported the MAE under this name.
            metrics["mae"] = metrics.pop("error")
        if workload == "support":
            # This site redacts free text, and so caps the loss of untaught words. Its accuracy counts all tokens.
            # A release that had the cap gives the same loss, apart from the CPU's rounding.
            loss = first["metrics"]["evaluation"]["loss"]
            assert loss < metrics["loss"] or loss == pytest.approx(metrics["loss"], rel=1e-5)
            assert 0 < metrics["token_accuracy"] < 1
            metrics = {key: value for key, value in metrics.items() if key != "loss"}
        assert_kept(metrics, first["metrics"]["evaluation"])
        assert first["num_samples"] == last["num_samples"]


@each_trained("table", "text", "image", "chat")
def test_a_workload_trains_on_with_the_same_tensors(archive, trained, workload):
    def tensors(model):
        header = json.loads(model[8 : 8 + int.from_bytes(model[:8], "little")])
        return {name: about for name, about in header.items() if name != "__metadata__"}

    result = "(SELECT version FROM federated.model_versions WHERE id = result_version_id)"
    old, new = of_sessions(archive, workload, f"federated_export_model(workload_id, {result})")
    assert tensors(new) == tensors(old)
    size = max(about["data_offsets"][1] for about in tensors(old).values())
    assert new[-size:] != old[-size:]


@each_trained("table")
def test_a_site_keeps_its_stored_model_as_the_previous_one(archive, trained, workload):
    previous, messages = archive.home / "table-site/models/table-2", " ".join(trained[workload]["messages"])
    assert trained[workload]["version"] == 3 and f"version 2, is in {previous}." in messages
    assert (previous / "model.safetensors").exists()


@each_trained("cost")
def test_a_site_keeps_its_on_version_command(archive, trained, workload):
    assert (archive.folder / "hook-versions").read_text().split()[-1] == str(trained[workload]["version"])


@each_trained("tenants")
def test_tenants_keep_their_islands_and_opt_outs(archive, before, trained, workload):
    assert set(archive.updates(workload, "after")) == {before.status[tenant]["host_id"] for tenant in "ab"}
    found = [(trained[tenant]["state"], trained[tenant]["updates"]) for tenant in TENANTS]
    assert found == [("takes part", 2), ("takes part", 2), ("opted out", 1)]


@each_trained(*REGRESSIONS)
def test_a_new_fit_has_the_same_coefficients(archive, trained, workload):
    fit = "federated_validation(result_version_id) -> 'regression'"
    old, new = of_sessions(archive, workload, fit)
    for terms, least in {"coefficients": 4, "adjusted": 3 if archive.since("0.6.0") else 0}.items():
        assert len(old.get(terms) or []) >= least and all(term["std_error"] for term in old.get(terms) or [])
        assert_kept(old.get(terms), new.get(terms))


@each_trained("chat")
def test_a_site_goes_on_sending_what_it_has_agreed_to(archive, trained, workload):
    *_, evaluated = archive.updates(workload, "after")["chat-site"]
    assert evaluated["metrics"]["evaluation"].keys() >= {"token_accuracy", "exact_match"}


@pytest.mark.since("0.8.0")
@each_trained("table", "chat")
def test_a_site_goes_on_sending_paired_sums(archive, trained, workload):
    test = """(SELECT e.comparison -> 'test' FROM federated.round_evidence e
               JOIN federated.rounds r ON r.id = e.round_id WHERE r.session_id = sessions.id AND e.is_final)"""
    assert of_sessions(archive, workload, test) == ("paired", "paired")


@each_trained("private")
def test_the_ledger_keeps_what_was_spent(archive, before, trained, workload):
    old, new = before.status[workload]["privacy"], trained[workload]["privacy"]
    assert all(archive.ledgers()[name].startswith(content) for name, content in before.ledgers.items())
    # Both sessions had the same share, so a site that forgot the first would report the same figures again.
    assert new["spent"] > 1.2 * old["spent"] > 0 and new["site_spent"] > 1.2 * old["site_spent"] > 0
    assert new["site_epsilon"] == 5


@each_trained("noisy", "triage")
def test_sessions_with_record_privacy_add_up(archive, before, trained, workload):
    old, new = of_sessions(archive, workload, "federated_session(id) -> 'privacy'")
    assert new["lineage_epsilon"] > 1.2 * old["lineage_epsilon"] > 0
    (guarantee,) = before.status[workload]["session_privacy"]
    assert guarantee["epsilon"] == pytest.approx(old["epsilon"])
    # This figure comes from the site's own ledger.
    budget = trained[workload]["session_budget"]
    assert budget["spent"] == pytest.approx(new["lineage_epsilon"], abs=0.02)
    if not archive.since("0.8.0"):
        # The shared ledger is new, and must count the earlier charge exactly once.
        assert budget["site_spent"] == pytest.approx(budget["spent"])


@pytest.mark.since("0.8.0")
@each_trained("noisy", "triage")
def test_workloads_go_on_sharing_epsilon(before, trained, workload):
    old, new = before.status[workload]["session_budget"], trained[workload]["session_budget"]
    assert (new["dataset"], new["site_epsilon"]) == {"noisy": ("", 5), "triage": ("tickets", 4)}[workload]
    assert old["site_spent"] > 1.2 * old["spent"] > 0
    # Four equal sessions cost about 1.4 times as much as two. A lost or repeated charge would change that.
    assert 1.33 < new["site_spent"] / old["site_spent"] < 1.53
