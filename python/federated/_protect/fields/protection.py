"""Protects the declared JSON answers and labels of one Island by field, and describes the result."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from random import Random

from ..._bases.loss_mask import Encoder
from ..._read.example import Example
from ..._read.split import Examples
from ..._workload.declaration import JSON, LABEL
from ..cache import DrawCache
from ..detectors.identifiers import plain
from ..free_text.phrases import MIN_SOURCES
from ..free_text.rule import SAMPLE, Redaction, label_count, readers_of, script_warnings
from ..masking import identifiers
from ..protection import ExampleProtection, Masking, sparing_codes
from . import report
from .row import estimated_bytes
from .rule import FieldRule, RowRule
from .views import FieldExample, View


class FieldMasking(ExampleProtection):
    """Serves masking alone, and redaction under record-level privacy. Neither may count other rows."""

    def __init__(self, encoder: Encoder, masking: Masking) -> None:
        assert masking.task, "only a declared task has fields"
        self.encoder, self.masking, self.cache = encoder, masking, DrawCache(estimated_bytes)
        self.row_rule = RowRule(masking.task, masking.detector, masking.public, readers_of(encoder)[1], self.cache)

    def rule_for(self, example: Example, hidden: Collection[str] = ()) -> RowRule:
        return replace(self.row_rule, detector=sparing_codes(self.masking.detector, example, hidden))

    def stored(self, example: Example) -> Example:
        """Let evaluations expect the codes that training learns, and none of the site's own names."""
        rule = self.field_rule or self.row_rule
        if not (example.replacements or rule.detector.patterns or rule.own_names):
            return example
        example = replace(example, freed_codes=rule.judge(rule.row_of(example.original)).codes)
        judged = replace(self.rule_for(example), own_names=rule.own_names).example(example.original)
        view = judged.evaluated(Random(0)).encoded(self.encoder)
        return replace(view, freed_codes=example.freed_codes, hides_value=judged.hides_value)

    def judged(self, example: Example, hidden: Collection[str] = ()) -> FieldExample:
        """Return the decisions on a stored example's row. They hold until the memorised strings change."""

        def judge() -> FieldExample:
            rule = self.field_rule or self.rule_for(example, hidden)
            return rule.example(example.original, hidden)

        return self.cache.memo(example).get("judged", (frozenset(hidden), example.freed_codes), judge)

    def draw(self, example: Example, random: Random, hidden: Collection[str]) -> Example:
        judged = self.judged(example, hidden)
        return self.encoded(example, judged, judged.draw(random))

    def encoded(self, example: Example, judged: FieldExample, view: View) -> Example:
        if judged.needs_true_view and view is judged.true_view:
            return self.cache.memo(example).get("true view", view, lambda: view.encoded(self.encoder))
        return view.encoded(self.encoder)

    def notes(self, trained: Sequence[Example], held_out: Sequence[Example]) -> Iterator[str]:
        sample, shares = [self.judged(one) for one in trained[:SAMPLE]], report.FieldShares()
        keys = Counter(key for example in sample for key in {one.text for one in example.real if one.is_key})
        listed = {one.text for example in sample for one in example.row.listed if one.is_key}
        # Persons are not counted here, so a key is named only if it is public, or too common to be one person's.
        known = listed | {key for key, count in keys.items() if count >= max(MIN_SOURCES, len(sample) / 4)}
        for example in sample:
            shares.add(example, example.views(Random(0)), lambda key: key.text in known)
        yield from self.masking.notes(trained, held_out)
        if any(example.spans for example in sample):
            yield from shares.notes("rows")
        unpublished = (one for one in trained if not self.masking.public.indexes(one))
        yield from report.listed_notes({code for one in unpublished for code in one.freed_codes})


class FieldRedaction(FieldMasking):
    """Masks, and leaves out the keys and values that too few persons or rows have. `unit` says which."""

    field_rule: FieldRule

    def __init__(self, text: Redaction, data: Examples, freed_fields: Collection[str], unit: str) -> None:
        super().__init__(text.encoder, text.masking)
        ids = defaultdict[str, set[str]](set)
        for cells in (*data.sources.ids, *data.sources.counted):
            for one in (*data.trained, *data.held_out):
                if isinstance(cell := cells.get(one.line), str):
                    ids[one.original[-2]["content"]].add(cell)
        originals, sources = [one.original for one in data.trained], text.origins.sources
        # A site teaches only the labels that five persons have, so that a rare one in a model is another site's.
        has_limit = text.learns_expected_words and self.row_rule.task.kind == JSON
        self.field_rule = FieldRule(self.row_rule, text.substitution, originals, sources, ids, freed_fields, has_limit)
        self.text, self.unit = text, unit

    @property
    def text_rule(self) -> Redaction:
        return self.text

    def draws(self, example: Example, random: Random, hidden: Collection[str]) -> list[Example]:
        """Return both views. With one in each step, a model learns the keys and labels beside a rare name slowly."""
        if not self.field_rule.has_limit:
            return super().draws(example, random, hidden)
        judged = self.judged(example, hidden)
        return [self.encoded(example, judged, view) for view in judged.views(random)]

    def notes(self, trained: Sequence[Example], held_out: Sequence[Example]) -> Iterator[str]:
        rule, text, random = self.field_rule, self.text_rule, Random(0)
        found = (identifiers(one.original, sparing_codes(rule.detector, one)) for one in (*trained, *held_out))
        kinds = Counter({plain(value): kind for own in found for value, kind in own.items()}.values())
        yield from report.identifier_notes(kinds, rule.detector.keep)
        shares, learned, total = report.FieldShares(), 0, 0
        for one in trained[:SAMPLE]:
            views = (example := self.judged(one)).views(random)
            unlikely = {value for value in example.limited if not rule.is_expectable(example.row, value)}
            shares.add(example, views, lambda _: True, unlikely)
            learned += label_count(views[-1].encoded(self.encoder).tokens or [])
            total += label_count(text.encode(views[-1].talk))
        # The screen of a site with tenants states this share for each of them.
        if not text.has_prose:
            text.learned_share = learned / total
        yield from shares.notes(self.unit)
        yield from report.value_notes(rule.real_values.values(), {code for one in trained for code in one.freed_codes})
        yield from report.listed_notes(rule.schema_values)
        yield from report.rule_notes(rule.task.kind == LABEL, bool(rule.task.schema), self.unit, rule.has_limit)
        yield from script_warnings(text.caseless_scripts)
