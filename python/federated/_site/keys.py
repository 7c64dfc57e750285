"""A site's identity key for secure aggregation, and the keys of other sites that it has verified."""

from __future__ import annotations

import contextlib
import hashlib
import shutil
from collections.abc import Iterable, Mapping
from typing import Any

from .._client.connections.coordinator import Coordinator
from .._util import program
from .._util.text import say
from ..errors import FederatedError
from .folder import read_json, write_json
from .site import Site, folders_of

CONSONANTS, VOWELS = "bdfghjklmnprstvz", "aiou"


def create_key(site: Site) -> None:
    """Generate the Island's key, or copy it from another of its workloads: the coordinator has one for each Island."""
    folder, new = site.folder, site.folder.path / "identity.new"
    new.unlink(missing_ok=True)
    if other := next(
        (one for one in folders_of(site.host_id) if one.name != site.name and one.identity.exists()), None
    ):
        shutil.copy(other.identity, new)
        shutil.copy(other.public_key, folder.public_key)
    else:
        folder.public_key.write_text(program.run("island", "keygen", str(new)))
    new.rename(folder.identity)


def enroll_key(site: Site) -> None:
    """Create the key if need be, and enroll it. This runs at each start, which completes an interrupted join."""
    folder = site.folder
    # A group never trains. fed generates and enrolls the keys of its members.
    if not folder.identity.exists() and site.settings.tenants is None:
        create_key(site)
    if not folder.trust.exists():
        write_json(folder.trust, {})
    if not folder.public_key.exists():
        return
    try:
        key = folder.public_key.read_text().strip()
        site.connection.open().call("enroll_identity", host_id=site.host_id, identity_pk=f"\\x{key}")
    except FederatedError as error:
        say(f"{site.name} cannot take part in secure aggregation yet: {error}")


def enrolled_keys(site: Site, coordinator: Coordinator, workload: Mapping[str, Any]) -> list[str]:
    """Return the keys of all Islands of the workload according to the coordinator, or none if it lacks ours."""
    keys: list[str] = coordinator.call("identity_keys", workload_id=workload["id"])
    return keys if site.members.public_keys() & set(keys) else []


def keys_to_compare(site: Site) -> list[str]:
    coordinator = site.connection.open()
    with site.members.acting(coordinator):
        workload = site.fetch_workload(coordinator)
        keys = enrolled_keys(site, coordinator, workload) if workload else []
    if not keys:
        advice = missing_key_advice(site) if site.members.public_keys() else "start the Island first"
        raise FederatedError(f"the coordinator does not have the key of {site.name}: {advice}")
    return keys


def missing_key_advice(site: Site) -> str:
    return (
        f"restart the Island with fed join --resume {site.name}. If the coordinator has another key for it, join"
        " with a new invitation, which replaces that key; all sites must then run fed keys again"
    )


def unverified(site: Site, keys: Iterable[str]) -> list[str]:
    trusted = {key.lower() for key in read_json(site.folder.trust).values()}
    return sorted(set(keys) - site.members.public_keys() - trusted)


def fingerprint_words(keys: Iterable[str]) -> str:
    """Return 128 bits as eight words. Key stretching makes it hopeless to search for other keys with these words."""
    digest = hashlib.pbkdf2_hmac(
        "sha256", " ".join(sorted(keys)).encode(), b"identity keys of a federation", 200_000, 16
    )
    return " ".join(word(int.from_bytes(digest[at : at + 2], "big")) for at in range(0, 16, 2))


def word(number: int) -> str:
    """Spell 16 bits as two syllables that can be read out in most languages."""
    first = CONSONANTS[number >> 12] + VOWELS[number >> 10 & 3]
    return first + CONSONANTS[number >> 6 & 15] + VOWELS[number >> 4 & 3] + CONSONANTS[number & 15]


def trust(site: Site, keys: Iterable[str]) -> None:
    for key in unverified(site, keys):
        program.run("island", "trust", str(site.folder.trust), f"site-{key[:16]}", key)
    report_trust(site)


def confirm_group(site: Site, names: list[str]) -> None:
    """Let the site take part in sessions of exactly these sites, although they exclude verified ones."""
    if site.host_id not in names:
        raise FederatedError(f"--group must list all sites of the session, but {','.join(names)} lacks {site.host_id}")
    program.run("island", "trust", str(site.folder.trust), "--group", ",".join(names))
    report_trust(site)


def report_trust(site: Site) -> None:
    # The Island reports them too, but later: a session that starts at once would warn of unverified keys.
    with contextlib.suppress(FederatedError, OSError):
        site.connection.open().call("report_trust", keys=f"\\x{''.join(read_json(site.folder.trust).values())}")
