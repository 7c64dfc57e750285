"""Settles what a proposal leaves open. Each function returns new terms, or None if it has nothing to add.

An owner at a terminal is asked. Any other command takes the safe answer, or stops with the option that is missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from ..._data import Question
from ..._data.sheet import Doubt
from ..._text import say
from ...errors import FederatedError
from ..consent import fields, redaction, units
from ..options import check_conversations
from ..settings import Settings
from .proposal import Proposal
from .request import Approver, Request
from .review import Review


class CostlyRedaction(FederatedError):
    """Stops a site whose owner has to choose between redaction and a model that learns the answers."""


def next_terms(review: Review) -> Settings | None:
    """Answer the first open question. Each depends on the rows that the earlier answers leave."""
    return (
        about_remaining_doubts(review)
        or about_redaction(review.proposal)
        or about_privacy_unit(review.proposal)
        or about_fields(review)
    )


def with_answers(terms: Settings, questions: Iterable[Question], request: Request) -> Settings:
    answers = dict(terms.answers)
    for question in questions:
        request.settle(question, answers)
    return replace(terms, answers=answers)


def about_doubts(terms: Settings, doubts: Sequence[Doubt], request: Request) -> Settings | None:
    """Take the safe answers, or else ask. A doubt that outlasts its answer, such as "wrong", is not asked again."""
    unanswered = {doubt.key: doubt for doubt in doubts if doubt.key not in terms.answers}
    safe = {key: doubt.safe_answer for key, doubt in unanswered.items() if doubt.safe_answer is not None}
    if safe:
        return replace(terms, answers={**terms.answers, **safe})
    if unanswered and request.approver is Approver.OWNER:
        return with_answers(terms, unanswered.values(), request)
    return None


def about_remaining_doubts(review: Review) -> Settings | None:
    """Settle the doubts that have not stopped the reading: those with a safe reading, and those of some tenants."""
    proposal, request = review.proposal, review.proposal.request
    # A mere restart goes on without an answer. So does a command that could not accept a new split for all tenants.
    is_restart = not review.needs_screen and not request.approver.seeks_changes
    if is_restart or (proposal.stored and not request.approver.is_deliberate):
        return None
    return about_doubts(proposal.terms, proposal.data.doubts, request)


def about_redaction(proposal: Proposal) -> Settings | None:
    terms, request, name = proposal.terms, proposal.request, proposal.data.site.name
    # A site that has no need of redaction is asked only when it joins.
    is_open = terms.redacts_by_default or (terms.is_redaction_undecided and request.is_invited)
    if is_open and request.approver is Approver.OWNER:
        *explanation, question = redaction.question(proposal.data)
        say(*explanation)
        request.settle(Question("redact", question, ["yes", "no"]), choice := dict[str, str]())
        chosen = replace(terms, redact=choice["redact"] == "yes")
        # These options and answers were accepted on the assumption that the site would redact.
        check_conversations(chosen, request.options)
        return fields.with_answers(chosen, request.answers)
    if not terms.redacts_by_default:
        return None
    if refusal := redaction.refusal(proposal.data):
        command = "the command again" if request.is_invited else f"fed join --resume {name}"
        raise CostlyRedaction(f"{refusal} To choose, run {command} with --redact yes or --redact no")
    say(f"{name} keeps identifiers and rare phrases out of training. To learn them too, pass --redact no.")
    return replace(terms, redact=True)


def about_privacy_unit(proposal: Proposal) -> Settings | None:
    """Propose to protect conversations, if the site has not settled them and its rows leave no doubt."""
    if proposal.request.is_invited or not proposal.request.approver.seeks_changes:
        return None
    key = units.offered_key(proposal.terms, proposal.data.largest.reading)
    return units.with_unit(proposal.terms, key) if key else None


def about_fields(review: Review) -> Settings | None:
    """Ask whether the fields that the schema proposes are free of personal details. Unanswered, they stay protected."""
    terms, request = review.proposal.terms, review.proposal.request
    if not review.needs_screen or request.approver is not Approver.OWNER or not fields.unanswered(terms):
        return None
    return fields.ask_owner(terms, review.proposal.data.sheets, request.settle)


def show_field_examples(review: Review) -> None:
    """Show what freeing the fields means in this site's rows, unless a question has just done so."""
    terms, approver = review.proposal.terms, review.proposal.request.approver
    if approver is Approver.OWNER:
        paths = [path for path in terms.freed_fields if path in review.requested.personal]
        fields.show_examples(terms, review.proposal.data.sheets, paths)
    elif approver is Approver.DRY_RUN and terms.can_free_fields:
        fields.show_examples(terms, review.proposal.data.sheets, terms.proposed_fields)
