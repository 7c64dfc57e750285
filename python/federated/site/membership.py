"""Joining and leaving: what changes in the Island's folder, and what the coordinator is told."""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from .. import _program
from .._client.display import lost
from .._client.run import OVER
from .._connections import trial
from .._connections.coordinator import Coordinator
from ..errors import FederatedError
from . import budget, policy, service
from .home import Home, State, homes, root, shared_summary
from .invitation import as_invited, digest, look
from .tenants import choices
from .tenants.homes import retire_others


def invited(url: str, code: str, ca_file: Path | None) -> dict[str, Any]:
    """The invitation with this code. If it was already used on this machine, the error says how to resume."""
    try:
        return look(url, code, ca_file)
    except FederatedError as error:
        for path in root().glob("*/invitation"):
            # The answer to enrolling got lost, and the server knows who asks for it again.
            if (kept := json.loads(path.read_text()))["place"] == digest("place", code).hex():
                return dict(kept)
        joined = [home.host_id for home in homes() if home.settings["url"] == url]
        if not joined:
            raise
        advice = f"To start an Island that has already joined: fed join --resume {'|'.join(joined)}"
        raise FederatedError(f"{str(error).rstrip('.')}. {advice}") from None


def first_settings(home: Home, url: str, invitation: Mapping[str, Any], file: Path) -> dict[str, Any]:
    """A site that joins again keeps its policy, bounds and split, and its answers if the file is the same."""
    before = home.settings if (home.folder / "settings.json").exists() else {}
    settings = {
        "url": url,
        "workload": invitation["workload"],
        "training": invitation["training"],
        "answers": before["answers"] if before.get("file") == str(file.resolve()) else {},
        "policy": before.get("policy"),
        "bounds": {**policy.default_bounds(invitation["training"]), **before.get("bounds", {})},
        "split_salt": home.split_salt(invitation["workload"]),
        **{key: before[key] for key in ("tenants",) if key in before},
        **({"budget": before["budget"]} if "budget" in before and before["workload"] == invitation["workload"] else {}),
    }
    return choices.invited(settings, invitation.get("max_islands"))


def enroll(
    home: Home, settings: Mapping[str, Any], certificate: str | None, invitation: dict[str, Any], code: str
) -> None:
    """Redeems the invitation for a token or a database login, and sends the summary."""
    home.create()
    url, about = settings["url"], {"data": {invitation["workload"]: shared_summary(settings)}}
    if trial.is_trial(url):
        invitation = {"password": secrets.token_hex(32), **invitation}
    home.write(home.invitation, json.dumps({**invitation, "place": digest("place", code).hex()}))
    home.ca.unlink(missing_ok=True)
    if trial.is_trial(url):
        redeem_for_login(home, url, invitation, code, about)
    else:
        connection = ["--url", url]
        if certificate:
            home.ca.write_text(certificate)
            connection += ["--ca-file", str(home.ca_file())]
        given = ["--invite", "-", "--token-file", str(home.token), "--capabilities", json.dumps(about)]
        _program.run("island", "enroll", *connection, *given, given=invitation["invite"])
        home.login.unlink(missing_ok=True)
    # At once, as the code is used up: --resume does whatever is left.
    agree(home, settings)
    home.invitation.unlink()
    # fed would refuse a new workload that has the name of one that it accepted earlier.
    for folder in (home.folder, *home.folder.glob("tenants/*")):
        (folder / "state/accepted.json").unlink(missing_ok=True)
    if home.has_tenants:
        # Its Islands trust each other. fed status says if there are keys of other sites to verify.
        return
    print(
        f"Next step, when all sites have joined: run fed keys {home.host_id} in another terminal, and check that the"
        f" other sites see the same eight words. Until then, {home.host_id} declines sessions with secure aggregation.",
        flush=True,
    )


def redeem_for_login(home: Home, url: str, invitation: Mapping[str, Any], code: str, about: Mapping[str, Any]) -> None:
    login = {"role": invitation["role"], "password": invitation["password"]}
    try:
        as_invited(url, code).redeem(code, login["password"], about)
    except FederatedError as error:
        # If only the answer was lost, now or at an earlier attempt, the login works.
        try:
            trial.TrialDatabase(url, **login)
        except FederatedError:
            raise error from None
    home.write(home.login, json.dumps(login))


def agree(home: Home, settings: Mapping[str, Any], change: str | None = None) -> None:
    """Saves what the owner has agreed to, and takes the Island to JOINED from any state."""
    budget.save_limit(home, settings)
    home.settings = dict(settings)
    home.enter(State.JOINED, leave_pending=None, problem=None)
    facts = {"told": home.shared_summary, **({"changes": [change]} if change else {})}
    home.record(event="agreed", workload=settings["workload"], file=settings["file"], **facts)
    service.stop_repeating_leave(home)


def make_room(home: Home, for_service: bool) -> None:
    """A running Island would not apply new settings. A service is stopped if it is about to be restarted."""
    if for_service:
        service.stop(home)
    if home.runs():
        raise FederatedError(
            f"{home.host_id} is already running. Stop it with Ctrl-C first, or add --background if it runs as a service"
        )


def workload_of(home: Home, way: Coordinator) -> dict[str, Any] | None:
    """As the coordinator has it now. None if it is deleted or in the trash."""
    return next(iter(way.rows("workloads", name=home.settings["workload"])), None)


def introduce(home: Home) -> None:
    """Enrolls the key for secure aggregation. It runs at each start, which completes an interrupted join."""
    if not home.identity.exists() and not home.has_tenants:
        new = home.folder / "identity.new"
        new.unlink(missing_ok=True)
        home.public.write_text(_program.run("island", "keygen", str(new)))
        new.rename(home.identity)
    if not home.trust.exists():
        # Keys of other Islands, which their owners tell each other.
        home.write(home.trust, "{}\n")
    if not home.public.exists():
        return
    try:
        key = home.public.read_text().strip()
        home.coordinator().call("enroll_identity", host_id=home.host_id, identity_pk=f"\\x{key}")
    except FederatedError as error:
        print(f"{home.host_id} cannot take part in secure aggregation yet: {error}", flush=True)


def peer_keys(home: Home, way: Coordinator, workload: Mapping[str, Any]) -> list[str]:
    """The keys of all Islands of the workload, as the coordinator states them. Empty if it lacks this Island's."""
    keys: list[str] = way.call("identity_keys", workload_id=workload["id"])
    return keys if own_keys(home) & set(keys) else []


def trusted_keys(home: Home) -> dict[str, str]:
    trusted = json.loads(home.trust.read_text()) if home.trust.exists() else {}
    return {name: key.lower() for name, key in trusted.items()}


def own_keys(home: Home) -> set[str]:
    """fed makes those of tenants, and adds them to the trust file."""
    if home.has_tenants:
        return {key for name, key in trusted_keys(home).items() if name.startswith(f"{home.host_id}.")}
    return {home.public.read_text().strip()} if home.public.exists() else set()


def unverified(home: Home, keys: Iterable[str]) -> list[str]:
    return sorted(set(keys) - own_keys(home) - set(trusted_keys(home).values()))


def key_status(home: Home, way: Coordinator, workload: Mapping[str, Any]) -> list[str]:
    """For fed status: whether the Island is ready for secure aggregation. Nothing while it has no peers."""
    try:
        keys = set(peer_keys(home, way, workload)) - own_keys(home)
        missing = len(unverified(home, keys)) if keys else 0
    except (FederatedError, OSError, ValueError):
        # The Island has not accepted the workload yet. Other lines report other causes.
        return []
    if missing:
        return [
            f"It declines sessions with secure aggregation, because {missing} of the {len(keys)} other sites' keys"
            f" {'is' if missing == 1 else 'are'} not verified. Run fed keys {home.host_id}."
        ]
    return ["It is ready for secure aggregation: the keys of all other sites are verified."] * bool(keys)


def exclusion(way: Coordinator, sessions: list[dict[str, Any]]) -> list[str]:
    """For fed status: why the Island is out of the running sessions, or was out of the last one."""
    found, latest = [], max(sessions, key=lambda row: str(row["created_at"]), default=None)
    for session in (row for row in sessions if row["status"] not in OVER or row is latest):
        # An Island sees no other participant.
        for own in lost(way.ask("session", id=session["id"])):
            if own["reason"] and own["reason"] not in (session["reason"] or ""):
                tense = "was" if session["status"] in OVER else "is"
                found.append(f'It {tense} out of session "{session["name"]}": {own["reason"]}.')
    return found


def send_summary(home: Home, way: Coordinator, summary: Mapping[str, Any]) -> None:
    """Replaces what the coordinator knows about the site's data. An empty summary removes it."""
    workload = home.settings["workload"]
    for island in way.rows("islands", host_id=home.host_id):
        capabilities = island["capabilities"]
        data = dict(capabilities["data"]) if isinstance(capabilities.get("data"), dict) else {}
        if data.pop(workload, {}) != summary:
            data.update({workload: summary} if summary else {})
            way.call("heartbeat", capabilities={**capabilities, "data": data})


def leave(home: Home) -> str | None:
    """Stops the Island, then tells the coordinator. Returns the reason if that has to wait."""
    workload = home.settings["workload"]
    had_service = service.remove(home)
    if home.runs():
        raise FederatedError(f"{home.host_id} is running; stop it with Ctrl-C before you run fed leave")
    home.cache_file.unlink(missing_ok=True)
    is_new = home.state is not State.LEFT
    home.enter(State.LEFT, leave_pending=True, problem=None, outdated=None)
    if is_new:
        home.record(event="left", workload=workload)
    problem = finish_leaving(home)
    if problem and had_service:
        service.repeat_leave(home)
    return problem


def finish_leaving(home: Home) -> str | None:
    """Tells the coordinator, unless it knows. Returns the reason if that fails."""
    if not home.status.get("leave_pending"):
        return None
    try:
        withdraw(home, home.coordinator())
    except (FederatedError, OSError) as error:
        return str(error).rstrip(".")
    home.note(leave_pending=None)
    service.stop_repeating_leave(home)
    return None


def withdraw(home: Home, way: Coordinator) -> None:
    if home.has_tenants:
        home.members = {}
        retire_others(way, {})
    else:
        refuse_workload(way, home.settings["workload"])
    send_summary(home, way, {})


def refuse_workload(way: Coordinator, workload: str) -> None:
    try:
        # By name, because a workload in the trash is not listed.
        way.call("refuse_workload", workload_id=None, workload=workload)
    except FederatedError:
        # A server of version 0.3.0 takes only the id.
        for found in way.rows("workloads", name=workload):
            way.call("refuse_workload", workload_id=found["id"])
    for session in way.rows("sessions"):
        if session["workload"] == workload and session["status"] not in OVER:
            way.call("leave", session_id=session["id"], reason="consent withdrawn")
