"""Finds the tenants in a site's data, and lets them take turns on one model."""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..._client.connections.coordinator import Coordinator
from ..._island import worker as workers
from ..._island.island import show_event
from ..._island.models import adapt
from ..._island.task import Task
from ..._read import Question, Sheet
from ..._read.conversations.decisions import completed, decisions_in, without_decisions
from ..._read.conversations.units import UNIT
from ..._read.sheet import Doubt, plain_name
from ..._read.tenant_ids import true_id
from ..._read.tenants import Source
from ..._util.text import one_line, say
from ...errors import FederatedError
from ...recipes.context import rebind
from .. import dataset
from ..budget import accounts, ledger
from ..consent.changes import usable
from ..context import layout_of
from ..data import MemberData, SiteData
from ..doubts import InDoubt, refuse_doubtful, with_remedy
from ..members import Member
from ..releases.readings import releasable
from ..settings import Baseline
from ..site import Site
from ..status import State, read_status, update_status
from . import screen
from .members import Tenants

if TYPE_CHECKING:
    from ...recipes.protocol import RecipeProtocol
    from ..consent.dry_run import DryRun

# A session recruits only Islands that exist, so an idle site looks for new tenants too: at most once in so many
# seconds, and for at most this share of the time.
SEARCH_SECONDS, SEARCH_SHARE = 60.0, 0.01


class SharedWorker(workers.Worker):
    """Prints a line for each round, not for each tenant."""

    last_round: tuple[str, int] | None = None

    def report(self, task: Task, metrics: Mapping[str, float]) -> None:
        if self.last_round != (task.session, task.round):
            workers.say(f"The tenants are training round {task.round}/{task.total_rounds}.")
        self.last_round = task.session, task.round


class TenantData(SiteData):
    def __init__(self, site: Site) -> None:
        super().__init__(site)
        # The IDs of the last reading, why some of them have no examples, and notes on rows of no tenant.
        self.found: list[str] = []
        self.errors: dict[str, Exception] = {}
        self.notes: list[str] = []
        self.codes: dict[str, str] = {}
        # What each member's examples were made of, by host id.
        self.sources: dict[str, object] = {}
        # The state of the files, and the tenant column, at the last reading.
        self.stamp: object = None
        self.column = ""
        self.search_at = 0.0

    @property
    def tenants(self) -> Tenants:
        tenants = self.site.members
        assert isinstance(tenants, Tenants)
        return replace(tenants, codes=self.codes)

    @property
    def source(self) -> Source:
        settings, how = self.site.settings, self.tenants.tenancy
        return Source(
            Path(settings.file),
            self.recipe.columns,
            settings.answers,
            how.column,
            how.list,
            how.role,
            how.setting,
            keeps_space=settings.spec.declaration is not None,
        )

    @property
    def doubts(self) -> list[Doubt]:
        """The doubts that keep some tenants out come first. One answer holds for all tenants."""
        blocking = [doubt for error in self.errors.values() if isinstance(error, InDoubt) for doubt in error.doubts]
        return blocking + super().doubts

    def load(self, file: Path, in_session: bool) -> None:
        self.load_tenants(self.tenants.has_opted_out, in_session)
        if self.members and self.site.settings.layout is None and without_decisions(self.largest.reading.sheet.layout):
            # A small tenant has too few rows to show the layout, so all are read like the largest one.
            self.adopt(self.with_layout(self.site.settings))
            self.sources.clear()
            self.load_tenants(self.tenants.has_opted_out)
        if self.members:
            return
        # A question is probably about all tenants.
        for error in self.errors.values():
            if isinstance(error, Question | InDoubt):
                raise error
        for tenant, error in self.errors.items():
            example = f'tenant "{true_id(tenant)}": {error}'
            raise FederatedError(one_line(f"no tenant has usable data. For example, {example}"))
        raise FederatedError("no tenant has rows, or all have opted out")

    def load_tenants(self, is_excluded: Callable[[str], bool], in_session: bool = False) -> None:
        began, self.search_at = time.monotonic(), time.monotonic() + SEARCH_SECONDS
        self.check_recipe()
        stamp, division = self.stamp_now(), self.source.divide(is_excluded)
        self.stamp, self.column = stamp, division.column
        # In place, because is_excluded() may be a method of the tenants.
        self.codes.clear()
        self.codes.update(division.codes)
        self.search_at = max(self.search_at, began + (time.monotonic() - began) / SEARCH_SHARE)
        # A base model that cannot be loaded is no tenant's problem.
        assert self.shared
        members, self.errors, self.found, self.notes = {}, {}, list(division.sheets), division.notes
        for tenant in (name for name in division.sheets if not is_excluded(name)):
            try:
                data = self.make_examples(tenant, division.sheets[tenant], in_session)
                members[data.member.host_id] = data
            except Exception as error:
                # Whatever one tenant's rows do to a recipe must not stop the others.
                self.errors[tenant] = error.with_traceback(None)
        self.members = members

    def make_examples(self, tenant: str, sheet: Sheet | FederatedError, in_session: bool) -> MemberData:
        if isinstance(sheet, FederatedError):
            raise sheet
        if not sheet.rows:
            raise FederatedError(f"it has no readable row: {sheet.rejected[0][1]}") if sheet.rejected else NoRows()
        member = self.tenants.get(tenant)
        if (before := self.members.get(member.host_id)) and in_session and not before.changes:
            return before
        digest = dataset.digest_of(sheet.rows)
        settings = self.site.settings
        unit = (settings.layout or {}).get(UNIT)
        source = digest, len(sheet.rejected), dict(sheet.answers), unit, settings.freed_fields
        if before and self.sources.get(member.host_id) == source:
            recipe, reading = before.recipe, before.reading
        else:
            # With empty caches, the examples and updates do not depend on rows that have since been deleted.
            recipe = self.recipe_for(member)
            reading = dataset.Reading(Path(self.site.settings.file), sheet, dataset.examples_of(recipe, sheet), digest)
            refuse_doubtful(recipe, reading, member.folder, self.has_epsilon)
            reading = releasable(reading, recipe, member.folder)
        self.sources[member.host_id] = source
        baseline = member.baseline or self.baseline_of(reading)
        return MemberData(replace(member, baseline=baseline, sha256=digest), recipe, reading)

    def baseline_of(self, reading: dataset.Reading) -> Baseline:
        columns, decisions = self.site.settings.columns, decisions_in(reading.sheet.layout)
        return Baseline(summary=reading.counts, columns=columns, missing=reading.missing, decisions=decisions)

    def recipe_for(self, member: Member) -> RecipeProtocol:
        recipe = self.shared.recipe_for(member.split_salt)
        rebind(recipe, layout=layout_of(self.site.settings, member.baseline))
        return recipe

    def store_decisions(self) -> None:
        for data in self.members.values():
            if (before := data.member.baseline) and not data.changes:
                baseline = replace(before, decisions=completed(before.decisions, data.reading.sheet.layout))
                rebind(data.recipe, layout=layout_of(self.site.settings, baseline))
                if baseline != before:
                    data.member = replace(data.member, baseline=baseline)
                    self.tenants.save(data.member)

    def check_recipe(self) -> None:

        recipe = self.recipe
        if recipe.reads_own_files:
            raise FederatedError(f'the recipe "{recipe.spec.recipe}" reads other files, and does not support --by')
        for name in recipe.model_columns:
            if plain_name(name) == plain_name(self.tenants.tenancy.column):
                raise FederatedError(
                    f'the workload\'s model uses the column "{name}", but the tenant column is never given to a model.'
                    " Create the workload from a sample without this column"
                )

    def summary(self, seconds: float, seconds_a_test_row: float) -> dict[str, Any]:
        """Return the counts of all tenants together."""
        return {**super().summary(seconds, seconds_a_test_row), "tenants": len(self.members)}

    def dry_run(self) -> DryRun:
        from ..consent.dry_run import dry_run

        # A recipe of its own keeps the dry run's batches out of the tenant's caches.
        recipe = self.recipe_for(self.largest.member)
        examples = dataset.examples_of(recipe, self.largest.reading.sheet)
        return dry_run(recipe, examples, self.load_net(), self.samples, self.site.settings)

    def screen_header(self) -> Iterator[str]:
        examples = sum(usable(data.reading.counts) for data in self.members.values())
        yield from screen.overview(self.tenants, len(self.members), examples, self.errors, len(self.found))
        name = true_id(name_of(self.largest))
        yield f'All other counts are of the largest tenant, "{name}". Times are for all tenants together.'

    def screen_footer(self) -> Iterator[str]:
        errors = {true_id(tenant): error for tenant, error in self.errors.items()}
        yield from (*screen.listed(errors), *self.notes, *screen.terms(self.tenants))
        if self.site.settings.redacts and not self.recipe.privacy and not self.site.settings.requires_record_noise:
            rules = [data.reading.examples.trained[0].protection.text_rule for data in self.members.values()]
            yield screen.redaction([rule.learned_share for rule in rules])
            yield from rules[0].tenant_notes(rules)
            yield from self.field_notes()

    def field_notes(self) -> Iterator[str]:
        from ..._protect.fields.report import tenant_notes

        others = (data for data in self.members.values() if data is not self.largest)
        return tenant_notes({true_id(name_of(data)): data.reading.examples.notes for data in others})

    def accept(self) -> None:
        for data in self.members.values():
            data.member = replace(data.member, baseline=self.baseline_of(data.reading))
            self.tenants.save(data.member)
            if data.changes:
                say(*(f'Accepted for tenant "{true_id(name_of(data))}": {change}.' for change in data.changes))
                data.member.journal.record("agreed", workload=self.site.settings.workload, changes=data.changes)
        super().accept()

    def record(self, in_session: bool = False) -> None:
        """Record the reading, and tell fed which tenants to serve."""
        with (tenants := self.tenants).locked():
            # A tenant may have opted out during the reading, or earlier at another workload or in another spelling.
            gone = set(filter(tenants.has_opted_out, self.found))
            for tenant in (one for one in gone if not tenants.opt_out_marker(one).exists()):
                tenants.mark_opt_out(tenant)
                tenants.clear_after_opt_out(tenant, is_new=True)
            for tenant in gone:
                # A turn that was running during the opt-out may have written the list again.
                tenants.folder_of(tenant).memorised.unlink(missing_ok=True)
            self.members = {host_id: data for host_id, data in self.members.items() if name_of(data) not in gone}
            self.errors = {tenant: error for tenant, error in self.errors.items() if tenant not in gone}
            for data in self.members.values():
                tenants.save(data.member)
            self.record_absent(tenants)
            super().record()
            if not in_session:
                tenants.finish_erasing()
            ready = {host_id: data for host_id, data in self.members.items() if not data.changes}
            if self.site.settings.has_record_privacy:
                ledger.restore_names(data.member.dataset for data in ready.values())
            tenants.serve({host_id: self.entry(data) for host_id, data in ready.items()})

    def record_absent(self, tenants: Tenants) -> None:
        """Record the tenants that were skipped, and those that have been deleted."""
        for tenant, error in self.errors.items():
            (tenants.forget_data if isinstance(error, NoRows) else tenants.save)(member := tenants.get(tenant))
            skipped = one_line(with_remedy(error, self.site) or type(error).__name__)[:1000]
            in_doubt = isinstance(error, InDoubt) or None
            update_status(member.folder, state=State.JOINED, skipped=skipped, in_doubt=in_doubt, examples=None)
        found = set(self.found)
        for member in (one for one in tenants.known() if one.tenant not in found):
            if read_status(member.folder).state is not State.LEFT and not tenants.has_opted_out(str(member.tenant)):
                tenants.forget_data(member)
                update_status(member.folder, state=State.LEFT, skipped=None, problem=None, examples=None)
                member.journal.record("left", workload=self.site.settings.workload, reason="deleted")

    def entry(self, data: MemberData) -> dict[str, Any]:
        """Return a tenant's entry in the members file."""
        folder, terms = data.member.folder, accounts.terms(self.site.settings, data.member.dataset)
        entry = {"journal": str(folder.journal), "state_dir": str(folder.fed_state), "identity": str(folder.identity)}
        return {**entry, **({"record_privacy": terms} if terms else {"samples": len(data.reading.examples)})}

    def announcement(self) -> tuple[object, str]:
        ready = {host_id for host_id, data in self.members.items() if not data.changes}
        return (ready, len(self.found)), f"{len(ready):,} of {len(self.found):,} tenants take part"

    def is_due(self) -> bool:
        return time.monotonic() >= self.search_at

    def stamp_now(self) -> object:
        with contextlib.suppress(OSError):
            return self.source.stamp()
        return None

    def is_present(self, host_id: str) -> bool:
        with contextlib.suppress(FederatedError, OSError):
            data = self.members.get(host_id)
            return data is None or (
                self.stamp_now() == self.stamp and self.source.still_has(name_of(data), self.column)
            )
        return False

    def declare(self, coordinator: Coordinator, workload: Mapping[str, Any], hides_counts: bool = False) -> None:
        # fed registers the tenants of the members file, but only the site knows that a tenant is gone.
        self.tenants.retire_others(coordinator)

    def fed_options(self) -> dict[str, Any]:
        return {"members": self.tenants.file}

    def load_net(self) -> Any:
        return self.shared.load()

    def release(self, worker: workers.Worker) -> None:
        if self.holds_base:
            self.shared.release()
        super().release(worker)

    def make_worker(self) -> workers.Worker:
        data = self.largest
        worker = SharedWorker(self.site.host_id, adapt(self.load_net()), *self.functions(data), data.reading.examples)
        # A first task that fails would end the worker. Here it says nothing about the other tenants.
        worker.has_worked = True
        return worker

    def begin_turn(self, worker: workers.Worker, task: Mapping[str, str]) -> bool:
        data = self.members.get(task["FED_HOST_ID"])
        if data is None or self.tenants.has_opted_out(name_of(data)):
            return False
        seed = json.loads(Path(task["FED_TASK"]).read_text())["config"].get("seed", task["FED_SESSION"])
        self.reload(worker)
        # Keyed, because the coordinator knows the session's seed, and a recipe may draw noise.
        key = self.tenants.keyed_hash([seed, task["FED_ROUND"], data.member.host_id])
        self.shared.begin_turn(data.for_task(task).recipe, key)
        return super().begin_turn(worker, task)

    def for_each(self, members: list[Member], work: Callable[[MemberData], None]) -> None:
        say(f"{self.site.name}: tuning the model for {len(members):,} tenants.")
        failures = []
        for member in members:
            # Dropping the data afterwards frees the recipe's caches.
            tenant, data = str(member.tenant), self.members.pop(member.host_id, None)
            try:
                if not self.tenants.has_opted_out(tenant):
                    if data is None:
                        raise self.errors.get(tenant, NoRows())
                    work(data)
            except Exception as error:
                # The other tenants still get their models.
                failures.append(f'tenant "{true_id(tenant)}": {error}')
            if self.tenants.has_opted_out(tenant):
                self.tenants.opt_out(tenant)
        if failures:
            raise FederatedError(f"{len(failures):,} of {len(members):,} tenants, such as {failures[0]}")
        say(f"{self.site.name}: the tenants' models are ready. See fed status.")

    def on_event(self, event: dict[str, Any]) -> None:
        """Print only problems, because a round has several events for each tenant."""
        data = self.members.get(event.get("host_id", ""))
        has_failed = event.get("event") == "member_failed" or "declined" in event or "failed" in event
        if (
            data
            and not self.tenants.has_opted_out(name_of(data))
            and (has_failed or event.get("event") in ("ready", "training"))
        ):
            update_status(data.member.folder, problem=one_line(event["message"]) if has_failed else None)
        if event.get("host_id", self.site.host_id) == self.site.host_id or has_failed or event.get("level") != "info":
            show_event(event)


class NoRows(FederatedError):
    """--tenant-list names a tenant that has no rows."""

    def __init__(self) -> None:
        super().__init__("it has no rows")


def name_of(data: MemberData) -> str:
    return str(data.member.tenant)


def data_of(site: Site) -> SiteData:
    return TenantData(site) if site.settings.tenants else SiteData(site)
