"""Decides what one Island's training may see of its conversations."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from random import Random
from typing import Any, cast

from ...._data import Sheet
from ...._data.declared import answer_key
from ...._data.identifiers import Detector
from ...._data.sheet import GROUP
from ...._declaration import Declaration
from ...context import SiteContext
from ...examples import Examples
from ..encoding import ChatEncoding
from ..mask import Tokens
from .authors import author_names
from .copies import origins
from .fields.rule import RowRule
from .fields.scalars import has_fields
from .fields.secrets import has_any, pattern_matches
from .masking import MaskedTalk, masked, masking_notes
from .phrases import Sources
from .public import PublicAnswers
from .rule import Redaction, readers_of, rule_notes


def sources_of(sheet: Sheet, examples: Examples, lines: Sequence[int]) -> tuple[Sources, str]:
    """Return the origins by which the training rows are counted, and the column that joins rows, if there is one."""
    sources, column = origins(sheet, [talk.original for talk in (*examples.trained, *examples.held_out)], lines)
    sources += [list(examples.groups)] if examples.groups else []
    return sources + examples.sources.of(lines), column


class Redactor:
    """Applies masking, the list of memorised strings and the rule of rare phrases, as far as the context asks for them.

    It keeps no reference to its recipe, so that dropping a tenant's recipe frees its caches at once.
    """

    def __init__(
        self,
        context: SiteContext,
        is_private: bool = False,
        hidden: Iterable[str] = (),
        public_answers: Iterable[str] = (),
    ) -> None:
        self.public = PublicAnswers(public_answers)
        self.context, self.is_private = context, is_private
        self.detector = Detector(context.mask_patterns, context.keep, is_sparing=context.redacts)
        self.hide(hidden)

    def hide(self, strings: Iterable[str]) -> None:
        """Set the strings that a model has begun to memorise. They depend on all rows, so DP-SGD does without."""
        self.hidden = frozenset(() if self.is_private else strings)

    @property
    def drops_rare_phrases(self) -> bool:
        """Under record-level privacy the rule is off for updates, because it depends on other rows."""
        return self.context.redacts and (self.context.redacts_tuning if self.context.is_tuning else not self.is_private)

    def identifier_notes(self, talks: Iterable[list[Any]], can_redact: bool) -> Iterator[str]:
        return masking_notes(talks, self.detector, self.context.masks, self.context.redacts, can_redact)

    def stored(self, messages: list[Any]) -> list[Any]:
        """Mask with fixed surrogates, so that the evaluations of different rounds can be compared."""
        return masked(messages, self.detector, Random(0), public=self.public) if self.context.masks else messages

    def count_phrases(self, recipe: ChatEncoding, sheet: Sheet, examples: Examples, lines: Sequence[int]) -> list[str]:
        """Give the examples the counts of their training rows, and return the consent screen's lines on them."""
        context, talks, task = self.context, examples.trained, recipe._spec.declaration
        if not self.drops_rare_phrases:
            return ["Names and rare phrases are learned too. Only the noise protects them."] if context.redacts else []
        sources, column = sources_of(sheet, examples, lines)
        are_documents = all(talk[0]["role"] == "text" for talk in talks)
        authors = None if are_documents else author_names(sheet, (talk.original for talk in talks))
        if authors and task:
            # A declared column of answers may be called "agent".
            authors.pop(sheet.found[answer_key(task.target)], None)
        # A site's own model may sign with the site's names.
        names = set[str]().union(*authors.values()) if authors and not context.is_tuning else set[str]()
        answers = (talk.original[-1]["content"] for talk in (*talks, *examples.held_out))
        has_prose = task is None or not all(has_fields(answer, task) for answer in answers)
        has_limit = context.learns_expected_words and not self.is_private
        redaction = Redaction(
            recipe.encoder, talks, sources, names, context.keep, self.public, task, has_prose, has_limit
        )
        for warning in redaction.name_warnings:
            sheet.warn(warning)
        # A fold of a cross-validation also trains on held-out rows.
        for talk in (*talks, *examples.held_out):
            talk.redaction = redaction
            # Evaluation must not expect the names, or a model would look worse the better it learns to omit them.
            if names and not recipe.length_problem(unsigned := redaction.substitution.without_own_names(talk)):
                talk[:] = unsigned
        unit = "persons" if sheet.found.get(GROUP) else "documents" if are_documents else "conversations"
        return [*redaction.notes(), *rule_notes(redaction, unit, authors, column)]

    def detector_for(self, talk: list[Any]) -> Detector:
        """Return the detector that spares a stored row's frequent codes, unless a model has begun to memorise them."""
        codes = [code for code in getattr(talk, "freed_codes", ()) if not has_any(self.hidden, code)]
        return replace(self.detector, keep=(*self.detector.keep, *codes)) if codes else self.detector

    def row_rule(self, recipe: ChatEncoding, talk: MaskedTalk, task: Declaration) -> RowRule:
        return RowRule(task, self.detector_for(talk), self.public, readers_of(recipe.encoder)[1])

    def draw(self, recipe: ChatEncoding, talk: MaskedTalk, random: Random) -> MaskedTalk:
        task = recipe._spec.declaration
        if task and has_fields(talk.original[-1]["content"], task):
            rule = talk.field_rule if self.drops_rare_phrases else self.row_rule(recipe, talk, task)
            assert isinstance(rule, RowRule), "examples() counts the values"
            return rule.example(talk.original, self.hidden).draw(random).encoded(recipe.encoder)
        own = pattern_matches(talk.original, task, self.detector.patterns) if task else set()
        drawn = masked(talk.original, self.detector_for(talk), random, self.hidden | own, self.public)
        if self.drops_rare_phrases:
            assert talk.redaction, "examples() counts the phrases"
            return cast(Redaction, talk.redaction).apply(drawn, random)
        return drawn

    def redrawn(self, recipe: ChatEncoding, talk: list[Any], random: Random) -> list[Any]:
        """Return a stored conversation as one step trains on it."""
        if not isinstance(talk, MaskedTalk):
            return talk
        drawn = self.draw(recipe, talk, random)
        if drawn.tokens or drawn != talk:
            # A surrogate can have a few more tokens than the one whose length was checked.
            end = None if math.isinf(recipe.context_length) else int(recipe.context_length)
            drawn.tokens = [Tokens(ids[:end], labels[:end]) for ids, labels in drawn.tokens or recipe.encode(drawn)]
        return drawn
