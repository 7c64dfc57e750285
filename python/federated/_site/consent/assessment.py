"""Writes the terms as a page for a data protection officer, in the order of Article 35(7) of the GDPR.

The page is forwarded, so it takes its lines only from the gate's table, the settings and the workload. The notes on
the data, which can quote a cell, never get here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from html import escape
from pathlib import Path

from ..._util.text import one_line
from ...errors import FederatedError
from ..joining.proposal import Proposal
from ..settings import Settings
from ..tenants import screen as tenant_screen
from ..tenants.members import Tenants
from . import fields, screen
from .sent import Sent

type Sections = Mapping[str, Mapping[str, Sequence[str]]]

DISCLAIMER = (
    "This page describes what the software does, as input for a data protection impact assessment. It is not such an"
    " assessment, and makes no claim of compliance. It contains no row of the data."
)
STYLE = "body { font: 16px/1.45 system-ui, sans-serif; max-width: 50em; margin: 2em auto; padding: 0 1em }"
RETENTION = (
    "The coordinator deletes updates within about ten minutes of their round. Its backups can keep them longer.",
    "It keeps models, sessions with each site's figures, and its event log until they are deleted, unless its"
    " administrators have set a retention period. Ask them for it.",
    "Partners keep the models that they have received. The end date stops the training, and deletes nothing.",
    "This machine keeps its models, a journal of all that it has sent, and fingerprints and caches of its rows in the"
    " Island's folder, until you delete that.",
)
RULE_OF_FIVE = (
    "The difference of two results could reveal a person whose rows alone have changed. So any two results of this"
    " machine come from the same rows, or the rows of at least five persons differ (the rule of five).",
    "A few new rows wait for more. A removed or corrected row is never used again, and other persons' rows are set"
    " aside until five differ. Without a column that identifies persons, each row counts as one.",
    "This is no guarantee. It does not cover two workloads on the same rows, a combination of three or more results,"
    " the counts of rows, or somebody who knows the other four persons' rows. Sessions with record-level noise rely on"
    " that noise instead.",
)


def write(proposal: Proposal, path: Path) -> None:
    title = f'Data protection summary: {proposal.site.host_id} in workload "{proposal.site.settings.workload}"'
    try:
        path.write_text("\n".join(page(title, sections(proposal))) + "\n", "utf-8")
    except OSError as error:
        raise FederatedError(f'--report "{path}" cannot be written: {error.strerror}') from None


def page(title: str, chapters: Sections) -> Iterator[str]:
    def tag(name: str, text: str) -> str:
        return f"<{name}>{escape(one_line(text).strip())}</{name}>"

    yield from ('<!DOCTYPE html>\n<html lang="en">\n<meta charset="utf-8">', tag("title", title))
    yield from (f"<style>{STYLE}</style>", tag("h1", title), tag("p", f"Written on {date.today()}. {DISCLAIMER}"))
    for chapter, topics in chapters.items():
        yield tag("h2", chapter)
        for topic, lines in topics.items():
            if lines:
                yield from (tag("h3", topic), "<ul>", *(tag("li", line) for line in lines), "</ul>")
    yield "</html>"


def sections(proposal: Proposal) -> Sections:
    settings, sent = proposal.site.settings, Sent(proposal.data, proposal.trial, proposal.gate)
    exposure = list(screen.exposure(settings, sent.gate.rules)) if sent.has("weights") else []
    return {
        "1. The processing and its purpose": {
            "Purpose and parties": list(parties(proposal)),
            "What is processed on this machine": list(processed(proposal)),
            "What is sent": [*sent.overview(), *sent.batch_jobs()],
            "Who can read what": [" ".join(screen.audience(sent))],
            "Retention": RETENTION,
        },
        "2. Necessity and proportionality": {
            "What stays on this machine": ["The rows themselves are not sent.", *sent.not_sent()],
            "Optional disclosures, which --share withholds": list(sent.shares()),
            "For you to assess": [
                "The legal basis, each party's role as controller or processor, where the coordinator and the partners"
                " are located, and whether the purpose needs each column."
            ],
        },
        "3. Risks to the persons in the data": {
            "From the updates and the model": exposure,
            "From the other figures": [*sent.label_counts(), *sent.content_notes()],
        },
        "4. Measures and their limits": {
            "Redaction": list(redaction(settings)),
            "Persons who are added, corrected or removed": [] if settings.is_always_noisy else RULE_OF_FIVE,
            "Protections, and whether this machine guarantees them": list(screen.protections(proposal, sent)),
            "Partners, purpose and end date": [
                "The coordinator enforces these, so they rest on trust in its administrators. The workload's owner"
                " chooses the partners' names, and the software does not verify who is behind one."
            ],
        },
        "5. How to object or leave": {"The site and the persons in its data": list(remedies(proposal.site.name))},
    }


def parties(proposal: Proposal) -> Iterator[str]:
    site, terms = proposal.site, proposal.request.workload_terms
    if terms is None:
        yield "The purpose and the partners are unknown, because the coordinator did not state them."
    else:
        yield from (*terms.lines(), f"The workload's owner is {terms.owner}, who starts the training sessions.")
    yield f"This site takes part as {site.host_id}. The coordinator at {site.settings.url} combines the sites' results."
    yield from screen.scope(proposal)


def processed(proposal: Proposal) -> Iterator[str]:
    settings, members = proposal.site.settings, proposal.site.members
    readings = [one.reading for one in proposal.data.members.values()]
    total, left_out = (sum(reading.counts[key] for reading in readings) for key in ("examples", "left_out"))
    work = "evaluates" if settings.validate_only else "trains and evaluates"
    model = (
        f'the base model "{settings.spec.base["name"]}" with an adapter or head' if settings.spec.base else "a model"
    )
    yield f"This machine {work} {model} on {total - left_out:,} examples. It leaves out {left_out:,}."
    if columns := proposal.data.largest.reading.columns:
        yield f"Columns used: {', '.join(columns)}."
    if settings.test:
        yield "The rows of a test file are evaluated too, but never trained on."
    yield "The data are read again for each session, so rows that are added later are processed too."
    if isinstance(members, Tenants):
        yield from tenant_screen.terms(members)


def redaction(settings: Settings) -> Iterator[str]:
    if settings.drops_rare_words:
        yield "Rare words are left out of training. That is no guarantee."
        return
    if not settings.masks:
        yield "None: the rows are used as they are."
        return
    yield "Identifiers that fed recognises, such as e-mail addresses, are replaced by made-up values before training."
    if settings.redacts and not settings.is_always_noisy:
        yield "So are rare names. Most phrases and values that fewer than five persons have are not learned."
        yield "Redaction is no guarantee. Whatever is frequent or easy to guess can reach other sites in the model."
    else:
        yield "Names and rare phrases are learned as they are."
    if settings.keep:
        yield f"Strings that the site has exempted with --keep: {len(settings.keep):,}."
    yield from fields.describe(settings)


def remedies(name: str) -> Iterator[str]:
    yield f"To object to a new partner or purpose, do not agree to it. fed partners {name} shows what is open."
    yield "To exclude a person from future training, delete their rows from the data."
    yield (
        f"fed leave {name} withdraws the site's consent at any time, and has the coordinator delete its summary of the"
        " data. From then on, the workload's owner decides on new partners."
    )
    yield (
        "Neither removes anything from a model that exists. For that, the owner must train again from an earlier"
        " version, and every partner must delete its copies."
    )
