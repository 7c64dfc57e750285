"""The members of a site. Each is an Island with its own data: the site itself, or each of its tenants."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass

from .._client.connections.coordinator import OVER, Coordinator
from ..errors import FederatedError
from .folder import Folder
from .journal import Journal
from .settings import Baseline, Settings


@dataclass(frozen=True)
class Member:
    host_id: str
    folder: Folder
    split_salt: str | None
    # Its name in the privacy ledger.
    dataset: str
    # None until its first reading after the site's consent.
    baseline: Baseline | None
    # Its ID in the site's data, and the digest of its rows. The only member of a site has neither.
    tenant: str | None = None
    sha256: str | None = None

    @property
    def journal(self) -> Journal:
        return Journal(self.folder.journal)

    @property
    def owns_site_model(self) -> bool:
        """True if the site installs this member's tuned model. Otherwise only the tuned weights are kept."""
        return self.tenant is None


@dataclass(frozen=True)
class Members:
    """The usual case of one member, which shares the site's name and folder. `Tenants` has many."""

    host_id: str
    folder: Folder
    settings: Settings

    def known(self) -> list[Member]:
        """Return all members that the site has seen."""
        settings = self.settings
        return [Member(self.host_id, self.folder, settings.split_salt, settings.budget.dataset, settings)]

    def active(self) -> list[Member]:
        """Return the members that take part."""
        return self.known()

    def acting(self, coordinator: Coordinator) -> AbstractContextManager[object]:
        """Return a context in which the connection may read the members' sessions and models."""
        return nullcontext()

    def public_keys(self) -> set[str]:
        return {self.folder.public_key.read_text().strip()} if self.folder.public_key.exists() else set()

    def withdraw(self, coordinator: Coordinator) -> None:
        """Withdraw the consent of all members, and take them out of their sessions."""
        workload = self.settings.workload
        try:
            # By name, because a workload in the trash is not listed.
            coordinator.call("refuse_workload", workload_id=None, workload=workload)
        except FederatedError:
            # A deleted workload has no consent left to withdraw.
            if coordinator.rows("workloads", name=workload):
                raise
        for session in coordinator.rows("sessions"):
            if session["workload"] == workload and session["status"] not in OVER:
                coordinator.call("leave", session_id=session["id"], reason="consent withdrawn")
