"""Writes the two views of a row, of which a step takes one or both. Input and answer are always changed alike.

The true view hides secrets and rare names visibly, so that no value becomes false. The copy view gives rare copied
values surrogates. Any uncopied value may depend on those, so it has a loss only in the true view.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from random import Random
from typing import NamedTuple

from ..._bases.loss_mask import Encoder
from ..._read.example import Example
from ..._workload.field_paths import Steps
from ..detectors.identifiers import Span, plain
from ..free_text.rule import readers_of
from ..free_text.surrogates import Lexicon
from .order import Edits, Order
from .punctuation import revealing_places
from .row import FieldRow
from .scalars import Scalar, escaped
from .spans import place_of
from .surrogates import Surrogate, Surrogates

# An identifier of these kinds has a fictional surrogate, and is no quantity.
CONTACT_KINDS = ("EMAIL", "PHONE", "CARD", "KEY")
JSON_NUMBER = re.compile(r"-?[\d.]+")


class RowJudgement(NamedTuple):
    """Sorts the keys and values of one row."""

    # These may be learned as they are. The exempt ones among them are learned however rare their words are.
    allowed: set[Scalar]
    exempt: set[Scalar]
    copied: set[Scalar]
    # The identifiers that are part of allowed values.
    codes: set[str]
    # These are hidden whole, whatever the detectors find in them.
    secrets: frozenset[Scalar] = frozenset()
    # These are allowed although they are rare, and get a loss only while the model nearly expects them.
    limited: frozenset[Scalar] = frozenset()


class View(NamedTuple):
    """Holds a redacted row, the keys and values that get a loss in it, and the places in its answer that get none."""

    talk: Example
    learned: Collection[Scalar]
    excluded: list[range]
    # Each of these places has a loss only while it is within the limit.
    limited: list[range]

    def encoded(self, encoder: Encoder) -> Example:
        """Return the row with its tokens, which have no label at the excluded places."""
        answer = self.talk[-1]["content"]

        def moved(places: list[range], text: str) -> list[range]:
            # A template can trim the answer and add to it. If the tokenizer has changed it, no place is certain.
            if answer.strip() not in text:
                return [range(len(text))]
            shift = text.index(answer.strip()) - answer.index(answer.strip())
            return [range(max(0, one.start + shift), min(len(text), one.stop + shift)) for one in places]

        sequences, (speller, _) = encoder.sequences(self.talk.messages), readers_of(encoder)
        limited = []
        if self.limited:
            limited = [speller.words_at(one, partial(moved, self.limited)) for one in sequences]
        if self.excluded:
            sequences = [speller.without_loss(one, partial(moved, self.excluded)) for one in sequences]
        return replace(self.talk, tokens=sequences, limited=limited)


@dataclass(frozen=True, kw_only=True)
class FieldExample:
    """Holds a row with all decisions on it. Only the surrogates are left to a step."""

    row: FieldRow
    judged: RowJudgement
    lexicon: Lexicon
    # No view shows the text in these spans.
    spans: list[Span]
    # These get a loss as they are in the true view. Most keys and the independent values do so in the copy view too.
    real: set[Scalar]
    independent: set[Scalar]
    # The real ones that are rare, with the places in them that each have one limit.
    limited: dict[Scalar, list[range]]
    # These get a surrogate, which keeps the given words.
    replaced: dict[Scalar, set[str]]
    # The true view may teach that these values, lists and objects are present, and of which type they are.
    present: set[Steps]
    # Which keys these objects have may depend on a replaced value.
    open_objects: set[Steps]
    teaches_placeholders: bool

    @cached_property
    def hides_number(self) -> bool:
        """Return whether the true view's input lacks a number that may be a quantity."""
        return any(span.kind == "NUMBER" and span.start < self.row.answer.start for span in self.spans)

    @cached_property
    def hidden_input(self) -> tuple[str, ...]:
        """The parts of the input that the true view hides."""
        return tuple(self.row.at(place) for place in self.placeholders if place.start < self.row.answer.start)

    @cached_property
    def shown_input(self) -> str:
        return edited(self.row.text, range(len(self.row.question)), self.placeholders)

    def describes_hidden(self, value: Scalar) -> bool:
        """Return whether a value shares a list's item with a copied text that the true view hides, as a type does."""
        item = value.steps[:-1]
        if not any(isinstance(step, int) for step in item):
            return False
        siblings = (one for one in self.replaced if one.quote and not one.is_key and one.steps[:-1] == item)
        return any(overlap(place, one.place) for one in siblings for place in self.placeholders)

    @cached_property
    def placeholders(self) -> Edits:
        """Return what hides each span. If a number may give a place in the input, no character or word must move."""
        row, uncopied = self.row, self.real - self.judged.copied
        texts = (one.text for one in row.values if one in uncopied and not re.search(r"[^\W\d]", one.text))
        numbers = (int(number) for text in texts for number in re.findall(r"\d{1,7}", text))
        reach = max((number for number in numbers if number <= len(row.question)), default=0)
        cells = row.cells.values()
        leads = (range(cell.start, span.start) for cell in cells for span in self.spans if span.start in cell)
        if reach and any(len(row.at(lead).split()) <= reach for lead in leads):
            return {place: same_size_placeholder(row.at(place)) for place in map(place_of, self.spans)}
        return {place_of(span): f"[{span.kind}]" for span in self.spans}

    @cached_property
    def echoed(self) -> set[Scalar]:
        """Return the uncopied texts in which each placeholder stands for the same value as one in the input."""
        row, meanings = self.row, {at: (plain(self.row.at(at)), new) for at, new in self.placeholders.items()}
        in_input = {meaning for place, meaning in meanings.items() if place.start < row.answer.start}
        hidden = {one for one in row.values if one not in self.real and one not in self.replaced}
        texts = {one for one in hidden if self.teaches_placeholders and (one.quote or not one.steps)}
        return {one for one in texts if {meanings[at] for at in meanings if overlap(at, one.place)} <= in_input}

    @property
    def hides_value(self) -> bool:
        """Return whether the answer hides something that the input lacks, so that no model can be right."""
        return bool(set(self.row.scalars) - self.real - self.replaced.keys() - self.echoed)

    @cached_property
    def needs_true_view(self) -> bool:
        if self.open_objects or not self.replaced:
            return True
        return any(not one.is_key for one in (self.real - self.independent) | self.echoed)

    def draw(self, random: Random) -> View:
        if self.needs_true_view and (not self.replaced or random.random() < 0.5):
            return self.true_view
        return self.copy_view(random)

    def views(self, random: Random) -> list[View]:
        true = [self.true_view] if self.needs_true_view else []
        return [*true, self.copy_view(random)] if self.replaced else true

    @cached_property
    def true_view(self) -> View:
        return self.view(self.placeholders, {}, self.real | self.echoed, self.present)

    def copy_view(self, random: Random) -> View:
        edits, new, learned = self.surrogates(self.replaced, self.independent, random)
        learned |= self.independent
        taught = {steps for one in learned if not one.is_key for steps in one.lineage}
        keys = (one for one in self.real if one.is_key)
        learned |= {one for one in keys if one.steps in taught or one.steps[:-1] not in self.open_objects}
        return self.view(edits, new, learned, open_objects=self.open_objects)

    def evaluated(self, random: Random) -> View:
        """Return the view in which most of a held-out row can be scored. A hidden number gets no surrogate."""
        hidden = {one for one in self.replaced if any(overlap(at, one.place) for at in self.placeholders)}
        shown = self.real | (self.replaced.keys() - hidden)
        if self.hides_number or self.echoed or not hidden:
            return self.view(self.placeholders, {}, shown | self.echoed)
        edits, new, learned = self.surrogates(hidden, shown & self.row.contained, random)
        return self.view(edits, new, shown | learned)

    def surrogates(
        self, scalars: Collection[Scalar], unchanged: Collection[Scalar], random: Random
    ) -> tuple[Edits, dict[Scalar, str], set[Scalar]]:
        """Return the edits of the row, the values' surrogates, and the values that the edited input still has."""
        row, surrogates = self.row, Surrogates(self.row, self.lexicon, random)
        codes = [place_of(span) for span in self.spans if span.kind in CONTACT_KINDS]
        codes += [place for one in row.marked & row.kinds.keys() for place in row.copies[one]]
        order = Order(row, [at for one in (*scalars, *unchanged) for at in row.copies[one]], codes)
        drawn, edits = dict[str, Surrogate | None](), Edits()
        # The outer numbers move first, which makes room for those between them.
        for one in sorted(scalars, key=lambda one: (order.depth(row.copies[one]), one.place.start)):
            if one.text not in drawn:
                drawn[one.text] = found = surrogates.draw(one, self.replaced[one], order)
                edits |= (found.placeholders | found.edits) if found else {}
            if not drawn[one.text]:
                edits |= dict.fromkeys(row.places(one), "[NUMBER]")
        edits = {place_of(span): self.decoy(span, surrogates) for span in self.spans} | edits
        applied, fitting = without_overlaps(edits), {one: new for one in scalars if (new := drawn[one.text])}
        learned = {one for one, new in fitting.items() if new.is_in(applied)}
        return edits, {one: new.text for one, new in fitting.items()}, learned

    def decoy(self, span: Span, surrogates: Surrogates) -> str:
        """Make up the input's other names too, or a model would learn to copy whatever is made up."""
        text, is_input = self.row.at(place_of(span)), span.start < self.row.answer.start
        if is_input and span.kind in CONTACT_KINDS:
            return surrogates.identifier_speller(span.kind, [text])(text)
        return surrogates.pieces(text, ()) if is_input and span.kind == "NAME" else f"[{span.kind}]"

    def view(
        self,
        edits: Edits,
        new: Mapping[Scalar, str],
        learned: Collection[Scalar],
        present: Collection[Steps] = (),
        open_objects: Collection[Steps] = (),
    ) -> View:
        row, edits = self.row, without_overlaps(edits)
        answer, places, done = "", dict[Scalar, range](), row.answer.start
        for one in row.scalars:
            answer += row.text[done : one.place.start]
            text = escaped(new[one], one.quote) if one in new else edited(row.text, one.place, edits)
            if one.steps and not one.quote and text != one.text and not JSON_NUMBER.fullmatch(text):
                text = f'"{text}"'
            places[one] = range(len(answer), len(answer) + len(text))
            answer, done = answer + text, one.place.stop
        answer += row.text[done:]
        revealing = partial(revealing_places, answer, places, present=present, open_objects=open_objects)
        excluded, limited = list(revealing(learned)), self.limited_places(places, learned)
        if limited:
            # The punctuation that only a rare value calls for reveals that the row has one.
            limited += set(revealing([one for one in learned if one not in self.limited])).difference(excluded)
        for one in (one for one in row.scalars if one not in learned):
            # Its quotes are all that an empty string has.
            margin = 0 if places[one] else len(one.quote)
            excluded.append(range(places[one].start - margin, places[one].stop + margin))
        question = row.task.prompt([edited(row.text, cell, edits) for cell in row.cells.values()])[-1]
        messages = [*row.system, question, {**row.messages[-1], "content": answer}]
        talk = row.messages.protected(messages, replacements=frozenset(edits.values()))
        return View(talk, learned, excluded, sorted(limited, key=lambda place: place.start))

    def limited_places(self, places: Mapping[Scalar, range], learned: Collection[Scalar]) -> list[range]:
        """Return the limited places in an answer that has its keys and values at `places`."""
        starts = {one: places[one].start for one in self.limited if one in learned}
        return [range(start + at.start, start + at.stop) for one, start in starts.items() for at in self.limited[one]]


def same_size_placeholder(text: str) -> str:
    blank = re.sub(r"\S", "_", text)
    return f"[{blank[1:-1]}]" if len(text) > 1 else blank


def overlap(first: range, second: range) -> bool:
    return first.start < second.stop and second.start < first.stop


def without_overlaps(edits: Edits) -> Edits:
    """Prefer the earlier of two edits, or else the longer. If the other reaches further, its rest is hidden."""
    kept, end = Edits(), 0
    for place in sorted(edits, key=lambda one: (one.start, -one.stop)):
        if place.stop > end:
            kept[range(max(end, place.start), place.stop)] = edits[place] if place.start >= end else "[PRIVATE]"
            end = place.stop
    return kept


def edited(text: str, part: range, edits: Edits) -> str:
    """Return a part of a text with the edits that overlap it. They are in order."""
    pieces, done = [], part.start
    for place in (place for place in edits if part and overlap(place, part)):
        pieces += [text[done : place.start], edits[place]]
        done = place.stop
    return "".join(pieces) + text[done : part.stop]
