"""Compares the gate's decisions with the manual's promises and with version 0.5.0.

Both are written by hand. Never derive them from client/round/disclosures.c, or they would repeat its mistakes.
"""

import json
from itertools import combinations, product

import pytest
from gate_cases import (
    ANSWER_SCORES,
    DECLINED,
    NOISY,
    NOT_AGREED,
    POLICIES,
    RECIPES,
    ROW_COUNTS,
    TEST_SIZE,
    Case,
    ask,
    decide_all,
    settings_of,
)
from sites import settings_with
from support.coordinator import TREE

from federated import FederatedError
from federated._site.budget import readiness
from federated._site.gate import Gate
from federated._site.options import apply_options

LOSSES = {"metrics/loss", "training_metrics/loss"}
SIZES = {"evaluated", "noisy_evaluated", "counts", "task_scores"}
LABEL_COUNTS = {"counts", "metrics/auc", "training_metrics/recall"}
METRICS = {*LOSSES, *SIZES, *ANSWER_SCORES, *LABEL_COUNTS, "noisy_accuracy"}
SCORES = {"task_scores", *TEST_SIZE}
CHAT = ("chat", "task")
COHORT = {"labels", "missing"}
WITHIN_EPSILON = {*NOISY, "calibration", "steps", "conditions", "pseudonyms", "reason"}
# A task implies these, so no field has them.
IMPLIED = {"weights", "validation", "folds", "site_results"}


@pytest.fixture(scope="module")
def decisions(tmp_path_factory):
    return decide_all(tmp_path_factory.mktemp("gate"))


def is_refused_earlier(case):
    """Return whether the coordinator or client/masks/checks_task.c refuses the round before the gate sees it."""
    if case.validates and case.metrics == "none":
        return True
    is_open = {"hidden": not case.hides_samples, "masked": not case.hides_metrics, "no metrics": case.metrics != "none"}
    return case.is_masked and is_open.get(case.policy, False)


def noise_overrides_share(case):
    return case.policy.startswith("noise") and case.has_default_share


def promised(case):
    """Return the fields that may leave by docs/reference/{validation,policy,record-privacy}.md."""
    share, fields = () if noise_overrides_share(case) else case.share, set(case.fields)
    declines = [
        case.policy == "record noise" and not case.is_noisy,
        case.consent == "validate only" and case.task != "validation",
        case.consent == "narrow" and (case.task.startswith("fold") or "class_means" in fields),
        "adjusted_sums" in fields and (case.is_before_gate or case.consent == "none"),
        case.validates and "validation" not in share,
        case.validates and not case.is_pooled and ("site-results" not in share or case.policy == "masked"),
        case.validates and case.policy == "no metrics",
        # With epsilon, no session learns a sample count.
        case.policy == "hidden" and not case.hides_samples and not case.is_noisy,
        # These tensors hold counts of rows or labels.
        case.policy == "hidden" and not case.is_masked and fields & {"hessian", "class_means"},
    ]
    if case.task and any(declines):
        return DECLINED
    withheld = [
        (case.is_noisy or case.policy == "record noise", fields - WITHIN_EPSILON),
        ("counts" not in share, {"counts"}),
        ("cohort" not in share, {"missing"} if case.is_before_share else COHORT),
        (case.recipe != "custom" and (case.recipe not in CHAT or case.is_before_gate), ANSWER_SCORES),
        (case.recipe not in CHAT or case.is_before_gate or case.consent in ("narrow", "validate only"), SCORES),
        ("counts" not in share or case.policy.startswith("noise") or "dp_sigma" in case.task, SCORES),
        (case.policy in ("hidden", "no metrics", "loss only"), set(TEST_SIZE)),
        (case.consent == "narrow", NOT_AGREED),
        (case.is_before_gate, {"conditions"}),
        (case.hides_samples and not case.is_masked, {"samples"}),
        (case.hides_samples and not case.hides_metrics, SIZES),
        (case.policy == "hidden" and not case.hides_metrics, {*SIZES, *ROW_COUNTS, *COHORT, "steps"}),
        (case.policy == "masked" and not case.hides_metrics, METRICS),
        (case.policy == "no metrics", METRICS),
        (case.policy == "loss only", {*METRICS, "steps", "settings"} - LOSSES),
        (case.policy != "errors", {"trainer_error"}),
    ]
    return fields.difference(*(names for applies, names in withheld if applies))


def released_by_0_5_0(case):
    """Transcribe the checks of version 0.5.0. The comments name its functions."""
    share, fields = case.share, set(case.fields)
    # No recipe computed these. A new site agrees to them on its screen.
    if "adjusted_sums" in fields and (case.is_before_gate or case.consent == "none"):
        return DECLINED
    # Turn.check
    if case.task and case.consent == "validate only" and case.task != "validation":
        return DECLINED
    if case.validates and ("validation" not in share or not (case.is_pooled or "site-results" in share)):
        return DECLINED
    removed = [
        # Turn.evaluation, Settings.shared_summary and consented_evaluation
        ("counts" not in share, {"counts"}),
        ("cohort" not in share, {"missing"}),
        # No built-in recipe computed these. A new chat site agrees to them on its screen.
        (case.recipe != "custom" and (case.recipe not in CHAT or case.is_before_gate), ANSWER_SCORES),
        # No site stated these. A new one agrees to that on its screen.
        (case.is_before_gate, {"conditions"}),
        # clean_metrics, withhold and fed_accept_workload
        (case.policy == "loss only", {*METRICS, "steps", "settings"} - LOSSES),
        (case.epsilon, fields - WITHIN_EPSILON - {"trainer_error"}),
        # keep_result and fed_metrics_to_send
        (case.hides_samples and not case.is_masked, {"samples"}),
        (case.hides_samples and not case.hides_metrics, SIZES),
        # choose_trainer saw only the group's terms, which lack its members' epsilon.
        (case.policy != "errors" or (case.epsilon and not case.tenants), {"trainer_error"}),
    ]
    return fields.difference(*(names for applies, names in removed if applies))


def corrections(case):
    """Return the fields that each correction may remove in a case, by the words in which the manual states it."""
    hides, is_noisy = case.policy == "hidden", noise_overrides_share(case)
    limits_metrics = case.policy in ("masked", "no metrics") and not case.is_masked
    return {
        "`hidden`: the session hides sample counts": (hides and not case.is_masked, DECLINED),
        "No other message then has a count of rows, labels or steps in the open": (
            hides and not case.hides_metrics,
            {*ROW_COUNTS, *COHORT, "noisy_evaluated", "steps"},
        ),
        "a session without secure aggregation gets the update but no metrics": (limits_metrics, METRICS),
        "such a validation is declined": (limits_metrics and case.validates, DECLINED),
        "shares none of them unless it passes `--share`": (is_noisy, {"counts", *COHORT, *DECLINED}),
        "`cohort` | the count of each label": ("cohort" not in case.share and not case.is_before_share, {"labels"}),
        "with record-level privacy never sends it": (case.tenants and case.epsilon, {"trainer_error"}),
    }


def test_the_cases_cover_all_pairs_and_contents(decisions):
    rows = {
        (case.consent, case.policy, case.recipe, case.tenants, case.task, (case.is_masked, case.weights, case.metrics))
        for case in decisions
        if case.task
    }
    for first, second in combinations(zip(*rows, strict=True), 2):
        assert len(set(zip(first, second, strict=True))) == len(set(first)) * len(set(second))
    released = {name.partition("/")[0] for fields in decisions.values() for name in fields - DECLINED}
    assert {row["name"] for row in ask({})[0]["contents"]} == released | IMPLIED


def test_the_gate_releases_exactly_what_the_manual_promises(decisions):
    wrong = [(case, fields ^ promised(case)) for case, fields in decisions.items() if fields != promised(case)]
    assert not wrong[:5], f"{len(wrong)} of {len(decisions)} cases differ"


def test_decisions_differ_from_0_5_0_only_as_the_manual_says(decisions):
    seen, unexplained = set(), []
    for case, new in decisions.items():
        if case.consent == "narrow" or case.task.startswith("record") or is_refused_earlier(case):
            continue
        if case.policy == "record noise":
            # Version 0.5.0 refuses the folder of such a site.
            continue
        # No site computed scores then. A new one agrees to them on its screen.
        old, new = released_by_0_5_0(case) - SCORES, new - SCORES
        if case.metrics == "none":
            # Neither version sends metrics in such a session.
            old, new = old - METRICS, new - METRICS
        assert new == DECLINED or new <= old, case
        lost = DECLINED - old if new == DECLINED else old - new
        used = {words: fields for words, (applies, fields) in corrections(case).items() if applies and fields & lost}
        seen.update(used)
        if rest := lost.difference(*used.values()):
            unexplained.append((case, rest))
    assert not unexplained[:5]
    assert seen == set(corrections(case))
    pages = ("reference/policy.md", "reference/validation.md")
    manual = "".join((TREE / "docs" / page).read_text() for page in pages)
    assert [words for words in seen if words not in manual] == []


@pytest.mark.parametrize("policy", POLICIES)
def test_a_site_offers_dp_sgd_only_where_no_safeguard_is_lost_without_approval(policy, tmp_path):
    settings = settings_of(Case("0.5.0", policy, False, "chat", False), tmp_path)
    for masks, epsilon in product((None, True), (None, 5)):
        options = {"--mask": masks, "--max-epsilon": epsilon}
        if policy == "record noise" and masks and not epsilon:
            with pytest.raises(FederatedError, match="needs --max-epsilon"):
                apply_options(settings, options, {})
            continue
        gate = Gate(apply_options(settings, options, {}))
        approved = POLICIES[policy].get("record_epsilon", epsilon)
        takes_part = approved or not (masks or policy.startswith("noise"))
        assert (gate.dp_sgd_unit, gate.rules.get("record_epsilon")) == ("row" if takes_part else None, approved)
        assert readiness.has_opted_in(gate) == bool(approved or policy == "record noise")


def test_only_recipes_with_the_shared_loop_offer_dp_sgd():
    units = {name: Gate(settings_with(training=training)).dp_sgd_unit for name, (training, *_) in RECIPES.items()}
    assert {name for name, unit in units.items() if unit != "row"} == {"regression", "adjusted", "custom"}
    table = RECIPES["table"][0]
    assert Gate(settings_with(training=table | {"options": {"group": "patient"}})).dp_sgd_unit == "person"
    assert not Gate(settings_with(training=table, validate_only=True)).dp_sgd_unit


def release(message, **terms):
    return ask({"policy": Gate(settings_with(**terms)).rules, "message": message})[0]


def test_a_site_states_the_rules_that_can_refuse_a_session_and_no_others():
    rules = {"require": ["secure_aggregation"], "max_local_epochs": 4, "min_cohort": 3, "secagg_weights": "hidden"}
    private = {"workloads": ["risk"], "metrics": ["loss"], "share_trainer_errors": True}
    request = {"message": {}, "conditions": True}
    stated, withheld = ask(
        request | {"policy": rules | private | {"consent": {"record_noise": True, "shared_budget": "/ledger"}}},
        request | {"policy": rules | {"consent": {"agreed": ["weights", "reason"]}}},
    )
    assert stated == {"message": {"conditions": rules | {"record_noise": True}}} and withheld == {"message": {}}


@pytest.mark.parametrize("part", ["", "summary", "holds", "noisy", "other"])
def test_an_unknown_field_is_refused(part):
    message = {part: {"oldest": 97}} if part else {"oldest": 97}
    assert release(message) == {"declined": "a message has a content that this fed does not know"}


@pytest.mark.parametrize(("terms", "least"), [({}, 3), ({"min_class_rows": 10}, 10)])
def test_a_hessian_with_a_small_cell_is_declined(terms, least):
    assert "message" in release({"holds": {"hessian": least}}, **terms)
    assert "--min-class-rows" in release({"holds": {"hessian": least - 1}}, **terms)["declined"]


def test_the_scores_of_fewer_than_ten_persons_are_withheld(tmp_path):
    gate = Gate(settings_of(Case("default", "no policy", False, "task", False), tmp_path))
    scores = [{"70": 10, "71": 10}, {"70": 9, "71": 200}, {"71": 200}]
    replies = gate.ask_all(*({"message": {"scores": one}} for one in scores))
    assert [reply["message"] for reply in replies] == [{"scores": scores[0]}, {}, {}]


@pytest.mark.parametrize("content", ["hessian", "class_means"])
def test_exact_statistics_are_declined_with_epsilon(content):
    assert "declined" in release({"holds": {content: 40}}, training={"privacy": {"epsilon": 3}})
    request = {"message": {"holds": {content: 40}}, "task": {"round_id": 1}}
    plain, chosen = ask(request, request | {"task": {"round_id": 1, "record_privacy": {}}})
    assert "message" in plain and "declined" in chosen


def test_the_journal_names_only_the_released_contents(tmp_path):
    common = {"policy": Gate(settings_with(share=())).rules, "journal": str(tmp_path / "journal")}
    for task in ("training", "fold training"):
        request = Case("none", "no policy", False, "regression", False, task, True, "declared", "masked").request()
        request["task"].update(session_id="nightly", round=2)
        ask(common | request)
    (line,) = map(json.loads, (tmp_path / "journal").read_text().splitlines())
    assert (line["event"], line["session_id"], line["round"]) == ("released", "nightly", 2)
    masked = ("weights", "hessian", "steps", "settings", "training_metrics", "metrics", "evaluated")
    assert line["contents"] == {"samples": "open", **dict.fromkeys(masked, "masked")}
