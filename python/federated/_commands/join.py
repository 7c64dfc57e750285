"""fed join: takes part in a workload with data from a file, and no program of one's own."""

from __future__ import annotations

import argparse
import contextlib
import getpass
import sys
from functools import partial
from pathlib import Path
from typing import Any

from .._connections.trial import is_trial
from .._connections.web import trusting
from .._data.sheet import GROUP, MAP
from .._text import one_line
from ..errors import FederatedError
from ..site import budget, comparing, consent, membership, policy, service
from ..site.home import Home, State
from ..site.invitation import authority, certificate_file, locate
from ..site.running import Site
from ..site.tenants import choices
from ..site.tenants.homes import find
from ..site.tenants.provider import Provider, site_of
from .connection import add_answers, add_maps, answers_of, settle, text_of
from .options import Parser, given_options, warn_ignored

FORMS = ("ADDRESS FILE [OPTION]...", "--resume ISLAND [FILE] [OPTION]...")
SITE_OPTIONS = (
    *("--background", "--answer", "--map", "--group", "--compare", "--use", "--ca-file", "--max-epochs", "--require"),
    *("--max-epsilon", "--dataset", "--policy", "--recipe", *choices.OPTIONS.values()),
)
NOTHING = "You have not joined. None of your data was sent, and the code is still valid."


def parser() -> Parser:
    found = Parser("join", "Takes part in federated learning with data that stay on this machine.", FORMS)
    add = found.add_argument
    add("address", nargs="?", help="the coordinator, such as fed.example.org, or HOST:PORT of fed serve")
    add("file", nargs="?", type=Path, help="CSV, Excel, JSON, JSON Lines, an SQL query (.sql), or a folder of images")
    add("--dry-run", "--rehearse", action="store_true", help="show what would be trained and sent, and exit")
    add("--yes", action="store_true", help="consent without being asked, for scripts")
    add("--accept-changes", action="store_true", help="with --resume: consent to any change without being asked")
    add("--background", action="store_true", help="run as a service that restarts after a reboot")
    add_answers(found)
    add_maps(found, "replace values in your file, such as ill:WAHR=yes")
    add(
        "--group",
        metavar="COLUMN",
        help="column that identifies the patient or customer, so that their rows are not split up",
    )
    add("--compare", choices=("yes", "no"), metavar="yes|no", help="also train alone, to show whether joining paid")
    add("--use", choices=("joint", "tuned"), metavar="joint|tuned", help="use the joint model, or tune it on your data")
    add("--code-file", metavar="FILE", type=Path, help="file with the invitation code (default: ask for it)")
    add("--ca-file", metavar="FILE", type=Path, help="CA bundle for a private CA or a proxy that intercepts TLS")
    add("--max-epochs", metavar="N", type=epochs, help="decline sessions that ask for more local epochs per round")
    add(
        "--require",
        metavar="WHAT",
        action="append",
        choices=[*policy.PROTECTIONS, "none"],
        help="decline sessions that lack noise or secure-aggregation; repeatable; none removes the requirement",
    )
    add("--max-epsilon", metavar="E", type=epsilon, help="your record-level privacy budget for all workloads together")
    add("--dataset", metavar="NAME", help="declare that workloads with another NAME use none of these people")
    add("--policy", metavar="FILE", type=Path, help='your own rules as JSON, such as {"min_cohort": 5}')
    add("--recipe", metavar="MODULE:CLASS", help="consent to a recipe that is not built in")
    add("--resume", metavar="ISLAND", help="restart an Island that has joined, optionally with a new FILE or options")
    add = found.add_argument_group("For many tenants").add_argument
    add("--by", metavar="COLUMN", help="make an Island of each value of this column, such as tenant_id")
    add(
        "--tenant-list", metavar="FILE", help="file or query with the tenants that take part (default: all in the data)"
    )
    add("--tenant-role", metavar="ROLE", help="run each tenant's query as this role; {} stands for the tenant's ID")
    add("--tenant-setting", metavar="NAME", help="run each tenant's query with its ID in this setting")
    add("--tenant", metavar="ID", help="with --resume: take back a tenant that has opted out or needs new consent")
    return found


def epochs(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 10000:
        raise argparse.ArgumentTypeError(f'must be an integer between 1 and 10000, but is "{text}"')
    return int(text)


def epsilon(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0 < float(text) <= 1000:
            return float(text)
    raise argparse.ArgumentTypeError(f'must be a number above 0 and at most 1000, but is "{text}"')


def command(arguments: list[str]) -> int:
    asked = parser()
    options = asked.parse_args(arguments)
    if options.dry_run:
        warn_ignored(options, "in a dry run", "--background", "--yes", "--accept-changes")
    elif options.resume is None and options.accept_changes:
        asked.error("--accept-changes needs --resume; to join without being asked, use --yes")
    options.yes |= options.accept_changes
    if options.resume is not None:
        if options.file is not None or options.code_file is not None:
            asked.error("--resume cannot be used with ADDRESS or --code-file; to use a new invitation, omit --resume")
        options.file = None if options.address is None else Path(options.address)
    elif options.address is None or options.file is None:
        asked.error("ADDRESS and FILE are required")
    if options.tenant is not None:
        if options.resume is None:
            asked.error("--tenant needs --resume")
        if others := given_options(options, *SITE_OPTIONS) or ["FILE"] * bool(options.file):
            asked.error(f"{others[0]} applies to all tenants, and cannot be used with --tenant")
        return take_back(Home(options.resume), options)
    if options.file is not None and not options.file.exists():
        # Before a code is typed and a model is downloaded.
        raise FederatedError(f'there is no file "{options.file}"')
    if options.resume is None:
        return join(options)
    home = Home(options.resume)
    if not service.is_service():
        return resume(home, options)
    service.back_off(home)
    if home.state is State.LEFT:
        return 0
    with home.noting_failure():
        return resume(home, options)


def join(options: argparse.Namespace) -> int:
    code = code_of(options.code_file)
    if not code:
        raise FederatedError("an invitation code is required: type it in a terminal, or pass a file with --code-file")
    url = locate(options.address)
    ignore_ca_file(options, url)
    certificate = text_of("--ca-file", options.ca_file) if options.ca_file else authority(url, code)
    with certificate_file(certificate) as ca_file:
        invitation = membership.invited(url, code, ca_file)
    home = Home(invitation["host_id"])
    home.refuse_other(url, invitation["workload"])
    site = site_of(home, with_options(membership.first_settings(home, url, invitation, options.file), options))
    site.settings = comparing.with_choices(site.settings, home, options.compare, options.use)
    consent.refuse_forbidden(invitation["training"], site.settings["policy"])
    consent.refuse_unnamed(invitation["training"]["recipe"], options.recipe)
    if not options.dry_run and not options.background:
        membership.make_room(home, for_service=False)
    try:
        if home.has_joined and home.settings["url"] != url:
            print(
                f"If you agree, {home.host_id} will move from the trial coordinator at {home.settings['url']} to {url}."
            )
        print(consent.offer(invitation), flush=True)
        has_agreed = agreed(site, options)
    except (KeyboardInterrupt, EOFError):
        print(f"\n{NOTHING}")
        raise
    if not has_agreed:
        print(NOTHING)
        return 0
    membership.make_room(home, options.background)
    membership.enroll(home, site.settings, certificate, invitation, code)
    return service.install(home) if options.background else site.run()


def resume(home: Home, options: argparse.Namespace) -> int:
    saved = home.settings
    # In version 0.3.0, which had no salt, --resume ignored --yes.
    yes_accepts = saved.get("yes_accepts_changes", saved.get("split_salt") is not None)
    ignore_ca_file(options, saved["url"])
    site = site_of(home, comparing.with_choices(with_options(saved, options), home, options.compare, options.use))
    if not options.dry_run and not options.background:
        membership.make_room(home, for_service=False)
    if options.ca_file:
        # Refuses a file without certificates.
        trusting(options.ca_file)
    change = site.adopt_workload(options.ca_file)
    recipe = site.settings["training"]["recipe"]
    if options.recipe or recipe != saved["training"]["recipe"]:
        consent.refuse_unnamed(recipe, options.recipe)
    consent.refuse_forbidden(site.settings["training"], site.settings["policy"])
    for moved in filter(None, (consent.connection_change(site.settings), choices.change(saved, site.settings))):
        change = f"{change}, and {moved}" if change else moved
    if change is None:
        read(site, options)
        change = site.data_change()
    may_agree = options.accept_changes or (yes_accepts if options.yes else sys.stdin.isatty())
    if change and not (options.dry_run or may_agree):
        site.stop_for_consent(
            change, is_saved=all(site.settings.get(key) == saved.get(key) for key in ("file", "tenants"))
        )
    if change or options.dry_run:
        print(f"{home.host_id} needs new consent: {change}." if change else f"Dry run of {home.host_id}.")
        if site.workload is not None:
            print(consent.offer({**site.workload, "workload": saved["workload"], "host_id": home.host_id}), flush=True)
        if not agreed(site, options):
            print("Nothing was changed, and none of your data was sent.")
            return 0
    elif options.compare or options.use:
        announce(site)
    membership.make_room(home, options.background)
    if options.ca_file:
        home.write(home.ca, text_of("--ca-file", options.ca_file))
    if change or options.file or site.settings != saved or home.state is State.LEFT:
        if not change:
            site.renew_summary()
        membership.agree(home, {**site.settings, "yes_accepts_changes": yes_accepts}, change)
    return service.install(home) if options.background else site.run()


def take_back(home: Home, options: argparse.Namespace) -> int:
    """Shows the consent screen for one tenant. The site may be running."""
    find([home], options.tenant)
    if moved := consent.connection_change(home.settings):
        raise FederatedError(f"{moved}; use the same PG* variables as the site")
    tenant = Provider(home, home.settings).read_one(options.tenant)
    if agreed(tenant, options):
        tenant.agree()
        print(one_line(f'Tenant "{tenant.name}" takes part again, at the latest from the next session on.'))
    else:
        print("Nothing was changed, and none of your data was sent.")
    return 0


def ignore_ca_file(options: argparse.Namespace, url: str) -> None:
    if is_trial(url):
        warn_ignored(options, "with fed serve, which needs no certificate", "--ca-file")
        options.ca_file = None


def with_options(settings: dict[str, Any], options: argparse.Namespace) -> dict[str, Any]:
    """An option replaces its setting, and the others stay. An empty --answer removes a saved one."""
    answers = {**settings["answers"], **answers_of(options), **({GROUP: options.group} if options.group else {})}
    paths = {name: str(path.resolve()) for name in ("file", "policy") if (path := getattr(options, name))}
    for key in [key for key in settings["answers"] if not answers[key] and not key.startswith(MAP)]:
        del answers[key]
    bounded = policy.with_bounds({**settings, **paths, "answers": answers}, options.max_epochs, options.require)
    how = (options.by, options.tenant_list, options.tenant_role, options.tenant_setting)
    divided = choices.with_options(bounded, dict(zip(choices.OPTIONS, how, strict=True)))
    return budget.with_budget(divided, options.max_epsilon, options.dataset)


def code_of(file: Path | None) -> str:
    """Never from the command line, which others on this machine can read."""
    if file is not None:
        return text_of("--code-file", file).strip()
    if sys.stdin.isatty():
        return getpass.getpass("Code from your invitation (not shown): ").strip()
    return sys.stdin.readline().strip()


def read(site: Site, options: argparse.Namespace) -> None:
    """People are asked what the file leaves open."""
    if options.dry_run:
        # Reading other data would drop the cached results for the present ones.
        site.recipe.cache_file = None
    site.read(partial(settle, confirms=options.yes or options.dry_run))
    given = {*answers_of(options), *([GROUP] if options.group else [])}
    if site.is_built_in or options.map or options.group:
        site.refuse_unused_answers(given)
    if not site.recipe.has_example_losses and (site.settings.get("compare") or site.settings.get("use") == "tuned"):
        if options.compare == "yes" or options.use == "tuned":
            raise FederatedError(
                "the recipe does not define example_losses(), so it does not support --compare yes or --use tuned"
            )
        site.settings |= {"compare": False, "use": "joint"}


def announce(site: Site) -> None:
    for line in comparing.announcement({**site.settings, "summary": site.settings.get("summary") or site.home.summary}):
        print(line, flush=True)


def agreed(site: Site, options: argparse.Namespace) -> bool:
    """Shows what would happen, and asks."""
    if not site.has_read:
        read(site, options)
    site.show(options.dry_run, partial(print, flush=True))
    announce(site)
    if options.dry_run or options.yes:
        return not options.dry_run
    if not sys.stdin.isatty():
        raise FederatedError(
            "cannot prompt for consent without a terminal; add --yes to accept the terms, or --dry-run to preview them"
        )
    return input("Take part? [y/N] ").strip().lower() in ("y", "yes")
