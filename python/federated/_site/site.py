"""A site that has joined a workload: its folder and settings, and the parts that are made from them."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from itertools import starmap
from typing import Any

from .._bases.files import fetch_by_name
from .._client.base_transfer.download import download_base, is_missing, needs_coordinator
from .._client.connections.coordinator import Coordinator
from .._util.text import warn
from ..errors import FederatedError
from .connection import Connection
from .consent import policy
from .folder import Folder, full_name, joined_folders, root
from .journal import Journal
from .members import Members
from .migrate import locked, migrate_folders
from .settings import NewerSettings, Settings, read_settings, settings_in, write_settings
from .status import Status, read_status, update_status
from .tenants.members import Tenants


class Site:
    """A site. One that is made with other `settings` changes nothing on disk until `save()` is called."""

    def __init__(self, folder: Folder, settings: Settings | None = None) -> None:
        if settings is None and not folder.settings.exists():
            joined = ", ".join(one.name for one in joined_folders()) or "none yet"
            raise FederatedError(f'no Island "{folder.name}" has joined from this machine; Islands here: {joined}')
        if settings is None:
            migrate_folders()
            settings = read_settings(folder.settings)
        self.folder, self.settings = folder, settings
        self.name, self.host_id = folder.name, folder.host_id
        self.journal = Journal(folder.journal)

    @property
    def full_name(self) -> str:
        """The name that stands for this workload alone, even in commands that take ISLAND for all of them."""
        return full_name(self.host_id, self.settings.workload)

    def siblings(self) -> list[Site]:
        """Return the sites of the same Island for other workloads."""
        return [site for site in sites_of(self.host_id) if site.name != self.name]

    @property
    def members(self) -> Members:
        parts = self.host_id, self.folder, self.settings
        return Tenants(*parts, self.settings.tenants) if self.settings.tenants else Members(*parts)

    @property
    def connection(self) -> Connection:
        return Connection(self.folder, self.settings.url)

    @property
    def status(self) -> Status:
        return read_status(self.folder)

    def update_status(self, **changes: Any) -> None:
        update_status(self.folder, **changes)

    def save(self, settings: Settings | None = None) -> None:
        """Write the settings, or new ones. Those apply to this process even if they cannot be written."""
        if settings is not None:
            self.settings = settings
        # A migration in another process must not put back the settings that it has read.
        with locked(self.folder.path.parent):
            write_settings(self.folder.settings, self.settings)

    def obtain_base(self, ca: str | None = None, code: str | None = None) -> None:
        """Download the base model from the coordinator if this machine lacks it. `code` is that of an invitation."""
        base = self.settings.spec.base
        # Only the Hub vouches for a name. A coordinator's copy could be any model, also one that is already here.
        if self.settings.policy and needs_coordinator(base) and "bases" in policy.read(self.settings.policy):
            warn("your policy allows base models by name, so the coordinator's copy of the base is not enough")
            fetch_by_name(base)
        elif is_missing(base):
            download_base(partial(self.connection.for_transfer, ca, code), self.settings.workload, base)

    def is_in_session(self, coordinator: Coordinator, status: str = "training") -> bool:
        return any(row["workload"] == self.settings.workload for row in coordinator.rows("sessions", status=status))

    def fetch_workload(self, coordinator: Coordinator) -> dict[str, Any] | None:
        """Return the workload as the coordinator has it now, or None if it is deleted or in the trash."""
        return next(iter(coordinator.rows("workloads", name=self.settings.workload)), None)


def folder_of(name: str) -> Folder:
    # The coordinator's rule is checked here too, because any other name could lead to another folder.
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}(@[A-Za-z0-9._-]{1,99})?", name):
        raise FederatedError(
            f"{name!r:.120} is not a valid Island name; use up to 100 letters, digits, dots, dashes and underscores"
        )
    return Folder(root() / name)


def folders_of(host_id: str) -> list[Folder]:
    return [folder for folder in joined_folders() if folder.host_id == host_id]


def sites_of(host_id: str) -> list[Site]:
    return list(starmap(Site, settings_in(folders_of(host_id), lambda _: True)))


def open_sites(name: str) -> list[Site]:
    """Return all sites of ISLAND, the one that joined first at the front, or the one of ISLAND@WORKLOAD."""
    folder = folder_of(name)

    def is_named(newer: NewerSettings) -> bool:
        return newer.workload is None or name in (folder.host_id, full_name(folder.host_id, newer.workload))

    sites = starmap(Site, settings_in(folders_of(folder.host_id), is_named))
    # Otherwise Site() explains that there is none.
    return [site for site in sites if name in (site.host_id, site.name, site.full_name)] or [Site(folder)]


def open_site(name: str) -> Site:
    folder = folder_of(name)
    return Site(folder) if folder.settings.exists() else open_sites(name)[0]


def all_sites(workload: str | None = None) -> list[Site]:
    """Return the sites of this user on this machine, or only those that have joined a workload."""
    sites = readable_sites(lambda newer: workload is None or newer.workload in (None, workload))
    return [site for site in sites if workload in (None, site.settings.workload)]


def readable_sites(is_needed: Callable[[NewerSettings], bool] = lambda _: False) -> list[Site]:
    """Return the sites of this user, except those of a later release. Raise if one of those is needed."""
    return list(starmap(Site, settings_in(joined_folders(), is_needed)))
