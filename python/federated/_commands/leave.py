"""fed leave ISLAND: withdraws the consent to train."""

from __future__ import annotations

from collections.abc import Iterator

from .._read.tenant_ids import true_id
from .._site import leaving
from .._site.site import open_site, open_sites
from .._site.tenants.lifecycle import Departure, opt_out
from .._util.text import say
from .connection import about_island
from .options import given_options


def command(arguments: list[str]) -> int:
    parser = about_island(
        "leave",
        "Withdraws an Island's consent to train and removes it from its sessions."
        " Updates that it has already sent remain part of the models.",
    )
    add = parser.add_argument
    add("--tenant", metavar="ID", help="opt out only this tenant, also in advance; the others continue")
    add("--all-workloads", action="store_true", help="with --tenant: also under other Island names, now and later")
    add("--erase", action="store_true", help="with --tenant: also delete its ID, key and journal at this site")
    args = parser.parse_args(arguments)
    if args.tenant is not None:
        if not args.tenant:
            parser.error("--tenant needs a tenant's ID, but is empty")
        departure = opt_out(open_site(args.island), args.tenant, args.all_workloads, args.erase)
        say(*describe(departure, args.tenant, args.erase))
        return 0
    for name in given_options(args, "--all-workloads", "--erase"):
        parser.error(f"{name} needs --tenant")
    for site in open_sites(args.island):
        problem = leaving.leave(site)
        say(f'{site.name} has left "{site.settings.workload}". Its models and journal stay in {site.folder.path}.')
        if problem:
            say(f"The coordinator could not be notified: {problem}. Run fed status or fed leave to try again.")
    return 0


def describe(departure: Departure, tenant: str, is_erased: bool) -> Iterator[str]:
    for stored in sorted({true_id(str(member.tenant)) for member in departure.members} - {tenant}):
        yield f'In the data, "{tenant}" is written "{stored}".'
    if not departure.members:
        yield f'No current tenant has the ID "{tenant}", so none has left. The opt-out applies if it appears later.'
        yield f"Check the spelling with fed status {departure.sites[0].name} --tenants."
    elif is_erased:
        yield f'Tenant "{tenant}" is erased at this site: its ID, key, journal and tuned model are deleted.'
    else:
        journals = ", ".join(str(member.folder.path) for member in departure.members)
        yield f'Tenant "{tenant}" has opted out, and its tuned model is deleted. Its journal stays in {journals}.'
    for other in departure.similar:
        yield f'Tenant "{other}" has a similar ID, and still takes part.'
    yield f"The opt-out covers {', '.join(site.name for site in departure.sites)}, also in later workloads."
    if names := ", ".join(departure.uncovered):
        yield f"The tenant is still known to {names}. To cover all Island names, add --all-workloads."
    if is_erased:
        yield from remains(departure)
    for problem in departure.problems:
        yield f"The coordinator could not be notified: {problem}. The site tries again, and declines its tasks."


def remains(departure: Departure) -> Iterator[str]:
    spent = " and the spent privacy budget" * departure.is_in_ledger
    yield f"This site keeps the opt-out{spent} under a keyed hash of the ID."
    if names := ", ".join(member.host_id for member in departure.members):
        yield f"The coordinator keeps its public key, counts, metrics and credits under pseudonyms: {names}."
        yield "Models that were trained with its updates keep what they learned, also the joint models at this site."
    yield "Its rows in your data, models that you exported, backups and logs of fed's output are not touched."
