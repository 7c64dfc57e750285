"""fed keys ISLAND: verifies the other sites' keys for secure aggregation, by eight words that people compare."""

from __future__ import annotations

import contextlib
import hashlib
import json
import sys
from collections.abc import Iterable

from .. import _program
from .._text import one_line
from ..errors import FederatedError
from ..site import membership
from ..site.home import Home
from .connection import about_island

CONSONANTS, VOWELS = "bdfghjklmnprstvz", "aiou"


def command(arguments: list[str]) -> int:
    asked = about_island(
        "keys",
        "Shows an eight-word fingerprint of the sites' keys for secure aggregation."
        " Compare it with the other sites by telephone. If all sites see the same words, no key has been replaced.",
    )
    asked.add_argument("--words", help="the words that another site has read out; skips the question")
    given = asked.parse_args(arguments)
    if given.words is not None and (count := len(given.words.split())) != 8:
        raise FederatedError(f"--words needs all eight words, but got {count}")
    home = Home(given.island)
    keys = keys_of(home)
    found = words_of(keys)
    print(
        one_line(f'Sites that have joined "{home.settings["workload"]}": {len(keys)}. The fingerprint of their keys:')
    )
    print(f"    {found}", flush=True)
    if given.words is not None and given.words.casefold().split() != found.split():
        raise FederatedError(
            "the words differ: either another site has joined in the meantime, or a key has been replaced."
            " Do not trust these keys"
        )
    if given.words is None and not (sys.stdin.isatty() and agreed()):
        print(f"No key was verified. If all sites see these words, run: fed keys {home.host_id} --words '{found}'")
        return 0
    trust(home, keys)
    print("The other sites' keys are now trusted; no restart is needed. Repeat this step when another site joins.")
    return 0


def agreed() -> bool:
    return input("Do all sites see the same words? [y/N] ").strip().lower() in ("y", "yes")


def keys_of(home: Home) -> list[str]:
    way = home.coordinator()
    with home.reading(way):
        workload = membership.workload_of(home, way)
        keys = membership.peer_keys(home, way, workload) if workload else []
    if not keys:
        raise FederatedError(f"the coordinator does not have the key of {home.host_id}: start the Island first")
    return keys


def words_of(keys: Iterable[str]) -> str:
    """128 bits. The many steps make it hopeless to look for other keys with the same words."""
    text = " ".join(sorted(keys)).encode()
    found = hashlib.pbkdf2_hmac("sha256", text, b"identity keys of a federation", 200_000, 16)
    return " ".join(word(int.from_bytes(found[at : at + 2], "big")) for at in range(0, 16, 2))


def word(number: int) -> str:
    """Two syllables that can be read out in most languages."""
    syllables = [
        CONSONANTS[number >> 12],
        VOWELS[number >> 10 & 3],
        CONSONANTS[number >> 6 & 15],
        VOWELS[number >> 4 & 3],
    ]
    return "".join(syllables) + CONSONANTS[number & 15]


def trust(home: Home, keys: Iterable[str]) -> None:
    for key in membership.unverified(home, keys):
        _program.run("island", "trust", str(home.trust), f"site-{key[:16]}", key)
    # The Island reports them too, but later: a session that starts at once would warn of unverified keys.
    with contextlib.suppress(FederatedError, OSError):
        trusted = "".join(json.loads(home.trust.read_text()).values())
        home.coordinator().call("report_trust", keys=f"\\x{trusted}")
