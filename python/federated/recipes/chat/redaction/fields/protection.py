"""Applies redaction by field to the examples of one Island, and describes the result."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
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
from .rule import FieldRule
from .scalars import has_fields


class FieldProtection:
    """Holds the stored examples of a site that redacts or masks. Those with free text keep the rule of phrases."""

    def __init__(self, recipe: ChatEncoding, redactor: Redactor, task: Declaration, examples: Examples) -> None:
        self.recipe, self.redactor, self.task, self.examples = recipe, redactor, task, examples
        self.trained = [talk for talk in examples.trained if self.has_fields(talk.original)]
        self.talks = self.trained + [talk for talk in examples.held_out if self.has_fields(talk.original)]

    def has_fields(self, messages: list[Any]) -> bool:
        return has_fields(messages[-1]["content"], self.task)

    def apply(
        self, sheet: Sheet, lines: Sequence[int], rows: Mapping[int, list[Any]], id_columns: Sequence[IdColumn]
    ) -> list[str]:
        """Give the examples their rule, and return the consent screen's lines on it. `lines` are the trained rows."""
        rule = self.count(sheet, lines, rows, id_columns) if self.redactor.drops_rare_phrases else None
        for talk in self.talks:
            self.store(talk, rule)
        if rule is None:
            return [*self.placeholder_notes()]
        unit = "persons" if sheet.found.get(GROUP) or self.examples.sources.counted else "rows"
        return [*self.identifier_notes(), *self.rule_notes(rule, unit)]

    def count(
        self, sheet: Sheet, lines: Sequence[int], rows: Mapping[int, list[Any]], id_columns: Sequence[IdColumn]
    ) -> FieldRule:
        sources, _ = sources_of(sheet, self.examples, lines)
        ids, first = defaultdict[str, set[str]](set), self.examples.trained[0]
        for cells in (*(one.cells for one in id_columns), *self.examples.sources.counted):
            for line in (line for line in rows if isinstance(cells.get(line), str)):
                ids[rows[line][-2]["content"]].add(str(cells[line]))
        rule = self.redactor.row_rule(self.recipe, first, self.task)
        originals, freed = [talk.original for talk in self.examples.trained], self.redactor.context.freed_fields
        return FieldRule(rule, first.redaction.substitution, originals, sources, ids, freed)

    def store(self, talk: MaskedTalk, rule: FieldRule | None) -> None:
        """Let evaluations expect the codes that training learns, and none of the site's own names."""
        talk.field_rule, redactor, names = rule, self.redactor, rule.own_names if rule else None
        if not (talk.replacements or redactor.detector.patterns or names):
            return
        judge = rule or redactor.row_rule(self.recipe, talk, self.task)
        talk.freed_codes = judge.judge(judge.row_of(talk.original)).codes
        example = replace(redactor.row_rule(self.recipe, talk, self.task), own_names=names).example(talk.original)
        view = example.evaluated(Random(0))
        talk.hides_value = example.hides_value
        # A surrogate can have a few more tokens than the one whose length was checked.
        if max(len(one.ids) for one in view.encoded(self.recipe.encoder).tokens or ()) <= self.recipe.context_length:
            talk[:], talk.tokens = view.talk, view.talk.tokens

    def identifier_notes(self) -> Iterator[str]:
        found = (identifiers(talk.original, self.redactor.detector_for(talk)) for talk in self.talks)
        kinds = Counter({plain(text): kind for own in found for text, kind in own.items()}.values())
        return report.identifier_notes(kinds, self.redactor.detector.keep)

    def rule_notes(self, rule: FieldRule, unit: str) -> Iterator[str]:
        random, encoder, redaction = Random(0), self.recipe.encoder, self.examples.trained[0].redaction
        shares, learned, total = report.FieldShares(), 0, 0
        for talk in self.trained[:SAMPLE]:
            views = (example := rule.example(talk.original)).views(random)
            shares.add(example, views, lambda _: True)
            learned += label_count(views[-1].encoded(encoder).tokens or [])
            total += label_count(redaction.encode(views[-1].talk))
        if len(self.trained) == len(self.examples.trained):
            redaction.learned_share = learned / total
        yield from shares.notes(unit)
        codes = {code for talk in self.trained for code in talk.freed_codes}
        yield from report.value_notes(rule.real_values.values(), codes)
        yield from report.listed_notes(rule.schema_values)
        yield from report.rule_notes(self.task.kind == LABEL, bool(self.task.schema), unit)
        yield from script_warnings(redaction.caseless_scripts)

    def placeholder_notes(self) -> Iterator[str]:
        """Describe masking alone, and redaction under record-level privacy. Neither may count other rows."""
        rules = ((self.redactor.row_rule(self.recipe, talk, self.task), talk) for talk in self.trained[:SAMPLE])
        sample, shares = [rule.example(talk.original) for rule, talk in rules], report.FieldShares()
        keys = Counter(key for example in sample for key in {one.text for one in example.real if one.is_key})
        listed = {one.text for example in sample for one in example.row.listed if one.is_key}
        # Persons are not counted here, so a key is named only if it is public, or too common to be one person's.
        known = listed | {key for key, count in keys.items() if count >= max(MIN_SOURCES, len(sample) / 4)}
        for example in sample:
            shares.add(example, example.views(Random(0)), lambda key: key.text in known)
        yield from self.redactor.identifier_notes((talk.original for talk in self.talks), can_redact=True)
        if self.redactor.context.redacts:
            yield "Names and rare values are learned too. Only the noise protects them."
        if any(example.spans for example in sample):
            yield from shares.notes("rows")
        unpublished = (talk for talk in self.trained if not self.redactor.public.indexes(talk))
        yield from report.listed_notes({code for talk in unpublished for code in talk.freed_codes})
