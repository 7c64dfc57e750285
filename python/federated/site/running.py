"""An Island that has joined, at work. Before each session it checks the workload and reads its data again.

Everything happens in one thread, between tasks, so installing a model never competes with training for memory.
"""

from __future__ import annotations

import contextlib
import json
import queue
import shutil
import signal
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from .._connections.coordinator import Coordinator
from .._data import Question
from .._island.conversation import TAKEN_BACK, Conversation
from .._island.island import Island, show_event
from .._island.worker import Evaluate, Train, Worker
from .._models import adapt
from .._text import one_line
from ..errors import FederatedError
from . import budget, consent, dataset, membership, policy, service
from .following import Follower
from .home import Home, State

if TYPE_CHECKING:
    from ..recipes import Recipe
    from .rehearsal import Rehearsal

# Seconds between two looks at the workload. After a task they are more frequent, because a result is likely.
LOOK_SECONDS = 15.0


class NeedsConsent(FederatedError):
    """The Island stops until its owner has agreed to a change."""


class Site:
    """The recipe, and with it the base model, lasts as long as this object. A changed definition ends both."""

    def __init__(self, home: Home, settings: dict[str, Any]) -> None:
        self.home, self.settings = home, settings
        self.workload: dict[str, Any] | None = None
        self.reading: dataset.Reading
        self.has_read = False
        self.digest = ""
        # The number of samples that the coordinator knows.
        self.declared: int | None = None

    @cached_property
    def recipe(self) -> Recipe:
        # PyTorch takes seconds to load.
        from ..recipes import recipe_of

        recipe = recipe_of(self.settings["training"], self.settings.get("split_salt"))
        recipe.cache_file = self.home.cache_file
        return recipe

    @property
    def is_built_in(self) -> bool:
        return ":" not in self.settings["training"]["recipe"]

    @property
    def evaluate(self) -> Evaluate:
        """Reports only the metrics that the site's consent screen named."""
        is_of_0_3_0 = "split_salt" not in self.settings
        if self.is_built_in:
            return dataset.consented_metrics(self.recipe, dataset.METRICS_OF_0_3_0 if is_of_0_3_0 else None)
        # A worker adds num_examples to the plain method.
        return partial(self.recipe.evaluate) if is_of_0_3_0 else self.recipe.evaluate

    def trainer(self) -> tuple[Train, Evaluate]:
        if not self.recipe.privacy:
            return self.recipe.train, self.evaluate
        from ..recipes.privacy import PrivateTrainer

        private = PrivateTrainer(self.recipe)
        return private.train, private.evaluate

    def read(self, settle: Callable[[Question, dict[str, str]], None] | None = None) -> None:
        """`settle` adds the answer to a question that the file leaves open."""
        file = Path(self.settings["file"])
        if not file.exists():
            advice = f"restore it, or give its new path: fed join --resume {self.home.host_id} FILE"
            raise FederatedError(f'there is no file "{file}": {advice}')
        while True:
            try:
                self.reading = self.load(file)
                self.has_read = True
                return
            except Question as question:
                if settle is None:
                    raise FederatedError(f"{question}, using fed join --resume {self.home.host_id} --answer") from None
                settle(question, self.settings["answers"])

    def load(self, file: Path) -> dataset.Reading:
        return dataset.Reading(file, *dataset.load(self.recipe, file, self.settings["answers"]))

    def summary(self, seconds: float) -> dict[str, Any]:
        return dataset.summary_of([self.reading], self.recipe, seconds)

    def rehearse(self) -> Rehearsal:
        from .rehearsal import rehearse

        return rehearse(self.recipe, self.reading.examples)

    def refuse_unused_answers(self, given: Collection[str]) -> None:
        """Saved answers may be about an earlier file, so only the given ones count."""
        sheet = self.reading.sheet
        replace(
            sheet, answers={key: sheet.answers[key] for key in given if key in sheet.answers}
        ).refuse_unused_answers()

    def show(self, with_tensors: bool, say: Callable[[str], None]) -> None:
        """The consent screen. The settings then describe what it showed."""
        seconds = consent.show(
            self.recipe, self.reading, self.home.host_id, self.settings, with_tensors, say, self.rehearse
        )
        self.settings = {"split_salt": None, **self.settings, "summary": self.summary(seconds), **self.baseline()}
        for line in self.recipe.preview(self.reading.examples, self.home.host_id) if with_tensors else ():
            say(one_line(line))

    def baseline(self) -> dict[str, Any]:
        """What later readings are compared with, besides the summary. It stays at the site."""
        reading = self.reading
        return {"columns": reading.columns, "missing": reading.missing, "connection": dataset.connection(reading.file)}

    def renew_summary(self) -> None:
        """For a file or answers that the owner has named, and that need no consent screen."""
        before = self.home.summary
        growth = consent.usable(self.summary(0)) / max(1, consent.usable(before))
        summary = self.summary(before.get("seconds_a_round", 0) * growth)
        self.settings = {**self.settings, "summary": summary, **self.baseline()}

    def adopt_workload(self, ca_file: Path | None) -> str | None:
        """Takes a changed definition into the unsaved settings, for new consent, and says what has changed."""
        with contextlib.suppress(FederatedError):
            # An Island may start during an outage. It checks again before its first session.
            self.workload = membership.workload_of(self.home, self.home.coordinator(ca_file))
        if self.workload is None or not (change := consent.workload_change(self.settings, self.workload)):
            return None
        if consent.is_replaced(self.settings, self.workload) or not self.workload["training"]:
            raise FederatedError(f"{change}. Ask for a new invitation, or run fed leave {self.home.host_id}")
        self.settings["training"] = self.workload["training"]
        return change

    def data_change(self) -> str | None:
        return consent.data_change(self.settings, self.settings.get("summary") or self.home.summary, self.reading)

    def stop_for_consent(self, change: str, is_saved: bool = True) -> NoReturn:
        if is_saved and self.home.state is not State.LEFT:
            with contextlib.suppress(OSError):
                self.home.enter(State.NEEDS_CONSENT, change)
        raise NeedsConsent(
            f"{self.home.host_id} needs new consent: {change}."
            f" Review it in a terminal with fed join --resume {self.home.host_id}, or add --accept-changes to agree"
        )

    def record_data(self, **facts: Any) -> None:
        """In the journal. The owner is also told whenever the data are new."""
        digest, counts = self.reading.digest(), self.reading.counts
        self.home.record(event="data", file=self.settings["file"], sha256=digest, **counts, **facts)
        if digest != self.digest:
            told = f"{counts['examples']:,} examples, {counts['left_out']:,} left out"
            print(one_line(f"{self.home.host_id} has read {self.reading.file.name}: {told}."), flush=True)
        self.digest = digest

    def remember(self, **facts: Any) -> None:
        """Adds what the settings of version 0.3.0 lack, or what an invitation does not say."""
        if not facts.keys() <= self.settings.keys():
            self.home.settings = self.settings = {**facts, **self.settings}

    def island(self) -> Island:
        home = self.home
        files = {
            "state_dir": home.folder / "state",
            "trust": home.trust,
            "policy": policy.file_for(home, self.settings),
        }
        return home.island(**files, **self.fed_options())

    def fed_options(self) -> dict[str, Any]:
        terms = budget.terms(self.settings)
        return {
            "journal": self.home.journal,
            "identity": self.home.identity,
            "record_privacy": terms and json.dumps(terms),
        }

    def worker(self) -> Worker:
        worker = Worker(self.home.host_id, adapt(self.recipe.build()), *self.trainer(), self.reading.examples)
        self.declared = worker.samples
        return worker

    def island_for(self, host_id: str) -> Site | None:
        """The one whose data a task needs. None if it no longer takes part."""
        return self

    def begin_turn(self, worker: Worker, task: Mapping[str, str]) -> None:
        worker.data, worker.samples = self.reading.examples, len(self.reading.examples)

    def needs_reading(self) -> bool:
        """Whether the data are to be read although no session begins."""
        return False

    def declare(self, way: Coordinator, workload: Mapping[str, Any]) -> None:
        """Tells the coordinator what the last reading has changed."""
        if self.declared != (samples := len(self.reading.examples)) and not self.recipe.privacy:
            way.call("accept_workload", workload_id=workload["id"], num_samples=samples)
            self.declared = samples

    def hear(self, event: dict[str, Any]) -> None:
        show_event(event)

    def run(self) -> int:
        """Until it is interrupted, or needs consent to a changed workload."""
        home, name = self.home, self.settings["workload"]
        with home.noting_failure(), home.lock(), stopping_cleanly(home):
            home.enter(State.JOINED, problem=None)
            self.remember(summary=home.summary, **self.baseline())
            self.record_data()
            membership.introduce(home)
            # Left by a killed process, and by version 0.3.0, which waited for the result of each session.
            for folder in (*home.folder.glob("download-*"), home.folder / "state/awaited"):
                shutil.rmtree(folder, ignore_errors=True)
            island, worker = self.island(), self.worker()
            worker.fetch = partial(island._fetch, name)
            print(
                f"{home.host_id} is now taking part. Press Ctrl-C to stop it; fed status shows its progress.",
                flush=True,
            )
            worker.serve(CheckedTasks(self, island, worker))
        return 0


class Terminated(BaseException):
    """SIGTERM, as from systemd."""


@contextlib.contextmanager
def stopping_cleanly(home: Home) -> Iterator[None]:
    """An ordered stop is no failure, and ends an installation that is under way."""

    def terminate(*_: object) -> NoReturn:
        raise Terminated

    before = signal.signal(signal.SIGTERM, terminate)
    try:
        yield
    except KeyboardInterrupt:
        print(f"\n{home.host_id} is stopped. Start it again with fed join --resume {home.host_id}")
        raise
    except Terminated:
        service.reset_back_off(home)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)
    finally:
        signal.signal(signal.SIGTERM, before)


class CheckedTasks(Conversation):
    """Hands the worker only tasks that the site's consent covers, and follows the current version in between."""

    def __init__(self, site: Site, island: Island, worker: Worker) -> None:
        self.site, self.home, self.worker = site, site.home, worker
        self.follower = Follower(site.home)
        self.checked_sessions: set[str] = set()
        self.has_sent_summary = False
        self.look_at = self.looked_at = self.last_task_at = 0.0
        super().__init__(island._arguments(site.settings["workload"], site.declared), island._env, self.on_fed_event)

    def on_fed_event(self, event: dict[str, Any]) -> None:
        if event.get("event") == "accepted":
            service.reset_back_off(self.home)
        self.site.hear(event)

    def enter(self, state: State, reason: str | None = None, **notes: Any) -> None:
        # A disk that is full for a while must not stop the Island.
        with contextlib.suppress(OSError):
            self.home.enter(state, reason, **notes)

    def next_task(self) -> dict[str, str] | None:
        if self.home.state is State.TRAINING:
            self.enter(State.JOINED)
            self.last_task_at = time.monotonic()
            self.look_at = min(self.looked_at + LOOK_SECONDS, self.last_task_at + 1)
        while True:
            if time.monotonic() >= self.look_at:
                self.check_in()
                self.looked_at = now = time.monotonic()
                self.look_at = now + min(max(1, now - self.last_task_at), LOOK_SECONDS)
            try:
                task = self.waiting.get(timeout=max(0, self.look_at - time.monotonic()))
            except queue.Empty:
                continue
            self.follower.comparison.stop()
            if task is None:
                return None
            is_checked = task["FED_SESSION"] in self.checked_sessions or self.begin_session(task)
            if is_checked and (island := self.site.island_for(task["FED_HOST_ID"])):
                island.begin_turn(self.worker, task)
                self.enter(
                    State.TRAINING, problem=None, last_member=None if island is self.site else task["FED_HOST_ID"]
                )
                return task
            # The cause stays here: it may quote the data.
            self.answer("the site's data has changed or cannot be read, and its owner must review it")

    def check_workload(self, way: Coordinator) -> dict[str, Any] | None:
        """Raises NeedsConsent if its definition has changed."""
        workload = membership.workload_of(self.home, way)
        if workload is not None:
            if change := consent.workload_change(self.site.settings, workload):
                with contextlib.suppress(OSError):
                    self.home.note(outdated=change)
                self.site.stop_for_consent(change)
            self.site.remember(workload_id=workload["id"])
        return workload

    def check_in(self) -> None:
        with tolerating_outage():
            way = self.home.coordinator()
            with self.home.reading(way):
                workload = self.check_workload(way)
                is_due = self.site.needs_reading() and not way.rows("sessions", status="training")
            if workload is None:
                return
            if not self.has_sent_summary:
                membership.send_summary(self.home, way, self.home.shared_summary)
                self.site.declare(way, workload)
                self.has_sent_summary = True
            if is_due and self.read_data():
                self.site.declare(way, workload)
            with self.home.reading(way):
                self.follower.follow(way, workload)

    def begin_session(self, task: dict[str, str]) -> bool:
        """Whether the site takes part. An outage is waited out, because declining could cost the Island its place."""
        if not self.read_data(session_id=task["FED_SESSION"]):
            return False
        while TAKEN_BACK not in task and self.process.poll() is None:
            with tolerating_outage():
                way = self.home.coordinator()
                if workload := self.check_workload(way):
                    self.site.declare(way, workload)
                    self.checked_sessions.add(task["FED_SESSION"])
                    return True
            time.sleep(1)
        return False

    def read_data(self, **facts: str) -> bool:
        """Whether the data can be trained on. Otherwise the owner is told once, and the next task tries again."""
        before = self.home.status
        try:
            self.site.read()
            change = self.site.data_change()
            self.site.record_data(**facts, **({"declined": True} if change else {}))
        except (FederatedError, OSError) as error:
            cause = one_line(str(error))
            self.enter(State.JOINED, problem=f"tasks are declined: {cause}")
        else:
            if change is None:
                self.enter(State.JOINED, problem=None)
                return True
            cause = f"{change}. Correct the data, or agree with fed join --resume {self.home.host_id}"
            self.enter(State.NEEDS_CONSENT, change, problem=None)
        # Sessions that have begun must not go on with rows that may have been deleted.
        self.checked_sessions.clear()
        if self.home.status != before:
            print(f"{self.home.host_id} declines its tasks: {cause}", flush=True)
        return False


@contextlib.contextmanager
def tolerating_outage() -> Iterator[None]:
    """fed reports an unreachable coordinator or a full disk, and ends if the coordinator refuses the Island."""
    try:
        yield
    except NeedsConsent:
        raise
    except (FederatedError, OSError):
        pass
