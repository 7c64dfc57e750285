"""Plans a validation and starts its sessions one by one, for a coordinator of 0.5.0, which cannot do that itself."""

from __future__ import annotations

import hashlib
import json
import re
import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..errors import FederatedError
from .run import OVER, Run
from .validation import incomplete, wait_for
from .versions import Version

# These keys of a session are not repeated: they let held-out rows choose, or they depend on who takes part.
NOT_REPEATED = (
    *("best_metric", "best_goal", "patience", "target", "publish", "make_current", "keep_every", "keep_versions"),
    *("base_version", "islands", "min_participants", "max_participants", "allow_join", "recruit_timeout", "validation"),
)
# Overriding these keys leaves the trained model as it is.
OPERATIONAL = re.compile(r"secure_aggregation|secagg_mode|secagg_metrics|price|budget|keep_\w+|\w+_timeout")
# Seconds that a session waits for a site that has gone offline since the plan.
RECRUIT_TIMEOUT = 600


@dataclass(frozen=True)
class Step:
    """Describes one session. Without a base_version it evaluates the result of the step before."""

    name: str
    rounds: int
    config: Mapping[str, Any]


def with_islands(config: Mapping[str, Any], islands: Sequence[str]) -> dict[str, Any]:
    """Return a config that waits for exactly these Islands."""
    count = len(islands)
    limits = {key: min(config[key], count) for key in ("min_updates", "buffer_size") if key in config}
    limits |= {"min_participants": count, "max_participants": count, "recruit_timeout": RECRUIT_TIMEOUT}
    return {**config, **limits, "islands": list(islands), "allow_join": False}


class LegacyValidation:
    """Validates one version, with the interface of `Validation`."""

    when_interrupted = "The session that has started continues"

    def __init__(self, version: Version, config: Mapping[str, Any]) -> None:
        self.version, self.config, self.coordinator = version, config, version._way
        self.coordinator.require("0.5.0", "validation")
        self.steps: list[Step] = []
        self.run_id = ""
        self.results: Mapping[str, Any] = {"estimates": [], "unfinished": []}
        # The estimate of an earlier run of the same sessions, whose last one may have outlived its command.
        self.finished: dict[str, Any] | None = None

    def refresh(self) -> None:
        self.results = self.coordinator.ask("validation", version_id=self.version.facts["version_id"])

    def plan_evaluation(self, sites: Sequence[str]) -> None:
        step = Step("evaluation", 0, {"base_version": str(self.version.number), **self.config, "islands": list(sites)})
        # A group stands for its members.
        ready = self.plan(step)["ready"]
        groups = {site for site in sites if any(name.startswith(f"{site}.") for name in ready)}
        self.steps = [Step(step.name, 0, with_islands(step.config, sorted({*sites, *ready} - groups)))]

    def plan_cross_validation(self, folds: int | None, rounds: int | None, start: int | None) -> None:
        """Plan so many folds, or without `folds` leave out each site in turn."""
        # This gives the coordinator's reason for a version with differential privacy.
        self.plan(Step("", 0, {"base_version": str(self.version.number)}))
        config, original = self.training(start)
        sites, rounds = sorted(self.config.get("islands", original["islands"])), rounds or original["rounds"]
        if not folds and len(sites) < (needed := 4 if config.get("secure_aggregation") else 2):
            how = " with secure aggregation" * (needed > 2)
            raise FederatedError(
                f"leaving a site out{how} needs {needed} sites, but there are {len(sites)}; use --folds"
            )
        run: dict[str, Any] = {"version": self.version.number, "parts": folds or len(sites)}
        chosen = {**self.config, "islands": sites, "rounds": rounds, "base_version": config["base_version"]}
        if changed := [key for key in chosen if chosen[key] != original.get(key) and not OPERATIONAL.fullmatch(key)]:
            run["changed"] = ", ".join(sorted(changed))
        for fold in range(1, (folds or 0) + 1):
            part: dict[str, Any] = {"validation": {**run, "fold": fold}}
            self.steps.append(Step(f"fold {fold} of {folds}", rounds, with_islands(config, sites) | part))
        for site in () if folds else sites:
            part, others = {"validation": {**run, "left_out": site}}, [one for one in sites if one != site]
            self.steps.append(Step(f"training without {site}", rounds, with_islands(config, others) | part))
            alone = with_islands({"secure_aggregation": False}, [site])
            self.steps.append(Step(f"evaluation at {site}", 0, alone | part))
        self.resume()

    def training(self, start: int | None) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the config to repeat, and the original one with the start, Islands and rounds of the lineage."""
        root, *trained = self.version.provenance["lineage"]
        if not trained:
            raise FederatedError(
                f"version {self.version.number} was not trained here, so there is no training to repeat"
            )
        if start is None and root["version"] != 1:
            raise FederatedError(
                f"training began with the imported version {root['version']}, which may have seen the sites' rows."
                f" If it has not, pass --start {root['version']}"
            )
        try:
            sessions = [self.coordinator.ask("session", id=one.get("session_id")) for one in trained]
        except FederatedError as error:
            raise FederatedError(f"the training cannot be repeated without its sessions: {error}") from None
        last = sessions[-1]
        # The workload's defaults may have changed since. Epochs and batch size stay unset if they can adapt to a site.
        defaults = self.version.training.get("config", {}).items()
        config = {key: last["config"][key] for key, value in defaults if last["config"].get(key, value) != value}
        config |= {"seed": last["config"]["seed"], **(last["config"] if last["given"] is None else last["given"])}
        config = {key: value for key, value in config.items() if key not in NOT_REPEATED}
        config |= {"base_version": str(start or 1), "keep_versions": "last", **self.config}
        sites = {one["host_id"] for session in sessions for one in session["participants"] if one["rounds_completed"]}
        lineage = {"islands": sorted(sites), "rounds": sum(session["total_rounds"] for session in sessions)}
        return config, {**last["config"], **lineage, "base_version": str(root["version"])}

    def resume(self) -> None:
        """Find the latest run of the same steps. A run's ID begins with their digest."""
        digest = hashlib.sha256(json.dumps(list(map(vars, self.steps)), sort_keys=True).encode()).hexdigest()[:12]
        self.refresh()
        unfinished, finished = (
            [one for one in self.results[key] if one.get("run", "").startswith(digest)]
            for key in ("unfinished", "estimates")
        )
        self.run_id = unfinished[0]["run"] if unfinished else digest + secrets.token_hex(6)
        self.finished = finished[0] if finished and not unfinished else None

    def config_of(self, step: Step) -> dict[str, Any]:
        part = step.config.get("validation")
        return {**step.config, **({"validation": {**part, "run": self.run_id}} if part else {})}

    def is_session_of(self, step: Step, session: Mapping[str, Any]) -> bool:
        wanted = {"base_version": session["given"].get("base_version"), **self.config_of(step)}
        return (session["total_rounds"], session["given"]) == (step.rounds, wanted)

    def started(self) -> dict[str, str]:
        """Return the sessions of this run that are whole or still running, by the name of their step."""
        sessions = [one for run in self.results["unfinished"] if run["run"] == self.run_id for one in run["sessions"]]
        usable = [one for one in sessions if one["whole"] or one["status"] not in OVER]
        return {s.name: one["id"] for s in self.steps for one in usable if self.is_session_of(s, one)}

    def arguments(self, step: Step, base: int) -> dict[str, Any]:
        config = {"base_version": str(base), **self.config_of(step)}
        return {"base_workload_id": self.version.facts["workload_id"], "total_rounds": step.rounds, "config": config}

    def plan(self, step: Step) -> dict[str, Any]:
        return dict(self.coordinator.call("plan_session", **self.arguments(step, self.version.number)))

    def needs(self) -> tuple[int, float]:
        """Return the sessions that are still to start and the most that they cost, or raise if a site is not ready."""
        started, credits, absent = self.started(), 0.0, dict[str, str]()
        reasons = {row["host_id"]: row["why_not"] for row in self.version.server.islands(self.version.workload)}
        for step in (one for one in self.steps if one.name not in started):
            plan = self.plan(step)
            credits += float(plan["credits"]["expected"]) if plan["credits"] else 0
            absent |= plan["not_agreed"] or {}
            for site in sorted(set(step.config["islands"]) - set(plan["ready"]) - set(absent)):
                absent[site] = reasons.get(site, "is not registered") or "lacks an identity key or a recent fed"
        if absent:
            listed = "; ".join(f"{site} {reason}" for site, reason in list(absent.items())[:10])
            raise FederatedError(f"not all sites can take part: {listed}")
        return len(self.steps) - len(started), credits

    def run(self, on_step: Callable[[int, str], None]) -> dict[str, Any]:
        """Run the sessions one after the other, and return the estimate."""
        base, started = self.version.number, self.started()
        for number, step in enumerate(self.steps, 1):
            on_step(number, step.name)
            name = f"{self.version.workload:.60} version {self.version.number}: {step.name}"
            known = started.get(step.name)
            session = str(known or self.coordinator.call("start_session", name=name, **self.arguments(step, base)))
            document = wait_for(self.coordinator, session)
            self.refresh()
            for estimate in self.results["estimates"]:
                if estimate.get("run") == self.run_id or estimate.get("session_id") == session:
                    return dict(estimate)
            if step.name not in self.started():
                break
            base = document["result_version"] or base
        raise incomplete(step.name, Run(self.version.server, session))

    def remark(self, key: str) -> str | None:
        part: Mapping[str, str] = self.steps[0].config.get("validation", {})
        return part.get(key)
