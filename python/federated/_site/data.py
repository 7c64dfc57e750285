"""The data of a site's members as they were last read, and the recipe that trains on them."""

from __future__ import annotations

import contextlib
import copy
import json
import math
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from .._bases.loading import choose_device
from .._bases.memory import free_memory
from .._client.connections.coordinator import Coordinator
from .._client.stored_versions import training_at
from .._island.island import show_event
from .._island.models import Model, adapt
from .._island.task import Task
from .._island.worker import Declined, Evaluate, Train, Worker
from .._read import Sheet
from .._read.conversations.decisions import completed, decisions_in, without_decisions
from .._read.formats.decoding import EncodingError
from .._read.memory import memory_errors_explained
from .._read.sheet import Doubt
from .._read.tenant_ids import true_id
from .._util.collector import freeze_imports
from .._util.text import one_line, say
from ..errors import FederatedError
from ..recipes import recipe_in
from ..recipes.context import rebind
from ..recipes.protocol import ExactFit
from . import checkpoints, dataset, guesses, new_rows, testset
from .budget import accounts, readiness
from .consent import units
from .consent.changes import data_changes, usable
from .context import context_of, layout_of
from .doubts import InDoubt, refuse_doubtful
from .gate import Gate, can_score
from .members import Member
from .memorised import MASKED, strings_of
from .releases import incomplete, readings
from .releases.history import RowHistory
from .score_sums import MIN_PERSONS, published_paths, score_sums
from .settings import Settings
from .site import Site
from .status import CostlyGuess, Readiness, State, read_status, update_status
from .turns import DeviceTurn
from .validation import Turn

if TYPE_CHECKING:
    from ..recipes.chat.trainer import ChatTrainer
    from ..recipes.privacy import Paid
    from ..recipes.protocol import RecipeProtocol
    from .consent.dry_run import DryRun
    from .guard import RecitalGuard
    from .shared_model import SharedModel
    from .task_test import SiteTest

MAX_WARNINGS = 10


@dataclass
class MemberData:
    member: Member
    recipe: RecipeProtocol
    reading: dataset.Reading
    # The member trains only if its data have not changed beyond the site's consent.
    changes: list[str] = field(init=False)
    # The sessions for which the journal has this reading.
    journaled: set[str | None] = field(default_factory=set)
    is_released: bool = False
    is_trained: bool = False

    def __post_init__(self) -> None:
        self.changes = data_changes(self.member.baseline, self.reading) if self.member.baseline else []
        if self.recipe.site_context.masks and not self.recipe.privacy:
            cast("ChatTrainer", self.recipe).redactor.hide(strings_of(self.member.folder, MASKED))

    @cached_property
    def guard(self) -> RecitalGuard:
        from .guard import RecitalGuard

        return RecitalGuard(self.member, cast("ChatTrainer", self.recipe))

    @cached_property
    def private(self) -> MemberData:
        """The same rows for a session that chooses record-level privacy, with no example depending on another unit."""
        return self.read_privately()

    def read_privately(self) -> MemberData:
        recipe, sheet = self.recipe.with_privacy(), copy.copy(self.reading.sheet)
        sheet.notes, sheet.doubts, sheet.found, sheet.layout = [], [], dict(sheet.found), {}
        reading = dataset.Reading(self.reading.file, sheet, dataset.examples_of(recipe, sheet), self.reading.sha256)
        # A safe reading that depends on other rows, such as that of suspected notes, is not available here.
        if stopping := [doubt for doubt in sheet.doubts if doubt.stops]:
            raise InDoubt(stopping)
        # The ordinary reading has been compared with the consent.
        return MemberData(replace(self.member, baseline=None), recipe, reading)

    def remember(self, trains: bool) -> None:
        """Store the fingerprints of the rows before a result is computed from them."""
        if not self.is_released and not self.recipe.privacy:
            readings.record_release(self.reading, self.member.folder)
            self.is_released = True
        if trains and not self.is_trained:
            readings.record_training(self.reading, self.recipe, self.member.folder)
            self.is_trained = True

    def readiness(self, settings: Settings) -> Readiness:
        """Find the reasons for which for_task() or the coordinator would leave this member out of a session."""
        if not self.recipe.privacy:
            try:
                # The examples are not kept, because they would double the memory until such a session begins.
                with memory_errors_explained(self.reading.file):
                    self.read_privately()
            except FederatedError as error:
                return Readiness(problem=one_line(str(error))[:1000])
        spec = settings.spec
        can_have_conversations = spec.descriptor.generates_text and spec.privacy_unit == "row" and not spec.is_custom
        is_settled = units.conversation_key(settings) and self.reading.examples.sources.conversation_key
        return Readiness(lacks_conversations=can_have_conversations and not is_settled)

    def for_task(self, task: Mapping[str, str]) -> MemberData:
        if units.promises_conversations(task) and not self.reading.examples.sources.conversation_key:
            say(
                f"{self.member.host_id} declines a session that protects conversations, because it cannot tell which"
                " rows form one. Name their column with --answer conversation=COLUMN."
            )
            raise Declined("no_units")
        if self.recipe.privacy or not is_private(task):
            return self
        try:
            return self.private
        except FederatedError as error:
            say(one_line(f"{self.member.host_id} declines a session with record-level privacy: {error}"))
            raise Declined("no_units") from None


def is_private(task: Mapping[str, str]) -> bool:
    """Return whether fed applies record-level privacy. The task's document does not count: the coordinator wrote it."""
    return "charge" in task


def member_options(settings: Settings, member: Member) -> dict[str, Any]:
    """Return the options of fed island run that describe a site's only member."""
    terms = accounts.terms(settings, member.dataset)
    files = {"journal": member.folder.journal, "identity": member.folder.identity}
    return {**files, "record_privacy": terms and json.dumps(terms)}


def evaluation_of(recipe: RecipeProtocol) -> Evaluate:
    """Return the function that computes a recipe's metrics."""

    def evaluate(net: Any, task: Task) -> dict[str, float]:
        return {name: value for name, value in recipe.session_metrics(net, task).items() if not math.isnan(value)}

    return evaluate


class SiteData:
    """The usual case of one member, which has all rows. `TenantData` divides them."""

    def __init__(self, site: Site) -> None:
        self.site = site
        # The members whose data could be read, by host id.
        self.members: dict[str, MemberData] = {}
        self.last_announced: object = None
        self.last_losses: set[str] = set()
        self.deferred_warnings: list[str] = []
        # By host id and digest, so that only changed data are tried again.
        self.readiness: dict[tuple[str, str], Readiness] = {}
        self.guesses: dict[tuple[str, str], CostlyGuess | None] = {}
        self.last_guess: CostlyGuess | None = None
        # The state of the file and the answers at the last reading.
        self.last_source: object = None
        self.declared_samples: int | None = None
        # The coordinator's row of the workload, as it was last checked against the consent.
        self.workload: Mapping[str, Any] = {}
        self.is_released = self.has_tried_model = False
        # By host id. The final evaluation depends on all of a member's turns, whatever was read in between.
        self.paid: defaultdict[str, Paid] = defaultdict(dict)

    @cached_property
    def recipe(self) -> RecipeProtocol:
        """The recipe, on the site's device."""
        choose_device(self.site.settings.device)
        settings = self.site.settings
        context = replace(context_of(settings, self.site.folder.cache), expects_noise=self.has_epsilon)
        recipe = recipe_in(context, settings.training)
        freeze_imports()
        return recipe

    @cached_property
    def gate(self) -> Gate:
        """The gate of the running site. Like fed, it keeps the terms with which it started."""
        return Gate(self.site.settings)

    @cached_property
    def has_epsilon(self) -> bool:
        """Return whether the site expects record-level privacy, for which it must know who its persons are."""
        return readiness.has_opted_in(Gate(self.site.settings, is_proposal=True))

    @cached_property
    def shared(self) -> SharedModel:
        from .shared_model import SharedModel

        return SharedModel(self.recipe)

    @property
    def largest(self) -> MemberData:
        """The member that the consent screen shows."""
        return max(self.members.values(), key=lambda data: len(data.reading.examples))

    @property
    def sheets(self) -> list[Sheet]:
        return [data.reading.sheet for data in self.members.values()]

    @property
    def doubts(self) -> list[Doubt]:
        """The doubts in spite of which the last reading has given the site examples."""
        return [doubt for sheet in self.sheets for doubt in sheet.doubts]

    @property
    def changes(self) -> list[str]:
        """The changes that stop the whole site. One member's change stops only that member."""
        return self.largest.changes if all(data.changes for data in self.members.values()) else []

    @property
    def samples(self) -> int:
        """The number of training examples of all members."""
        return sum(len(data.reading.examples) for data in self.members.values())

    @property
    def growth(self) -> float:
        """The ratio of the usable examples to those in the site's summary, for which its times hold."""
        now = sum(usable(data.reading.counts) for data in self.members.values())
        return now / max(1, usable(self.site.settings.summary))

    def read(self, in_session: bool = False) -> None:
        """Read the file or run the query. This raises a `Question` or `InDoubt` if the data need an answer.

        With `in_session`, members come and go, but those that stay keep their examples.
        """
        file, resume = Path(self.site.settings.file), f"fed join --resume {self.site.name}"
        if not file.exists():
            raise FederatedError(f'there is no file "{file}": restore it, or give its new path: {resume} FILE')
        try:
            self.load(file, in_session)
        except EncodingError as error:
            if not self.site.folder.settings.exists():
                raise
            raise FederatedError(f"{str(error).rstrip('.')}. Give that option to {resume}") from None

    def load(self, file: Path, in_session: bool) -> None:
        (member,) = self.site.members.known()
        answers = self.site.settings.answers
        # Other recipes may read further files.
        stamp = dataset.stamp_of(file) if self.site.settings.spec.descriptor.is_tabular else None
        if stamp and self.last_source == (stamp, answers):
            reading = self.largest.reading.whole or self.largest.reading
        else:
            reading = dataset.Reading(file, *dataset.load(self.recipe, file, answers))
            refuse_doubtful(self.recipe, reading, member.folder, self.has_epsilon)
        reading = testset.with_test_rows(reading, self.recipe, self.site.settings, RowHistory(member.folder))
        reading = readings.releasable(reading, self.recipe, member.folder)
        self.members = {member.host_id: MemberData(member, self.recipe, reading)}
        self.last_source = stamp, dict(answers)

    def summary(self, seconds: float, seconds_a_test_row: float) -> dict[str, Any]:
        own = [data.reading for data in self.members.values()]
        summary = dataset.summary_of(own, self.recipe, seconds) | self.test_size(seconds_a_test_row)
        if isinstance(self.recipe, ExactFit):
            members = self.members.values()
            if not all(incomplete.may_send(data.reading, data.recipe, data.member.folder) for data in members):
                summary.pop("missing", None)
        return summary

    def task_test(self, data: MemberData) -> SiteTest:
        from .conversation_test import site_test

        return site_test(
            self.site.settings, cast("ChatTrainer", data.recipe), data.reading.evaluated, data.member.folder.scores
        )

    def test_size(self, seconds_a_row: float) -> dict[str, int]:
        """Return how long the members answer at a session's end, one after another, and for how many persons."""
        if not can_score(self.site.settings):
            return {}
        tests = [self.task_test(data) for data in self.members.values()]
        rows = sum(len(test.rows) for test in tests if test.persons >= MIN_PERSONS)
        size = {"test_seconds": round(seconds_a_row * rows)}
        # The coordinator would take the site's number of persons for that of each tenant.
        return size if self.site.settings.tenants else {**size, "test_persons": tests[0].persons}

    def with_layout(self, settings: Settings) -> Settings:
        """Return the settings with the last reading's layout, which then holds for all later ones."""
        found = self.largest.reading.sheet.layout
        return replace(settings, layout=without_decisions(found), decisions=decisions_in(found))

    def adopt(self, settings: Settings) -> None:
        """Go on under settings that give the same examples, but may have another layout. This saves nothing."""
        self.site = Site(self.site.folder, settings)
        rebind(self.recipe, layout=layout_of(settings, settings))

    def store_decisions(self) -> None:
        """Save the decisions that the last reading was the first to make."""
        decisions = completed(self.site.settings.decisions, self.largest.reading.sheet.layout)
        if decisions != self.site.settings.decisions and not self.changes:
            settings = replace(self.site.settings, decisions=decisions)
            rebind(self.recipe, layout=layout_of(settings, settings))
            # An Island can restart on a full disk.
            with contextlib.suppress(OSError):
                self.site.save(settings)

    def dry_run(self) -> DryRun:
        from .consent.dry_run import dry_run

        self.has_tried_model = True
        (turn := DeviceTurn()).acquire()
        found = dry_run(self.recipe, self.largest.reading.evaluated, settings=self.site.settings)
        if turn.is_held:
            free_memory()
            turn.release()
        return found

    def screen_header(self) -> Iterator[str]:
        return iter(())

    def screen_footer(self) -> Iterator[str]:
        return iter(())

    def accept(self) -> None:
        """Accept the changes of the last reading, once the site has agreed to them."""
        for data in self.members.values():
            data.changes = []
            new_rows.accept(data.member.folder, data.reading)

    def remember_first_rows(self) -> None:
        """Store the rows behind the summary's counts, and those of a member that has trained without fingerprints."""
        if self.site.settings.is_always_noisy:
            return
        counts = {"labels", "missing"} & self.site.settings.summary.keys() & self.gate.contents.keys()
        for data in self.members.values():
            has_trained = not data.member.folder.fingerprints.exists() and data.member.journal.updates_sent() > 0
            if counts or has_trained:
                data.remember(has_trained)
            if "missing" in counts and isinstance(data.recipe, ExactFit):
                incomplete.record(data.reading, data.recipe, data.member.folder)

    def journal(self, session_id: str | None, members: Iterable[MemberData]) -> None:
        """Journal the members' data once for a start or a session. Readings in between get no line."""
        for data in (one for one in members if session_id not in one.journaled):
            facts = {"file": self.site.settings.file, "sha256": data.reading.digest, **data.reading.counts}
            notes: dict[str, Any] = {"session_id": session_id, "declined": bool(data.changes)}
            notes["waiting"] = data.reading.examples.waiting
            notes["conversation"] = data.reading.examples.sources.conversation_key
            if test := data.reading.test:
                notes["test"] = {"file": str(test.file), "sha256": test.digest, "used": len(test.examples.held_out)}
            data.member.journal.record("data", **facts, **{name: value for name, value in notes.items() if value})
            data.journaled.add(session_id)

    def record(self, in_session: bool = False) -> None:
        """Record the last reading in the members' statuses, and tell the owner if it is new."""
        self.store_decisions()
        for data in self.members.values():
            reason, examples = next(iter(data.changes), None), usable(data.reading.counts)
            state = State.NEEDS_CONSENT if reason else State.JOINED
            with contextlib.suppress(OSError):
                update_status(data.member.folder, state=state, reason=reason, skipped=None, examples=examples)
        if self.site.settings.reads_conversations:
            warnings = dict.fromkeys(line for data in self.members.values() for line in data.reading.sheet.warnings)
            with contextlib.suppress(OSError):
                self.site.update_status(warnings=list(warnings)[:MAX_WARNINGS] or None)
        identity, text = self.announcement()
        if identity != self.last_announced:
            say(f"{self.site.name} has read {Path(self.site.settings.file).name}: {text}.")
            say(*testset.account(self.largest.reading))
            self.announce_warnings()
        self.last_announced = identity
        self.record_readiness()
        self.record_guesses()
        self.record_new_rows()

    def record_readiness(self) -> None:
        """Record whether each member could train with record-level privacy, and tell the owner of any change."""
        known, self.readiness, has_opted_in = self.readiness, {}, readiness.has_opted_in(self.gate)
        for host_id, data in self.members.items():
            key, found = (host_id, data.reading.digest), None
            if has_opted_in:
                found = self.readiness[key] = known.get(key) or data.readiness(self.site.settings)
            with contextlib.suppress(OSError):
                if found != read_status(data.member.folder).readiness:
                    update_status(data.member.folder, readiness=found)
        said = list(readiness.warnings(self.site, list(known.values())))
        say(*(line for line in readiness.warnings(self.site, list(self.readiness.values())) if line not in said))

    def record_guesses(self) -> None:
        """Record whether a guess of who the persons are costs much, and tell the owner of any change."""
        known, self.guesses = self.guesses, {}
        for host_id, data in self.members.items():
            key = host_id, data.reading.digest
            self.guesses[key] = known[key] if key in known else guesses.measure(self.site, data.recipe, data.reading)
        own = (data.reading for data in self.members.values())
        guess = guesses.combined(list(filter(None, self.guesses.values())), own)
        if guess != self.site.status.costly_guess:
            with contextlib.suppress(OSError):
                self.site.update_status(costly_guess=guess)
        if guess != self.last_guess:
            say(*guesses.describe(self.site, guess))
        self.last_guess = guess

    def announce_warnings(self) -> None:
        """Print the last reading's warnings. Those about the unit of privacy wait until the site expects noise."""
        warnings = self.largest.reading.sheet.warnings if len(self.members) == 1 else []
        if not readiness.has_opted_in(self.gate):
            self.deferred_warnings = list(filter(units.is_about_unit, warnings))
        say(*(line for line in warnings if line not in self.deferred_warnings))

    def record_new_rows(self) -> None:
        """Judge each member's new rows, and tell the owner what has been found since the last reading."""
        lines, has_alerts = list[str](), False
        for data in self.members.values():
            prefix = "" if data.member.tenant is None else f'Tenant "{true_id(data.member.tenant)}": '
            with contextlib.suppress(OSError):
                findings = new_rows.record(data.member.folder, data.reading)
                readings.save_waiting(data.reading, data.member.folder)
                lines += [prefix + line for line in (*findings.lines, *data.reading.waiting)]
                has_alerts |= bool(findings.alerts)
        say(*(news := [line for line in lines if line not in self.last_losses]))
        if news and has_alerts:
            say(new_rows.advice(self.site.name))
        self.last_losses = set(lines)

    def announcement(self) -> tuple[object, str]:
        """Return what identifies the last reading for the owner, and a description of it."""
        reading = self.largest.reading
        return reading.evaluated_digest, "{examples:,} examples, {left_out:,} left out".format(**reading.counts)

    def is_due(self) -> bool:
        """Return whether the data are to be read although no session begins."""
        return False

    def is_present(self, host_id: str) -> bool:
        """Return whether a member is known to be in the data still. Otherwise they are read before its turn."""
        return True

    def declare(self, coordinator: Coordinator, workload: Mapping[str, Any], hides_counts: bool = False) -> None:
        """Tell the coordinator what the last reading has changed."""
        samples = len(self.largest.reading.examples)
        if self.declared_samples != samples and not hides_counts:
            self.gate.send_samples(coordinator, self.site.folder, workload, samples)
            self.declared_samples = samples

    def fed_options(self) -> dict[str, Any]:
        """Return the options of fed island run that describe the members."""
        return member_options(self.site.settings, self.largest.member)

    def functions(self, data: MemberData) -> tuple[Train, Evaluate]:
        masks = data.recipe.site_context.masks
        if not data.recipe.privacy:
            train = data.guard.train if masks else data.recipe.train
            return train, evaluation_of(data.recipe)
        from ..recipes.privacy import PrivateTrainer

        trainer = PrivateTrainer(data.recipe, self.paid[data.member.host_id])
        noisy = partial(data.guard.train_with_noise, trainer.train) if masks else trainer.train
        return noisy, trainer.evaluate

    def load_net(self) -> Any:
        from ..recipes.memory import build

        return build(self.recipe)

    @property
    def holds_base(self) -> bool:
        return "base" in self.recipe.training and not self.is_released

    def release(self, worker: Worker) -> None:
        """Free the base model until the next turn, so that another process can load it."""
        if self.holds_base:
            del worker.model
            self.is_released = True
            free_memory()

    def reload(self, worker: Worker) -> None:
        if self.is_released:
            worker.model, worker.completed, self.is_released = adapt(self.load_net()), "", False

    def make_worker(self) -> Worker:
        """Make the worker. If the dry run has shown that the base loads, the first turn loads it again."""
        self.is_released = self.has_tried_model and self.holds_base
        if self.is_released:
            free_memory()
        model: Model = adapt({} if self.is_released else self.load_net())
        worker = Worker(self.site.host_id, model, *self.functions(self.largest), self.largest.reading.examples)
        self.declared_samples = worker.samples
        # A built-in recipe logs only its loss, and fed already prints a line for each accepted update.
        worker.prints_metrics = not self.recipe.is_built_in
        return worker

    def begin_turn(self, worker: Worker, task: Mapping[str, str]) -> bool:
        """Give the worker the data of the task's member. Return False if that member no longer takes part."""
        data = self.members.get(task["FED_HOST_ID"])
        if data is None or data.changes:
            return False
        self.journal(task["FED_SESSION"], [data])
        if is_private(task):
            say(*self.deferred_warnings)
            self.deferred_warnings = []
        data = data.for_task(task)
        turn = Turn(self.site.settings, data.member.folder, data.recipe, data.reading, task)
        turn.check()
        data.remember(trains=turn.trains and not turn.fold)
        # The recipe may be older than the consent.
        adjusts, needs_crowd = self.gate.adjustment
        rebind(data.recipe, adjusts=adjusts, needs_crowd=needs_crowd)
        self.reload(worker)
        worker.train, evaluate = self.functions(data)
        if turn.trains and checkpoints.supports(data.recipe):
            worker.train = checkpoints.resumable(worker.train, turn.settings, turn.folder, data.reading, task)
        else:
            checkpoints.remove(turn.folder)
        score = partial(self.score, worker, data, turn)
        worker.host_id, worker.evaluate = data.member.host_id, turn.evaluation(evaluate, score)
        worker.data = turn.examples()
        worker.samples, worker.rows_digest = len(worker.data), turn.rows_digest()
        return True

    def score(self, worker: Worker, data: MemberData, turn: Turn, rival: int) -> dict[str, float] | None:
        """Return the sums that compare the worker's model with another version, or None if there are none to send."""
        if not self.gate.offers_scores or not worker.fetch or (test := self.task_test(data)).persons < MIN_PERSONS:
            return None

        def load_rival() -> Any:
            # The next task must fetch its own version's fixed tensors again.
            worker.completed = ""
            worker.model.restore(file)
            return worker.model.target

        try:
            with tempfile.TemporaryDirectory(prefix="download-", dir=self.site.folder.path) as folder:
                worker.fetch(file := Path(folder, "model.safetensors"), rival)
                result = test.scores(turn.model, self.site.settings.training, lambda: worker.model.target)
                other = test.scores(file, training_at(self.workload, rival), load_rival)
        except (FederatedError, OSError) as error:
            # The other metrics are still sent, so the loss can decide.
            say(one_line(f"Warning: {data.member.host_id} sends no scores against version {rival}: {error}"))
            return None
        return score_sums(result, other, published_paths(self.site.settings.spec.declaration), turn.is_masked)

    def for_each(self, members: list[Member], work: Callable[[MemberData], None]) -> None:
        """Do the local training of some members."""
        for member in members:
            work(self.members[member.host_id])

    def on_event(self, event: dict[str, Any]) -> None:
        show_event(event)
