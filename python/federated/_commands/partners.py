"""fed partners: shows a workload's purpose and partners, and agrees to their changes."""

from __future__ import annotations

import argparse
from dataclasses import asdict, replace
from typing import Any

from .._client.connections.coordinator import Coordinator
from .._site.consent.partners import Agreement, WorkloadTerms, agree, consent_request
from .._site.site import open_site
from .._util.text import say, shell_words, short_list
from ..errors import FederatedError
from .connection import CONNECTION, add_server, connection_options, coordinator_of, print_json
from .options import Parser, given_options

FORMS = ("ISLAND [OPTION]...", "--workload NAME [OPTION]...")
SITE_OPTIONS = ("--accept-changes", "--any-partner", "--alone")


def parse(arguments: list[str]) -> argparse.Namespace:
    purpose = "Shows a workload's purpose, end date and partners, and agrees to changes. The Island needs no restart."
    parser = Parser("partners", purpose, FORMS)
    add = parser.add_argument
    choice: dict[str, Any] = {"choices": ("yes", "no"), "metavar": "yes|no"}
    add("island", metavar="ISLAND", nargs="?", help="an Island that has joined from this machine")
    add("--workload", metavar="NAME", help="instead of ISLAND: connect as the owner, or as a site with its own trainer")
    add("--agree", metavar="PARTNER", action="append", help="let this new partner get the model; repeatable")
    add("--accept-changes", action="store_true", help="agree to the present purpose and end date")
    add("--any-partner", **choice, help="whether new partners get the model without your agreement")
    add("--alone", **choice, help="whether a session may select your site without the others")
    add_server(parser)
    args: argparse.Namespace = parser.parse_args(arguments)
    if (args.island is None) == (args.workload is None):
        parser.error("give either ISLAND or --workload NAME")
    if args.island is not None and (unused := given_options(args, *CONNECTION)):
        parser.error(f"{unused[0]} needs --workload, because an Island has its own connection")
    return args


def command(arguments: list[str]) -> int:
    args = parse(arguments)
    coordinator, workload_id = connect(args)
    terms = WorkloadTerms.fetch(coordinator, workload_id)
    if given := given_options(args, *SITE_OPTIONS):
        if terms.site is None:
            raise FederatedError(f"{given[0]} is a site's choice, but you are connected as a creator")
        terms = agree(coordinator, workload_id, changed_agreement(terms, args))
    for partner in args.agree or ():
        terms = WorkloadTerms.parse(coordinator.call("admit_partner", workload_id=workload_id, partner=partner))
    if args.json:
        print_json(**asdict(terms))
    else:
        words = [args.island] if args.island else ["--workload", args.workload, *connection_options(args)]
        say(*terms.lines(), *advice(terms, ["fed", "partners", *words]))
    return 0


def connect(args: argparse.Namespace) -> tuple[Coordinator, int]:
    if args.workload is not None:
        coordinator = coordinator_of(args)
        return coordinator, coordinator.workload_id(args.workload)
    site = open_site(args.island)
    coordinator = site.connection.open()
    if (workload := site.fetch_workload(coordinator)) is None:
        raise FederatedError(f'the workload "{site.settings.workload}" no longer exists on the coordinator')
    return coordinator, workload["id"]


def changed_agreement(terms: WorkloadTerms, args: argparse.Namespace) -> Agreement:
    """Change only what the options name. A site without an agreement has so far allowed everything."""
    agreement = terms.agreement or Agreement(terms.purpose, terms.ends_on, any_partner=True, trains_alone=True)
    if args.accept_changes:
        agreement = replace(agreement, purpose=terms.purpose, ends_on=terms.ends_on)
    if args.any_partner:
        agreement = replace(agreement, any_partner=args.any_partner == "yes")
    if args.alone:
        agreement = replace(agreement, trains_alone=args.alone == "yes")
    return agreement


def advice(terms: WorkloadTerms, command: list[str]) -> list[str]:
    if terms.site is None:
        return owner_advice(terms, command)
    if terms.agreement is None:
        return [f"To limit your consent to these terms, run {shell_words(*command)} --any-partner no --alone no"]
    return [terms.alone_line(), *terms.questions(command)]


def owner_advice(terms: WorkloadTerms, command: list[str]) -> list[str]:
    present = {one.name for one in terms.partners if one.status == "joined"}
    lines = [consent_request(terms.needs_consent)] if terms.needs_consent else []
    for partner in terms.partners:
        if asked := [site for site in partner.awaited if site in present]:
            agreeing = shell_words("fed", "partners", "ISLAND", "--agree", partner.name)
            lines.append(f"Only {short_list(asked)} can admit {partner.name}. Ask each to run {agreeing}")
        if departed := [site for site in partner.awaited if site not in present]:
            lines.append(
                f"The model has updates from sites that have left: {short_list(departed)}. To admit {partner.name}"
                f" on their behalf, run {shell_words(*command, '--agree', partner.name)}"
            )
    return lines
