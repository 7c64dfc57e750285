"""fed keys ISLAND: verifies the other sites' keys for secure aggregation, by eight words that people compare."""

from __future__ import annotations

import sys

from .._site import keys
from .._site.site import open_site
from .._util.text import print_wrapped, say
from ..errors import FederatedError
from .connection import about_island
from .options import ask_yes_or_no


def command(arguments: list[str]) -> int:
    parser = about_island(
        "keys",
        "Shows an eight-word fingerprint of the sites' keys for secure aggregation."
        " Compare it with the other sites by telephone. If all sites see the same words, no key has been replaced.",
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--words", help="the words that another site has read out; skips the question")
    choice.add_argument(
        "--group",
        metavar="SITE,...",
        help="take part in sessions of exactly these sites. Ask the excluded sites first: such a sum tells about them",
    )
    args = parser.parse_args(arguments)
    if args.group is not None:
        names = sorted({name.strip() for name in args.group.split(",")} - {""})
        keys.confirm_group(site := open_site(args.island), names)
        print_wrapped(f"{site.name} now takes part in sessions of exactly {', '.join(names)}; no restart is needed.")
        return 0
    if args.words is not None and (count := len(args.words.split())) != 8:
        raise FederatedError(f"--words needs all eight words, but got {count}")
    site = open_site(args.island)
    words = keys.fingerprint_words(found := keys.keys_to_compare(site))
    say(
        f'Sites that have joined "{site.settings.workload}": {len(found)}. The fingerprint of their keys:',
        f"    {words}",
    )
    if args.words is not None and args.words.casefold().split() != words.split():
        raise FederatedError(
            "the words differ: either another site has joined in the meantime, or a key has been replaced."
            " Do not trust these keys"
        )
    if args.words is None and not (sys.stdin.isatty() and ask_yes_or_no("Do all sites see the same words?")):
        print_wrapped(f"No key was verified. If all sites see these words, run: fed keys {site.name} --words '{words}'")
        return 0
    keys.trust(site, found)
    print_wrapped(
        "The other sites' keys are now trusted; no restart is needed. Repeat this step when another site joins."
    )
    return 0
