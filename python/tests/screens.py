"""Compares a consent screen with the tables of a real coordinator.

The mapping from tables to contents is written by hand. Never derive it from the gate, or it would repeat its mistakes.
"""

import re
from collections import defaultdict

from gate_cases import ask

UPDATES = """
SELECT jsonb_agg(u.metrics || jsonb_build_object('island', i.host_id, 'samples', u.num_samples, 'kind', r.kind,
    'has_sums', EXISTS (SELECT FROM federated.update_sums WHERE update_id = u.id), 'validates', s.kind <> 'training',
    'recipe', w.training -> 'recipe', 'is_noisy', s.config ? 'dp_record'))
FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id JOIN federated.islands i ON i.id = u.island_id
JOIN federated.sessions s ON s.id = r.session_id JOIN federated.workloads w ON w.id = s.workload_id
WHERE s.id::text = ANY (%s) AND %s IN (i.host_id, i.group_name)
"""
ISLANDS = """
SELECT jsonb_object_agg(host_id, coalesce(federated.full_capabilities(i) -> 'data' -> %s::text, '{}')
    || (SELECT jsonb_build_object('samples', max(num_samples), 'conditions', max(conditions::text))
        FROM federated.consents WHERE island_id = i.id))
FROM federated.islands i WHERE %s IN (host_id, group_name)
"""
SUMMARY = {"examples": "row_counts", "left_out": "row_counts", "labels": "labels", "missing": "missing"}
SUMMARY |= {"seconds_a_round": "round_time", "tenants": "tenant_count", "samples": "samples"}
SUMMARY |= dict.fromkeys(("test_persons", "test_seconds"), "test_size")
SUMMARY |= {"startup_seconds": "row_counts", "conditions": "conditions"}
TRAINING = {"local_steps": "steps", "loss": "training_metrics"}
NOISY = {"accuracy": "noisy_accuracy", "num_examples": "noisy_evaluated"}
# The sessions of the tests need not cause these.
OCCASIONAL = {"validation", "site_results", "folds", "reason", "calibration", "adjusted_sums", "residual_sums"}
OCCASIONAL |= {"conditions"}


def contents_in(line):
    """Return the contents that a line of the screen names. It lists metrics in parentheses."""
    names = set()
    for row in ask({})[0]["contents"]:
        found = re.search(rf"[:,] {re.escape(row['label'])}(?: \((.*?)\))?[,.]", line)
        if found and "only with secure aggregation" not in (found[1] or ""):
            names.add(row["name"])
            if row["name"] == "metrics" and found[1]:
                names.update(f"metric {name}" for name in found[1].split(", "))
    return names


def contents_of(update):
    names = {TRAINING[key] for key in update.get("training", ())}
    for key in update.get("evaluation", ()):
        if update["is_noisy"]:
            names.add(NOISY[key])
        else:
            names |= {"evaluated"} if key == "num_examples" else {"metrics", f"metric {key}"}
    conditions = {
        "weights": update["kind"] == "train",
        "hessian": update["kind"] == "train" and update["recipe"] == "regression",
        "samples": (update["samples"] or 0) > 1,
        "counts": update["has_sums"],
        "validation": update["validates"],
        "site_results": update["validates"],
    }
    return names | {name for name, holds in conditions.items() if holds}


def received_by_island(sql, workload, site, runs):
    received = defaultdict(set)
    for island, summary in sql(ISLANDS, workload, site).items():
        received[island] = {SUMMARY[key] for key, value in summary.items() if key != "terms" and value is not None}
        if island != site:
            received[island].add("pseudonyms")
    for update in sql(UPDATES, [str(run.id) for run in runs], site) or ():
        received[update["island"]] |= contents_of(update)
    return received


def check_screen(screen, sql, workload, site, runs):
    """Assert that each Island of a site has sent what its screen says, and nothing else. The runs are unmasked."""
    lines = [line.strip() for line in screen.splitlines()]
    is_dry_run = "Tensors:" in lines

    def listed(pattern):
        return contents_in(" ".join(line for line in lines if re.match(pattern, line)))

    received = received_by_island(sql, workload, site, runs)
    has_tenants, not_sent = len(received) > 1, listed("Not sent: ")
    for island, found in received.items():
        scope = "" if not has_tenants else "for all tenants together" if island == site else "for each tenant"
        sent = listed(f"Sent [^:]*{scope}: ")
        assert found <= sent and sent - found <= OCCASIONAL and not found & not_sent, (island, found ^ sent, screen)
        if has_tenants and island == site:
            continue
        revealing = found & {"counts", "hessian"}
        if any(name.startswith("metric ") and name != "metric loss" for name in found):
            revealing.add("metrics")
        # The short screen does not say what reveals label counts that it lists as sent, or what is not sent.
        if is_dry_run or "labels" not in sent:
            assert (listed(".* reveal .* label counts: ") & sent) - OCCASIONAL == revealing, screen
        assert ("each tenant's exact label counts" in screen) == (is_dry_run and has_tenants and not revealing), screen
        assert not (revealing and "labels" in not_sent), screen
