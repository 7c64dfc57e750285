"""Describes a site for fed status."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from .._client.connections.coordinator import Coordinator
from .._client.display import basis_words, lost, metric_words
from .._util.text import one_line
from ..errors import NO_CONNECTION, FederatedError
from . import guesses, keys, leaving, lifecycle, memorised, new_rows, runner, service
from .budget import accounts, describe, readiness, repair
from .consent import fields, gaps, guarantees, offers, wording
from .consent.changes import workload_change
from .consent.partners import WorkloadTerms
from .declines import lost_files
from .gate import Gate
from .joining.review import waiting_notice
from .members import Member
from .model.compare import Comparison, pending_comparisons
from .model.follow import NO_TRAINED_VERSION, fetch_version, why_outdated
from .model.install import installed
from .model.keeping import keeping_notice
from .model.report import own_evaluation
from .releases.readings import last_waiting
from .settings import SECURE_AGGREGATION
from .site import Site
from .status import State
from .tenants import report as tenant_report
from .tenants.members import Tenants

OVER = {"completed": "completed", "failed": "failed", "cancelled": "was cancelled"}
# federated.record_share() refuses a session with less.
MIN_EPSILON_SHARE = 0.05


class SiteReport:
    """Asks the coordinator once, when it is made. Nothing is written, unless `may_notify` completes a `fed leave`."""

    def __init__(self, site: Site, may_notify: bool = True) -> None:
        self.may_notify = may_notify
        # The lines that ask somebody to act.
        self.alerts: list[str] = []
        # A killed process leaves its last state behind.
        self.current_state = State.LEFT if site.status.state is State.LEFT else State.JOINED
        self.site, self.status, self.is_running = site, site.status, site.folder.is_attended()
        self.model = installed(site.folder.models)
        # The error with which the site last ended. A missing file may be back, so find_problems() checks that.
        has_failed = self.status.has_failed and not site.folder.is_running() and not self.status.file_missing
        self.failure = self.status.problem if has_failed else None
        self.problems = self.find_problems()
        # The coordinator's statements on the newest session and on that of the model in use.
        self.guarantees: list[dict[str, Any]] = []
        self.model_guarantee = guarantees.last_known(site.folder, self.model)
        # These describe the model, and the coordinator corrects them.
        self.outdated, self.is_current, self.news = self.status.outdated, False, ""
        try:
            self.activity = list(self.leaving() if self.status.state is State.LEFT else self.participation())
        except FederatedError as error:
            self.alerts, cause = [], f"The coordinator refuses this Island: {error}."
            if error.exit_code == NO_CONNECTION:
                cause = f"The coordinator is unreachable: {error}. {lifecycle.moving_advice(site)}."
            state = self.state(self.status.reason)
            is_repeated = error.exit_code != NO_CONNECTION and one_line(str(error)) in state
            self.activity = [state if is_repeated else f"{state} {self.alert(cause)}"]
        if self.current_state is not State.LEFT:
            # The line about the site's state usually quotes the failure, but may give another cause first.
            if self.failure and not any(self.failure.rstrip(".") in alert for alert in self.alerts):
                self.alert(f"Problem: {self.failure.rstrip('.')}.")
            self.alerts += map(one_line, [*self.problems, *tenant_report.alerts(site)])
            # Any other alert already names the cause.
            if self.model and self.outdated and not self.news and not self.alerts:
                self.alert(self.staleness)
            self.alerts += new_rows.last_findings(site.folder).alerts
            self.alerts += map(one_line, guesses.describe(site, self.status.costly_guess))
            # A site that misses only some of these sessions, or only with some tenants, gets a mere warning.
            if readiness.is_unable(found := readiness.last_found(site)):
                self.alert(next(readiness.warnings(site, found)))

    @property
    def staleness(self) -> str:
        return f"Warning: this model is out of date: {self.outdated}."

    def alert(self, line: str) -> str:
        self.alerts.append(one_line(line))
        return line

    def find_problems(self) -> list[str]:
        problem = None if self.failure else self.status.problem
        # The Island may not have noticed yet that a file is gone, or is back.
        if self.status.state is not State.LEFT and (lost_file := next(iter(lost_files(self.site.settings)), None)):
            problem = problem or f'the file "{lost_file}" cannot be read'
        elif self.status.file_missing:
            problem = None
        self.has_data_problem = problem is not None
        of_comparison = self.status.comparison_problem if pending_comparisons(self.site) else None
        problems = (problem, self.status.install_problem, self.status.hook_problem, of_comparison)
        return [f"Problem: {one.rstrip('.')}." for one in problems if one]

    def leaving(self) -> Iterator[str]:
        name = self.site.name
        yield f'{name} has left "{self.site.settings.workload}". To rejoin, run fed join --resume {name}.'
        if self.status.leave_pending and not self.may_notify:
            yield self.alert(f"The coordinator has not been notified yet. Run fed leave {self.site.full_name}.")
        elif problem := leaving.finish_leaving(self.site):
            yield self.alert(f"The coordinator has not been notified yet: {problem}.")

    def participation(self) -> Iterator[str]:
        site, model, coordinator = self.site, self.model, self.site.connection.open()
        for own in coordinator.rows("islands", host_id=site.host_id):
            if own["suspended_at"]:
                detail = f": {own['suspend_reason']}" if own["suspend_reason"] else ""
                advice = f"An administrator has suspended it{detail}. Ask the coordinator's administrators."
                yield f"{self.state(self.status.reason)} {self.alert(advice)}"
                return
        with site.members.acting(coordinator):
            workload = site.fetch_workload(coordinator)
        # A member of a group may not see the partners.
        terms = workload_terms(coordinator, workload) if workload else None
        with site.members.acting(coordinator):
            sessions = [row for row in coordinator.rows("sessions") if row["workload"] == site.settings.workload]
            change, reason = workload_change(site.settings, workload) if workload else None, self.status.reason
            # An Island that has stopped for a change of the workload does not see that it was undone.
            if workload and not self.is_running and self.status.workload_changed:
                reason = None
            continues = bool(workload) and self.is_running and not (change or reason or self.has_data_problem)
            version = fetch_version(coordinator, workload, model["version"]) if workload and model else {}
            # A restored coordinator reuses numbers.
            if model and version and model.get("digest") in (None, version["digest"]):
                with contextlib.suppress(FederatedError):
                    self.model_guarantee = guarantees.of_version(coordinator, version)
            joins_next = continues and (terms is None or terms.covers_new_sessions)
            upcoming = outlook(coordinator, sessions, site.settings.has_record_privacy) if joins_next else ""
            state = self.state(change or reason)
            yield f"{state} {self.last_session(coordinator, sessions, version.get('session_id'), upcoming)}"
            yield from [] if site.settings.tenants else exclusions(coordinator, sessions)
            yield from self.session_privacy(coordinator, sessions, version.get("session_id"))
            if workload is None:
                yield self.alert(f'The workload "{site.settings.workload}" no longer exists on the coordinator.')
                return
            yield from self.key_status(coordinator, workload)
            if any(row.get("dp_mode") == "record" for row in sessions):
                yield from describe.abstention(site)
            # No model is on its way to a partner that waits.
            if model or not (terms and terms.awaited):
                self.compare_model(coordinator, workload, change, continues)
        if terms:
            yield from terms.lines()
            yield from map(self.alert, terms.questions(["fed", "partners", site.name]))

    def session_privacy(
        self, coordinator: Coordinator, sessions: list[dict[str, Any]], source: str | None
    ) -> Iterator[str]:
        latest = newest(sessions)
        shown = [row for row in sessions if row is latest or row["id"] == source]
        self.guarantees = list(filter(None, (guarantees.of_session(coordinator, row) for row in shown)))
        if not any(row["id"] == source for row in sessions):
            self.guarantees += filter(None, [guarantees.kept(self.site.folder, self.model, guarantees.KEPT_SESSION)])
        for guarantee in self.guarantees:
            if not self.model or guarantee["version"] != self.model["version"]:
                yield guarantees.session_line(guarantee)

    def model_privacy(self) -> Iterator[str]:
        if model := self.model:
            yield from guarantees.model_lines(self.site.name, model["version"], self.model_guarantee, "joint" in model)
            if self.site.settings.tenants and self.site.settings.use == "tuned":
                yield "A model that is tuned for a tenant has no privacy guarantee."

    @cached_property
    def own_member(self) -> Member | None:
        return None if self.site.settings.tenants else self.site.members.known()[0]

    @cached_property
    def session_account(self) -> dict[str, Any] | None:
        # budget_lines() reports a damaged file.
        with contextlib.suppress(FederatedError):
            return accounts.session_account(self.site, self.own_member)
        return None

    def budget_lines(self) -> Iterator[str]:
        """Describe both budgets, and then the exceptions to all guarantees of the report."""
        settings, member = self.site.settings, self.own_member
        yield from describe.describe(settings, member.dataset, member) if member else ()
        try:
            account = self.session_account or accounts.session_account(self.site, member)
            yield from describe.describe_sessions(self.site, member, account)
        except FederatedError as error:
            # The file may be that of another workload, so the rest of the report still stands.
            yield f"Warning: the total epsilon of all workloads is unknown: {error}."
        own = wording.exceptions_of(settings) if settings.has_record_privacy or self.session_account else ()
        stated = [line for one in (self.model_guarantee, *self.guarantees) for line in guarantees.exceptions(one)]
        yield from wording.exceptions([*own, *stated])

    def compare_model(
        self, coordinator: Coordinator, workload: Mapping[str, Any], change: str | None, continues: bool
    ) -> None:
        current, can_install = workload["current_version"], not change and not self.status.install_problem
        if self.model:
            self.outdated = change or why_outdated(coordinator, workload, self.model)
            self.is_current = not self.outdated
            if not change and (declined := self.status.declined) and declined.version == current:
                self.news = self.alert(keeping_notice(self.site, declined, self.model["version"]))
            elif self.outdated not in (None, NO_TRAINED_VERSION) and current and continues and can_install:
                self.news = f"The current version, {current}, is about to be installed."
        elif can_install and (version := fetch_version(coordinator, workload, current)).get("parent_id"):
            when = "is on its way" if self.is_running else "will be installed when the Island starts"
            self.news = f"Its first model, version {version['version']}, {when}."

    def state(self, change: str | None) -> str:
        name, workload = self.site.name, self.site.settings.workload
        resume = f"fed join --resume {name}"
        if self.site.settings.closed_reason:
            self.current_state = State.CLOSED
            return self.alert(f"{runner.Closed(self.site)}.")
        if self.site.settings.pending_changes:
            self.current_state = State.NEEDS_CONSENT
            return self.alert(f"{waiting_notice(self.site)}.")
        if change:
            self.current_state = State.NEEDS_CONSENT
            return self.alert(f'{name} needs new consent for "{workload}": {change}. Review it with {resume}.')
        if self.failure:
            line = f'{name} is stopped, because its last run for "{workload}" failed: {self.failure.rstrip(".")}.'
            advice = f"Once that is resolved, start it with {service.resume_command(self.site)}."
            return self.alert(line if resume in line else f"{line} {advice}")
        if not self.is_running:
            return self.alert(f'{name} takes part in "{workload}" and is stopped; start it with {resume}.')
        if not self.site.folder.is_running():
            return f'{name} takes part in "{workload}" through fed batch, and no job is running now.'
        if self.status.state is State.TRAINING:
            self.current_state = State.TRAINING
            return f'{name} takes part in "{workload}" and is training.'
        return f'{name} takes part in "{workload}" and is running.'

    def last_session(
        self, coordinator: Coordinator, sessions: list[dict[str, Any]], source: str | None, upcoming: str
    ) -> str:
        """Describe the newest session. `source` is the one whose result the site uses."""
        latest = newest(sessions)
        if latest is None:
            # An Island does not see the sessions that others have trained without it.
            return f"It has not been in a session yet.{upcoming}"
        if latest["status"] in ("completed", "cancelled") and latest["reason"]:
            # The reason of a session with a result includes advice that only the workload's creator can follow.
            parts = coordinator.ask("session", id=latest["id"])["reason_details"]
            latest = {**latest, "reason": "; ".join(part["text"] for part in parts if part.get("text"))}
        sent = sum(member.journal.updates_sent() for member in self.site.members.known())
        is_noisy = self.site.settings.has_record_privacy or latest.get("dp_mode") == "record"
        return f"{progress(latest, latest['id'] == source, is_noisy)}{upcoming} Updates sent so far: {sent}."

    def key_status(self, coordinator: Coordinator, workload: Mapping[str, Any]) -> Iterator[str]:
        """Say whether the site is ready for secure aggregation, once it has peers."""
        site = self.site
        try:
            # A session that alone uses it names fed keys in its reason for leaving the site out.
            is_expected = Gate(site.settings).expects_secure_aggregation
            enrolled, own = set(keys.enrolled_keys(site, coordinator, workload)), site.members.public_keys()
            missing = len(keys.unverified(site, enrolled))
        except FederatedError, OSError, ValueError:
            # The Island has not accepted the workload yet. Other lines report other causes.
            return
        declines = "It declines sessions with secure aggregation, because"
        if is_expected and own and not enrolled:
            yield self.alert(f"{declines} the coordinator does not have its key: {keys.missing_key_advice(site)}.")
        elif is_expected and missing:
            count = f"{missing} of the {len(enrolled - own)} other sites' keys {'is' if missing == 1 else 'are'}"
            line = f"{declines} {count} not verified. Run fed keys {site.name}."
            # A site that does not require secure aggregation can still train without verified keys.
            yield self.alert(line) if SECURE_AGGREGATION in site.settings.bounds.require else line
        elif enrolled - own and not missing:
            yield "It is ready for secure aggregation: the keys of all other sites are verified."

    def model_lines(self) -> Iterator[str]:
        if (model := self.model) is None:
            yield self.news or "It has no model yet."
            return
        which = ", the current one" * self.is_current + ", tuned here" * ("joint" in model)
        yield f"This Island is using version {model['version']}{which}: {model['use']}."
        if "joint" in model:
            yield f"The tuned model has no privacy guarantee; do not share it. The joint model is in {model['joint']}."
        if previous := model.get("previous"):
            yield f"The previous model, version {previous['version']}, is in {previous['folder']}."
        if self.outdated:
            yield self.news or self.staleness

    def member_lines(self) -> Iterator[str]:
        site, members = self.site, self.site.members
        if self.status.deadline_problem and self.status.state is not State.LEFT:
            yield self.alert(f"Warning: {self.status.deadline_problem.rstrip('.')}.")
        if self.status.warnings and self.status.state is not State.LEFT:
            yield from self.status.warnings
            yield f"To add an option, run fed join --resume {site.name} with it."
        if self.status.state is not State.LEFT:
            yield from guesses.describe(site, self.status.costly_guess)
            # The Island reports a schema that cannot be used here.
            with contextlib.suppress(FederatedError):
                yield from fields.reminders(site.name, site.settings)
            yield from offers.describe(site.name, self.status.open_terms or ())
        yield from repair.stale_ledger(site)
        yield from gaps.shared_budget(site) if site.status.state is not State.LEFT else ()
        if site.status.state is not State.LEFT:
            yield from readiness.warnings(site, readiness.last_found(site))
        yield from self.budget_lines()
        if isinstance(members, Tenants):
            yield from tenant_report.overview(site, tenant_report.facts_of(members))
            return
        (member,) = members.known()
        yield from memorised.describe(member.folder, site.settings.protection)
        yield from new_rows.describe(member.folder, site.name)
        yield from last_waiting(member.folder)
        if self.model:
            yield from own_evaluation(self.model, site.settings) if "held_out" in self.model else ()
            yield from Comparison(site, member, self.model).describe()

    def lines(self) -> list[str]:
        parts = self.model_privacy(), self.activity, self.model_lines(), self.problems, self.member_lines()
        return [one_line(line) for part in parts for line in part]

    def document(self) -> dict[str, Any]:
        site, model = self.site, self.model or {}
        own = self.own_member
        return {
            "host_id": site.host_id,
            "workload": site.settings.workload,
            "url": site.settings.url,
            "state": self.current_state.value,
            "running": self.is_running,
            "version": model.get("version"),
            "folder": model.get("folder"),
            "declined_version": self.status.declined and self.status.declined.version,
            "comparison": Comparison(site, own, model).shareable() if own and model else None,
            "answer_scores": Comparison(site, own, model).state.get("answer_scores") if own and model else None,
            "privacy": own and accounts.account(site.settings, own.dataset),
            "session_privacy": self.guarantees,
            "session_budget": self.session_account,
            "messages": self.lines(),
            "name": site.name,
            "alerts": self.alerts,
        }


def workload_terms(coordinator: Coordinator, workload: Mapping[str, Any]) -> WorkloadTerms | None:
    """Return None if the Island has not accepted the workload yet. Other lines report other causes."""
    with contextlib.suppress(FederatedError):
        return WorkloadTerms.fetch(coordinator, workload["id"])
    return None


def newest(sessions: list[dict[str, Any]]) -> dict[str, Any] | None:
    return max(sessions, key=lambda row: str(row["created_at"]), default=None)


def outlook(coordinator: Coordinator, sessions: list[dict[str, Any]], has_budget: bool) -> str:
    """Say whether a running Island can expect another session."""
    latest = newest(sessions)
    if latest and latest["status"] not in OVER:
        return ""
    if not has_budget:
        return " The Island joins the next one automatically."
    # The site's ledger cannot tell: the coordinator adds the sessions' shares, which gives a higher total.
    privacy = coordinator.ask("session", id=latest["id"])["privacy"] if latest else None
    if privacy and privacy["workload_epsilon_left"] < MIN_EPSILON_SHARE:
        return " Sessions have taken the workload's whole privacy budget, so no other can start."
    return " The Island joins the next one if its privacy budget allows."


def exclusions(coordinator: Coordinator, sessions: list[dict[str, Any]]) -> Iterator[str]:
    """Say why the Island is out of the running sessions, or was out of the last one."""
    latest = newest(sessions)
    for session in (row for row in sessions if row["status"] not in OVER or row is latest):
        # An Island sees no other participant.
        for own in lost(coordinator.ask("session", id=session["id"])):
            if own["reason"] and own["reason"] not in (session["reason"] or ""):
                tense = "was" if session["status"] in OVER else "is"
                yield f'It {tense} out of session "{session["name"]}": {own["reason"]}.'


def progress(session: dict[str, Any], is_in_use: bool, is_noisy: bool = False) -> str:
    evaluation = session["evaluation"] or {}
    measured = metric_words(evaluation, session.get("accuracy_interval"), is_noisy=is_noisy) + basis_words(evaluation)
    whose = "the model" if is_in_use else "that session's model, which is not in use here"
    result = f" Metrics of {whose}: {measured}." if measured else ""
    if session["status"] in OVER:
        reason = f": {session['reason']}" if session["reason"] else ""
        return f'The last session, "{session["name"]}", {OVER[session["status"]]}{reason}.{result}'
    done, total = session["rounds_done"], session["total_rounds"]
    return f'Session "{session["name"]}" is {session["status"]}: {done} of {total} rounds done.{result}'
