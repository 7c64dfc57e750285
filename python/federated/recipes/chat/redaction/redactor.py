"""Chooses the protection of each of an Island's examples, and draws the examples for the training steps."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace
from random import Random

from ...._bases.loss_mask import Tokens
from ...._protect.detectors.identifiers import Detector
from ...._protect.fields.protection import FieldMasking, FieldRedaction
from ...._protect.fields.scalars import has_fields
from ...._protect.free_text.authors import author_names
from ...._protect.free_text.copies import origins
from ...._protect.free_text.rule import Origins, Redaction
from ...._protect.masking import masked, masking_notes
from ...._protect.protection import ExampleProtection, Masking, sparing_codes
from ...._protect.public import PublicAnswers
from ...._read import Sheet
from ...._read.example import Example, Report
from ...._read.findings import Findings
from ...._read.sheet import GROUP
from ...._read.split import Examples
from ...._workload.declared import answer_key
from ...context import SiteContext
from ..encoding import ChatEncoding


class Redactor:
    """Applies the protection that a site's context asks for, and keeps the list of memorised strings.

    It keeps no reference to its recipe, so that dropping a tenant's recipe frees its caches at once.
    """

    def __init__(
        self, encoding: ChatEncoding, context: SiteContext, is_private: bool = False, hidden: Iterable[str] = ()
    ) -> None:
        self.public = PublicAnswers(context.public_answers)
        self.encoding, self.context, self.is_private = encoding, context, is_private
        self.detector = Detector(context.mask_patterns, context.keep, is_sparing=context.redacts)
        self.hide(hidden)

    def hide(self, strings: Iterable[str]) -> None:
        """Set the strings that a model has begun to memorise. They depend on all rows, so DP-SGD does without."""
        self.hidden = frozenset(() if self.is_private else strings)

    @property
    def drops_rare_phrases(self) -> bool:
        """Under record-level privacy the rule is off for updates, because it depends on other rows."""
        return self.context.redacts and (self.context.redacts_tuning if self.context.is_tuning else not self.is_private)

    def detector_for(self, talk: Example) -> Detector:
        return sparing_codes(self.detector, talk, self.hidden)

    def stored(self, talk: Example) -> Example:
        """Mask with fixed surrogates, so that the evaluations of different rounds can be compared."""
        return masked(talk, self.detector, Random(0), public=self.public)

    def protect(self, sheet: Sheet, data: Examples) -> tuple[Examples, Report]:
        """Return the examples as the site stores them, and the consent screen's lines on their protection."""
        if not self.context.masks:
            talks, can_redact = (*data.trained, *data.held_out), not self.encoding.spec.is_custom
            return data, Report(notes=[*masking_notes(talks, self.detector, False, can_redact=can_redact)])
        data = replace(data, trained=[*map(self.stored, data.trained)], held_out=[*map(self.stored, data.held_out)])
        for_text, for_fields, findings = (
            self.counting(sheet, data) if self.drops_rare_phrases else (*self.by_row(), Findings())
        )

        def protected(example: Example) -> Example:
            protection = for_fields if for_fields and is_by_field(self.encoding, example) else for_text
            return store(self.encoding, protection, example)

        sides = [[*map(protected, side)] for side in (data.trained, data.held_out)]
        notes: list[str] = []
        for protection in filter(None, (for_text, for_fields)):
            trained, held_out = ([one for one in side if one.protection is protection] for side in sides)
            if trained or held_out:
                notes += protection.notes(trained, held_out)
        if self.context.redacts and not self.drops_rare_phrases:
            notes.append("Names, rare phrases and rare values are learned too. Only the noise protects them.")
        return replace(data, trained=sides[0], held_out=sides[1]), Report({}, list(dict.fromkeys(notes)), findings)

    def by_row(self) -> tuple[Masking, FieldMasking | None]:
        """Return the protections for free text and for fields in which no row influences another."""
        masking = Masking(self.detector, self.public, self.encoding.spec.declaration)
        return masking, FieldMasking(self.encoding.encoder, masking) if masking.task else None

    def counting(self, sheet: Sheet, data: Examples) -> tuple[Redaction, FieldRedaction | None, Findings]:
        """Return the protections for free text and for fields that count the training rows."""
        context, (masking, fields) = self.context, self.by_row()
        by_field = [is_by_field(self.encoding, one) for one in (*data.trained, *data.held_out)]
        found, findings = origins_of(self.encoding, sheet, data)
        # A site's own model may sign with the site's names.
        names = set[str]() if context.is_tuning else set[str]().union(*(found.authors or {}).values())
        has_limit = context.learns_expected_words and not self.is_private
        text = Redaction(self.encoding.encoder, masking, data.trained, found, names, not all(by_field), has_limit)
        findings.warn(*text.name_warnings)
        if not (fields and any(by_field)):
            return text, None, findings
        unit = "persons" if sheet.found.get(GROUP) or data.sources.counted else "rows"
        return text, FieldRedaction(text, data, context.freed_fields, unit), findings

    def protection_of(self, example: Example) -> ExampleProtection:
        """Return an example's protection. Counts never reach record-level privacy, whichever reading it is given."""
        own: ExampleProtection = example.protection
        if self.drops_rare_phrases:
            assert own.text_rule, "the examples were read for this rule"
        elif own.text_rule:
            for_text, for_fields = self.by_row()
            return for_fields if for_fields and own.field_rule else for_text
        return own

    def evaluated(self, talk: Example) -> Example:
        """Return a stored example as a session's held-out loss counts it."""
        if talk.protection is None:
            return talk
        return self.protection_of(talk).evaluated(talk)

    def redrawn(self, talk: Example, random: Random) -> Sequence[Example]:
        """Return the views of a stored example on which one step trains."""
        if talk.protection is None:
            return [talk]
        views = self.protection_of(talk).draws(talk, random, self.hidden)
        return [view if not view.tokens and view == talk else with_tokens(self.encoding, view) for view in views]

    def shown(self, talk: Example) -> Example:
        """Return a fixed draw for the consent screen. A row's first view has its true values, its last surrogates."""
        return self.redrawn(talk, Random(0))[-1]


def with_tokens(encoding: ChatEncoding, drawn: Example) -> Example:
    # A surrogate can have a few more tokens than the one whose length was checked.
    end = None if math.isinf(encoding.context_length) else int(encoding.context_length)
    sequences = drawn.tokens or encoding.encode(drawn.messages)
    return replace(drawn, tokens=[Tokens(ids[:end], labels[:end]) for ids, labels in sequences])


def is_by_field(encoding: ChatEncoding, example: Example) -> bool:
    task = encoding.spec.declaration
    return task is not None and has_fields(example.original[-1]["content"], task)


def store(encoding: ChatEncoding, protection: ExampleProtection, example: Example) -> Example:
    """Give a masked example its protection and its fixed view, unless that view exceeds the context length."""
    view = protection.stored(example)
    if view is not example and max(len(one.ids) for one in encoding.sequences(view)) > encoding.context_length:
        view = replace(view, messages=example.messages, tokens=None)
    return replace(view, protection=protection)


def origins_of(encoding: ChatEncoding, sheet: Sheet, data: Examples) -> tuple[Origins, Findings]:
    """Find the conversations, persons and authors behind the training rows."""
    lines, originals = [one.line for one in data.trained], [one.original for one in (*data.trained, *data.held_out)]
    sources, column = origins(sheet, originals, lines)
    sources += [list(data.groups)] if data.groups else []
    are_documents = all(one[0]["role"] == "text" for one in data.trained)
    authors, findings = (None, Findings()) if are_documents else author_names(sheet, originals[: len(lines)])
    if column:
        findings.use(column)
    if authors and (task := encoding.spec.declaration):
        # A declared column of answers may be called "agent".
        authors.pop(sheet.found[answer_key(task.target)], None)
    unit = "persons" if sheet.found.get(GROUP) else "documents" if are_documents else "conversations"
    return Origins(sources + data.sources.of(lines), unit, column, authors), findings
