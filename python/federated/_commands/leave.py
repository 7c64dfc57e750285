"""fed leave ISLAND: withdraws the consent to train."""

from __future__ import annotations

from .._text import one_line
from ..site import membership
from ..site.home import Home
from ..site.tenants.homes import find, opt_out
from .connection import about_island


def command(arguments: list[str]) -> int:
    asked = about_island(
        "leave",
        "Withdraws an Island's consent to train and removes it from its sessions."
        " Updates that it has already sent remain part of the models.",
    )
    asked.add_argument("--tenant", metavar="ID", help="opt out only this tenant; the others continue")
    given = asked.parse_args(arguments)
    home = Home(given.island)
    if given.tenant is not None:
        return leave_tenant(home, given.tenant)
    workload, problem = home.settings["workload"], membership.leave(home)
    print(one_line(f'{home.host_id} has left "{workload}". Its models and journal stay in {home.folder}.'))
    if problem:
        print(one_line(f"The coordinator could not be notified: {problem}. Run fed status or fed leave to try again."))
    return 0


def leave_tenant(site: Home, tenant: str) -> int:
    home = find([site], tenant)
    problem = opt_out(home)
    print(
        one_line(
            f'Tenant "{tenant}" has opted out, and its tuned model is deleted. Its journal stays in {home.folder}.'
        )
    )
    if problem:
        print(
            one_line(f"The coordinator could not be notified: {problem}. The site tries again, and declines its tasks.")
        )
    return 0
