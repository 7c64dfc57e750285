"""The site of a provider with tenants. It finds them in its data, and lets their Islands take turns."""

from __future__ import annotations

import hashlib
import hmac
import json
import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..._connections.coordinator import Coordinator
from ..._data import Question, Sheet
from ..._data.sheet import plain_name
from ..._island.island import show_event
from ..._island.worker import Worker, say, with_count
from ..._models import adapt
from ..._models.task import Task
from ..._text import one_line
from ...errors import FederatedError
from .. import budget, consent, dataset
from ..home import Home, State
from ..running import Site
from . import report
from .homes import TenantHome, retire_others, source_of, tenant_homes, tenant_settings

if TYPE_CHECKING:
    from ..rehearsal import Rehearsal
    from ..turns import SharedModel

# A session recruits only Islands that exist, so an idle site looks for new tenants too: at most once in so many
# seconds, and for at most this share of the time.
SEARCH_SECONDS, SEARCH_SHARE = 60.0, 0.01


class Tenant(Site):
    """One tenant's Island. It is ready if its rows can be read, and the site's consent covers them."""

    home: TenantHome

    def __init__(self, provider: Provider, name: str) -> None:
        super().__init__(TenantHome.of(provider.home, provider.settings, name), {})
        self.provider, self.name = provider, name
        self.error: Exception | None = None
        self.change: str | None = None
        # --tenant-list names it, but it has no rows.
        self.is_empty = False
        # Identifies the rows and the answers that the examples were made of.
        self.source: object = None

    @property
    def is_ready(self) -> bool:
        return self.has_read and self.change is None

    def take(self, sheet: Sheet | FederatedError | None) -> None:
        """The tenant's rows as they are now. None if it has opted out."""
        self.settings = tenant_settings(self.provider.settings, {**self.home.own, "tenant": self.name})
        self.has_read, self.change = False, None
        self.error = sheet if isinstance(sheet, Exception) else None
        self.is_empty = isinstance(sheet, Sheet) and not sheet.rows and not sheet.rejected
        if isinstance(sheet, Sheet):
            try:
                self.make_examples(sheet)
            except Exception as error:
                # Whatever one tenant's rows do to a recipe must not stop the others.
                self.error = error.with_traceback(None)
            else:
                self.has_read = True
                first = {"summary": self.reading.counts, "missing": self.missing}
                self.settings = {**first, **self.settings, "sha256": self.reading.sha256}
                self.change = self.data_change()

    def make_examples(self, sheet: Sheet) -> None:
        source = dataset.digest_of(sheet.rows), len(sheet.rejected), dict(sheet.answers)
        if source == self.source:
            return
        # With empty caches, the examples and updates do not depend on rows that have since been deleted.
        self.source, self.recipe = None, self.provider.shared.recipe_for(self.settings["split_salt"])
        self.reading = dataset.part_of(self.recipe, Path(self.settings["file"]), sheet)
        self.source, self.functions, self.missing = source, self.trainer(), self.reading.missing

    def rehearse(self, examples: int | None = None) -> Rehearsal:
        from ..rehearsal import rehearse

        # The next reading starts with a new recipe, without the rehearsal's batches in its caches.
        self.source = None
        return rehearse(self.recipe, self.reading.examples, self.provider.shared.net, examples)

    def agree(self) -> None:
        """After its own consent screen. The running site takes the tenant in at its next reading."""
        self.home.settings = self.settings
        self.home.opt_out.unlink(missing_ok=True)
        self.home.enter(State.JOINED, skipped=None)
        self.home.record(event="agreed", workload=self.settings["workload"], file=self.settings["file"])

    def record_data(self, **facts: Any) -> None:
        """The journal gets a line for each session, and for each change in between."""
        if self.home.opt_out.exists():
            return
        is_new = self.settings.get("sha256") != self.home.own.get("sha256")
        self.home.settings = self.settings
        if self.is_empty:
            self.home.forget_data()
        if self.has_read and (is_new or facts):
            told = {**self.reading.counts, **facts, **({"declined": True} if self.change else {})}
            self.home.record(event="data", file=self.settings["file"], sha256=self.reading.sha256, **told)
        skipped = one_line(str(self.error) or type(self.error).__name__)[:1000] if self.error else None
        examples = consent.usable(self.reading.counts) if self.has_read else None
        self.home.enter(
            State.NEEDS_CONSENT if self.change else State.JOINED, self.change, skipped=skipped, examples=examples
        )

    def member(self) -> dict[str, Any]:
        """Its entry in the members file of fed."""
        home, terms = self.home, budget.terms(self.settings)
        entry = {"journal": str(home.journal), "state_dir": str(home.folder / "state"), "identity": str(home.identity)}
        return {**entry, **({"record_privacy": terms} if terms else {"samples": len(self.reading.examples)})}

    def begin_turn(self, worker: Worker, task: Mapping[str, str]) -> None:
        document = json.loads(Path(task["FED_TASK"]).read_text())
        turn = [document["config"].get("seed", task["FED_SESSION"]), task["FED_ROUND"], self.home.host_id]
        # Keyed, because the coordinator knows the session's seed, and a recipe may draw noise.
        seed = hmac.digest(bytes.fromhex(self.settings["tenants"]["key"]), json.dumps(turn).encode(), "sha256")
        self.provider.shared.begin_turn(self.recipe, seed)
        train, evaluate = self.functions
        worker.host_id, worker.train, worker.evaluate = self.home.host_id, train, with_count(evaluate)
        worker.fetch = partial(self.provider.fetch, self.home.host_id)
        super().begin_turn(worker, task)


class SharedWorker(Worker):
    """Prints a line for each round, not for each tenant."""

    last_round: tuple[str, int] | None = None

    def report(self, task: Task, metrics: Mapping[str, float]) -> None:
        if self.last_round != (task.session, task.round):
            say(f"The tenants are training round {task.round}/{task.total_rounds}.")
        self.last_round = task.session, task.round


class Provider(Site):
    """Its own `reading` is that of its largest tenant, which the consent screen shows as an example."""

    def __init__(self, home: Home, settings: dict[str, Any]) -> None:
        super().__init__(home, {"consent": None, **settings})
        # By host id.
        self.tenants: dict[str, Tenant] = {}
        self.notes: list[str] = []
        self.search_at = 0.0

    @cached_property
    def shared(self) -> SharedModel:
        # PyTorch takes seconds to load.
        from ..turns import SharedModel

        return SharedModel(self.recipe)

    @property
    def readable(self) -> list[Tenant]:
        return [tenant for tenant in self.tenants.values() if tenant.has_read]

    def load(self, file: Path) -> dataset.Reading:
        began, self.search_at = time.monotonic(), time.monotonic() + SEARCH_SECONDS
        self.refuse_recipe()
        known = {tenant.name: tenant for tenant in self.tenants.values()}
        division = source_of(self.settings, self.recipe.columns).divide(self.has_opted_out)
        self.search_at = max(self.search_at, began + (time.monotonic() - began) / SEARCH_SHARE)
        # A base that cannot be loaded is no tenant's problem.
        assert self.shared
        self.tenants, self.notes = {}, division.notes
        for name, sheet in division.sheets.items():
            tenant = known.get(name) or Tenant(self, name)
            tenant.take(None if tenant.home.opt_out.exists() else sheet)
            self.tenants[tenant.home.host_id] = tenant
        if not self.readable:
            raise self.common_error()
        return self.example.reading

    @property
    def example(self) -> Tenant:
        return max(self.readable, key=lambda tenant: len(tenant.reading.examples))

    def read_one(self, name: str) -> Tenant:
        """Also if it has opted out."""
        division = source_of(self.settings, self.recipe.columns).divide(lambda other: other != name)
        tenant = Tenant(self, name)
        tenant.take(division.sheets.get(name, Sheet([], [])))
        if tenant.error:
            raise FederatedError(one_line(f'tenant "{name}" cannot take part: {tenant.error}'))
        return tenant

    def has_opted_out(self, name: str) -> bool:
        return TenantHome.of(self.home, self.settings, name).opt_out.exists()

    def refuse_recipe(self) -> None:
        from ...recipes import Recipe

        column, recipe = self.settings["tenants"]["column"], self.recipe
        if type(recipe).read_data is not Recipe.read_data:
            raise FederatedError(
                f'the recipe "{recipe.training["recipe"]}" reads other files, and does not support --by'
            )
        for name in (*getattr(recipe, "inputs", ()), getattr(recipe, "target", "")):
            if plain_name(str(name)) == plain_name(column):
                raise FederatedError(
                    f'the workload\'s model uses the column "{name}", but the tenant column is never given to a model.'
                    " Create the workload from a sample without this column"
                )

    def common_error(self) -> FederatedError:
        """If no tenant can be read. A question is probably about all of them."""
        failed = [tenant for tenant in self.tenants.values() if tenant.error]
        for tenant in failed:
            if isinstance(tenant.error, Question):
                return tenant.error
        if not failed:
            return FederatedError("no tenant has rows, or all have opted out")
        return FederatedError(
            one_line(f'no tenant has usable data. For example, tenant "{failed[0].name}": {failed[0].error}')
        )

    def data_change(self) -> str | None:
        """One tenant's change stops only that tenant."""
        return None if any(tenant.is_ready for tenant in self.tenants.values()) else self.example.change

    def summary(self, seconds: float) -> dict[str, Any]:
        """Of all tenants together. Each one's label counts stay at the site."""
        return {
            **dataset.summary_of([tenant.reading for tenant in self.readable], self.recipe, seconds),
            "tenants": len(self.readable),
        }

    def rehearse(self) -> Rehearsal:
        return self.example.rehearse(sum(len(tenant.reading.examples) for tenant in self.readable))

    def show(self, with_tensors: bool, say: Callable[[str], None]) -> None:
        for line in self.overview():
            say(one_line(line))
        super().show(with_tensors, say)
        for line in report.terms(self.home.host_id, self.settings):
            say(one_line(line))
        # Each tenant's data are from now on compared with this reading.
        self.settings["consent"] = secrets.token_hex(8)
        for tenant in self.readable:
            tenant.take(tenant.reading.sheet)

    def overview(self) -> Iterator[str]:
        how, count = self.settings["tenants"], len(self.readable)
        skipped = {tenant.name: str(tenant.error) for tenant in self.tenants.values() if tenant.error}
        examples = sum(consent.usable(tenant.reading.counts) for tenant in self.readable)
        opted_out = len(self.tenants) - count - len(skipped)
        others = f"{len(skipped):,} skipped" + f", {opted_out:,} opted out" * bool(opted_out)
        yield f"Tenants by {how['column']}: {count:,} with {examples:,} examples, {others}."
        yield from report.listed(skipped)
        yield from self.notes
        if count > how["max_islands"]:
            yield f"Warning: your invitation is for {how['max_islands']:,} Islands, so some tenants cannot join."
        yield f'The counts below are of the largest tenant, "{self.example.name}". Times are for all tenants together.'

    def record_data(self, **facts: Any) -> None:
        """Also tells fed which tenants to serve."""
        for tenant in self.tenants.values():
            tenant.record_data(**facts)
        for home in tenant_homes(self.home):
            if home.host_id not in self.tenants and home.state is not State.LEFT:
                home.forget_data()
                home.enter(State.LEFT, skipped=None, problem=None, examples=None)
                home.record(event="left", workload=self.settings["workload"], reason="deleted")
        ready = [tenant for tenant in self.tenants.values() if self.island_for(tenant.home.host_id)]
        self.home.members = {tenant.home.host_id: tenant.member() for tenant in ready}
        digest = hashlib.sha256(repr([(one.name, one.is_ready) for one in self.tenants.values()]).encode()).hexdigest()
        if digest != self.digest:
            told = f"{len(ready):,} of {len(self.tenants):,} tenants take part"
            print(one_line(f"{self.home.host_id} has read {self.reading.file.name}: {told}."), flush=True)
        self.digest = digest

    def island_for(self, host_id: str) -> Site | None:
        tenant = self.tenants.get(host_id)
        return tenant if tenant and tenant.is_ready and not tenant.home.opt_out.exists() else None

    def needs_reading(self) -> bool:
        return time.monotonic() >= self.search_at

    def declare(self, way: Coordinator, workload: Mapping[str, Any]) -> None:
        """fed registers the tenants of the members file, but only the site knows that a tenant is gone."""
        retire_others(way, self.home.members)

    def fed_options(self) -> dict[str, Any]:
        return {"members": self.home.members_file}

    def worker(self) -> Worker:
        worker = SharedWorker(self.home.host_id, adapt(self.shared.net), *self.example.functions, self.reading.examples)
        # A first task that fails would end the worker. Here it says nothing about the other tenants.
        worker.has_worked = True
        return worker

    def fetch(self, member: str, path: Path, version: int | None) -> None:
        self.island()._fetch(self.settings["workload"], path, version, member=member)

    def hear(self, event: dict[str, Any]) -> None:
        """Only problems are printed: a round has several events for each tenant."""
        tenant = self.tenants.get(event.get("host_id", ""))
        has_failed = event.get("event") == "member_failed" or "declined" in event or "failed" in event
        if tenant and (has_failed or event.get("event") in ("ready", "training")):
            tenant.home.note(problem=one_line(event["message"]) if has_failed else None)
        if tenant is None or has_failed or event.get("level") != "info":
            show_event(event)


def site_of(home: Home, settings: dict[str, Any]) -> Site:
    return Provider(home, settings) if "tenants" in settings else Site(home, settings)
