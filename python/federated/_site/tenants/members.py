"""The tenants of a site: their pseudonyms, their folders and the file from which fed serves them."""

from __future__ import annotations

import contextlib
import hmac
import json
import shutil
from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from ..._connections.coordinator import Coordinator
from ..._text import one_line
from ...errors import FederatedError
from ..folder import Folder, read_json, write_json
from ..members import Member, Members
from ..settings import Baseline, Tenancy, parse
from ..status import read_status


@dataclass(frozen=True)
class Tenants(Members):
    """The site's name is that of a group, which never trains. Its tenants share the credential and the joint model."""

    tenancy: Tenancy

    @property
    def file(self) -> Path:
        """The members file, which fed reloads when it changes."""
        return self.folder.path / "members.json"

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
        return Member(folder.name, folder, salt, f"tenant {tenant}", baseline, tenant, record.get("sha256"))

    def has_seen(self, tenant: str) -> bool:
        return (self.folder_of(tenant).path / "tenant.json").exists()

    def known(self) -> list[Member]:
        return [self.get(read_json(path)["tenant"]) for path in sorted(self.folder.path.glob("tenants/*/tenant.json"))]

    def active(self) -> list[Member]:
        served = read_json(self.file)
        return [member for member in self.known() if member.host_id in served]

    def save(self, member: Member) -> None:
        facts = {"tenant": member.tenant, "sha256": member.sha256, "consent": self.settings.consent}
        member.folder.create()
        write_json(member.folder.path / "tenant.json", {**facts, **(vars(member.baseline) if member.baseline else {})})

    def forget_data(self, member: Member) -> None:
        """Remove what was computed from a tenant's rows. Its journal and its opt-out stay."""
        shutil.rmtree(member.folder.comparison, ignore_errors=True)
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

    def retire_others(self, coordinator: Coordinator) -> None:
        """Withdraw the consent of all tenants that fed does not serve, and take them out of their sessions."""
        served = read_json(self.file)
        for row in coordinator.call("members"):
            if not row["retired"] and row["host_id"] not in served:
                coordinator.call("retire_member", host_id=row["host_id"])

    def withdraw(self, coordinator: Coordinator) -> None:
        self.serve({})
        self.retire_others(coordinator)

    def opt_out_marker(self, tenant: str) -> Path:
        """Return the file that marks an opt-out. The status would not do, because the running site overwrites it."""
        return self.folder_of(tenant).path / "opted-out"

    def has_opted_out(self, tenant: str) -> bool:
        return self.opt_out_marker(tenant).exists()

    def opt_out(self, tenant: str) -> None:
        """Stop serving a tenant. This works while the site runs."""
        member = self.get(tenant)
        if not self.has_opted_out(tenant):
            self.opt_out_marker(tenant).touch(0o600)
            member.journal.record("left", workload=self.settings.workload)
        self.forget_data(member)
        with contextlib.suppress(OSError):
            self.serve({name: entry for name, entry in read_json(self.file).items() if name != member.host_id})


def groups_among(candidates: list[Members], option: str) -> list[Tenants]:
    if not (groups := [one for one in candidates if isinstance(one, Tenants)]):
        raise FederatedError(f"{option} needs a site that has joined with --by")
    return groups


def find_tenant(candidates: list[Members], tenant: str) -> tuple[Tenants, Member]:
    """Return the one site among the candidates that has seen a tenant, and that tenant."""
    groups = groups_among(candidates, "--tenant")
    found, names = [one for one in groups if one.has_seen(tenant)], ", ".join(one.folder.name for one in groups)
    if not found:
        raise FederatedError(f'{names} has no tenant "{one_line(tenant)}"; fed status --tenants lists them')
    if len(found) > 1:
        raise FederatedError(f'several sites have a tenant "{one_line(tenant)}": {names}')
    return found[0], found[0].get(tenant)
