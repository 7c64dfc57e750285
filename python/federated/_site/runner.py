"""A site at work. Before each session it checks the workload and reads its data again.

Everything happens in one thread, between tasks, so installing a model never competes with training for memory.
"""

from __future__ import annotations

import contextlib
import os
import queue
import shutil
import signal
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, NoReturn

from .._client.connections.coordinator import Coordinator
from .._client.connections.trial import LoginRefused
from .._island.conversation import TAKEN_BACK, Conversation
from .._island.island import IslandRunner
from .._island.worker import Declined
from .._util.signals import resending_lost
from .._util.text import WARNING_FILTER, one_line, print_wrapped, say, shell_words
from ..errors import FederatedError
from . import checkpoints, keys, service
from .budget import accounts, describe, repair
from .consent.changes import workload_change
from .data import SiteData, is_private
from .deadline import deadline_warning
from .declines import DataWatch, Decline, lost_files
from .doubts import with_remedy
from .gate import Gate, GateRefusal, stated_decline
from .model.follow import Follower
from .model.install import remove_leftovers
from .site import Site
from .status import State
from .turns import DeviceTurn
from .validation import evaluations_this_year

# Seconds between two checks of the workload. After a task they are more frequent, because a result is likely.
POLL_SECONDS = 15.0
# Seconds between two looks at the files of a site that declines. A session may start right after their correction.
WATCH_SECONDS = 1.0
# Seconds that a tenant's cancelled task may still run before the site restarts to get rid of it.
CANCEL_SECONDS = 15.0


class NeedsConsent(FederatedError):
    """The Island stops until its owner has agreed to a change."""

    def __init__(self, site: Site, change: str, *options: str) -> None:
        command = shell_words("fed", "join", "--resume", site.name, *options)
        super().__init__(
            f"{site.name} needs new consent: {change}."
            f" Review it in a terminal with {command}, or add --accept-changes to agree"
        )


class NeedsOwner(FederatedError):
    """Reports that a site cannot start, and that only its owner can change that."""


class Closed(NeedsOwner):
    """Reports that a site can never train its workload again."""

    def __init__(self, site: Site) -> None:
        workload = one_line(site.settings.workload)
        super().__init__(f'{site.name} cannot train "{workload}": {site.settings.closed_reason}')


class AlreadyShown(FederatedError):
    """Reports that fed has ended with an error that the owner has already seen among its events."""


class Terminated(BaseException):
    """SIGTERM has arrived, for example from systemd."""


def run(data: SiteData) -> None:
    """Take part until interrupted, or until a changed workload needs consent."""
    with running(data):
        tasks = CheckedTasks(data)
        say(f"{data.site.name} is now taking part. Press Ctrl-C to stop it; fed status shows its progress.")
        tasks.serve()


@contextlib.contextmanager
def running(data: SiteData) -> Iterator[None]:
    """Lock the site's folder, and prepare it for tasks."""
    site = data.site
    with noting_failure(site), site.folder.lock(), stopping_cleanly(site):
        site.update_status(state=State.JOINED, problem=None)
        data.record()
        data.journal(None, data.members.values())
        repair.repair_ledger(site)
        keys.enroll_key(site)
        # Downloads of a killed process, and results that fed would otherwise wait for.
        for folder in (*site.folder.path.glob("download-*"), site.folder.fed_state / "awaited"):
            shutil.rmtree(folder, ignore_errors=True)
        remove_leftovers(site.folder.models)
        try:
            update_budget(data, with_charges=True)
            if not site.settings.tenants and (account := accounts.session_account(site, data.largest.member)):
                say(*describe.exhaustion(account))
        except (FederatedError, OSError) as error:
            say(one_line(f"Warning: {site.name} declines sessions with dp_mode record: {error}"))
        WARNING_FILTER.stop()
        yield


def island_of(site: Site, gate: Gate, member_options: Mapping[str, Any]) -> IslandRunner:
    """Return an Island whose fed enforces the site's terms."""
    files = {"state_dir": site.folder.fed_state, "trust": site.folder.trust}
    terms = {"policy": gate.write_policy(site.folder), "dp_sgd": gate.dp_sgd_unit}
    return site.connection.island(site.host_id, **terms, **files, **member_options)


def follow_once(site: Site) -> None:
    """Install the current version at a site that does not train, so that a rollback reaches it."""
    with site.folder.lock(), tolerating_outage():
        coordinator, follower = site.connection.open(), Follower(site)
        with site.members.acting(coordinator):
            workload = site.fetch_workload(coordinator)
            if workload and not workload_change(site.settings, workload):
                follower.follow(coordinator, workload)
        follower.hook.wait()


def update_budget(data: SiteData, with_charges: bool = False) -> None:
    """Give fed the present cap of all workloads, and optionally the charges that their shared ledger lacks."""
    if data.gate.dp_sgd_unit:
        accounts.write_terms(data.site, (one.member for one in data.members.values()))
        if with_charges:
            repair.catch_up()


@contextlib.contextmanager
def noting_failure(site: Site) -> Iterator[None]:
    """Leave an error for fed status, because nobody watches a service's output."""
    try:
        yield
    except Exception as error:
        with contextlib.suppress(OSError):
            # fed status derives these reasons itself.
            is_known = site.status.state in (State.NEEDS_CONSENT, State.LEFT) or site.settings.pending_changes
            if not is_known and not isinstance(error, Closed) and not site.folder.is_running():
                # A message for the owner ends with the command to run, which must not be cut off.
                limit = None if isinstance(error, NeedsOwner) else 1000
                problem = one_line(str(error) or type(error).__name__)[:limit]
                is_missing = bool(lost_files(site.settings))
                site.update_status(state=State.JOINED, problem=problem, has_failed=True, file_missing=is_missing)
        raise


@contextlib.contextmanager
def stopping_cleanly(site: Site) -> Iterator[None]:
    """Treat an ordered stop as no failure, and let it end an installation that is under way."""

    def terminate(*_: object) -> NoReturn:
        raise Terminated

    before = signal.signal(signal.SIGTERM, terminate)
    try:
        with resending_lost(signal.SIGTERM, Terminated):
            yield
    except KeyboardInterrupt:
        print_wrapped(f"\n{site.name} is stopped. Start it again with fed join --resume {site.name}")
        raise
    except Terminated:
        service.reset_back_off(site)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)
    finally:
        signal.signal(signal.SIGTERM, before)


@contextlib.contextmanager
def tolerating_outage() -> Iterator[None]:
    """Ignore an unreachable coordinator or a full disk. fed reports them, and ends if the Island is refused."""
    try:
        yield
    # To fed, a refused password looks like any other failure to connect.
    except NeedsConsent, LoginRefused:
        raise
    except FederatedError, OSError:
        pass


class Lateness:
    """Keeps fed's warning about missed deadlines until an update of the same Island is accepted."""

    def __init__(self, problem: str | None) -> None:
        self.problem = problem
        self.warnings: dict[str | None, str] = {}
        self.is_training = False

    def on_event(self, event: dict[str, Any]) -> None:
        if event.get("late"):
            self.problem = self.warnings[event.get("host_id")] = one_line(event["message"])
        elif event.get("event") in ("training", "evaluating"):
            self.is_training = event["event"] == "training"
        # A site that is too slow to train may still evaluate in time.
        elif event.get("event") == "accepted" and self.is_training:
            self.warnings.pop(event.get("host_id"), None)
            self.problem = next(iter(self.warnings.values()), None)


class CheckedTasks(Conversation):
    """Hands the worker only tasks that the site's consent covers, and follows the current version in between."""

    # Whether the site's last report said that it is not ready.
    is_declining = False

    def __init__(self, data: SiteData) -> None:
        self.data, self.site = data, (site := data.site)
        self.island = island_of(site, data.gate, data.fed_options())
        self.worker = data.make_worker()
        self.worker.outlasts_full_disk = True
        self.follower = Follower(site, partial(data.release, self.worker), data)
        self.checked_sessions: set[str] = set()
        self.budgeted_round: tuple[str, str] | None = None
        self.current_task: dict[str, str] | None = None
        self.test_size = data.test_size(site.settings.seconds_a_test_row)
        self.last_report: tuple[int, dict[str, int]] | None = None
        self.watch = DataWatch(site.settings)
        self.has_declared = False
        self.last_error: str | None = None
        self.device_turn = DeviceTurn()
        self.lateness = Lateness(site.status.deadline_problem)
        self.poll_at = self.polled_at = self.last_task_at = 0.0
        self.start_fed()

    def start_fed(self) -> None:
        super().__init__(self.fed_arguments(), self.island.env, self.on_fed_event)

    def fed_arguments(self) -> list[str]:
        return self.island.arguments(self.site.settings.workload, self.data.declared_samples)

    def serve(self) -> None:
        try:
            self.worker.serve(self)
        except FederatedError as error:
            if one_line(str(error)) == self.last_error:
                raise AlreadyShown(str(error)) from None
            raise

    def on_fed_event(self, event: dict[str, Any]) -> None:
        if event.get("level") == "error":
            # fed does not say whether it will go on, so this may be the error with which the command ends.
            self.last_error = one_line(event["message"])
            print_wrapped(f"fed: {event['message']}", file=sys.stderr, flush=True)
            return
        if event.get("event") == "accepted":
            service.reset_back_off(self.site)
            if sender := self.data.members.get(event.get("host_id", self.site.host_id)):
                checkpoints.remove(sender.member.folder)
        self.lateness.on_event(event)
        self.data.on_event(event)

    def save_lateness(self) -> None:
        # Events arrive in another thread, whose writes to the status could undo those of this one.
        if self.lateness.problem != self.site.status.deadline_problem:
            self.update_status(deadline_problem=self.lateness.problem)

    def cancel(self, task: dict[str, str]) -> None:
        if self.site.settings.tenants:
            watchdog = threading.Timer(CANCEL_SECONDS, self.restart_if_stuck, [task])
            watchdog.daemon = True
            watchdog.start()
        super().cancel(task)

    def close(self) -> None:
        self.keeps_task = self.will_continue()
        super().close()

    def will_continue(self) -> bool:
        # If the task were given back, the round would go on without the work that the checkpoint has saved.
        return checkpoints.has_any(self.site)

    def restart_if_stuck(self, task: dict[str, str]) -> None:
        """Replace the process if a cancelled task still holds up the other tenants. Native code ignores exceptions."""
        # With the lock, the task cannot end meanwhile and go on to write the site's files.
        with self.work.lock:
            if self.current_task is not task or self.work.thread is None:
                return
            say(f"{self.site.name} restarts, because the cancelled training of {task['FED_HOST_ID']} does not stop.")
            # fed keeps the members' tasks for its next start.
            self.process.terminate()
            self.wait()
            service.reset_back_off(self.site)
            os.execv(sys.executable, [sys.executable, "-m", "federated._commands", "join", "--resume", self.site.name])

    def update_status(self, **changes: Any) -> None:
        # A disk that is full for a while must not stop the Island.
        with contextlib.suppress(OSError):
            self.site.update_status(**changes)

    def next_task(self) -> dict[str, str] | None:
        if self.device_turn.is_held:
            self.data.release(self.worker)
            self.device_turn.release()
        if self.site.status.state is State.TRAINING:
            self.update_status(state=State.JOINED)
            self.last_task_at = time.monotonic()
            self.poll_at = min(self.polled_at + POLL_SECONDS, self.last_task_at + 1)
        while True:
            if time.monotonic() >= self.poll_at:
                self.poll()
                self.polled_at = now = time.monotonic()
                self.poll_at = now + min(max(1, now - self.last_task_at), POLL_SECONDS)
            timeout = max(0, self.poll_at - time.monotonic())
            try:
                task = self.waiting.get(timeout=min(timeout, WATCH_SECONDS) if self.is_declining else timeout)
            except queue.Empty:
                if self.is_declining and self.watch.has_news():
                    self.poll_at = 0.0
                continue
            finally:
                self.save_lateness()
            self.follower.background.stop()
            self.current_task = task
            try:
                if task is None or self.begin_task(task):
                    return task
                # The cause stays here, because it may quote the data.
                raise Declined("data")
            except Declined as reason:
                self.answer("the site has declined", str(reason))
            except NeedsConsent:
                # Otherwise fed would report a program that has disconnected.
                self.answer("the site has declined", "needs_consent")
                self.wait_for_decline()
                raise

    def begin_task(self, task: dict[str, str]) -> bool:
        is_checked = task["FED_SESSION"] in self.checked_sessions or self.begin_session(task)
        if is_checked and not self.data.is_present(task["FED_HOST_ID"]):
            is_checked = self.read_data(in_session=True)
            # This tells the coordinator of a member that is gone.
            self.has_declared, self.poll_at = False, 0.0
        self.device_turn.acquire()
        try:
            if not is_checked or not self.data.begin_turn(self.worker, task):
                return False
            if is_private(task) and (this_round := (task["FED_SESSION"], task["FED_ROUND"])) != self.budgeted_round:
                update_budget(self.data, with_charges=True)
                self.budgeted_round = this_round
        except (FederatedError, OSError) as error:
            self.update_status(problem=one_line(f"tasks are declined: {error}"))
            return False
        member = None if task["FED_HOST_ID"] == self.site.host_id else task["FED_HOST_ID"]
        self.worker.fetch = partial(self.island.fetch, self.site.settings.workload, member=member)
        self.update_status(state=State.TRAINING, problem=None, last_member=member)
        return True

    def check_workload(self, coordinator: Coordinator) -> dict[str, Any] | None:
        """Return the workload, or raise NeedsConsent if its definition has changed."""
        site = self.site
        if (workload := site.fetch_workload(coordinator)) is None:
            return None
        if change := workload_change(site.settings, workload):
            self.update_status(state=State.NEEDS_CONSENT, reason=change, outdated=change, workload_changed=True)
            raise NeedsConsent(site, change)
        self.data.workload = workload
        if site.settings.workload_id is None:
            site.save(replace(site.settings, workload_id=workload["id"]))
        return workload

    def decline_code(self) -> Decline | None:
        return self.watch.code(list(self.data.readiness.values()))

    def check_data(self, coordinator: Coordinator) -> None:
        """Read the data without a task, if that could change whether the site is ready. This declares no new count."""
        if not self.watch.is_due(declines=bool(self.decline_code())):
            return
        with self.site.members.acting(coordinator):
            in_session = self.site.is_in_session(coordinator) or self.site.is_in_session(coordinator, "paused")
        # A session keeps the rows with which it began.
        if not (in_session and self.checked_sessions):
            self.read_data(in_session=in_session)

    def report(self, coordinator: Coordinator) -> None:
        """Send the site's summary at the start, and again when its evaluations, test or readiness have changed."""
        used = max((evaluations_this_year(one.member.folder) for one in self.data.members.values()), default=0)
        code = self.decline_code()
        self.is_declining = code is not None
        # The stored code is read back, because a restore or another workload's process can bring back an old one.
        stated = stated_decline(coordinator, self.site.host_id, self.site.settings.workload)
        if (used, self.test_size) != self.last_report or code != stated:
            declines = {"declines": code} if code else {}
            try:
                self.data.gate.send_summary(coordinator, self.site.folder, used, **self.test_size, **declines)
            except GateRefusal as refusal:
                self.update_status(problem=f"the summary of the data is not sent: {refusal}")
            self.last_report = used, self.test_size

    def declare(self, coordinator: Coordinator, workload: dict[str, Any], hides_counts: bool = False) -> None:
        """Tell the coordinator of the last reading. The size of the test follows with the next report."""
        self.data.declare(coordinator, workload, hides_counts)
        if not hides_counts:
            self.test_size = self.data.test_size(self.site.settings.seconds_a_test_row)

    def poll(self) -> None:
        site, data = self.site, self.data
        with tolerating_outage():
            update_budget(data)
        with tolerating_outage():
            coordinator = site.connection.open()
            with site.members.acting(coordinator):
                workload = self.check_workload(coordinator)
                checkpoints.remove_obsolete(site, coordinator)
                is_due = data.is_due()
                in_session = (is_due or data.holds_base) and site.is_in_session(coordinator)
            if not in_session:
                # This leaves the device to fed ask.
                data.release(self.worker)
            if workload is None:
                return
            if is_due and self.read_data(in_session=in_session):
                self.has_declared = False
            self.check_data(coordinator)
            self.report(coordinator)
            if not self.has_declared:
                self.declare(coordinator, workload)
                self.has_declared = True
            with site.members.acting(coordinator):
                self.follower.follow(coordinator, workload)

    def begin_session(self, task: dict[str, str]) -> bool:
        """Return whether the site takes part. An outage is waited out, because declining could cost its place."""
        if not self.read_data(session_id=task["FED_SESSION"]):
            return False
        while TAKEN_BACK not in task and self.process.poll() is None:
            with tolerating_outage():
                coordinator = self.site.connection.open()
                if workload := self.check_workload(coordinator):
                    self.declare(coordinator, workload, hides_counts=is_private(task))
                    self.checked_sessions.add(task["FED_SESSION"])
                    self.check_deadline(coordinator, task)
                    return True
            time.sleep(1)
        return False

    def check_deadline(self, coordinator: Coordinator, task: dict[str, str]) -> None:
        """Warn the owner of a deadline that only the site knows to be too short. A masked task does not state it."""
        if self.data.gate.reports_times:
            return
        member = None if task["FED_HOST_ID"] == self.site.host_id else task["FED_HOST_ID"]
        with tolerating_outage(), coordinator.acting_as(member):
            session = coordinator.ask("session", id=task["FED_SESSION"])
            if warning := deadline_warning(self.site.settings, session, self.data.growth):
                say(f"Warning: {warning}.")
                self.lateness.problem = one_line(warning)
                self.save_lateness()

    def read_data(self, session_id: str | None = None, in_session: bool = False) -> bool:
        """Return whether the data can be trained on. If not, the owner is told once, and the coordinator too."""
        before = self.site.status
        self.watch.begin_reading()
        try:
            if session_id or self.watch.has_failed:
                repair.repair_ledger(self.site)
            self.data.read(in_session=in_session)
            change = next(iter(self.data.changes), None)
            # fed must know the dataset of a new tenant before it serves it.
            with tolerating_outage():
                update_budget(self.data)
            self.data.record(in_session)
            self.data.journal(session_id, self.data.members.values() if session_id else ())
        except (FederatedError, OSError) as error:
            cause = one_line(with_remedy(error, self.site))
            is_missing = bool(lost_files(self.site.settings))
            self.update_status(state=State.JOINED, problem=f"tasks are declined: {cause}", file_missing=is_missing)
        else:
            self.update_status(state=State.NEEDS_CONSENT if change else State.JOINED, reason=change, problem=None)
            if change is None:
                self.watch.end_reading(has_failed=False)
                return True
            cause = f"{change}. Correct the data, or stop the Island and agree with fed join --resume {self.site.name}"
        # Sessions that have begun must not go on with rows that may have been deleted.
        self.checked_sessions.clear()
        self.watch.end_reading(has_failed=True)
        self.poll_at = 0.0
        if self.site.status != before:
            say(f"{self.site.name} declines its tasks: {cause}")
        return False
