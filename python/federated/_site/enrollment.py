"""Turns an invitation into a site: finds its folder and first settings, and redeems the code."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from .._client.connections import trial
from .._util.text import one_line, shell_words
from .._workload.training import TrainingSpec
from ..errors import FederatedError
from .consent import policy
from .folder import full_name, read_json, root, write_json
from .gate import Gate
from .invitation import code_digest, fetch_invitation
from .migrate import migrated_invitation
from .settings import Bounds, Settings, Tenancy
from .site import Site, folder_of, readable_sites, sites_of
from .status import State


def find_invitation(url: str, code: str, ca: str | None) -> dict[str, Any]:
    """Return the invitation with this code. If it was already used on this machine, the error says how to resume."""
    try:
        return fetch_invitation(url, code, ca)
    except FederatedError as error:
        for path in root().glob("*/invitation"):
            # The response to the enrollment was lost, and the coordinator recognises a repetition.
            if (saved := read_json(path))["place"] == code_digest("place", code).hex():
                return migrated_invitation(saved)
        if not (joined := [site.name for site in readable_sites() if site.settings.url == url]):
            raise
        advice = f"To start an Island that has already joined: fed join --resume {'|'.join(joined)}"
        raise FederatedError(f"{str(error).rstrip('.')}. {advice}") from None


def invited_site(url: str, invitation: Mapping[str, Any], file: str) -> Site:
    """Return the unsaved site that an invitation leads to. Each workload of an Island has a folder of its own."""
    host_id, workload, training = invitation["host_id"], invitation["workload"], invitation["training"]
    cap, limit = invitation.get("max_islands"), policy.default_epoch_limit(training)
    tenancy = Tenancy(secrets.token_hex(32), cap) if cap else None
    public = public_answers_in(invitation)
    folder, joined = folder_of(host_id), sites_of(host_id)
    if (site := next((one for one in joined if one.settings.workload == workload), None)) is None:
        new = Settings(
            url=url,
            workload=workload,
            training=training,
            public_answers=public,
            split_salt=f"{workload}/{host_id}",
            bounds=Bounds(limit),
            tenants=tenancy,
            install="auto",
            # Tenants get the joint model too, from fed ask without --tenant.
            use="tuned" if cap else "joint",
        )
        return Site(folder_of(full_name(host_id, workload)) if joined else folder, new)
    saved = site.settings
    if saved.url != url and not trial.is_trial(saved.url):
        raise FederatedError(
            f'{site.name} has already joined "{one_line(workload)}" at {saved.url} from this machine. If that'
            f" coordinator has moved, run fed join --resume {site.name} --address {shell_words(url)}. If this is"
            f" another one, ask for an invitation with another Island name, or remove {site.folder.path} if you no"
            " longer need it"
        )
    # The site keeps its choices, its tenants' pseudonyms and its split: with another one, its held-out rows would
    # include some that the model was trained on.
    if saved.file != file:
        saved = replace(saved, answers={}, personal={}, is_encoding_unchecked=False)
    kept = replace(
        saved.with_training(training),
        bounds=replace(saved.bounds, max_local_epochs=saved.bounds.max_local_epochs or limit),
        tenants=replace(saved.tenants, max_islands=cap) if saved.tenants and cap else tenancy,
    )
    return Site(site.folder, replace(kept, url=url, workload_id=None, public_answers=public))


def public_answers_in(invitation: Mapping[str, Any]) -> tuple[str, ...] | None:
    """Take public answers only for a workload whose consent screen names them."""
    spec = TrainingSpec.parse(invitation["training"])
    if not spec.public_examples or not spec.descriptor.takes_public_examples:
        return None
    return tuple(map(str, invitation.get("public_answers") or ()))


def redeem(site: Site, invitation: Mapping[str, Any], code: str, ca: str | None) -> dict[str, Any]:
    """Exchange the code for a credential, and return the sent summary. The invitation stays until the site is saved."""
    siblings = [one for one in site.siblings() if one.connection.reaches(site.settings.url)]
    if trial.is_trial(site.settings.url):
        invitation = {"password": password_for(site, siblings), **invitation}
    site.folder.create()
    write_json(site.folder.invitation, {**invitation, "place": code_digest("place", code).hex()})
    # Enrollment replaces the summaries of all of the Island's workloads.
    joined = [*(one for one in siblings if one.status.state is not State.LEFT), site]
    summaries = {one.settings.workload: Gate(one.settings).summary(one.folder) for one in joined}
    site.connection.redeem(invitation, code, ca, {"data": summaries})
    for sibling in siblings if site.folder.login.exists() else ():
        write_json(sibling.folder.login, read_json(site.folder.login))
    # fed would refuse a new workload that has the name of one that it accepted earlier.
    for file in site.folder.path.glob("**/state/accepted.json"):
        file.unlink()
    return summaries[site.settings.workload]


def password_for(site: Site, siblings: list[Site]) -> str:
    """Choose the password for fed serve, where an Island has one login. A further workload keeps it."""
    if siblings and not site.folder.settings.exists():
        return str(read_json(siblings[0].folder.login)["password"])
    if running := [one.name for one in siblings if one.folder.is_running()]:
        raise FederatedError(
            f"a new invitation replaces the login that {running[0]} is using. Stop it first; the code is still valid"
        )
    return secrets.token_hex(32)
