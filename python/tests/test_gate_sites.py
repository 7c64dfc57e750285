"""Runs real sites, and inspects what the coordinator received, the journals and the consent screen."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import re
import signal
from types import SimpleNamespace

import pytest
from sites import SETTINGS_OF_0_4_0, keep_only, write_format_3
from support.coordinator import ignoring_conditions, token
from support.site import COLUMNS, FED, UPDATES, clinic, idle, journalled, patients, sites  # noqa: F401 - fixtures
from support.waiting import status_of
from test_privacy_reservations import TERMS

import federated
from federated._client.invitations import create_invitation
from federated._site.budget import accounts, ledger
from federated._site.gate import Gate
from federated._site.site import open_site

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
DECLARED = "SELECT num_samples FROM federated.consents JOIN federated.islands i ON i.id = island_id WHERE host_id = %s"
RECORD = {"dp_mode": "record", "epsilon_budget": 2, "make_current": "never"}
WITHIN_EPSILON = {"weights", "steps", "noisy_accuracy", "noisy_evaluated"}


def test_terms_hold_with_and_without_secure_aggregation(sites):
    control, unshared = sites.join("gate-control"), sites.join("gate-unshared", "--share=none")
    masked, hidden = (
        sites.join("gate-masked", secagg_metrics="masked"),
        sites.join("gate-hidden", secagg_weights="hidden"),
    )

    # The coordinator keeps only the sums of the version that it publishes.
    run = sites.train(3, islands=[control, unshared, masked], publish="last")
    assert sites.received(run, control) == {"samples", "training", "local_steps", "loss", "evaluation", "sums"}
    assert sites.received(run, unshared) == sites.received(run, control) - {"sums"}
    assert sites.received(run, masked) == {"samples", "training", "local_steps"}
    assert journalled(masked, run) == dict.fromkeys(("weights", "samples", "steps"), "open")
    assert journalled(control, run).keys() - journalled(unshared, run).keys() == {"counts"}
    for name in (control, unshared, masked):
        sites.check_screen(name, run)

    for name in (control, unshared, masked, hidden):
        sites.owner.fed("keys", name, "--words", sites.owner.fed("keys", name).splitlines()[1])
    run = sites.train(4, secure_aggregation=True, secagg_weights="hidden", secagg_sample_cap=1000)
    assert not sites.received(run)
    for name in (masked, hidden):
        contents = journalled(name, run)
        assert contents.keys() >= {"weights", "samples", "metrics"} and set(contents.values()) == {"masked"}

    for name in (control, masked, hidden):
        sites.owner.fed("keys", name, "--group", f"{control},{masked},{hidden}")
    run = sites.train(3, islands=[control, masked, hidden], secure_aggregation=True, secagg_weights="hidden", **RECORD)
    assert not sites.received(run) and journalled(hidden, run) == dict.fromkeys(WITHIN_EPSILON, "masked")

    sites.owner.fed("partners", hidden, "--alone=yes")
    with ignoring_conditions(sites.owner.cluster):
        run = sites.start(1, islands=[hidden])
        sites.until(lambda: "requires sample counts to be hidden" in sites.processes[-1].log.read_text())
    assert not sites.received(run) and not journalled(hidden, run)

    assert {"examples", "labels"} <= sites.summary(control).keys() and sites.owner.sql(DECLARED, control)
    assert sites.summary(unshared).keys() == {"examples", "left_out", "samples", "seconds_a_round"}
    assert sites.summary(hidden).keys() == {"seconds_a_round", "terms"} and not sites.owner.sql(DECLARED, hidden)
    assert journalled(hidden).keys() == {"round_time", "conditions", "reason"}


def check_approved_epsilon(sites, approving, abstaining):
    """Both sites demand noise, and one has approved epsilon 2.5 for sessions that choose record-level privacy."""
    declared = sites.owner.sql(DECLARED, approving)
    sites.owner.file.write_text(sites.owner.file.read_text() + "33,3,no\n44,4,yes\n")
    run = sites.train(1, **RECORD)
    assert journalled(approving, run).keys() == WITHIN_EPSILON and not journalled(abstaining, run)
    assert sites.owner.sql(DECLARED, approving) == declared
    assert "up to epsilon 2.5" in " ".join(sites.log(approving).read_text().split())
    assert "--max-epsilon" in sites.owner.fed("status", abstaining)

    (status,) = json.loads(sites.owner.fed("status", approving, "--json"))
    said, privacy = "\n".join(status["messages"]), run.document["privacy"]
    assert all(line in said for line in (privacy["statement"], *privacy["outside_epsilon"]))
    assert privacy["epsilon"] <= float(re.search(r"have spent epsilon (\S+) per row", said)[1]) <= 2
    # Releases since 0.5.0 replay each line with this key into the budget for workloads with an epsilon.
    assert not ledger.entries() and "record_noise_multiplier" not in open_site(approving).folder.journal.read_text()

    run = sites.start(1, **RECORD)
    sites.until(lambda: status_of(run) == "failed")
    assert "(epsilon 2.5) that the site agreed to" in run.document["participants"][0]["reason"]
    assert "weights" not in journalled(approving, run)


def test_noise_policy_sends_counts_only_by_choice(sites):
    default = sites.join("gate-noise", min_noise_multiplier=2)
    chosen = sites.join("gate-chosen", "--share=all", "--max-epsilon=2.5", min_noise_multiplier=2)
    # The noise could make the result current, and a private version cannot be validated.
    run = sites.train(2, dp_sigma=2, dp_mode="local", make_current="never")
    assert "weights" in journalled(default, run) and "counts" not in journalled(default, run)
    check_approved_epsilon(sites, chosen, default)
    validator = sites.join("gate-validator", "--validate-only")
    for name in (default, chosen):
        sites.owner.fed("partners", name, "--agree", validator)
    start = "SELECT federated_start_session(name, id, 0, %s) FROM federated.workloads WHERE name = %s"
    config = json.dumps({"min_participants": 1, "heartbeat_timeout": 600})
    run = SimpleNamespace(id=sites.owner.sql(start, config, sites.workload))
    sites.until(lambda: sites.owner.sql("SELECT finished_at FROM federated.sessions WHERE id = %s", run.id))
    assert "sums" in sites.received(run, chosen) and not sites.received(run, default)
    assert "labels" in sites.summary(chosen) and "labels" not in sites.summary(default)
    sites.check_screen(validator, run)


def test_a_site_remembers_the_guarantee_and_the_epsilon_of_a_deleted_session(sites):
    # This site installs the model, which the others skip to save time.
    sites.program = FED
    name = sites.join("gate-deleted")
    run = sites.train(1, **RECORD | {"make_current": "always", "base_version": "1"})
    statement = run.document["privacy"]["statement"]
    sites.until(lambda: "uses version" in sites.log(name).read_text())
    sites.owner.sql("SELECT federated_delete_session(%s)", run.id)
    (status,) = json.loads(sites.owner.fed("status", name, "--json"))
    assert [one["statement"] for one in status["session_privacy"]] == [statement]
    assert status["messages"][0] == f"Privacy of version {status['version']}, which {name} uses: {statement}"

    (process := sites.processes.pop()).terminate()
    process.wait()
    sites.launch(name, "join", "--resume", name, "--yes", "--max-epsilon=1.5")
    sites.until(lambda: "raise --max-epsilon" in " ".join(sites.log(name).read_text().split()))
    run = sites.start(1, **RECORD | {"epsilon_budget": 0.5})
    sites.until(lambda: status_of(run) == "failed")
    assert "It is used up" in run.document["participants"][0]["reason"]


def test_a_site_with_epsilon_sends_only_noisy_figures(sites):
    sites.workload = "gate-epsilon"
    sites.owner.creator.create(sites.workload, "table", columns=COLUMNS, target="ill", epsilon=3)
    name = sites.join("gate-private")
    run = sites.train(1, epsilon_budget=3)
    assert journalled(name, run).keys() - {"steps"} == {"weights", "noisy_accuracy", "noisy_evaluated"}
    assert {update["samples"] for update in sites.owner.sql(UPDATES, run.id, name)} == {1}
    assert not sites.received(run) & {"loss", "sums"}
    assert not sites.summary(name) and not sites.owner.sql(DECLARED, name)
    sites.check_screen(name, run)


def test_a_site_that_requires_record_noise_sends_nothing_else(sites):
    name = sites.join("gate-record", "--require=record-noise", "--max-epsilon=3")
    plan = "SELECT federated_plan_session(federated_find_workload(%s)) -> 'not_agreed'"
    assert sites.owner.sql(plan, sites.workload) == {name: "requires record-level noise (dp_mode record)"}
    with ignoring_conditions(sites.owner.cluster):
        run = sites.start(1, dp_mode="central", dp_sigma=0.001)
        sites.until(lambda: status_of(run) == "failed")
    assert "requires record-level noise" in run.document["participants"][0]["reason"] and not sites.received(run)
    run = sites.train(1, **RECORD)
    assert journalled(name, run).keys() == WITHIN_EPSILON and journalled(name).keys() == {"conditions", "reason"}
    assert sites.summary(name).keys() == {"terms"} and not sites.owner.sql(DECLARED, name)
    sites.check_screen(name, run)
    report = sites.owner.sql("SELECT federated_report(result_version_id) FROM federated.sessions WHERE id = %s", run.id)
    assert "sampling_rate 0.2, steps 10" in report and not re.search("local_epochs|learning_rate|batch_size", report)

    # The cap also binds a workload that is joined without it.
    sites.workload = "gate-second"
    sites.owner.creator.create(sites.workload, "table", columns=COLUMNS, target="ill")
    second = sites.join("gate-second")
    assert "is epsilon 3 per row, of which 2.00 is spent" in sites.log(second).read_text()
    run = sites.start(1, **RECORD | {"epsilon_budget": 3})
    sites.until(lambda: status_of(run) == "failed")
    assert "budget for all workloads" in run.document["participants"][0]["reason"] and not sites.received(run)


def test_an_island_keeps_its_own_limit_after_another_has_raised_the_cap(sites):
    for name, epsilon in (("gate-heart", 2), ("gate-kidney", 8)):
        sites.workload = name
        sites.owner.creator.create(name, "table", columns=COLUMNS, target="ill", epsilon=6)
        sites.join(name, f"--max-epsilon={epsilon}")
        (process := sites.processes.pop()).send_signal(signal.SIGKILL)
        process.wait()
    screen = sites.log("gate-kidney").read_text()
    assert "would also change the cap of gate-heart from 2 to 8. Its own workload stays limited to 2" in screen
    sites.launch(name := "gate-heart", "join", "--resume", name, "--yes", "--max-epsilon=2")
    assert "may spend 8, which gate-kidney has set" in sites.log(name).read_text()
    sites.workload = name
    run = sites.start(1, epsilon_budget=4)
    sites.until(lambda: status_of(run) == "failed")
    assert "own limit" in run.document["participants"][0]["reason"] and not ledger.entries()
    sites.train(1, epsilon_budget=2)
    (status,) = json.loads(sites.owner.fed("status", name, "--json"))
    assert [status["privacy"][key] for key in ("own_epsilon", "epsilon", "site_epsilon")] == [2, 6, 8]
    assert "you have approved 2 in total" in " ".join(status["messages"])


def limits_after_gaining_an_epsilon(idle, *options):
    idle.fed("join", *idle.invitation(), "--yes", "--max-epsilon=2")
    private = {**idle.training, "privacy": {**TERMS, "epsilon": 6}}
    idle.creator._coordinator.call(
        "set_training", workload_id=idle.creator._coordinator.workload_id(idle.name), training=private
    )
    idle.fed("join", "--resume", idle.name, "--accept-changes", *options)
    terms = accounts.terms(idle.site.settings, "")
    return terms["own_epsilon"], terms["site_epsilon"]


def test_a_stored_limit_holds_when_the_workload_gains_an_epsilon(idle):
    assert limits_after_gaining_an_epsilon(idle) == (2, 2)


def test_a_new_limit_holds_when_the_workload_gains_an_epsilon(idle):
    assert limits_after_gaining_an_epsilon(idle, "--max-epsilon=4") == (4, 4)


def test_status_begins_with_the_guarantee_of_the_model_in_use(sites):
    sites.program = FED
    name = sites.join("gate-status")
    used = sites.train(1, publish="last", make_current="always").document["result_version"]
    sites.until(lambda: "uses version" in sites.log(name).read_text())
    noisy = sites.train(1, **RECORD, base_version="1").document
    first, *lines = sites.owner.fed("status", name).splitlines()
    assert first.startswith(f"Privacy of version {used}, which {name} uses: none.")
    (claim,) = (line for line in lines if noisy["privacy"]["statement"] in line)
    assert claim.startswith(f"Privacy of version {noisy['result_version']} ") and "not in use" in claim
    assert lines.count("Outside the guarantee:") == 1


def test_an_epsilon_that_replaces_a_safeguard_needs_consent(idle):
    idle.fed("join", *idle.invitation(), "--yes", "--require=noise")
    resume, lost = ("join", "--resume", idle.name), "the noise for your site as a whole"
    assert f"would replace {lost}" in idle.fed(*resume, "--max-epsilon=40", status=1)
    assert not Gate(idle.site.settings).dp_sgd_unit and "needs new consent" not in idle.fed("status")
    screen = idle.fed(*resume, "--max-epsilon=40", "--accept-changes")
    assert all(words in screen for words in (f"replaces {lost}", "next to nothing", "Outside the guarantee"))
    for epsilon in (40, 3):
        assert "consent" not in idle.fed(*resume, f"--max-epsilon={epsilon}")
    idle.fed(*resume, "--max-epsilon=4", status=1)
    idle.fed(*resume, "--require=record-noise")
    assert "without record-level noise" in idle.fed(*resume, "--require=secure-aggregation", status=1)


@pytest.mark.parametrize("agreed", [{}, {"record_epsilon": 2}])
def test_a_policy_cannot_raise_such_an_epsilon_unasked(idle, agreed):
    (policy := idle.folder / "policy.json").write_text(json.dumps(agreed))
    idle.fed("join", *idle.invitation(), "--yes", "--policy", policy)
    resume = ("join", "--resume", idle.name)
    assert ("noise replaces" in idle.fed(*resume, "--require=noise")) == bool(agreed)
    policy.write_text('{"record_epsilon": 50}')
    assert "epsilon of 50" in idle.fed(*resume, "--yes")
    assert Gate(idle.site.settings).rules.get("record_epsilon") == agreed.get("record_epsilon")
    idle.fed(*resume, "--accept-changes")
    assert Gate(idle.site.settings).rules["record_epsilon"] == 50


def divide(file):
    header, *rows = patients(file, 400, wrong=range(0, 400, 5)).read_text().splitlines()
    file.write_text(f"{header},ward\n" + "".join(f"{row},w{n % 2}\n" for n, row in enumerate(rows)))


def test_tenants_declare_hessians_within_the_sites_terms(sites):
    sites.workload = "gate-regression"
    sites.owner.creator.create(sites.workload, "regression", columns=COLUMNS, target="ill")
    divide(sites.owner.file)
    name = sites.join("gate-wards", "--by=ward", "--share=none", max_islands=2, secagg_metrics="none")
    run = sites.train(2)
    assert sites.received(run) == {"samples"}
    assert journalled(name, run) == dict.fromkeys(("weights", "hessian", "samples"), "open")
    assert journalled(name).keys() == {"row_counts", "round_time", "tenant_count", "conditions", "pseudonyms"}
    assert sites.summary(name)["tenants"] == 2 and "labels" not in sites.summary(name)
    sites.check_screen(name, run)


def test_tenants_send_what_their_screens_show(sites):
    divide(sites.owner.file)
    name = sites.join("gate-shops", "--by=ward", max_islands=2)
    run = sites.train(2, publish="last")
    assert "sums" in sites.received(run)
    sites.check_screen(name, run)
    private = sites.train(2, **RECORD)
    assert journalled(name, private).keys() == WITHIN_EPSILON
    assert "have spent epsilon 2.00 per row" in sites.owner.fed("status", name, "--tenant=w0")
    # The screen of one tenant shows the terms in force.
    sites.check_screen(name, run, screen=sites.owner.fed("join", "--resume", name, "--tenant=w0", "--dry-run"))


def test_yes_does_not_accept_the_corrected_screen(idle):
    divide(idle.file)
    admin = federated.connect(url=idle.api.url, token=token(idle.cluster, "root", "admin"))
    invitation = create_invitation(admin._coordinator, admin._coordinator.workload_id(idle.name), idle.name, None, 2)
    (code := idle.folder / "code").write_text(invitation["code"])
    idle.fed("join", idle.api.url, idle.file, "--code-file", code, "--by=ward", "--yes")
    write_format_3(idle.home, agreed=[*idle.site.settings.agreed, "paired_sums"])
    resume, reveals = ("join", "--resume", idle.name), "reveal each tenant's label counts"

    assert reveals in idle.fed(*resume, "--dry-run")
    idle.redefine(age={"range": [0, 120]})
    assert "label counts would be sent" in idle.fed(*resume, "--yes", status=1)
    assert "label counts would be sent" in idle.fed(*resume, "--tenant=w0", "--yes", status=1)
    assert len(idle.events("agreed")) == 1

    assert reveals in idle.fed(*resume, "--accept-changes")
    assert "label counts" in idle.events("agreed")[-1]["changes"][0]
    assert "counts" in Gate(idle.site.settings).contents and "consent" not in idle.fed(*resume)


def test_yes_turns_on_no_counts_at_a_site_of_0_4_0(idle):
    idle.fed("join", *idle.invitation(), "--yes")
    keep_only(idle.home, *SETTINGS_OF_0_4_0)
    idle.redefine(age={"range": [0, 120]})
    screen = idle.fed("join", "--resume", idle.name, "--yes")
    assert idle.events("agreed")[-1]["changes"] and "Sent in each evaluation" in screen
    assert "counts or sums" not in screen
    assert "Not sent: counts or sums" in idle.fed("join", "--resume", idle.name, "--dry-run")
    assert Gate(idle.site.settings).contents.keys() & {"counts", "validation", "missing", "labels"} == {"labels"}


def test_a_relaxed_policy_needs_accept_changes(idle):
    (policy := idle.folder / "policy.json").write_text('{"secagg_metrics": "none"}')
    idle.fed("join", *idle.invitation(), "--yes", "--policy", policy)
    before = Gate(idle.site.settings).contents
    policy.write_text("{}")
    for options in ([], ["--yes"]):
        said = " ".join(idle.fed("join", "--resume", idle.name, *options).split())
        assert "does not send the training loss, metrics" in said and "--accept-changes" in said
        assert Gate(idle.site.settings).contents == before
    idle.fed("join", "--resume", idle.name, "--accept-changes")
    assert "would also send the training loss, metrics" in idle.events("agreed")[-1]["changes"][0]
    assert Gate(idle.site.settings).contents.keys() - before.keys() >= {"training_metrics", "metrics"}


@pytest.mark.parametrize(
    ("key", "strict", "relaxed"),
    [
        ("secagg_metrics", "masked", "visible"),
        ("secagg_weights", "hidden", "declared"),
        ("metrics", ["loss"], ["loss", "auc"]),
    ],
)
def test_consent_stores_how_openly_a_content_is_sent(idle, key, strict, relaxed):
    (policy := idle.folder / "policy.json").write_text(json.dumps({key: strict}))
    idle.fed("join", *idle.invitation(), "--yes", "--policy", policy)
    policy.write_text(json.dumps({key: relaxed}))
    assert f'more than "{key}"' in idle.fed("join", "--resume", idle.name, "--yes")
    assert Gate(idle.site.settings).rules[key] == strict
    idle.fed("join", "--resume", idle.name, "--accept-changes")
    assert Gate(idle.site.settings).rules[key] == relaxed


def test_a_dry_run_leads_with_a_summary_and_all_warnings(idle):
    # The repeating IDs cause a second warning.
    idle.file.write_text("id,age,dose,ill\n" + "".join(f"{n // 2},{20 + n % 70},{n / 20},yes\n" for n in range(200)))
    first, details = idle.fed("join", *idle.invitation(), "--dry-run").split("\n\n", 1)
    assert len([line for line in first.splitlines() if not line.startswith("Warning: ")]) <= 14, first
    for phrase in ("trains a small network", "Sent in each round: weights", "The coordinator can see your updates"):
        assert phrase in first
    assert 'Warning: all examples have the label "yes"' in first and first.count("Warning: ") > 1
    assert "Warning" not in details
