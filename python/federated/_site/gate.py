"""Passes what a site tells the coordinator through fed's gate. No other module of the site sends anything of its rows.

The rules are in client/round/disclosures.c. fed applies them to the results of tasks itself, from the same terms.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from .._client.connections.coordinator import Coordinator
from .._util import program
from .._version import VERSION
from .._workload.training import RECIPE_CONTENTS
from ..errors import FederatedError
from .consent import policy, units
from .folder import Folder, write_json
from .score_sums import offer_of
from .settings import SHARES, Settings


class GateRefusal(FederatedError):
    """Says why the gate lets nothing of a message out. Unlike an outage, this does not pass by itself."""


@dataclass(frozen=True)
class Disclosure:
    """Holds one line of the gate's table, and the action that a site's terms give it."""

    name: str
    when: str
    label: str
    note: str | None
    share: str | None
    action: str
    # A site with tenants sends it for all of them together.
    is_total: bool
    # The other contents that can be computed from it.
    includes: Sequence[str]
    # The metrics that were asked about and may leave.
    keys: Sequence[str]

    @property
    def is_sent(self) -> bool:
        return self.action in ("allow", "mask")


@dataclass(frozen=True)
class Tables:
    """Holds the gate's table in each form that a proposal needs."""

    # For any metric that a recipe may report.
    general: Sequence[Disclosure]
    # For the metrics that this recipe reports, and the same if exact label counts had to stay hidden.
    specific: Sequence[Disclosure]
    hiding_labels: Sequence[Disclosure]


def has_only_loss_sums(settings: Settings) -> bool:
    """Return whether the site's recipe reports paired losses, but no counts."""
    return not settings.spec.is_custom and settings.spec.descriptor.generates_text


def can_score(settings: Settings) -> bool:
    """Return whether the site can score generated answers. A custom recipe may prompt its model in any way."""
    return has_only_loss_sums(settings)


def offers_pairs(settings: Settings) -> bool:
    """Return whether paired losses are among the sums that the site was shown. fed decides whether sums leave."""
    if has_only_loss_sums(settings):
        return "counts" in settings.agreed
    return bool(settings.summary.get("sum_slots")) and not settings.spec.descriptor.is_exact


def consent_of(settings: Settings, is_proposal: bool) -> dict[str, Any]:
    consent = {
        "agreed": None if is_proposal else settings.agreed,
        "share": settings.share,
        "chose_share": settings.chose_share or settings.validate_only,
        "validate_only": settings.validate_only,
        "record_privacy": settings.has_record_privacy,
        "record_noise": settings.requires_record_noise or None,
        "min_cell": settings.min_class_rows,
        "unadjusted": not settings.adjusts,
    }
    return {key: value for key, value in consent.items() if value is not None}


class Gate:
    """Applies a site's terms as they are now. A proposal ignores the agreed contents, as a consent screen does."""

    def __init__(self, settings: Settings, is_proposal: bool = False, metrics: Sequence[str] = ()) -> None:
        self.settings, self.metrics = settings, metrics
        rules = policy.in_force(settings) if is_proposal else policy.as_consented(settings)
        self.rules = {**rules, "consent": consent_of(settings, is_proposal)}

    def ask(self, **request: Any) -> Any:
        (reply,) = self.ask_all(request)
        if "declined" in reply:
            raise GateRefusal(reply["declined"])
        return reply

    def ask_all(self, *requests: Mapping[str, Any]) -> list[Any]:
        """Return the replies to several requests, for which fed starts only once."""
        lines = "\n".join(json.dumps({"policy": self.rules, **request}) for request in requests)
        return [json.loads(line) for line in program.run("island", "gate", given=lines).splitlines()]

    def write_policy(self, folder: Folder) -> Path:
        """Write the terms for fed island run, and return their file."""
        shared = {"shared_budget": str(folder.shared_budget)} if self.dp_sgd_unit else {}
        rules = {**self.rules, "consent": self.rules["consent"] | shared}
        write_json(path := folder.path / "policy-in-force.json", rules)
        return path

    @cached_property
    def tables(self) -> Tables:
        keys = {"training_metrics": ["loss"], "metrics": self.metrics}
        hiding = {**self.rules, "consent": {**self.rules["consent"], "hides_labels": True}}
        replies = self.ask_all({}, {"keys": keys}, {"keys": keys, "policy": hiding})
        return Tables(*([Disclosure(**row) for row in reply["contents"]] for reply in replies))

    @cached_property
    def contents(self) -> dict[str, Disclosure]:
        """Return the contents that can leave the site. A custom recipe may inherit those of any built-in one."""
        spec = self.settings.spec
        foreign = set() if spec.is_custom else RECIPE_CONTENTS - set(spec.contents)
        foreign |= set() if spec.is_custom or spec.descriptor.generates_text else {"answer_scores"}
        foreign |= set() if can_score(self.settings) else {"task_scores", "test_size"}
        return {one.name: one for one in self.tables.general if one.is_sent and one.name not in foreign}

    @property
    def shared(self) -> list[str]:
        """Return the words of --share that take effect."""
        words = {one.share for one in self.contents.values()} & set(self.settings.share or ())
        return [word for word in SHARES if word in words]

    @property
    def offers_scores(self) -> bool:
        """Return whether the scores of generated answers can leave. They are sent within the other sums."""
        return {"task_scores", "counts"} <= self.contents.keys()

    @property
    def reports_times(self) -> bool:
        """Return whether the coordinator learns how long a round and a first round take here."""
        return {"round_time", "row_counts"} <= self.contents.keys()

    @property
    def adjustment(self) -> tuple[bool, bool]:
        """Return whether the sums that adjust for site can leave, and whether only among four or more sites."""
        if (content := self.contents.get("adjusted_sums")) is None:
            return False, False
        needs_masks = content.action == "mask" or "secure_aggregation" in self.rules.get("require", ())
        return True, needs_masks and not self.settings.adjust

    @property
    def expects_secure_aggregation(self) -> bool:
        """Return whether the workload or the site's terms ask for it. Any session may do so too."""
        return (
            self.settings.promises_secure_aggregation
            or "secure_aggregation" in self.rules.get("require", ())
            or any(one.action == "mask" for one in self.contents.values())
        )

    @property
    def needs_epsilon(self) -> bool:
        """Return whether record-level noise would replace a safeguard, for which the site must approve an epsilon."""
        return self.settings.masks or policy.demands_noise(self.rules)

    @property
    def dp_sgd_unit(self) -> str | None:
        """Return the unit that the site offers to sessions that choose record-level privacy, or None."""
        spec = self.settings.spec
        is_approved = "record_epsilon" in self.rules or not self.needs_epsilon
        is_able = spec.leaves_privacy_to_sessions and not self.settings.validate_only
        return spec.privacy_unit if is_able and is_approved else None

    def as_agreed(self) -> Settings:
        """Return the settings with a consent to all that this proposal lets out."""
        settings = self.settings
        # A policy that is relaxed later must not add to what a site shares by default.
        is_default = settings.share is not None and not settings.chose_share
        return replace(
            settings,
            share=tuple(self.shared) if is_default else settings.share,
            agreed=tuple(self.contents),
            agreed_limits=policy.limits_of(self.rules),
            budget=replace(settings.budget, agreed_epsilon=policy.replacing_epsilon(settings, self.rules)),
            pending_changes=(),
        )

    def release(self, figures: Mapping[str, Any], folder: Folder | None) -> dict[str, Any]:
        """Return the figures that may leave. With a folder, they are about to be sent and get a line in its journal."""
        return dict(
            self.ask(message={"summary": figures}, journal=folder and str(folder.journal))["message"]["summary"]
        )

    def summary(
        self, folder: Folder | None = None, evaluations_used: int | None = None, **renewed: int | str
    ) -> dict[str, Any]:
        """Return what the coordinator is told of the site's data and terms. `renewed` replaces stored figures."""
        figures = {key: value for key, value in self.settings.summary.items() if key not in ("terms", "sum_slots")}
        if self.settings.startup_seconds:
            figures["startup_seconds"] = self.settings.startup_seconds
        if self.settings.timed_samples:
            # The coordinator scales the times by the samples that the site declares later.
            figures["samples"] = self.settings.timed_samples
        terms = self.terms(evaluations_used)
        return self.release(figures | renewed, folder) | ({"terms": terms} if terms else {})

    def terms(self, evaluations_used: int | None) -> dict[str, Any]:
        """Return the conditions that the coordinator needs for planning. The consent screen names each key."""
        slots = self.settings.summary.get("sum_slots", 0) * ("counts" in self.shared)
        terms = {"share": self.shared, "sum_slots": slots, "validate_only": self.settings.validate_only}
        if "counts" in self.shared and offers_pairs(self.settings):
            terms["pairs"] = True
        if self.offers_scores:
            terms["scores"] = offer_of(self.settings.spec.declaration)
        if evaluations_used is not None and "validation" in self.shared:
            # With this, a cross-validation need not stop halfway.
            terms["evaluations_left"] = max(0, self.settings.max_evaluations - evaluations_used)
        terms = terms if self.shared else {}
        if self.dp_sgd_unit and "record_epsilon" in self.rules:
            # An upper bound, which spares the site sessions that could never fit. Its ledger decides the rest.
            terms["epsilon_left"] = self.rules["record_epsilon"]
        if units.unit_word(self.settings) == "conversation":
            terms["conversations"] = True
        if self.settings.split_changed_at:
            terms["split_changed_at"] = self.settings.split_changed_at
        return terms

    def send_summary(
        self, coordinator: Coordinator, folder: Folder, evaluations_used: int, **renewed: int | str
    ) -> None:
        summary = self.summary(folder, evaluations_used, **renewed)
        replace_summary(coordinator, folder.host_id, self.settings.workload, summary)

    def send_samples(self, coordinator: Coordinator, folder: Folder, workload: Mapping[str, Any], samples: int) -> None:
        if not self.release({"samples": samples}, folder):
            return
        # The call replaces all that the site has stated, so it repeats the unit and the conditions.
        conditions = self.ask(message={}, conditions=True, journal=str(folder.journal))["message"].get("conditions")
        coordinator.call(
            "accept_workload",
            workload_id=workload["id"],
            num_samples=samples,
            privacy_unit=self.dp_sgd_unit,
            conditions=conditions,
        )


def replace_summary(coordinator: Coordinator, host_id: str, workload: str, summary: Mapping[str, Any]) -> None:
    for island in coordinator.rows("islands", host_id=host_id):
        capabilities = island["capabilities"]
        data = dict(capabilities["data"]) if isinstance(capabilities.get("data"), dict) else {}
        if data.pop(workload, {}) != summary:
            data.update({workload: summary} if summary else {})
            capabilities = {**capabilities, "data": data}
            coordinator.call("heartbeat", capabilities=capabilities, workload=None, fed_version=VERSION)


# The longest wait of a site that trains in batch jobs, and whether its job is queued. Neither comes from its rows.
type JobStatement = Mapping[str, float | bool]


def change_job_statement(
    coordinator: Coordinator, host_id: str, workload: str, change: Callable[[JobStatement], JobStatement]
) -> None:
    """Change the stored statement. It is read back, because a restore or another workload can bring back an old one."""
    for island in coordinator.rows("islands", host_id=host_id):
        capabilities = island["capabilities"]
        statements = dict(capabilities.get("batch", {}))
        stated = statements.pop(workload, {})
        if (changed := change(stated)) != stated:
            if changed:
                statements[workload] = changed
            capabilities = {**capabilities, "batch": statements}
            coordinator.call("heartbeat", capabilities=capabilities, workload=None, fed_version=VERSION)


def stated_decline(coordinator: Coordinator, host_id: str, workload: str) -> str | None:
    """Return the code with which the site declines sessions, according to the coordinator."""
    for island in coordinator.rows("islands", host_id=host_id):
        data = island["capabilities"].get("data")
        if isinstance(data, dict) and isinstance(summary := data.get(workload), dict):
            return summary.get("declines")
    return None


def withdraw_summary(coordinator: Coordinator, host_id: str, workload: str) -> None:
    replace_summary(coordinator, host_id, workload, {})


def not_agreed(settings: Settings) -> list[str]:
    """Describe the contents that only the lack of consent holds back, for example after a policy was relaxed."""
    proposal = Gate(settings, is_proposal=True)
    limited = policy.within(proposal.rules, settings.agreed_limits)
    relaxed = [
        f'more than "{key}" of the earlier policy allowed' for key in limited if limited[key] != proposal.rules.get(key)
    ]
    if policy.exceeds_approval(settings, proposal.rules):
        relaxed.append(f"updates with a record-level epsilon of {proposal.rules['record_epsilon']:g}")
    return [one.label for one in proposal.contents.values() if one.name not in settings.agreed] + relaxed
