"""Joins or resumes a site: both negotiate a consent in the same way, save it, and start the site."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from .._client.connections import trial
from .._client.connections.coordinator import OutdatedCoordinator
from .._util.text import print_wrapped, say, warn
from ..errors import NO_CONNECTION, FederatedError
from . import enrollment, runner, service
from .batch import job, statement, steps
from .budget import accounts, caps, describe
from .consent import fields, offers
from .consent.partners import Agreement, WorkloadTerms, agree
from .data import SiteData
from .folder import write_file
from .gate import Gate
from .invitation import fetch_ca, normalize_address
from .joining.negotiation import negotiate
from .joining.request import Approver, Request
from .joining.review import Change
from .joining.terms import following_workload
from .leaving import finish_leaving
from .model.install import form_in_use
from .settings import Settings, with_options
from .site import Site
from .status import State

# The options that concern only the installed model, and so still apply at a closed site.
MODEL_OPTIONS = ("--use", "--on-version", "DIRECTORY", "--device")
NOT_JOINED = "You have not joined. None of your data was sent, and the code is still valid."
NOT_CHANGED = "Nothing was changed, and none of your data was sent."


def join(url: str, code: str, request: Request) -> None:
    request = replace(request, code=code, ca=request.ca or fetch_ca(url, code))
    invitation = enrollment.find_invitation(url, code, request.ca)
    site = enrollment.invited_site(url, invitation, request.options["FILE"])
    stored = Site(site.folder).settings if site.folder.settings.exists() else None
    check_invited(site, stored, request)
    site, request = with_agreement(site, request, invitation["terms"])
    try:
        review = negotiate(site, stored, invitation, request)
    except KeyboardInterrupt, EOFError:
        print_wrapped(f"\n{NOT_JOINED}")
        raise
    if review is None:
        return say(NOT_JOINED)
    site, data = review.proposal.site, review.proposal.data
    ensure_not_running(site, request)
    summary = enrollment.redeem(site, invitation, code, request.ca)
    # The code is used up, so the site is saved at once. --resume does whatever is left.
    save_consent(site, review.changes, summary)
    site.folder.invitation.unlink()
    for sibling in site.siblings():
        # A service that repeats an earlier fed leave ISLAND would also leave this workload.
        finish_leaving(sibling)
    data.accept()
    # Tenants trust each other. fed status says if there are keys of other sites to verify.
    if site.settings.tenants is None and review.proposal.gate.expects_secure_aggregation:
        say(
            f"Next step, when all sites have joined: run fed keys {site.name} in another terminal, and check that the"
            f" other sites see the same eight words. Until then, {site.name} declines sessions with secure aggregation."
        )
    start(data, site.settings, request)


def with_agreement(site: Site, request: Request, stated: Mapping[str, Any] | None) -> tuple[Site, Request]:
    """Propose an agreement to an invitation's terms. If those are unknown, it covers no purpose and no new partner."""
    if stated is None:
        agreement = Agreement(purpose=None, ends_on=None)
        say(
            "The purpose and the partners of this invitation are unknown. Once you have joined,"
            f" fed partners {site.name} shows them. If there is a purpose, you train only after you have agreed to it."
        )
    else:
        terms = WorkloadTerms.parse(stated)
        agreement = Agreement(terms.purpose, terms.ends_on)
        request = replace(request, workload_terms=replace(terms, agreement=agreement))
    unsent = {"purpose": agreement.purpose, "ends_on": agreement.ends_on}
    return Site(site.folder, replace(site.settings, unsent_terms=unsent)), request


def check_invited(site: Site, stored: Settings | None, request: Request) -> None:
    """Refuse a site that could not use its invitation, and say what is special about one that can."""
    if site.settings.closed_reason:
        raise FederatedError(f"{runner.Closed(site)}. {NOT_JOINED}")
    if stored is None and request.approver is Approver.ACCEPT_CHANGES:
        raise FederatedError("--accept-changes needs an Island that has joined; to join without being asked, use --yes")
    if not request.is_dry_run:
        site.folder.check_usable()
    refuse_running(site, request)
    if stored and stored.url != site.settings.url:
        say(f"If you agree, {site.name} will move from the trial coordinator at {stored.url} to {site.settings.url}.")
    if site.name != site.host_id:
        say(f"{site.host_id} has joined another workload from here too, so commands name this one {site.name}.")


def resume(site: Site, request: Request) -> None:
    if request.once and not request.is_dry_run:
        # Nobody watches a job's output.
        with runner.noting_failure(site):
            restart(site, request)
    elif not service.is_service():
        restart(site, request)
    elif site.status.state is not State.LEFT:
        service.back_off(site)
        try:
            with runner.noting_failure(site):
                restart(site, request)
        except runner.NeedsOwner as error:
            # The service ends without a failure, because systemd would keep restarting it.
            service.reset_back_off(site)
            say(f"{error}.")


def restart(site: Site, request: Request) -> None:
    """Start a site again, after its consent to whatever has changed."""
    check_job(site, request)
    refuse_running(site, request)
    if request.address is not None:
        site, request = follow_move(site, request.address, request)
    if site.settings.closed_reason:
        update_closed(site, request)
        raise runner.Closed(site)
    stored, workload = site.settings, fetch_workload(site, request)
    if request.is_dry_run:
        say(f"Dry run of {site.name}.")
    if workload:
        request = replace(request, workload_terms=fetch_terms(site, workload, request))
    review = negotiate(following_workload(site, workload) if workload else site, stored, workload, request)
    if review is None:
        return say(NOT_CHANGED)
    # The owner may have left while the data were being read.
    check_job(site, request)
    proposal, settings = review.proposal, review.proposal.terms
    if proposal.has_new_split:
        # The coordinator marks the tasks that this site must not evaluate, so it has to know before the first one.
        Gate(proposal.site.settings).send_summary(site.connection.open(request.ca), site.folder, evaluations_used=0)
    ensure_not_running(site, request)
    if request.ca:
        write_file(site.folder.ca, request.ca)
    if review.changes:
        settings = save_consent(proposal.site, review.changes)
        proposal.data.accept()
    elif request.options.get("FILE") or review.requested != stored or site.status.state is State.LEFT:
        # The owner has named the file or the option, which needs no consent screen.
        settings = save_consent(Site(site.folder, proposal.with_scaled_baseline()))
    open_terms = offers.open_terms(settings)
    say(*fields.protected_again(site.name, stored, settings), *offers.describe(site.name, open_terms))
    if request.options.get("--install"):
        say(form_notice(site.name, settings))
    with contextlib.suppress(OSError):
        site.update_status(open_terms=open_terms or None)
    start(proposal.data, settings, request)


def form_notice(name: str, settings: Settings) -> str:
    """Confirm --install, whose effect shows only with the next version."""
    form = "merged with the base model" if form_in_use(settings, settings.training) == "merged" else "as an adapter"
    return (
        f"With --install {settings.install}, {name} installs each new version {form}. An installed one stays as it is."
    )


def check_job(site: Site, request: Request) -> None:
    """Refuse --once with tenants, and keep a job that was still queued from bringing back a site that has left."""
    if request.once:
        steps.refuse_tenants(site)
        if not request.approver.is_deliberate:
            steps.refuse_left(site)


def update_closed(site: Site, request: Request) -> None:
    """Bring the model of a closed site up to date."""
    if not request.is_dry_run and site.status.state is not State.LEFT and not site.folder.is_running():
        given = {name: request.options.get(name) for name in MODEL_OPTIONS}
        if (settings := with_options(site.settings, given)) != site.settings:
            site.save(settings)
        runner.follow_once(site)


def follow_move(site: Site, address: str, request: Request) -> tuple[Site, Request]:
    """Return the site at the coordinator's new address, and the request with the CAs that it needs."""
    before, url = site.settings.url, normalize_address(address)
    if trial.is_trial(before) and "://" not in address:
        url = url.replace("https://", trial.SCHEME, 1)
    new_ca = site.connection.verify_move(url)
    ca = request.ca or (site.folder.ca.read_text(errors="ignore") if site.folder.ca.exists() else "")
    # The earlier CA may be that of a proxy, so it stays.
    ca = f"{ca}\n{new_ca}".lstrip() if new_ca and new_ca not in ca else ca
    moved = Site(site.folder, replace(site.settings, url=url))
    moved.connection.open(ca)
    say(f"The coordinator at {url} is the one that {site.name} has joined.")
    if not request.is_dry_run and url != before:
        if ca:
            write_file(site.folder.ca, ca)
        moved.save()
        moved.journal.record("moved", url=url, before=before)
    return moved, replace(request, ca=ca or None)


def fetch_workload(site: Site, request: Request) -> dict[str, Any] | None:
    """Return the workload, or None during an outage. An Island checks it again before its first session."""
    try:
        return site.fetch_workload(site.connection.open(request.ca))
    except OutdatedCoordinator:
        raise
    except trial.LoginRefused:
        if not request.is_dry_run:
            raise
    except FederatedError as error:
        if error.exit_code == NO_CONNECTION:
            warn(f"the coordinator is unreachable. {moving_advice(site)}")
    return None


def fetch_terms(site: Site, workload: Mapping[str, Any], request: Request) -> WorkloadTerms | None:
    """Return the terms for a consent screen. A site that gets none, because it was removed, hears so when it starts."""
    with contextlib.suppress(FederatedError):
        return WorkloadTerms.fetch(site.connection.open(request.ca), workload["id"])
    return None


def send_agreement(site: Site, ca: str | None) -> Settings:
    """Have the coordinator record the terms of a new consent. Until then it allows any, so a start waits."""
    if (terms := site.settings.unsent_terms) is None:
        return site.settings
    coordinator = site.connection.open(ca)
    if workload := site.fetch_workload(coordinator):
        agree(coordinator, workload["id"], Agreement(terms.get("purpose"), terms.get("ends_on")))
        site.save(replace(site.settings, unsent_terms=None))
    return site.settings


def moving_advice(site: Site) -> str:
    return f"If its address has changed, run fed join --resume {site.name} --address NEW_ADDRESS"


def refuse_running(site: Site, request: Request) -> None:
    """Fail before the work of reading. A service goes on until the owner has agreed."""
    if not request.is_dry_run and not request.background:
        ensure_not_running(site, request)


def ensure_not_running(site: Site, request: Request) -> None:
    """Refuse a running site, which would not apply new settings. A service that is about to restart is stopped."""
    if request.background:
        service.stop(site)
    if site.folder.is_running():
        raise FederatedError(
            f"{site.name} is already running. Stop it with Ctrl-C first, or add --background if it runs as a service"
        )


def save_consent(site: Site, changes: Sequence[Change] = (), summary: Mapping[str, Any] | None = None) -> Settings:
    """Save what the owner has agreed to, and take the site to JOINED from any state. Return the saved settings."""
    settings = caps.save_and_tell(site)
    if settings.spec.descriptor.generates_text:
        settings = replace(settings, always_redacted=settings.has_always_redacted)
    site.save(settings)
    site.update_status(state=State.JOINED, leave_pending=None, problem=None, costly_guess=None, open_terms=None)
    facts: dict[str, Any] = {"told": Gate(settings).summary() if summary is None else summary}
    if changes:
        facts["changes"] = [change.text for change in changes]
    if settings.personal:
        facts["freed_fields"] = settings.freed_fields
    site.journal.record("agreed", workload=settings.workload, file=settings.file, **facts)
    service.stop_repeating_leave(site)
    return settings


def start(data: SiteData, settings: Settings, request: Request) -> None:
    data.adopt(send_agreement(Site(data.site.folder, settings), request.ca))
    # This stores what needs no consent, such as redaction by default. An Island can restart on a full disk.
    with contextlib.suppress(OSError):
        data.site.save()
        data.remember_first_rows()
    accounts.store_approval(data.site)
    say(*describe.at_start(data.site), *fields.reminders(data.site.name, settings))
    if request.once:
        return job.run(data)
    statement.withdraw(data.site)
    return service.install(data.site) if request.background else runner.run(data)
