"""Settles what a proposal leaves open. Each function returns new terms, or None if it has nothing to add.

An owner at a terminal is asked. Any other command takes the safe answer, or stops with the option that is missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from ..._read import Question
from ..._read.sheet import Doubt
from ..._util.text import say
from .. import service
from ..consent import fields, redaction, units
from ..options import check_conversations
from ..runner import NeedsOwner
from ..settings import Settings
from .proposal import Proposal
from .request import Request
from .review import Review


def next_terms(review: Review) -> Settings | None:
    """Settle the first open question. Each depends on the rows that the earlier answers leave."""
    proposal = review.proposal
    if answered := about_doubts(proposal.terms, optional_doubts(review), proposal.request):
        return answered
    if proposal.request.has_owner:
        return ask_about_redaction(proposal) or ask_about_fields(review)
    return with_default_redaction(proposal) or with_offered_unit(proposal)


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
    if unanswered and request.has_owner:
        return with_answers(terms, unanswered.values(), request)
    return None


def optional_doubts(review: Review) -> Sequence[Doubt]:
    """Return the doubts that have not stopped the reading, if this command is the occasion to settle them.

    A mere restart is not. Nor is a command that could not accept the new split that one tenant's doubt may bring.
    """
    proposal, request = review.proposal, review.proposal.request
    may_change_split = proposal.stored is None or request.approver.is_deliberate
    return proposal.data.doubts if may_change_split and (review.needs_screen or request.seeks_changes) else []


def ask_about_redaction(proposal: Proposal) -> Settings | None:
    terms, request = proposal.terms, proposal.request
    # A site that has no need of redaction is asked only when it joins.
    if not terms.redacts_by_default and not (terms.is_redaction_undecided and request.is_invited):
        return None
    *explanation, question = redaction.question(proposal.data)
    say(*explanation)
    request.settle(Question("redact", question, ["yes", "no"]), choice := dict[str, str]())
    chosen = replace(terms, redact=choice["redact"] == "yes")
    # These options and answers were accepted on the assumption that the site would redact.
    check_conversations(chosen, request.options)
    return fields.with_answers(chosen, request.answers)


def with_default_redaction(proposal: Proposal) -> Settings | None:
    if not proposal.terms.redacts_by_default:
        return None
    name = proposal.data.site.name
    if refusal := redaction.refusal(proposal.data):
        command = "the command again" if proposal.request.is_invited else service.resume_command(proposal.data.site)
        raise NeedsOwner(f"{refusal} To choose, run {command} with --redact yes or --redact no")
    say(f"{name} keeps identifiers and rare phrases out of training. To learn them too, pass --redact no.")
    return replace(proposal.terms, redact=True)


def ask_about_fields(review: Review) -> Settings | None:
    """Ask whether the fields that the schema proposes are free of personal details. Unanswered, they stay protected."""
    proposal = review.proposal
    if not review.needs_screen or not fields.unanswered(proposal.terms):
        return None
    return fields.ask_owner(proposal.terms, proposal.data.sheets, proposal.request.settle)


def with_offered_unit(proposal: Proposal) -> Settings | None:
    """Propose to protect conversations, if the site has not settled them and its rows leave no doubt."""
    key = units.offered_key(proposal.terms, proposal.data.largest.reading)
    return units.with_unit(proposal.terms, key) if key and proposal.request.seeks_changes else None
