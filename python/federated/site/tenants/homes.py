"""Each tenant's folder within that of its site, and the tenants that fed serves."""

from __future__ import annotations

import contextlib
import hmac
import json
import shutil
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ..._connections.coordinator import Coordinator
from ..._data.tenants import Source
from ..._text import one_line
from ...errors import FederatedError
from ..home import Home, State


class TenantHome(Home):
    """A tenant has its own state, journal and tuned model. It shares the credential and the joint model."""

    def __init__(self, site: Home, host_id: str) -> None:
        super().__init__(host_id, site.folder / "tenants")
        self.site, self.models, self.running = site, site.models, site.running
        # Not a state in the status, which the running site may overwrite at the same moment.
        self.opt_out = self.folder / "opted-out"

    @classmethod
    def of(cls, site: Home, settings: Mapping[str, Any], tenant: str) -> TenantHome:
        """The host id is a pseudonym. Its key stays at the site, so nobody else can try out names."""
        digest = hmac.new(bytes.fromhex(settings["tenants"]["key"]), json.dumps(tenant).encode(), "sha256")
        return cls(site, f"{site.host_id}.{digest.hexdigest()[:12]}")

    @property
    def has_tenants(self) -> bool:
        return False

    @property
    def own(self) -> dict[str, Any]:
        """The tenant's ID, and facts about its data. Empty if the site has not seen the tenant yet."""
        try:
            return dict(json.loads((self.folder / "tenant.json").read_text()))
        except FileNotFoundError:
            return {}

    @property
    def settings(self) -> dict[str, Any]:
        return tenant_settings(self.site.settings, self.own)

    @settings.setter
    def settings(self, values: dict[str, Any]) -> None:
        own = {
            key: values[key]
            for key in ("tenant", "sha256", "consent", "summary", "missing", "columns")
            if key in values
        }
        if own != self.own:
            self.create()
            self.write(self.folder / "tenant.json", json.dumps(own, indent=2) + "\n")

    @property
    def state(self) -> State:
        return State.LEFT if self.opt_out.exists() else super().state

    def coordinator(self, ca_file: Path | None = None) -> Coordinator:
        return self.site.coordinator(ca_file)

    def forget_data(self) -> None:
        """Removes what was computed from the tenant's rows. The journal and the opt-out stay."""
        shutil.rmtree(self.folder / "comparison", ignore_errors=True)
        self.settings = {"tenant": self.own["tenant"]}


def tenant_settings(site: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
    """A tenant's data are compared with their first reading since the site's last consent."""
    if own.get("consent") != site["consent"]:
        own = {key: own[key] for key in ("tenant", "sha256") if key in own}
    shared = {key: value for key, value in site.items() if key not in ("summary", "missing")}
    return {**shared, **own, "split_salt": f"{site['split_salt']}/{own['tenant']}"}


def source_of(settings: Mapping[str, Any], wanted: Sequence[str]) -> Source:
    how = (settings["tenants"].get(key) for key in ("column", "list", "role", "setting"))
    return Source(Path(settings["file"]), wanted, settings["answers"], *how)


def tenant_homes(site: Home) -> Iterator[TenantHome]:
    """Of all tenants that the site has ever seen."""
    return (TenantHome(site, path.parent.name) for path in sorted(site.folder.glob("tenants/*/tenant.json")))


def islands_of(site: Home) -> list[Home]:
    """The Islands that train at a site: its tenants that take part, or else the site's own."""
    return [TenantHome(site, host_id) for host_id in site.members] if site.has_tenants else [site]


def find(sites: Sequence[Home], tenant: str) -> TenantHome:
    sites = [site for site in sites if site.has_tenants]
    if not sites:
        raise FederatedError("--tenant needs a site that has joined with --by")
    found = [home for site in sites if (home := TenantHome.of(site, site.settings, tenant)).own]
    names = ", ".join(site.host_id for site in sites)
    if not found:
        raise FederatedError(f'{names} has no tenant "{one_line(tenant)}"; fed status --tenants lists them')
    if len(found) > 1:
        raise FederatedError(f'several sites have a tenant "{one_line(tenant)}": {names}')
    return found[0]


def retire_others(way: Coordinator, members: Mapping[str, Any]) -> None:
    """Takes all other tenants out of their sessions, and withdraws their consent."""
    for member in way.call("members"):
        if not member["retired"] and member["host_id"] not in members:
            way.call("retire_member", host_id=member["host_id"])


def opt_out(home: TenantHome) -> str | None:
    """Works while the site runs. Returns the reason if the coordinator could not be told."""
    if not home.opt_out.exists():
        home.opt_out.touch(0o600)
        home.record(event="left", workload=home.settings["workload"])
    home.forget_data()
    members = {host_id: entry for host_id, entry in home.site.members.items() if host_id != home.host_id}
    with contextlib.suppress(OSError):
        home.site.members = members
    try:
        retire_others(home.coordinator(), members)
    except (FederatedError, OSError) as error:
        return str(error).rstrip(".")
    return None
