"""Applies redaction by field to the examples of one Island, and describes the result."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

from ....._data import Sheet
from ....._data.conversations.id_columns import IdColumn
from ....._data.identifiers import plain
from ....._data.sheet import GROUP
from ....._declaration import LABEL, Declaration
from ....examples import Examples
from ...encoding import ChatEncoding
from ..masking import MaskedTalk, identifiers
from ..phrases import MIN_SOURCES
from ..redactor import Redactor, sources_of
from ..rule import SAMPLE, label_count, script_warnings
from . import report
from .rule import Draw, FieldRule, identity, without_placeholders
from .scalars import scalars_of


class FieldProtection:
    """Holds the stored examples of a site that redacts or masks. Those with free text keep the rule of phrases."""

    def __init__(self, recipe: ChatEncoding, redactor: Redactor, task: Declaration, examples: Examples) -> None:
        self.recipe, self.redactor, self.task, self.examples = recipe, redactor, task, examples
        self.trained = [talk for talk in examples.trained if self.has_fields(talk.original)]
        self.talks = self.trained + [talk for talk in examples.held_out if self.has_fields(talk.original)]

    def has_fields(self, messages: list[Any]) -> bool:
        return scalars_of(messages[-1]["content"], self.task) is not None

    def mark_hidden_values(self) -> list[Draw]:
        """Mark the rows whose expected answer has a placeholder that the input lacks."""
        draws = [draw for talk in self.talks if (draw := without_placeholders(talk, self.task))]
        for draw in draws:
            draw.talk.hides_value = bool(draw.excluded)
        return draws

    def apply(self, sheet: Sheet, lines: Sequence[int], id_columns: Sequence[IdColumn]) -> list[str]:
        """Give the examples their rule, and return the consent screen's lines on it."""
        rule = self.count(sheet, lines, id_columns) if self.redactor.drops_rare_phrases else None
        for talk in self.talks:
            self.store(talk, rule)
        evaluated = self.mark_hidden_values()
        for draw in evaluated:
            if draw.excluded:
                draw.encoded(self.recipe.encoder)
        if rule is None:
            return [*self.placeholder_notes(evaluated[:SAMPLE])]
        unit = "persons" if sheet.found.get(GROUP) or self.examples.sources.counted else "rows"
        return [*self.identifier_notes(), *self.rule_notes(rule, unit)]

    def count(self, sheet: Sheet, lines: Sequence[int], id_columns: Sequence[IdColumn]) -> FieldRule:
        sources, _ = sources_of(sheet, self.examples, lines)
        counted = [*(one.cells for one in id_columns), *self.examples.sources.counted]
        ids = [{cell for cells in counted if isinstance(cell := cells[line], str)} for line in lines]
        originals = [talk.original for talk in self.examples.trained]
        substitution = self.examples.trained[0].redaction.substitution
        return FieldRule(self.task, self.redactor.detector, substitution, originals, sources, ids)

    def store(self, talk: MaskedTalk, rule: FieldRule | None) -> None:
        """Let evaluations expect the codes that training learns: the frequent ones, and those of a public answer."""
        talk.field_rule, redactor = rule, self.redactor
        if rule:
            talk.freed_codes = rule.freed_codes(rule.row_of(talk.original))
        elif redactor.public.indexes(talk):
            talk.freed_codes = set(identifiers(talk.original[-1:], redactor.detector))
        if talk.freed_codes or redactor.detector.patterns:
            stored = redactor.masked_row(talk, self.task, Random(0), frozenset())
            talk[:] = rule.substitution.without_own_names(stored) if rule else stored

    def identifier_notes(self) -> Iterator[str]:
        found = (identifiers(talk.original, self.redactor.detector_for(talk)) for talk in self.talks)
        kinds = Counter({plain(text): kind for own in found for text, kind in own.items()}.values())
        return report.identifier_notes(kinds, self.redactor.detector.keep)

    def rule_notes(self, rule: FieldRule, unit: str) -> Iterator[str]:
        random, encoder, redaction = Random(0), self.recipe.encoder, self.examples.trained[0].redaction
        sample = [rule.draws(talk.original, random, ()) for talk in self.trained[:SAMPLE]]
        if len(self.trained) == len(self.examples.trained):
            learned = sum(label_count(draws[-1].encoded(encoder).tokens or []) for draws in sample)
            redaction.learned_share = learned / sum(label_count(redaction.encode(draws[-1].talk)) for draws in sample)
        remedy = "They are rare, or look like secrets. A site can exempt a harmless value with --keep TEXT."
        yield from report.share_notes(report.field_shares(sample, lambda key: identity(key) in rule.frequent), remedy)
        codes = {code for talk in self.trained for code in talk.freed_codes}
        yield from report.value_notes(rule.real_values.values(), codes)
        yield from report.rule_notes(self.task.kind == LABEL, unit)
        yield from script_warnings(redaction.caseless_scripts)

    def placeholder_notes(self, draws: Sequence[Draw]) -> Iterator[str]:
        """Describe masking alone, and redaction under record-level privacy. Neither may count other rows."""
        keys = Counter[str]()
        for draw in draws:
            keys.update({one.text for one in draw.is_learned if one.is_key and one.text in draw.talk[-1]["content"]})
        # Persons are not counted here, so a key is named only if it is too common to be one person's.
        least = max(MIN_SOURCES, len(draws) / 4)
        shares = report.field_shares(([draw] for draw in draws), lambda key: keys[key.text] >= least)
        yield from self.redactor.identifier_notes((talk.original for talk in self.talks), can_redact=True)
        if self.redactor.context.redacts:
            yield "Names and rare values are learned too. Only the noise protects them."
        if any(draw.excluded for draw in draws):
            remedy = "They look like identifiers. A site can exempt a harmless value with --keep TEXT."
            yield from report.share_notes(shares, remedy)
