"""A site's life: joining, resuming and leaving. Each path to training passes the same consent."""

from __future__ import annotations

import contextlib
import secrets
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any, NoReturn

from .._bases.files import with_other_files
from .._connections import trial
from .._connections.coordinator import OutdatedCoordinator
from .._data import Question
from .._data.conversations.decisions import decisions_in
from .._data.decoding import sample_line
from .._data.sheet import GROUP, MAP
from .._notes import NoteCode, has_code
from .._text import WARNING_FILTER, one_line, print_wrapped, say, warn
from ..errors import NO_CONNECTION, FederatedError
from . import encoding, enrollment, new_rows, runner, service
from .budget import accounts, caps, describe, ledger
from .consent import fields, gaps, policy, redaction, screen, units
from .consent.changes import is_replaced, sharing_changes, source_changes, workload_change
from .data import SiteData
from .deadline import round_seconds
from .folder import write_file
from .gate import Gate, as_agreed, not_agreed, withdraw_summary
from .invitation import fetch_ca, normalize_address
from .options import apply_options, with_default_share, with_own_epsilon
from .settings import Settings, with_options
from .site import Site
from .status import State
from .tenants.data import data_of

# The options that concern only the installed model, and so still apply at a closed site.
MODEL_OPTIONS = ("--use", "--on-version", "DIRECTORY", "--device")
NOT_JOINED = "You have not joined. None of your data was sent, and the code is still valid."
NOT_CHANGED = "Nothing was changed, and none of your data was sent."


@dataclass(frozen=True)
class Request:
    """The options of `fed join`, and the functions that put questions to the owner."""

    # By the names in `settings.option()`. None leaves a setting as it is.
    options: Mapping[str, Any]
    answers: Mapping[str, str]
    recipe: str | None
    # The coordinator's new address.
    address: str | None
    ca: str | None
    dry_run: bool
    yes: bool
    accept_changes: bool
    background: bool
    # Adds the answer to a question about the data.
    settle: Callable[[Question, dict[str, str]], None]
    # Asks for consent. None without a terminal.
    confirm: Callable[[], bool] | None

    @property
    def is_attended(self) -> bool:
        return self.confirm is not None and not self.yes and not self.dry_run

    @property
    def is_deliberate(self) -> bool:
        """Return whether the owner sees or accepts any change. --yes does not count, as restart scripts have it."""
        return self.accept_changes or self.dry_run or self.is_attended


def join(url: str, code: str, request: Request) -> None:
    ca = request.ca or fetch_ca(url, code)
    invitation = enrollment.find_invitation(url, code, ca)
    site = enrollment.invited_site(url, invitation, request.options["FILE"])
    if site.settings.closed_reason:
        raise FederatedError(f"{runner.Closed(site)}. {NOT_JOINED}")
    if (pending := site.settings.pending_changes) and not request.is_deliberate:
        raise FederatedError(f"{waiting_notice(site)}, or use the invitation in a terminal without --yes. {NOT_JOINED}")
    site.settings = apply_options(site.settings, request.options, request.answers)
    asks_about_redaction = request.is_attended and redaction.is_undecided(site.settings)
    if asks_about_redaction:
        # The answers about fields wait for that question, but a wrong one is refused before the download.
        fields.with_answers(replace(site.settings, redact=True), request.answers)
    else:
        site.settings = fields.with_answers(site.settings, request.answers)
    site.settings = caps.with_lowered_cap(site, request.options.get("--max-epsilon"), is_deliberate=True)
    site.settings = with_default_share(site.settings)
    policy.refuse_forbidden(site.settings.training, site.settings.policy)
    policy.refuse_unnamed(site.settings.spec.recipe, request.recipe)
    if not request.dry_run:
        site.folder.check_usable()
    if not request.dry_run and not request.background:
        ensure_not_running(site, request)
    saved = Site(site.folder).settings if site.folder.settings.exists() else None
    if saved and saved.url != url:
        say(f"If you agree, {site.name} will move from the trial coordinator at {saved.url} to {url}.")
    say(*(f"{site.name} needs new consent: {change}." for change in pending), screen.offer(invitation))
    if site.name != site.host_id:
        say(f"{site.host_id} has joined another workload from here too, so commands name this one {site.name}.")
    data = data_of(site)
    try:
        site.obtain_base(ca, code)
        read(data, request)
        if saved and saved.file == site.settings.file:
            say(*(f"Warning: {change}." for change in check_encoding(data, saved, request)))
        if request.is_attended and ask_about_data(data, request):
            read(data := data_of(site), request)
        # This comes second, because the cost of redaction depends on the rows that those answers leave.
        if asks_about_redaction and ask_about_redaction(data, request):
            read(data := data_of(site), request)
        has_agreed = ask_consent(data, request)
    except (KeyboardInterrupt, EOFError):
        print_wrapped(f"\n{NOT_JOINED}")
        raise
    if not has_agreed:
        return say(NOT_JOINED)
    ensure_not_running(site, request)
    enrollment.redeem(site, invitation, code, ca)
    # The code is used up, so the site is saved at once. --resume does whatever is left.
    save_consent(site, pending)
    site.folder.invitation.unlink()
    for sibling in site.siblings():
        # A service that repeats an earlier fed leave ISLAND would also leave this workload.
        finish_leaving(sibling)
    data.accept()
    # Tenants trust each other. fed status says if there are keys of other sites to verify.
    if site.settings.tenants is None and expects_secure_aggregation(site.settings):
        say(
            f"Next step, when all sites have joined: run fed keys {site.name} in another terminal, and check that the"
            f" other sites see the same eight words. Until then, {site.name} declines sessions with secure aggregation."
        )
    start(data, request)


def expects_secure_aggregation(settings: Settings) -> bool:
    """Return whether the workload or the site's terms ask for it. A session that alone does so names fed keys."""
    gate = Gate(settings)
    return (
        bool(settings.training.get("config", {}).get("secure_aggregation"))
        or "secure_aggregation" in gate.rules.get("require", ())
        or any(one.action == "mask" for one in gate.contents.values())
    )


def resume(site: Site, request: Request) -> None:
    if not service.is_service():
        return review_and_start(site, request)
    # A service ends without a failure if only its owner can help, because systemd would keep restarting it.
    if site.status.state is State.LEFT:
        return None
    if site.settings.pending_changes and not site.settings.closed_reason and not request.accept_changes:
        return say(f"{waiting_notice(site)}.")
    if not site.settings.closed_reason:
        service.back_off(site)
    with runner.noting_failure(site):
        try:
            review_and_start(site, request)
        except runner.Closed as closed:
            say(f"{closed}.")
    return None


def waiting_notice(site: Site) -> str:
    """Say why a site with pending changes does not start, and how to agree to them."""
    command = f"fed join --resume {site.name}"
    background = " --background" if service.unit_of(site).exists() else ""
    return (
        f'{site.name} needs new consent for "{one_line(site.settings.workload)}":'
        f" {', and '.join(site.settings.pending_changes)}. Preview that with {command} --dry-run, and agree with"
        f" {command} --accept-changes{background}"
    )


def stop_closed(site: Site, request: Request) -> NoReturn:
    """Bring the model of a closed site up to date, and refuse to train."""
    if not request.dry_run and site.status.state is not State.LEFT and not site.folder.is_running():
        given = {name: request.options.get(name) for name in MODEL_OPTIONS}
        if (settings := with_options(site.settings, given)) != site.settings:
            site.settings = settings
            site.save()
        runner.follow_once(site)
    raise runner.Closed(site)


def review_and_start(site: Site, request: Request) -> None:
    """Start a site again, after its consent to whatever has changed."""
    if not request.dry_run and not request.background:
        ensure_not_running(site, request)
    if request.address is not None:
        request = follow_move(site, request.address, request)
    if site.settings.closed_reason:
        stop_closed(site, request)
    if site.settings.pending_changes and not request.is_deliberate:
        raise FederatedError(waiting_notice(site))
    saved, data = site.settings, data_of(site)
    site.settings = apply_options(saved, request.options, request.answers)
    workload = adopt_workload(site, request)
    site.settings = fields.with_answers(site.settings, request.answers)
    if site.settings.has_record_privacy != saved.has_record_privacy:
        # Each kind of workload stores --max-epsilon in its own field.
        budget = with_options(saved.budget, request.options)
        site.settings = with_own_epsilon(replace(site.settings, budget=budget), saved.budget)
    site.settings = caps.with_lowered_cap(site, request.options.get("--max-epsilon"), request.accept_changes)
    if (changes := review(data, saved, workload, request)) is None:
        return say(NOT_CHANGED)
    ensure_not_running(site, request)
    if request.ca:
        write_file(site.folder.ca, request.ca)
    if changes:
        save_consent(site, changes)
        data.accept()
    elif request.options.get("FILE") or site.settings != saved or site.status.state is State.LEFT:
        # The owner has named the file or the option, which needs no consent screen.
        data.startup_seconds = saved.startup_seconds * data.growth
        data.take_baseline(data.summary(round_seconds(saved, data.growth)))
        save_consent(site)
    say(*fields.protected_again(site.name, saved, site.settings))
    start(data, request)


def follow_move(site: Site, address: str, request: Request) -> Request:
    """Switch to the coordinator's new address, and return the request with the CAs that it needs."""
    before, url = site.settings.url, normalize_address(address)
    if trial.is_trial(before) and "://" not in address:
        url = url.replace("https://", trial.SCHEME, 1)
    new_ca = site.connection.verify_move(url)
    ca = request.ca or (site.folder.ca.read_text(errors="ignore") if site.folder.ca.exists() else "")
    # The earlier CA may be that of a proxy, so it stays.
    ca = f"{ca}\n{new_ca}".lstrip() if new_ca and new_ca not in ca else ca
    site.settings = replace(site.settings, url=url)
    site.connection.open(ca)
    say(f"The coordinator at {url} is the one that {site.name} has joined.")
    if not request.dry_run and url != before:
        if ca:
            write_file(site.folder.ca, ca)
        site.save()
        site.journal.record("moved", url=url, before=before)
    return replace(request, ca=ca or None)


def adopt_workload(site: Site, request: Request) -> dict[str, Any] | None:
    """Take a changed definition of the workload into the unsaved settings, and return the workload."""
    workload, saved_recipe = None, site.settings.spec.recipe
    try:
        workload = site.fetch_workload(site.connection.open(request.ca))
    except OutdatedCoordinator:
        raise
    except trial.LoginRefused:
        if not request.dry_run:
            raise
    except FederatedError as error:
        # An Island may start during an outage. It checks again before its first session.
        if error.exit_code == NO_CONNECTION:
            warn(f"the coordinator is unreachable. {moving_advice(site)}")
    if workload and (change := workload_change(site.settings, workload)):
        if is_replaced(site.settings, workload) or not workload["training"]:
            raise FederatedError(f"{change}. Ask for a new invitation, or run fed leave {site.name}")
        site.settings = site.settings.with_training(workload["training"])
        if site.settings.closed_reason:
            raise runner.Closed(site)
    elif workload:
        training = with_other_files(dict(site.settings.training), workload["training"] or {})
        site.settings = replace(site.settings, training=training)
    if request.recipe or site.settings.spec.recipe != saved_recipe:
        policy.refuse_unnamed(site.settings.spec.recipe, request.recipe)
    policy.refuse_forbidden(site.settings.training, site.settings.policy)
    return workload


def moving_advice(site: Site) -> str:
    return f"If its address has changed, run fed join --resume {site.name} --address NEW_ADDRESS"


def review(data: SiteData, saved: Settings, workload: Mapping[str, Any] | None, request: Request) -> list[str] | None:
    """Read the data, and ask for consent to any changes. Return them, or None if the owner has not agreed."""
    site = data.site
    may_accept = request.accept_changes or request.yes or request.confirm is not None
    of_workload = workload_change(saved, workload, limit=None if may_accept else 3) if workload else None
    changes = [*saved.pending_changes, *filter(None, [of_workload]), *source_changes(saved, site.settings)]
    changes += sharing_changes(saved, site.settings)
    if site.settings.validate_only:
        site.settings = with_default_share(site.settings)
    # Reading may download a base model, so it waits until the owner has been told of a change.
    if not changes:
        changes = read_changes(data, saved, request)
    changes += wider_consent(site, is_asked=bool(changes), is_wanted=request.accept_changes or request.dry_run)
    if not changes and not request.dry_run:
        if request.options.get("--compare") is not None or request.options.get("--use"):
            say(*screen.local_training(site.settings))
        return []
    if not may_accept and not request.dry_run:
        stop_for_consent(site, saved, ", and ".join(changes), bool(of_workload))
    say(*[f"{site.name} needs new consent: {change}." for change in changes] or [f"Dry run of {site.name}."])
    if workload:
        say(screen.offer({**workload, "workload": saved.workload, "host_id": site.host_id}))
    if not data.members:
        of_data = read_changes(data, saved, request)
        say(*(f"{site.name} needs new consent: {change}." for change in of_data))
        changes += of_data
    return changes if ask_consent(data, request) else None


def read_changes(data: SiteData, saved: Settings, request: Request) -> list[str]:
    """Read the data, and return their changes that need consent."""
    data.site.obtain_base(request.ca)
    read(data, request)
    return check_encoding(data, saved, request) + newer_unit(data, request) + data.changes + new_losses(data, request)


def check_encoding(data: SiteData, saved: Settings, request: Request) -> list[str]:
    """Return the changes that another encoding brings. Only a deliberate consent covers them."""
    encoding.refuse_undecodable(data)
    changes = encoding.encoding_changes(data, saved)
    # The sample is not part of the change, because the journal keeps that and must not quote the data.
    if changes and (sample := sample_line(data.largest.reading.sheet)):
        say(f"With that encoding, {sample}.")
    if changes and not request.is_deliberate:
        # The answer is not saved without the consent, so the next command must repeat it.
        answer = f"encoding={data.site.settings.answers.get('encoding', '')}"
        raise runner.NeedsConsent(data.site, changes[0], "--answer", answer)
    return changes


def new_losses(data: SiteData, request: Request) -> list[str]:
    """Propose to accept what the new rows lose. They do not stop a site, so a plain restart asks nothing."""
    if not request.accept_changes and not request.dry_run:
        return []
    alerts = [
        line for one in data.members.values() for line in new_rows.judge(one.member.folder, one.reading)[0].alerts
    ]
    say(*new_rows.shortened(alerts))
    return ["its new rows lose more than the rows that you agreed to"] if alerts and not request.dry_run else []


def newer_unit(data: SiteData, request: Request) -> list[str]:
    """Propose to protect conversations, if the site has not settled them and its rows leave no doubt."""
    site, key = data.site, data.largest.reading.examples.sources.offered_key
    if not key or site.settings.spec.is_custom or units.unit_word(site.settings) != "row":
        return []
    if not request.accept_changes and not request.dry_run:
        if "conversation" not in request.answers:
            say(units.offer(site.name))
        return []
    site.settings = units.with_unit(site.settings, key)
    data.apply_settings()
    read(data, request)
    return ["record-level privacy would protect its conversations instead of single rows"]


def wider_consent(site: Site, is_asked: bool, is_wanted: bool) -> list[str]:
    """Name what a consent screen would add to the stored consent. Without a screen the site goes on without it."""
    more = not_agreed(site.settings)
    if is_asked or (more and is_wanted):
        return [f"it would also send {', '.join(more)}"] if more else []
    if more:
        say(
            f"{site.name} does not send {', '.join(more)}, because your consent does not cover that."
            f" To agree, run fed join --resume {site.name} --accept-changes"
        )
    return []


def stop_for_consent(site: Site, saved: Settings, change: str, workload_changed: bool) -> NoReturn:
    # A change that only this command's options bring is not the state of the saved site.
    is_same = (site.settings.file, site.settings.tenants) == (saved.file, saved.tenants)
    if is_same and not sharing_changes(saved, site.settings) and site.status.state is not State.LEFT:
        with contextlib.suppress(OSError):
            site.update_status(state=State.NEEDS_CONSENT, reason=change, workload_changed=workload_changed)
    raise runner.NeedsConsent(site, change)


def read(data: SiteData, request: Request) -> None:
    """Read the data, and refuse answers and options that do not apply to them or to the recipe."""
    if request.dry_run:
        # Reading other data would drop the cached results for the present ones.
        data.recipe.cache_file = None
    data.read(request.settle)
    site, sheet = data.site, data.largest.reading.sheet
    if site.settings.has_obsolete_split and (decisions := decisions_in(sheet.layout)):
        # Only now does a custom recipe turn out to read conversations. The decisions record that for fed status.
        stored = Site(site.folder)
        stored.settings = replace(stored.settings, decisions=decisions)
        if not request.dry_run:
            stored.save()
        raise runner.Closed(stored)
    if request.options.get("--dataset"):
        gaps.refuse_second_name(site, data.largest.reading)
    for other in data.members.values():
        # An answer is right if it fits the rows of any tenant.
        sheet.refusals = {key: why for key, why in sheet.refusals.items() if key in other.reading.sheet.refusals}
    # A custom recipe need not ask the sheet for its answers. Saved answers may be about an earlier file.
    if not site.settings.spec.is_custom or any(key == GROUP or key.startswith(MAP) for key in request.answers):
        sheet.refuse_unused_answers(request.answers)
    if not data.recipe.has_example_losses or site.settings.validate_only:
        if request.options.get("--compare") or request.options.get("--use") == "tuned":
            raise FederatedError(
                "the recipe does not define example_losses(), so it does not support --compare yes or --use tuned"
            )
        site.settings = replace(site.settings, compare=False, use="joint")


def ask_about_data(data: SiteData, request: Request) -> bool:
    """Ask what an unattended site is only warned of. Return whether the data must be read again."""
    site, before = data.site, data.site.settings
    answers = dict(before.answers)
    for question in {one.key: one for own in data.members.values() for one in own.reading.sheet.doubts}.values():
        request.settle(question, answers)
    site.settings = replace(before, answers=answers)
    return answers != before.answers


def ask_about_redaction(data: SiteData, request: Request) -> bool:
    """Ask whether to redact, and apply the answers about fields. Return whether the data must be read again."""
    site, choice = data.site, dict[str, str]()
    *explanation, question = redaction.question(data)
    say(*explanation)
    request.settle(Question("redact", question, ["yes", "no"]), choice)
    site.settings = fields.with_answers(replace(site.settings, redact=choice["redact"] == "yes"), request.answers)
    return site.settings.redacts


def ask_about_fields(data: SiteData, request: Request) -> None:
    """Show examples of the proposed fields, and let an owner who is present answer for those that have no answer."""
    site, before = data.site, data.site.settings
    if not before.can_free_fields or not before.proposed_fields:
        return
    sheets = [one.reading.sheet for one in data.members.values()]
    if request.dry_run:
        return fields.show_examples(before, sheets, before.proposed_fields)
    if not request.confirm or request.yes or request.accept_changes:
        return
    fields.show_examples(before, sheets, before.freed_fields)
    site.settings = fields.ask_owner(before, sheets, request.settle)
    if site.settings.freed_fields != before.freed_fields:
        data.apply_settings()
        read(data, request)


def ask_consent(data: SiteData, request: Request) -> bool:
    """Show the consent screen, and ask. The unsaved settings then describe what it showed."""
    ask_about_fields(data, request)
    # The screen takes the unit of record-level privacy from the layout.
    data.store_layout()
    is_undecided = request.options.get("--compare") is None and not data.site.folder.settings.exists()
    may_skip = is_undecided and data.site.settings.spec.declaration is not None
    # A terminal asks about the values in the middle of the screen, and a pipe after it.
    accepts_values = cache(lambda: confirm_values(data, request))
    seconds = screen.show(data, request.dry_run, skips_long_comparison=may_skip, confirm_values=accepts_values)
    data.take_baseline(data.summary(seconds))
    data.site.settings = replace(as_agreed(data.site.settings), consent=secrets.token_hex(8))
    return accepts_values() and confirm(request)


def confirm_values(data: SiteData, request: Request) -> bool:
    """Ask about each warning, which is easily overlooked on the screen. Without a terminal it stays a warning."""
    if not request.confirm or request.yes or request.accept_changes or request.dry_run:
        return True
    answers = {"values": "yes"}
    # A warning is shown only once, and the place of the lost fields is above the last question.
    warnings = [line for line in data.largest.reading.sheet.warnings if not has_code(line, NoteCode.LOST_FIELDS)]
    violations = [line for line in warnings if has_code(line, NoteCode.SCHEMA_VIOLATION)]
    others = filter(WARNING_FILTER.admit, (line for line in warnings if line not in violations))
    questions = [f"{line} Use the values as they are?" for line in others]
    if not all(map(WARNING_FILTER.has_shown, violations)):
        say(*violations)
        questions.insert(0, "Continue without the rows that violate the schema?")
    for question in questions:
        request.settle(Question("values", question, ["yes", "no"], "yes"), answers)
        if answers["values"] == "no":
            return False
    return True


def confirm(request: Request) -> bool:
    if request.dry_run or request.yes or request.accept_changes:
        return not request.dry_run
    if request.confirm is None:
        raise FederatedError(
            "cannot prompt for consent without a terminal; add --yes to accept the terms, or --dry-run to preview them"
        )
    return request.confirm()


def save_consent(site: Site, changes: Sequence[str] = ()) -> None:
    """Save what the owner has agreed to, and take the site to JOINED from any state."""
    caps.save_and_tell(site)
    if site.settings.spec.descriptor.generates_text:
        site.settings = replace(site.settings, always_redacted=site.settings.has_always_redacted)
    settings = site.settings
    site.save()
    site.update_status(state=State.JOINED, leave_pending=None, problem=None, costly_guess=None)
    facts = {"told": Gate(settings).summary(), **({"changes": changes} if changes else {})}
    facts |= {"freed_fields": settings.freed_fields} if settings.personal else {}
    site.journal.record("agreed", workload=settings.workload, file=settings.file, **facts)
    service.stop_repeating_leave(site)


def ensure_not_running(site: Site, request: Request) -> None:
    """Refuse a running site, which would not apply new settings. A service that is about to restart is stopped."""
    if request.background:
        service.stop(site)
    if site.folder.is_running():
        raise FederatedError(
            f"{site.name} is already running. Stop it with Ctrl-C first, or add --background if it runs as a service"
        )


def start(data: SiteData, request: Request) -> None:
    data.site.settings = replace(data.site.settings, is_encoding_unchecked=False)
    # An Island can restart on a full disk.
    with contextlib.suppress(OSError):
        data.site.save()
    accounts.store_approval(data.site)
    say(*describe.at_start(data.site), *fields.reminders(data.site.name, data.site.settings))
    return service.install(data.site) if request.background else runner.run(data)


def leave(site: Site) -> str | None:
    """Stop the site, then notify the coordinator. Return the reason if that has to wait."""
    had_service = service.remove(site)
    if site.folder.is_running():
        raise FederatedError(f"{site.name} is running; stop it with Ctrl-C before you run fed leave")
    site.folder.cache.unlink(missing_ok=True)
    for member in site.members.known():
        for folder in (member.folder.new_rows, member.folder.base_losses, member.folder.checkpoint):
            shutil.rmtree(folder, ignore_errors=True)
    is_new = site.status.state is not State.LEFT
    site.update_status(state=State.LEFT, leave_pending=True, problem=None, outdated=None)
    if is_new:
        site.journal.record("left", workload=site.settings.workload)
    ledger.release(site.settings.workload, {member.host_id for member in site.members.known()})
    problem = finish_leaving(site)
    if problem and had_service:
        service.repeat_leave(site)
    return problem


def finish_leaving(site: Site) -> str | None:
    """Notify the coordinator unless it knows, and return the reason if that fails."""
    if not site.status.leave_pending:
        return None
    try:
        coordinator = site.connection.open()
        site.members.withdraw(coordinator)
        withdraw_summary(coordinator, site.host_id, site.settings.workload)
    except (FederatedError, OSError) as error:
        return one_line(str(error).rstrip("."))
    site.update_status(leave_pending=None)
    service.stop_repeating_leave(site)
    return None
