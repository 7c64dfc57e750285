"""fed workload invite: a code with which a site joins."""

from __future__ import annotations

import sys
import warnings

from .connection import parser, print_json, server_of, text_of


def command(arguments: list[str]) -> int:
    asked = parser("workload invite", "Prints an invitation for one site: how to run fed join, and its code.")
    asked.add_argument("workload", metavar="WORKLOAD")
    asked.add_argument("island", metavar="ISLAND", help="name for the site's Island, such as clinic-north")
    asked.add_argument("--authority", metavar="FILE", help="certificate of your private CA, which the site then trusts")
    asked.add_argument(
        "--max-islands",
        type=int,
        metavar="N",
        help="invite a group of up to N Islands, such as one per tenant (administrators only)",
    )
    given = asked.parse_args(arguments)
    ca = None if given.authority is None else text_of("--authority", given.authority)
    server = server_of(given, verified=False)
    if given.max_islands is not None:
        # An unknown workload leaves no group behind.
        server._workload(given.workload)
        server._way.call("register_group", host_id=given.island, max_islands=given.max_islands)
    with warnings.catch_warnings(record=True) as notices:
        warnings.simplefilter("always", UserWarning)
        invitation = server.invitation(given.workload, given.island, ca=ca)
    for notice in notices:
        print(f"NOTICE:  {notice.message}", file=sys.stderr)
    if given.json:
        print_json(host_id=given.island, code=invitation["code"], url=invitation["url"] or None)
        return 0
    # Scripts read only the code, and logs get only the rest. A terminal shows both as one message.
    print(message(given.workload, given.island, invitation["url"], given.max_islands), file=sys.stderr, flush=True)
    print(invitation["code"])
    return 0


def message(workload: str, island: str, url: str, max_islands: int | None = None) -> str:
    """For the site. The code follows it."""
    place = url.partition("://")[2] or "ADDRESS"
    group = f"The invitation is for up to {max_islands} Islands, one for each value of COLUMN.\n" if max_islands else ""
    return (
        f"Send this to {island}, by telephone or in an encrypted message:\n\n"
        f'You are invited to train "{workload}" as {island}. Your data stay on your machine. Run\n'
        f"    fed join {place} FILE{' --by COLUMN' * bool(group)}\n"
        "with your data file. It shows what would be sent, and asks before it sends anything.\n"
        f"{group}It needs this code, which works once and expires in 7 days:"
    )
