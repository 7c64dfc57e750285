"""Generates sites and messages, and asks the real gate about them. The expectations are in test_gate.py."""

import json
from dataclasses import dataclass, replace
from itertools import product

from sites import as_agreed, settings_with

from federated._site.gate import Gate
from federated._site.options import apply_options, with_default_share
from federated._site.settings import Bounds, Tenancy, read_settings, write_settings
from federated._util import program

ALL = ("counts", "validation", "site-results", "cohort")
DECLARATION = {"inputs": ["in"], "target": "out"}
# Each recipe has its `training`, and the contents of its updates without and with epsilon.
RECIPES = {
    "chat": ({"recipe": "chat", "base": {"name": "base"}}, "", ""),
    "task": ({"recipe": "chat", "recipe_revision": 2, "base": {"name": "base"}, "options": DECLARATION}, "", ""),
    "image": ({"recipe": "image", "base": {"name": "base"}}, "class_means", ""),
    "text": ({"recipe": "text", "recipe_revision": 3, "base": {"name": "base"}}, "class_means", ""),
    "ngrams": ({"recipe": "text", "recipe_revision": 3}, "", ""),
    "table": ({"recipe": "table", "recipe_revision": 3}, "", "calibration"),
    "regression": ({"recipe": "regression"}, "hessian", ""),
    "adjusted": ({"recipe": "regression", "adjusted": True}, "hessian adjusted_sums residual_sums", ""),
    "custom": ({"recipe": "ward:Notes"}, "class_means", "calibration"),
}
# Each consent has the release with which the site joined, and its --share.
CONSENTS = {
    "0.4.0": ("0.4.0", None),
    "0.5.0": ("0.5.0", None),
    "0.5.0 with --share": ("0.5.0", ("counts", "validation")),
    "default": ("current", None),
    "all": ("current", ALL),
    "none": ("current", ()),
    **{word: ("current", (word,)) for word in ("counts", "validation", "cohort")},
    "validate only": ("current", ALL),
    "narrow": ("current", ALL),
}
# The narrow consent lacks these, although the site's other terms may allow them.
NOT_AGREED = {"counts", "labels", "folds", "class_means", "trainer_error", "task_scores", "test_size"}
POLICIES = {
    "no policy": {},
    "hidden": {"secagg_weights": "hidden"},
    "masked": {"secagg_metrics": "masked"},
    "no metrics": {"secagg_metrics": "none"},
    "loss only": {"metrics": ["loss"]},
    "errors": {"share_trainer_errors": True},
    "noise option": {},
    "noise multiplier": {"min_noise_multiplier": 2},
    "noise budget": {"lifetime_epsilon": 8},
    "noise at the site": {"require": ["local_differential_privacy"]},
    "noise within an epsilon": {"min_noise_multiplier": 2, "record_epsilon": 4},
    "record noise": {},
}
# These policies are values of --require.
REQUIRED = {"noise option": ("noise",), "record noise": ("record-noise",)}
FOLD = {"validation": {"fold": 1, "parts": 2}}
TASKS = {
    "training": ("train", 2, {}),
    "last evaluation": ("evaluate", 2, {}),
    "validation": ("evaluate", 0, {}),
    "fold training": ("train", 2, FOLD),
    "fold evaluation": ("evaluate", 2, FOLD),
    # The session has chosen dp_mode record.
    "record training": ("train", 2, {}),
    "record evaluation": ("evaluate", 2, {}),
    "evaluation with dp_sigma": ("evaluate", 2, {"dp_sigma": 1}),
}
# Each mode says whether the round is masked, and has the session's secagg_weights and secagg_metrics.
MODES = [
    (False, None, None),
    (False, "declared", "masked"),
    (False, "hidden", "visible"),
    *product([True], ["declared", "hidden", "unit"], ["masked", "visible", "none"]),
]
# The test's names for the fields of a message. A slash follows the content's name if it has several fields.
TRAINING = {"steps": "training.local_steps", "settings": "training.lora_rank"}
TRAINING |= {f"training_metrics/{key}": f"training.{key}" for key in ("loss", "recall")}
ANSWER_SCORES = {f"answer_scores/{key}": f"evaluation.{key}" for key in ("token_accuracy", "exact_match")}
EVALUATION = {
    **ANSWER_SCORES,
    "samples": "num_samples",
    "metrics/loss": "evaluation.loss",
    "metrics/auc": "evaluation.auc",
    "evaluated": "evaluation.num_examples",
    "counts": "sums",
    "task_scores": "scores",
}
NOISY = {"noisy_accuracy": "noisy.accuracy", "noisy_evaluated": "noisy.num_examples"}
ROW_COUNTS = {f"row_counts/{key}": f"summary.{key}" for key in ("examples", "left_out", "samples", "startup_seconds")}
TEST_SIZE = {f"test_size/{key}": f"summary.{key}" for key in ("test_persons", "test_seconds")}
SUMMARY = ROW_COUNTS | {
    **TEST_SIZE,
    "labels": "summary.labels",
    "missing": "summary.missing",
    "round_time": "summary.seconds_a_round",
}
REASONS = {"conditions": "conditions", "reason": "reason", "trainer_error": "trainer_error"}
TENANTS = {"tenant_count": "summary.tenants", "pseudonyms": "pseudonym"}
DECLINED = frozenset({"declined"})


@dataclass(frozen=True)
class Case:
    """Describes a site and one of its messages. Without a task, the message has all that is sent outside rounds."""

    consent: str
    policy: str
    epsilon: bool
    recipe: str
    tenants: bool
    task: str = ""
    is_masked: bool = False
    weights: str | None = None
    metrics: str | None = None

    @property
    def validates(self):
        return self.task.startswith(("validation", "fold"))

    @property
    def is_noisy(self):
        return self.epsilon or self.task.startswith("record")

    @property
    def hides_samples(self):
        return self.weights in ("hidden", "unit")

    @property
    def hides_metrics(self):
        return self.is_masked and self.metrics != "visible"

    @property
    def is_pooled(self):
        return self.is_masked and self.metrics == "masked"

    @property
    def is_before_share(self):
        return self.consent == "0.4.0"

    @property
    def is_before_gate(self):
        return CONSENTS[self.consent][0] in ("0.4.0", "0.5.0")

    @property
    def has_default_share(self):
        return self.consent in ("0.5.0", "default")

    @property
    def share(self):
        return (
            () if self.epsilon or self.is_before_share else ALL if self.has_default_share else CONSENTS[self.consent][1]
        )

    @property
    def fields(self):
        if not self.task:
            return SUMMARY | REASONS | (TENANTS if self.tenants else {})
        if not self.task.endswith("training"):
            return EVALUATION | (NOISY if self.is_noisy else {})
        held = "" if self.is_noisy and not self.epsilon else RECIPES[self.recipe][1 + self.epsilon]
        return EVALUATION | TRAINING | {name: f"holds.{name}" for name in held.split()}

    def request(self):
        message = {}
        for path in self.fields.values():
            part, _, key = path.rpartition(".")
            (message.setdefault(part, {}) if part else message)[key] = {"70": 40} if key == "scores" else 40
        if not self.task:
            return {"message": message}
        kind, rounds, config = TASKS[self.task]
        if self.weights:
            config = dict(config, secure_aggregation=True, secagg_weights=self.weights, secagg_metrics=self.metrics)
        task = {"kind": kind, "total_rounds": rounds, "config": config} | ({} if self.is_masked else {"round_id": 1})
        return {"message": message, "task": task | ({"record_privacy": {}} if self.task.startswith("record") else {})}

    def released(self, reply):
        if "declined" in reply:
            return DECLINED
        left = reply["message"]
        paths = {*left, *(f"{part}.{key}" for part in left if isinstance(left[part], dict) for key in left[part])}
        return {name for name, path in self.fields.items() if path in paths}


def sites():
    """Cross consents, policies and epsilon in full. Recipes and tenants rotate, because each site costs processes."""
    for (i, consent), (j, policy), epsilon in product(enumerate(CONSENTS), enumerate(POLICIES), (False, True)):
        # fed join refuses --share with epsilon.
        if not epsilon or consent in ("0.4.0", "0.5.0", "default"):
            yield Case(consent, policy, epsilon, list(RECIPES)[(i + j) % len(RECIPES)], (i + j // 2) % 2 == 0)
        # Only chat models have scores, so the rotation would seldom reach them.
        if not epsilon and (consent == "all" or policy == "no policy"):
            yield Case(consent, policy, epsilon, "task", tenants=False)


def settings_of(site, folder):
    """Write the settings as the site's release did, and read them as this one does."""
    (policy := folder / "policy.json").write_text(json.dumps(POLICIES[site.policy]))
    (_, share), file = CONSENTS[site.consent], folder / "settings.json"
    settings = settings_with(
        training=RECIPES[site.recipe][0] | ({"privacy": {"epsilon": 3}} if site.epsilon else {}),
        policy=str(policy) if POLICIES[site.policy] else None,
        bounds=Bounds(require=REQUIRED["noise option"] if site.policy == "noise option" else ()),
        tenants=Tenancy("00", 5, "ward") if site.tenants else None,
        file="rows.csv",
        split_salt="risk/north",
        summary={} if site.recipe in ("chat", "task") else {"labels": {"yes": 20, "no": 20}},
    )
    if not site.is_before_gate:
        options = {"--share": share, "--validate-only": site.consent == "validate only" or None}
        settings = as_agreed(with_default_share(apply_options(settings, options, {})))
        agreed = set(settings.agreed) - (NOT_AGREED if site.consent == "narrow" else set())
        write_settings(file, replace(settings, agreed=tuple(agreed)))
    else:
        write_settings(file, replace(settings, share=site.share or None))
        saved = json.loads(file.read_text()) | {"format": 2}
        later = ["agreed", "chose_share"] + ["format"] * site.is_before_share
        file.write_text(json.dumps({key: saved[key] for key in saved.keys() - later}))
    # A site of any release can add record-noise to the consent that it has.
    return replace(read_settings(file), bounds=Bounds(require=REQUIRED.get(site.policy, ())))


def ask(*requests):
    replies = program.run("island", "gate", given="\n".join(map(json.dumps, requests)))
    return [json.loads(line) for line in replies.splitlines()]


def decide_all(folder):
    """Return the fields that the gate releases in each case."""
    requests = {}
    for site in sites():
        rules = Gate(settings_of(site, folder)).rules
        for task, (is_masked, weights, metrics) in [("", MODES[0]), *product(TASKS, MODES)]:
            case = replace(site, task=task, is_masked=is_masked, weights=weights, metrics=metrics)
            requests[case] = {"policy": rules, **case.request()}
    return {case: case.released(reply) for case, reply in zip(requests, ask(*requests.values()), strict=True)}
