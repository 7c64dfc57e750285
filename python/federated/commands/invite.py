"""fed workload invite: a code with which a site joins."""

from __future__ import annotations

import sys

from .connection import parser, print_json, server_of, text_of


def command(arguments: list[str]) -> int:
    asked = parser("workload invite", "Prints an invitation for one site: how to run fed join, and its code.")
    asked.add_argument("workload", metavar="WORKLOAD")
    asked.add_argument("island", metavar="ISLAND", help="name for the site's Island, such as clinic-north")
    asked.add_argument("--authority", metavar="FILE", help="certificate of your private CA, which the site then trusts")
    given = asked.parse_args(arguments)
    ca = None if given.authority is None else text_of("--authority", given.authority)
    invitation = server_of(given, verified=False).invitation(given.workload, given.island, ca=ca)
    if given.json:
        print_json(host_id=given.island, code=invitation["code"], url=invitation["url"] or None)
        return 0
    # Scripts read only the code, and logs get only the rest. A terminal shows both as one message.
    print(message(given.workload, given.island, invitation["url"]), file=sys.stderr, flush=True)
    print(invitation["code"])
    return 0


def message(workload: str, island: str, url: str) -> str:
    """For the site. The code follows it."""
    place = url.partition("://")[2] or "ADDRESS"
    return (
        f"Send this to {island}, by telephone or in an encrypted message:\n\n"
        f'You are invited to train "{workload}" as {island}. Your data stay on your machine. Run\n'
        f"    fed join {place} FILE\n"
        "with your data file. It shows what would be sent, and asks before it sends anything.\n"
        "It needs this code, which works once and expires in 7 days:"
    )
