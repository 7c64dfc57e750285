"""fed status: describes the sites that have joined from this machine."""

from __future__ import annotations

import argparse
import json

from .._site.report import SiteReport
from .._site.settings import NewerSettings
from .._site.site import Site, all_sites, open_sites, readable_sites
from .._site.tenants import report
from .._site.tenants.members import find_tenant, groups_among
from .._util.tables import table_rows
from .._util.text import print_wrapped, say
from .options import Parser, given_options, warn_ignored

NO_SITES = "No Island has joined from this machine. Start with fed join ADDRESS FILE."


def command(arguments: list[str]) -> int:
    parser = Parser("status", "Shows the Islands that have joined from this machine.", ["[ISLAND]... [OPTION]..."])
    parser.add_argument("islands", metavar="ISLAND", nargs="*", help="name of an Island (default: all of them)")
    parser.add_argument("--json", action="store_true", help="print JSON, one document per line")
    parser.add_argument(
        "--check", action="store_true", help="print OK or what needs attention; exit with 1 if anything does"
    )
    parser.add_argument("--tenants", action="store_true", help="list the tenants of a site that has joined with --by")
    parser.add_argument("--tenant", metavar="ID", help="show only this tenant")
    args = parser.parse_args(arguments)
    if args.check:
        for name in given_options(args, "--tenants", "--tenant"):
            parser.error(f"{name} cannot be used with --check")
    if args.islands:
        return show([site for name in args.islands for site in open_sites(name)], args)
    if args.tenants or args.tenant is not None:
        return show(readable_sites(lambda newer: newer.may_have_tenants), args)
    try:
        sites = all_sites()
    except NewerSettings:
        # The command still fails, because its report is incomplete.
        if others := readable_sites():
            show(others, args)
        raise
    return show(sites, args)


def show(sites: list[Site], args: argparse.Namespace) -> int:
    if args.check:
        return check(sites, args.json)
    if args.tenant is not None:
        warn_ignored(args, "with --tenant", "--tenants")
        tenants, member = find_tenant([site.members for site in sites], args.tenant)
        (facts,) = report.facts_of(tenants, member)
        if args.json:
            print(json.dumps(facts))
        else:
            say(*report.describe(tenants, member, facts))
    elif args.tenants:
        groups = groups_among([site.members for site in sites], "--tenants")
        rows = [facts for tenants in groups for facts in report.facts_of(tenants)]
        if args.json:
            print(json.dumps(rows))
        else:
            print_wrapped(*table_rows(report.table(rows)) or [""])
    elif args.json:
        print(json.dumps([SiteReport(site).document() for site in sites]))
    elif not sites:
        print_wrapped(NO_SITES)
    else:
        say(*(line for site in sites for line in SiteReport(site).lines()))
    return 0


def check(sites: list[Site], as_json: bool) -> int:
    alerts = {site.name: SiteReport(site, may_notify=False).alerts for site in sites}
    if as_json:
        print(json.dumps([{"name": name, "alerts": lines} for name, lines in alerts.items()]))
    else:
        lines = [f"{name}: {line}" for name, found in alerts.items() for line in found or ["OK"]]
        say(*lines or [NO_SITES])
    return int(not sites or any(alerts.values()))
