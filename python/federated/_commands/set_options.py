"""fed workload set: changes a workload's purpose, end date, max_length, system message or schema."""

from __future__ import annotations

import json
import sys
from contextlib import redirect_stdout
from typing import Any

from .._client.option_change import OptionChange
from .._site.consent.partners import WorkloadTerms, consent_request
from .._site.folder import full_name
from .._util.text import one_line, say, shell_words
from .._workload.schema import schema_caveats, schema_changes
from . import purpose
from .config import pairs
from .connection import add_server, coordinator_of, print_json
from .options import Parser
from .workload import system_as_text

MAX_LISTED_SITES = 20


def command(arguments: list[str]) -> int:
    cli = Parser(
        "workload set",
        "Changes a workload's purpose or end date or, while it has no active session, its max_length, system message or"
        " schema. Its sites must then consent again. Existing model versions keep their options.",
    )
    cli.add_argument("name", metavar="NAME")
    keys = "max_length=N, system=TEXT or schema=@FILE. Repeatable"
    cli.add_argument("--option", action="append", default=[], metavar="KEY=VALUE", help=keys)
    purpose.add_options(cli)
    add_server(cli)
    args = cli.parse_args(arguments)
    if not args.option and args.purpose is None and args.until is None:
        cli.error("--option, --purpose or --until is required")
    options = system_as_text(pairs("--option", args.option), args.option)
    with redirect_stdout(sys.stderr if args.json else sys.stdout):
        coordinator = coordinator_of(args)
        workload_id, changed, sites = coordinator.workload_id(args.name), {}, []
        if options:
            change = OptionChange(coordinator, workload_id, options)
            changed, sites = change.new_values, change.apply()
            report_change(args.name, change)
            report_sites(change.workload_name, change, sites)
        if (asked := purpose.apply(coordinator, workload_id, args)) is not None:
            say(WorkloadTerms.fetch(coordinator, workload_id).purpose_line())
            if asked:
                say(consent_request(asked))
            sites = sorted({*sites, *asked})
    if args.json:
        print_json(workload_id=workload_id, workload=args.name, changed=changed, needs_consent=sites)
    return 0


def report_change(workload: str, change: OptionChange) -> None:
    from ..recipes.creation import creation_notes

    if not change.new_values:
        return say(f'Workload "{workload}" already has these options. Nothing was changed.')
    say(f'Workload "{workload}" has changed:')
    for name, new in change.new_values.items():
        if name == "schema":
            changes = schema_changes(change.old_values[name], new)
            say(*(one_line(f"  the schema {text}") for text in changes), *schema_caveats(new))
        else:
            say(f"  {name}: from {shown(change.old_values[name])} to {shown(new)}")
    say(*creation_notes(change.recipe))
    say("Existing model versions keep their options. The next session uses the new ones.")


def shown(value: Any) -> str:
    return one_line(json.dumps(value, ensure_ascii=False)) if value else "none"


def report_sites(workload: str, change: OptionChange, sites: list[str]) -> None:
    if restored := [site for site in change.outdated_sites if site not in sites]:
        say("These sites have already agreed to these options. If one has stopped, ask it to run:")
        list_commands(workload, restored)
    if sites:
        say("These sites must consent again before they train. Ask each to run:")
        list_commands(workload, sites)
        say("A region or an Island with its own trainer instead needs the same change there, and a restart.")
        say(f"To see which are ready: fed island list --workload {shell_words(workload)}")
    elif change.new_values and not restored:
        say("No site has joined, so none must consent again.")


def list_commands(workload: str, sites: list[str]) -> None:
    # The Island's name alone would resume the first workload that it has joined.
    say(*(f"  fed join --resume {full_name(site, workload)}" for site in sites[:MAX_LISTED_SITES]))
    if len(sites) > MAX_LISTED_SITES:
        say(f"  and {len(sites) - MAX_LISTED_SITES:,} more")
