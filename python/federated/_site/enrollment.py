"""Turns an invitation into a site: finds its folder and first settings, and redeems the code."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from .._connections import trial
from .._text import one_line
from ..errors import FederatedError
from .consent import policy
from .folder import read_json, root, write_json
from .invitation import code_digest, fetch_invitation
from .settings import Bounds, Settings, Tenancy
from .site import Site, all_sites, folder_of


def find_invitation(url: str, code: str, ca: str | None) -> dict[str, Any]:
    """Return the invitation with this code. If it was already used on this machine, the error says how to resume."""
    try:
        return fetch_invitation(url, code, ca)
    except FederatedError as error:
        for path in root().glob("*/invitation"):
            # The response to the enrollment was lost, and the coordinator recognises a repetition.
            if (saved := read_json(path))["place"] == code_digest("place", code).hex():
                return saved
        if not (joined := [site.name for site in all_sites() if site.settings.url == url]):
            raise
        advice = f"To start an Island that has already joined: fed join --resume {'|'.join(joined)}"
        raise FederatedError(f"{str(error).rstrip('.')}. {advice}") from None


def invited_site(url: str, invitation: Mapping[str, Any], file: str) -> Site:
    """Return the unsaved site that an invitation leads to."""
    folder, workload, training = folder_of(invitation["host_id"]), invitation["workload"], invitation["training"]
    cap, limit = invitation.get("max_islands"), policy.default_epoch_limit(training)
    tenancy = Tenancy(secrets.token_hex(32), cap) if cap else None
    if not folder.settings.exists():
        # Tenants get the joint model too, from fed ask without --tenant.
        own: Any = {"split_salt": f"{workload}/{invitation['host_id']}", "use": "tuned" if cap else "joint"}
        return Site(
            folder,
            Settings(url=url, workload=workload, training=training, bounds=Bounds(limit), tenants=tenancy, **own),
        )
    saved = Site(folder).settings
    if saved.workload != workload or not (saved.url == url or trial.is_trial(saved.url)):
        raise FederatedError(
            f'{folder.name} has already joined "{one_line(saved.workload)}" at {saved.url} from this machine. To join'
            f' "{one_line(workload)}" at {url}, ask for an invitation with another Island name, or remove'
            f" {folder.path} if you no longer need it"
        )
    # The site keeps its choices, its tenants' pseudonyms and its split: with another one, its held-out rows would
    # include some that the model was trained on.
    kept = replace(
        saved,
        answers=saved.answers if saved.file == file else {},
        bounds=replace(saved.bounds, max_local_epochs=saved.bounds.max_local_epochs or limit),
        tenants=replace(saved.tenants, max_islands=cap) if saved.tenants and cap else tenancy,
    )
    return Site(folder, replace(kept, url=url, training=training, workload_id=None))


def redeem(site: Site, invitation: Mapping[str, Any], code: str, ca: str | None) -> None:
    """Exchange the code for a credential, and send the summary. The invitation is kept until the site is saved."""
    site.folder.create()
    if trial.is_trial(site.settings.url):
        invitation = {"password": secrets.token_hex(32), **invitation}
    write_json(site.folder.invitation, {**invitation, "place": code_digest("place", code).hex()})
    site.connection.redeem(invitation, code, ca, {"data": {site.settings.workload: site.settings.shared_summary}})
    # fed would refuse a new workload that has the name of one that it accepted earlier.
    for file in site.folder.path.glob("**/state/accepted.json"):
        file.unlink()
