"""fed leave ISLAND: withdraws the consent to train."""

from __future__ import annotations

from .._site import lifecycle
from .._site.site import open_site
from .._site.tenants.lifecycle import opt_out
from .._text import say
from .connection import about_island


def command(arguments: list[str]) -> int:
    parser = about_island(
        "leave",
        "Withdraws an Island's consent to train and removes it from its sessions."
        " Updates that it has already sent remain part of the models.",
    )
    parser.add_argument("--tenant", metavar="ID", help="opt out only this tenant; the others continue")
    args = parser.parse_args(arguments)
    site = open_site(args.island)
    if args.tenant is None:
        problem, advice = lifecycle.leave(site), "Run fed status or fed leave to try again"
        say(f'{site.name} has left "{site.settings.workload}". Its models and journal stay in {site.folder.path}.')
    else:
        (member, problem), advice = opt_out(site, args.tenant), "The site tries again, and declines its tasks"
        journal = f"Its journal stays in {member.folder.path}"
        say(f'Tenant "{args.tenant}" has opted out, and its tuned model is deleted. {journal}.')
    if problem:
        say(f"The coordinator could not be notified: {problem}. {advice}.")
    return 0
