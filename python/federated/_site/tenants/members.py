"""The tenants of a site: their pseudonyms, their folders and the file from which fed serves them."""

from __future__ import annotations

import contextlib
import fcntl
import hmac
import json
import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from ..._client.connections.coordinator import Coordinator
from ..._read.tenant_ids import id_key, likely_names
from ..._util.text import one_line
from ...errors import FederatedError
from ..folder import Folder, full_name, joined_folders, read_json, write_file, write_json
from ..members import Member, Members
from ..settings import Baseline, Tenancy, parse, settings_in
from ..status import State, read_status
from .ids import canonical_id, is_similar, spellings

DATASET_PREFIX = "tenant "
MARKER = "opted-out"
# The extent of an opt-out. Without ALL it covers the workloads of one Island name.
ALL, ERASED = "all-workloads", "erased"


@dataclass(frozen=True)
class Tenants(Members):
    """The site's name is that of a group, which never trains. Its tenants share the credential and the joint model."""

    tenancy: Tenancy
    # The codes behind value labels, if the data have been read.
    codes: Mapping[str, str] = field(default_factory=dict)

    @property
    def file(self) -> Path:
        """The members file, which fed reloads when it changes."""
        return self.folder.path / "members.json"

    @cached_property
    def others(self) -> list[Tenants]:
        """The tenants of this user's other sites."""
        folders = (one for one in joined_folders() if one.name != self.folder.name)
        sites = settings_in(folders, lambda newer: newer.may_have_tenants)
        return [
            Tenants(folder.host_id, folder, settings, settings.tenants)
            for folder, settings in sites
            if settings.tenants
        ]

    def keyed_hash(self, value: object) -> bytes:
        return hmac.digest(bytes.fromhex(self.tenancy.key), json.dumps(value).encode(), "sha256")

    def folder_of(self, tenant: str) -> Folder:
        """Return a tenant's folder. Its name is a keyed hash, so nobody else can try out IDs."""
        return Folder(self.folder.path / "tenants" / f"{self.host_id}.{self.keyed_hash(tenant).hex()[:12]}")

    def get(self, tenant: str) -> Member:
        folder = self.folder_of(tenant)
        record = read_json(folder.path / "tenant.json")
        is_current = "summary" in record and record.get("consent") == self.settings.consent
        baseline = parse(Baseline, record) if is_current else None
        salt = f"{self.settings.split_salt}/{tenant}"
        # Tenants have different rows, so each one has the whole privacy budget.
        return Member(folder.name, folder, salt, DATASET_PREFIX + tenant, baseline, tenant, record.get("sha256"))

    def has_seen(self, tenant: str) -> bool:
        return (self.folder_of(tenant).path / "tenant.json").exists()

    def known_names(self) -> list[str]:
        return [read_json(path)["tenant"] for path in sorted(self.folder.path.glob("tenants/*/tenant.json"))]

    def known(self) -> list[Member]:
        return [self.get(name) for name in self.known_names()]

    def saved_spellings(self, tenant: str) -> list[str]:
        """Return the spellings under which the site has looked for a tenant's opt-out. A new tenant has none."""
        record = read_json(self.folder_of(tenant).path / "tenant.json")
        return [tenant, *record.get("spellings", ())] if record else []

    def spellings_of(self, tenant: str) -> list[str]:
        others = [self.codes[tenant]] if tenant in self.codes else self.saved_spellings(tenant)
        return list(dict.fromkeys([*spellings(tenant), *others]))

    def similar_to(self, given: str, names: Iterable[str] | None = None) -> list[str]:
        """Return the tenants that `given` may stand for, among `names` or else among those that the site has seen."""
        names = self.known_names() if names is None else names
        return [tenant for tenant in names if is_similar(given, self.spellings_of(tenant))]

    def stored_name(self, given: str) -> str:
        """Return the name of the tenant that has this very ID, or `given` itself. A merely similar ID is not enough."""
        # Applications look a tenant up for each prediction, so the likely names come before a scan of all.
        for name in likely_names(given):
            if self.has_seen(name) and not self.is_deleted(name):
                return name
        key = id_key(given)
        return min((name for name in self.known_names() if id_key(name) == key), key=self.is_deleted, default=given)

    def is_deleted(self, tenant: str) -> bool:
        return read_status(self.folder_of(tenant)).state is State.LEFT

    def active(self) -> list[Member]:
        served = read_json(self.file)
        return [member for member in self.known() if member.host_id in served]

    def save(self, member: Member) -> None:
        facts: dict[str, object] = {"tenant": member.tenant, "sha256": member.sha256, "consent": self.settings.consent}
        if others := self.spellings_of(str(member.tenant))[1:]:
            facts["spellings"] = others
        member.folder.create()
        write_json(member.folder.path / "tenant.json", {**facts, **(vars(member.baseline) if member.baseline else {})})

    def forget_data(self, member: Member) -> None:
        """Remove what was computed from a tenant's rows. Its journal and its opt-out stay."""
        own = member.folder
        for folder in (own.comparison, own.evaluations, own.new_rows, own.checkpoint):
            shutil.rmtree(folder, ignore_errors=True)
        member.folder.memorised.unlink(missing_ok=True)
        self.save(replace(member, baseline=None, sha256=None))

    def acting(self, coordinator: Coordinator) -> AbstractContextManager[object]:
        """Act as one of the tenants, preferably the last that had a task."""
        if not (served := read_json(self.file)):
            return contextlib.nullcontext()
        # A tenant that is suspended or exceeds the cap can read nothing.
        active = [row["host_id"] for row in coordinator.call("members") if not (row["retired"] or row["suspended"])]
        usable, last = [host_id for host_id in active if host_id in served], read_status(self.folder).last_member
        return coordinator.acting_as(last if last in usable else next(iter(usable), None))

    def public_keys(self) -> set[str]:
        """Return the tenants' keys, which fed generates and adds to the trust file."""
        return {
            key.lower() for name, key in read_json(self.folder.trust).items() if name.startswith(f"{self.host_id}.")
        }

    def serves(self, member: Member) -> bool:
        return member.host_id in read_json(self.file)

    def serve(self, entries: Mapping[str, Any]) -> None:
        write_json(self.file, entries)

    def served_elsewhere(self) -> set[str]:
        """Return the tenants that fed serves for the group's other workloads. They have other pseudonyms."""
        return {name for other in self.others if other.host_id == self.host_id for name in read_json(other.file)}

    def retire_others(self, coordinator: Coordinator) -> None:
        """Withdraw the consent of all tenants that fed does not serve, and take them out of their sessions."""
        # A tenant is in a members file before the coordinator knows it, so the files are read last.
        rows, served = coordinator.call("members"), {*read_json(self.file), *self.served_elsewhere()}
        for row in rows:
            if not row["retired"] and row["host_id"] not in served:
                coordinator.call("retire_member", host_id=row["host_id"])

    def withdraw(self, coordinator: Coordinator) -> None:
        self.serve({})
        self.retire_others(coordinator)

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Keep the running site and a command from changing the tenants' files at the same time."""
        with (self.folder.path / "tenants.lock").open("w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def opt_out_marker(self, tenant: str) -> Path:
        """Return the file that marks an opt-out. It does not contain the tenant's ID, only words for its extent."""
        return self.folder_of(tenant).path / MARKER

    def any_spelling_marker(self, tenant: str) -> Path:
        """Return the file that extends an opt-out to the spellings of an ID that a site has not seen yet."""
        return self.folder.path / "opt-outs" / self.keyed_hash([MARKER, canonical_id(tenant)]).hex()[:24]

    def is_erased(self, tenant: str) -> bool:
        return (marker := self.opt_out_marker(tenant)).exists() and ERASED in marker.read_text()

    def has_opted_out(self, tenant: str) -> bool:
        """Look for the tenant's marker, and for opt-outs of other spellings and workloads.

        A tenant inherits those only under spellings that are new to the site, so that taking it back lasts.
        """
        if self.opt_out_marker(tenant).exists():
            return True
        checked = self.saved_spellings(tenant)
        return any(
            file.exists() and (site.host_id == self.host_id or ALL in file.read_text())
            for spelling in self.spellings_of(tenant)
            if spelling not in checked
            for site in (self, *self.others)
            for file in site.markers_of(spelling, checked)
        )

    def markers_of(self, spelling: str, checked: Iterable[str]) -> Iterator[Path]:
        # An opt-out may have a marker only under the ID as it was typed.
        yield self.opt_out_marker(spelling)
        if canonical_id(spelling) not in map(canonical_id, checked):
            yield self.any_spelling_marker(spelling)

    def mark_opt_out(self, tenant: str, extent: Iterable[str] = ()) -> None:
        added = set(extent)
        others = map(self.any_spelling_marker, self.spellings_of(tenant))
        for marker in dict.fromkeys([self.opt_out_marker(tenant), *others]):
            Folder(marker.parent).create()
            words = added.union(marker.read_text().split() if marker.exists() else ())
            write_file(marker, " ".join(sorted(words)), is_durable=True)

    def unmark_opt_out(self, tenant: str, given: str) -> None:
        """Remove the markers of a tenant's ID. Those of a similar ID may belong to another tenant."""
        for spelling in (given, *self.spellings_of(tenant)):
            self.any_spelling_marker(spelling).unlink(missing_ok=True)
            if id_key(spelling) == id_key(tenant):
                self.opt_out_marker(spelling).unlink(missing_ok=True)

    def opt_out(self, tenant: str, extent: Iterable[str] = ()) -> None:
        """Stop serving a tenant, which need not exist yet. This works while the site runs."""
        member = self.get(tenant)
        with self.locked():
            is_new = not self.opt_out_marker(tenant).exists()
            self.mark_opt_out(tenant, extent)
            with contextlib.suppress(OSError):
                self.serve({name: entry for name, entry in read_json(self.file).items() if name != member.host_id})
            self.clear_after_opt_out(tenant, is_new)

    def clear_after_opt_out(self, tenant: str, is_new: bool) -> None:
        member = self.get(tenant)
        if self.is_erased(tenant):
            empty_except_marker(member.folder)
        elif self.has_seen(tenant):
            self.forget_data(member)
            if is_new:
                member.journal.record("left", workload=self.settings.workload)

    def finish_erasing(self) -> None:
        """Remove the erased tenants' public keys, which a round may need, and whatever fed has written since."""
        markers = self.folder.path.glob(f"tenants/*/{MARKER}")
        erased = {marker.parent.name: Folder(marker.parent) for marker in markers if ERASED in marker.read_text()}
        for folder in erased.values():
            empty_except_marker(folder)
        if erased.keys() & (trusted := read_json(self.folder.trust)).keys():
            write_json(self.folder.trust, {name: key for name, key in trusted.items() if name not in erased})


def empty_except_marker(folder: Folder) -> None:
    for path in (one for one in folder.path.iterdir() if one.name != MARKER):
        shutil.rmtree(path) if path.is_dir() else path.unlink()


def groups_among(candidates: list[Members], option: str) -> list[Tenants]:
    if not (groups := [one for one in candidates if isinstance(one, Tenants)]):
        raise FederatedError(f"{option} needs a site that has joined with --by")
    return groups


def find_tenant(candidates: list[Members], tenant: str) -> tuple[Tenants, Member]:
    """Return the one site among the candidates that has seen a tenant, and that tenant."""
    groups = groups_among(candidates, "--tenant")
    found, names = (
        [one for one in groups if one.has_seen(one.stored_name(tenant)) or one.has_opted_out(tenant)],
        ", ".join(one.folder.name for one in groups),
    )
    if not found:
        raise FederatedError(f'{names} has no tenant "{one_line(tenant)}"; fed status --tenants lists them')
    if len(found) > 1:
        names = ", ".join(full_name(one.host_id, one.settings.workload) for one in found)
        raise FederatedError(f'several sites have a tenant "{one_line(tenant)}": {names}')
    return found[0], found[0].get(found[0].stored_name(tenant))
