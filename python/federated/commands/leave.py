"""fed leave ISLAND: withdraws the consent to train."""

from __future__ import annotations

from .._client.display import one_line
from ..site import membership
from ..site.home import Home
from .connection import about_island


def command(arguments: list[str]) -> int:
    asked = about_island(
        "leave",
        "Withdraws an Island's consent to train and removes it from its sessions."
        " Updates that it has already sent remain part of the models.",
    )
    home = Home(asked.parse_args(arguments).island)
    workload, problem = home.settings["workload"], membership.leave(home)
    print(one_line(f'{home.host_id} has left "{workload}". Its models and journal stay in {home.folder}.'))
    if problem:
        print(one_line(f"The coordinator could not be notified: {problem}. Run fed status or fed leave to try again."))
    return 0
