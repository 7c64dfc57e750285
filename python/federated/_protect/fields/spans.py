"""Finds what a row must hide, with the detectors of the rules for conversations. A span's kind is its placeholder."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Set

from ..._read.example import Example
from ..._read.markup import without_markup
from ..detectors.birth_dates import FULL_DATES
from ..detectors.identifiers import Detector, Known, Span, blanked
from ..free_text.inputs import possible_names
from ..free_text.names import WORDS
from ..free_text.surrogates import TERMS, Substitution, searchable
from ..masking import LEAD
from .matching import amounts
from .row import FieldRow, is_short
from .scalars import Scalar


class Coverage:
    """Tells which places of a row are touched by any of some spans."""

    def __init__(self, row: FieldRow, spans: Iterable[Span]) -> None:
        self.text = blanked(row.text, (span[:2] for span in spans))

    def rest(self, place: range) -> str:
        return self.text[place.start : place.stop]

    def touches(self, place: range) -> bool:
        return "\0" in self.rest(place)


def place_of(span: Span) -> range:
    return range(span.start, span.end)


def shifted(spans: Iterable[Span], offset: int) -> list[Span]:
    return [Span(start + offset, end + offset, kind) for start, end, kind in spans]


def identifier_spans(row: FieldRow, detector: Detector, unwanted: Collection[str]) -> list[Span]:
    """Return the identifiers and the unwanted strings. Only a number that may be a quantity has the kind NUMBER."""
    kinds = dict.fromkeys([*unwanted, *row.secrets.own], "PRIVATE") | row.secrets.found
    known = Known(kinds)
    spans = detector.spans(row.question, "", known)
    # A short cell is also read as the end of a sentence, and a site's pattern may be anchored to a cell.
    for name, cell in row.cells.items():
        if detector.patterns or is_short(row.at(cell)):
            spans += shifted(detector.spans(row.at(cell), f"{name}: ", known), cell.start)
    known = Known({without_markup(row.at(place_of(span))): span.kind for span in spans} | kinds)
    spans += shifted(detector.spans(row.at(row.answer), f"{row.question[-LEAD:]}\n", known), row.answer.start)
    named = (span for span in spans if span.kind == "NUMBER" and row.at(place_of(span)) in row.secrets.named)
    return [span._replace(kind="CODE") for span in named] + spans


def secret_spans(row: FieldRow, scalar: Scalar, is_copied: bool) -> list[Span]:
    """Cover the whole of a secret, in the answer and wherever it is copied from."""
    kind = row.kinds.get(scalar) or ("NUMBER" if amounts(scalar.text) else "PRIVATE")
    kind = "CODE" if kind == "NUMBER" and scalar in row.marked else kind
    return [Span(place.start, place.stop, kind) for place in (row.places(scalar) if is_copied else [scalar.place])]


def own_name_spans(row: FieldRow, names: re.Pattern[str] | None, keep: Collection[str]) -> list[Span]:
    return [Span(*name.span(), "NAME") for name in names.finditer(searchable(row.text, keep))] if names else []


def rare_spans(row: FieldRow, site: Substitution, identifiers: Iterable[Span], spared: Set[str]) -> Iterator[Span]:
    """Yield the rare names, numbers and possible dates of birth, and the rare words that the answer copies.

    An ordinary word among `spared` stays.
    """
    # An agent's name or another secret word may be the first half of a rare full name, so it stays in the search.
    skipped = (span[:2] for span in identifiers if span.kind not in ("NAME", "PRIVATE"))
    rest = blanked(row.input + row.text[len(row.input) :], skipped)
    question, answer = rest[: len(row.input)], rest[row.answer.start :]
    talk = Example(0, [{"role": "user", "content": question}, {"role": "assistant", "content": answer}])
    texts, rare = site.search(talk, possible_names(row.task, row.messages), spared)
    hidden, searched = rare.prompted | rare.names | rare.codes, texts.without_values
    for text, offset in ((question, 0), (answer, row.answer.start)):
        dates = FULL_DATES.finditer(texts.whole[text]) if rare.dates else ()
        spans = [Span(*date.span(), "DATE") for date in dates if date[0] in rare.dates]
        for term in TERMS.finditer(searched[text]) if hidden else ():
            if not any(map(str.isnumeric, key := term[0].casefold())):
                if key in hidden and site.is_rare(term, rare.name_parts):
                    spans.append(Span(*term.span(), "NAME"))
            elif not hidden.isdisjoint(WORDS.findall(key)):
                spans.append(Span(*term.span(), "NUMBER" if key[0].isnumeric() and key not in rare.codes else "CODE"))
        yield from shifted(spans, offset)
