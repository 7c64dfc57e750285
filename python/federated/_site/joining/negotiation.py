"""Takes a site from its options to a consent. Joining is resuming without a stored consent.

    terms -> read -> proposal -> changes against the stored consent -> ask

Every value on this line is frozen. The answer to a question makes new terms, from which the line starts again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ..._bases.memory import free_memory
from ..._read import Question
from ..._util.text import say
from ...errors import FederatedError
from ..consent import assessment, policy, screen
from ..doubts import InDoubt, with_remedy
from ..runner import NeedsOwner
from ..settings import Settings
from ..site import Site
from . import questions
from .proposal import Proposal, propose
from .request import Approver, Request
from .review import Change, Review, changes_of_terms, require_approver
from .terms import terms_of


def negotiate(
    site: Site, stored: Settings | None, workload: Mapping[str, Any] | None, request: Request
) -> Review | None:
    """Return a proposal with its changes, or None if it needs a consent and has not got it.

    `workload` is the invitation, or the coordinator's row. It is None while the coordinator is unreachable.
    """
    if request.is_invited or request.recipe or (stored and stored.spec.recipe != site.settings.spec.recipe):
        policy.refuse_unnamed(site.settings.spec.recipe, request.recipe)
    site = Site(site.folder, terms_of(site, request))
    changes = changes_of_terms(stored, site.settings, workload, request)
    # The owner learns what the command is about before a base model is downloaded.
    announce(changes, site, stored, request)
    if workload and (changes or request.is_invited or request.is_dry_run):
        say(screen.offer({**workload, "workload": site.settings.workload, "host_id": site.host_id}))
    site.obtain_base(request.ca, request.code)
    review = settled_review(site, stored, changes, request)
    say(*review.remarks())
    announce(review.of_data, site, stored, request)
    return review if not review.needs_screen or ask_consent(review.proposal) else None


def settled_review(site: Site, stored: Settings | None, changes: Sequence[Change], request: Request) -> Review:
    """Read the data until no question is open."""
    terms = site.settings
    while True:
        try:
            review = Review(propose(Site(site.folder, terms), stored, request), site.settings, changes)
        except Question as question:
            if request.approver is Approver.NOBODY and not request.is_invited:
                raise NeedsOwner(with_remedy(question, site)) from None
            terms = questions.with_answers(terms, [question], request)
        except InDoubt as error:
            if (answered := questions.about_doubts(terms, error.doubts, request)) is None:
                raise NeedsOwner(str(error) if request.is_invited else with_remedy(error, site)) from None
            terms = answered
        else:
            if (answered := questions.next_terms(review)) is None:
                return review
            terms = answered
            del review
        # The discarded reading may hold a base model.
        free_memory()


def announce(changes: Sequence[Change], site: Site, stored: Settings | None, request: Request) -> None:
    say(*(change.evidence for change in changes if change.evidence))
    require_approver(changes, site, stored, request)
    say(*(f"{site.name} needs new consent: {change.text}." for change in changes))


def ask_consent(proposal: Proposal) -> bool:
    """Show the consent screen, and return whether the approver agrees."""
    screen.show(proposal)
    if path := proposal.request.report:
        assessment.write(proposal, path)
        say(f"Wrote {path} for your data protection officer. Unlike this screen, it quotes no row.")
    match proposal.request.approver:
        case Approver.YES | Approver.ACCEPT_CHANGES:
            return True
        case Approver.OWNER:
            return proposal.request.confirm()
        case Approver.DRY_RUN:
            return False
    raise FederatedError(
        "cannot prompt for consent without a terminal; add --yes to accept the terms, or --dry-run to preview them"
    )
