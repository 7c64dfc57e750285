"""Decides which keys and values of a declared answer may get a loss, and what its row hides.

FieldRule learns a key or value as it is if it is no secret, and five persons have it or it is public. RowRule serves
masking alone and record-level privacy, where no row may influence another: it learns everything but identifiers.
Under both, a copied value that is not learned as it is gets a surrogate.
"""

from __future__ import annotations

import re
from array import array
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from ..._read.example import Example
from ..._workload.declaration import Declaration
from ..._workload.field_paths import Steps, path_of
from ..cache import DrawCache
from ..detectors.identifiers import Detector, Span, Strings, merged, plain
from ..free_text.names import WORDS
from ..free_text.phrases import Sources, frequent
from ..free_text.surrogates import Lexicon, Substitution
from ..masking import identifiers
from ..public import PublicAnswers
from ..values import DIGIT
from .copying import CopyingFields
from .expected import can_be_limited, items_of, key_parts, respells, units_of, unusual_words, value_parts
from .optional import OptionalKeys, objects_of
from .row import FieldRow
from .scalars import Scalar
from .secrets import has_any
from .spans import Coverage, identifier_spans, own_name_spans, place_of, rare_spans, secret_spans
from .surrogates import PIECE, FrequentPhrases
from .views import CONTACT_KINDS, FieldExample, RowJudgement


@dataclass
class RowRule:
    """Judges each row by itself."""

    task: Declaration
    detector: Detector
    public: PublicAnswers
    lexicon: Lexicon
    cache: DrawCache
    own_names: re.Pattern[str] | None = None
    teaches_placeholders = True

    def row_of(self, messages: Example) -> FieldRow:
        # The rules that share a cache have the same task, and their detectors differ only in the kept strings.
        memo = self.cache.memo(messages)
        return memo.get("row", self.detector.keep, lambda: FieldRow(messages, self.task, self.detector))

    def judge(self, row: FieldRow) -> RowJudgement:
        exempt = row.listed - row.secret
        codes = row.codes_of(exempt) - row.codes_of(row.secret)
        if self.public.has(row.messages[-1]):
            codes |= {*identifiers(row.messages[-1:], self.detector), *row.secrets.harmless}
        copied = {one for one in row.contained if row.identifiers[one] or (one.is_distinct and not one.is_key)}
        return RowJudgement(set(row.scalars), exempt, copied, codes)

    def example(self, messages: Example, hidden: Collection[str] = ()) -> FieldExample:
        """Decide all that the views of a row have in common. `hidden` has the strings that a model has memorised."""
        judged = self.judge(row := self.row_of(messages))
        quantities = self.quantities(row, hidden)
        secret = self.secret_spans(row, judged, hidden, quantities)
        spans = secret + self.rare_spans(row, judged, secret)
        covered = Coverage(row, spans)
        # A copied value is hidden in the answer too if the input no longer shows it.
        for one in judged.copied:
            if all(map(covered.touches, row.copies[one])) and not covered.touches(one.place):
                spans += secret_spans(row, one, is_copied=False)
        covered = Coverage(row, spans)
        real = {one for one in judged.allowed if not covered.touches(one.place)}
        real -= self.respelled(row, real & judged.limited, spans)
        replaced = self.with_kept_words(row, judged.copied - real, covered, Coverage(row, secret))
        # Frequencies cannot show whether a rare value was chosen for a replaced one.
        independent = self.independent(row, (real & judged.copied) - judged.limited, replaced, spans)
        # A quantity comes back into view only now, so that it has gained no loss.
        visible = [place for one in quantities for place in row.places(one)]
        return FieldExample(
            row=row,
            judged=judged,
            lexicon=self.lexicon,
            spans=merged(span for span in spans if not any(span.start in at and span.end <= at.stop for at in visible)),
            real=real,
            limited=self.limited_places(row, real & judged.limited),
            replaced=replaced,
            independent=independent,
            open_objects=self.open_objects(row, replaced, real - independent),
            present={steps for steps, fact in type_facts(row).items() if self.may_teach(fact)},
            teaches_placeholders=self.teaches_placeholders,
        )

    def respelled(self, row: FieldRow, scalars: Collection[Scalar], spans: list[Span]) -> set[Scalar]:
        """Return those of the keys and values that have a hidden word in another spelling."""
        ordinary = self.lexicon.ordinary
        names = unusual_words(" ".join(row.at(place_of(one)) for one in spans), ordinary) if scalars else ()
        return {one for one in scalars if names and respells(unusual_words(one.text, ordinary), names)}

    def quantities(self, row: FieldRow, hidden: Collection[str]) -> set[Scalar]:
        """Return the copied values that the schema types as numbers, and that nothing marks as secrets."""
        unmarked = (one for one in row.numbers & row.contained if not self.is_marked(row, one))
        return {one for one in unmarked if not any(has_any(hidden, text) for text in row.spellings(one))}

    def with_kept_words(
        self, row: FieldRow, replaced: set[Scalar], covered: Coverage, secret: Coverage
    ) -> dict[Scalar, set[str]]:
        """Return the words that each value's surrogate keeps. That of a secret keeps none."""
        kept = {one: set[str]() for one in replaced}
        for one in (one for one in replaced if not any(map(secret.touches, row.places(one)))):
            kept[one] = self.kept_words(one.text) & set(PIECE.findall(covered.rest(one.place).casefold()))
        return kept

    def independent(
        self, row: FieldRow, copied: set[Scalar], replaced: Collection[Scalar], spans: list[Span]
    ) -> set[Scalar]:
        """Return those of the real, copied values that stay true when the replaced ones get surrogates."""
        changed = Coverage(row, [*spans, *(Span(at.start, at.stop, "") for one in replaced for at in row.copies[one])])
        unchanged = {one for one in copied if not all(map(changed.touches, row.copies[one]))}
        return unchanged - self.choices(row, changes_numbers(row, replaced)) if replaced and unchanged else unchanged

    def secret_spans(
        self, row: FieldRow, judged: RowJudgement, hidden: Collection[str], quantities: Collection[Scalar]
    ) -> list[Span]:
        codes = sorted(code for code in judged.codes if not has_any(hidden, code))
        detector = replace(self.detector, keep=(*self.detector.keep, *codes))
        secrets = [one for one in row.scalars if one in judged.secrets and one not in quantities]
        spans = [span for one in secrets for span in secret_spans(row, one, one in judged.copied)]
        spans += identifier_spans(row, detector, [*hidden, *(one.text for one in secrets if one.is_distinct)])
        return spans + own_name_spans(row, self.own_names, self.detector.keep)

    def is_marked(self, row: FieldRow, scalar: Scalar) -> bool:
        return scalar in row.marked

    def rare_spans(self, row: FieldRow, judged: RowJudgement, secret: list[Span]) -> list[Span]:
        return []

    def limited_places(self, row: FieldRow, scalars: Collection[Scalar]) -> dict[Scalar, list[range]]:
        return {}

    def kept_words(self, value: str) -> set[str]:
        return set()

    def choices(self, row: FieldRow, changes_numbers: bool) -> set[Scalar]:
        """Return the values that may be chosen for a changed number. One row cannot show that "high" is not."""
        return set(row.values) if changes_numbers else set()

    def open_objects(self, row: FieldRow, replaced: Collection[Scalar], dependent: Collection[Scalar]) -> set[Steps]:
        """Return the objects whose keys may depend on a replaced value. One row cannot show that no key is optional."""
        has_judgement = any(not one.is_key for one in dependent)
        return set(objects_of(row)) if has_judgement and changes_numbers(row, replaced) else set()

    def may_teach(self, fact: int) -> bool:
        return True


class FieldRule(RowRule):
    """Knows the frequent keys and values of one Island's training rows.

    `ids` has the cells of ID columns by each row's input, also for the held-out rows.
    """

    teaches_placeholders = False

    def __init__(
        self,
        rule: RowRule,
        substitution: Substitution,
        talks: Sequence[Example],
        sources: Sources,
        ids: Mapping[str, Collection[str]],
        freed_fields: Collection[str],
        has_limit: bool,
    ) -> None:
        super().__init__(rule.task, rule.detector, rule.public, rule.lexicon, rule.cache, substitution.names)
        self.substitution, self.ids, self.freed_fields = substitution, ids, freed_fields
        self.has_limit = has_limit
        self.keep = set(map(plain, self.detector.keep))
        open_hashes, secret_hashes, texts = [], [], []
        spellings, listed, self.copying = dict[int, Scalar](), dict[int, Scalar](), CopyingFields()
        optional, items = OptionalKeys(), dict[int, Scalar]()
        for row in map(self.row_of, talks):
            by_id = self.with_ids(row)
            secret = row.secret | by_id
            others = [one for one in row.scalars if one not in secret]
            own = {*map(identity, others), *(hash(one.folded) for one in others), *type_facts(row).values()}
            own_items = {item_identity(item): item for one in others if has_limit for item in items_of(one)}
            own.update(own_items)
            items |= {key: item for key, item in own_items.items() if not item.is_key and not item.is_literal}
            open_hashes.append(array("q", own.union(map(path_identity, others))))
            marked = (hash((one.folded, "marked")) for one in row.marked | by_id if one.is_distinct)
            secret_hashes.append(array("q", {*marked, *(hash(one.folded) for one in secret if one.is_distinct)}))
            texts.append((row.input, [one.text for one in others]))
            self.copying.count(row)
            optional.count(row)
            listed |= {identity(one): one for one in row.listed - secret}
            for one in (one for one in others if not one.is_key and not one.is_literal):
                spellings[hash(one.folded) if one in row.exact else identity(one)] = one
        self.frequent = frequent(open_hashes, sources)
        # A value that five persons' rows show to be a secret is one in the other rows too.
        self.shared_secrets = frequent(secret_hashes, sources)
        id_words = {word for own in ids.values() for one in own for word in PIECE.findall(one.casefold())}
        self.phrases = FrequentPhrases(set(substitution.frequent) - id_words, texts, sources)
        usual = [one for key, one in spellings.items() if key in self.frequent]
        self.copying.settle({one.folded for one in (*usual, *listed.values())}, (text for text, _ in texts))
        self.open_paths = optional.open_paths(
            lambda key: has_limit or identity(key) in self.frequent, self.copying.fields
        )
        # The screen lists the frequent values and items, and the keys and values that only the schema frees.
        shown = [*(item for key, item in items.items() if key in self.frequent), *usual]
        self.real_values = {one.folded: one.text for one in shown if not self.is_shared_secret(one)}
        rare = (one for key, one in listed.items() if key not in self.frequent)
        self.schema_values = {one.text for one in rare if not self.is_shared_secret(one)}

    def ids_of(self, row: FieldRow) -> Collection[str]:
        return self.ids.get(row.messages[-2]["content"], ())

    def with_ids(self, row: FieldRow) -> set[Scalar]:
        ids = Strings(self.ids_of(row))
        return {one for one in row.scalars if any(ids.find(one.text))}

    def is_shared_secret(self, scalar: Scalar) -> bool:
        return hash(scalar.folded) in self.shared_secrets and plain(scalar.text) not in self.keep

    def is_marked(self, row: FieldRow, scalar: Scalar) -> bool:
        is_shared = hash((scalar.folded, "marked")) in self.shared_secrets
        return scalar in row.marked or is_shared or has_any(self.ids_of(row), scalar.text)

    def is_frequent(self, row: FieldRow, scalar: Scalar) -> bool:
        """Return whether five persons have a key or value. A copied value counts in all fields together."""
        return identity(scalar) in self.frequent or (scalar in row.exact and hash(scalar.folded) in self.frequent)

    def judge(self, row: FieldRow) -> RowJudgement:
        kept = {one for one in row.scalars if plain(one.text) in self.keep}
        secrets = row.secret | (self.with_ids(row) - kept) | set(filter(self.is_shared_secret, row.scalars))
        exempt = (set(row.scalars) if self.public.has(row.messages[-1]) else row.listed) - secrets
        allowed = (exempt | kept | {one for one in row.scalars if self.is_frequent(row, one)}) - secrets
        copied = {one for one in row.contained if one.is_distinct and one not in allowed}
        copied |= {one for one in row.contained if not one.is_key and one.field in self.copying.fields}
        freed = self.freed(row, copied - secrets, allowed - secrets)
        codes = row.codes_of(allowed | freed) - row.codes_of(secrets)
        limited = self.limited(row, set(row.scalars) - allowed - freed - secrets, copied)
        return RowJudgement(allowed | freed | limited, exempt | freed, copied, codes, frozenset(secrets), limited)

    def limited(self, row: FieldRow, rare: Collection[Scalar], copied: Collection[Scalar]) -> frozenset[Scalar]:
        """Return those of the rare keys and values that may stay real under the limit."""
        if not self.has_limit or not rare:
            return frozenset()
        in_input = set(units_of(row.input))
        harmless = (one for one in rare if not any(map(self.is_shared_secret, items_of(one))))
        return frozenset(one for one in harmless if can_be_limited(one, one in copied, in_input))

    def limited_places(self, row: FieldRow, scalars: Collection[Scalar]) -> dict[Scalar, list[range]]:
        in_input = set(units_of(row.input)) if scalars else set()

        def parts_of(scalar: Scalar) -> list[range]:
            if scalar.is_key:
                return key_parts(row.at(scalar.place))
            return value_parts(
                row.at(scalar.place), in_input, lambda item: item_identity(scalar._replace(text=item)) in self.frequent
            )

        return {one: parts_of(one) for one in scalars}

    def freed(self, row: FieldRow, copied: set[Scalar], allowed: set[Scalar]) -> set[Scalar]:
        """Return the copied values of the freed fields, except those that overlap a personal value of the row."""
        if not self.freed_fields:
            return set()
        own = {one for one in row.values if path_of(one.steps) in self.freed_fields}
        protected = [one.text for one in row.scalars if one not in allowed and (one not in own or one in row.secret)]
        others = [words for text in (*protected, *self.ids_of(row)) if (words := words_in(text))]
        # A frequent word in lower case, such as "of", is nobody's name.
        telling = {word.casefold() for text in protected for word in WORDS.findall(text) if not self.is_common(word)}
        telling |= words_in(" ".join(self.ids_of(row)))
        candidates = {one: words_in(one.text) for one in own & copied}
        return {
            one
            for one, words in candidates.items()
            if words.isdisjoint(telling) and not any(words <= other or other <= words for other in others)
        }

    def is_common(self, word: str) -> bool:
        return word == word.casefold() and word in self.substitution.frequent

    def rare_spans(self, row: FieldRow, judged: RowJudgement, secret: list[Span]) -> list[Span]:
        spared = words_in(" ".join(text for one in judged.exempt for text in row.spellings(one)))
        # A freed field does not make a possible date of birth public.
        public = words_in(" ".join(one.text for one in row.listed & judged.exempt))
        spans = rare_spans(row, self.substitution, secret, words_in(" ".join(one.text for one in judged.limited)))
        return [one for one in spans if words_in(row.at(place_of(one))) - (public if one.kind == "DATE" else spared)]

    def is_expectable(self, row: FieldRow, scalar: Scalar) -> bool:
        """Return whether a model can come to expect a rare value, because the input or five persons have its words.

        Ordinary words are enough for a key, whose words each have a limit of their own.
        """
        known = (set(units_of(row.input)), self.substitution.frequent, self.lexicon.ordinary if scalar.is_key else ())
        items = (item for item in items_of(scalar) if item_identity(item) not in self.frequent)
        words = (unit for item in items for unit in units_of(item.text) if unit[0].isalnum())
        return all(any(word in own for own in known) for word in words)

    def kept_words(self, value: str) -> set[str]:
        return self.phrases.kept_words(value)

    def choices(self, row: FieldRow, changes_numbers: bool) -> set[Scalar]:
        return self.copying.choices_in(row, changes_numbers)

    def open_objects(self, row: FieldRow, replaced: Collection[Scalar], dependent: Collection[Scalar]) -> set[Steps]:
        return {steps for steps in objects_of(row) if path_of(steps) in self.open_paths}

    def may_teach(self, fact: int) -> bool:
        return fact in self.frequent

    def shareable(self, messages: Example) -> dict[Scalar, bool]:
        """Return whether five persons have each value of a row at its path, and it is no secret."""
        secrets = self.judge(row := self.row_of(messages)).secrets
        return {one: path_identity(one) in self.frequent and one not in secrets for one in row.values}


def changes_numbers(row: FieldRow, replaced: Collection[Scalar]) -> bool:
    return any(DIGIT.search(one.text) and row.kinds.get(one) not in CONTACT_KINDS for one in replaced)


def identity(scalar: Scalar) -> int:
    return hash((scalar.is_key, scalar.field.casefold(), scalar.folded))


def item_identity(item: Scalar) -> int:
    return hash(("item", identity(item)))


def path_identity(scalar: Scalar) -> int:
    return hash((path_of(scalar.steps), scalar.is_key, scalar.folded))


def type_facts(row: FieldRow) -> dict[Steps, int]:
    """Identify for each part of an answer the fact that its path has a text, a number, a list or the like."""
    kinds = dict[Steps, object]()
    for value in row.values:
        kinds |= {steps[:-1]: type(steps[-1]) for steps in value.lineage}
        kinds[value.steps] = value.text if value.is_literal else "text" if value.quote else "number"
    return {steps: hash((path_of(steps).casefold(), kind)) for steps, kind in kinds.items()}


def words_in(text: str) -> set[str]:
    return set(WORDS.findall(text.casefold()))
