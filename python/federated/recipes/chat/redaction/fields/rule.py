"""Decides which keys and values of a declared answer get a loss.

Punctuation is always learned. A key or value is learned as it is if five persons have it and it is no secret. A rare
value that the input contains is learned as a surrogate, which replaces it in both. Nothing else gets a loss.

The rules for conversations still redact each row. What they have left is judged afterwards, so that no value gets a
loss merely because it was meant to be replaced.
"""

from __future__ import annotations

import re
from array import array
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from random import Random

from ....._data.conversations.messages import Message
from ....._data.identifiers import Detector, Strings, plain
from ....._declaration import LABEL, Declaration
from ...mask import Encoder
from ..masking import MaskedTalk, masked
from ..phrases import Sources, frequent
from ..public import PublicAnswers
from ..rule import readers_of
from ..surrogates import Substitution, searchable
from .matching import amounts, keeps_extremes, places_of
from .scalars import Scalar, new_placeholders, place_without_loss, scalars_of, with_scalars
from .secrets import RowSecrets, has_any
from .surrogates import PIECE, FrequentPhrases, Surrogates, has_known_kind

# A field copies if the inputs contain this share of its values. In other fields, "no" or 2 is there by chance.
COPYING_SHARE = 0.8
MIN_DISTINCT_LENGTH = 4
# An input of at most so many words is a value, such as a name, and not a text.
MAX_CELL_WORDS = 4
MAX_TRIES = 50


@dataclass
class Draw:
    """Holds a redacted row, and whether each scalar of its original answer gets a loss."""

    talk: MaskedTalk
    is_learned: dict[Scalar, bool]
    # The places in the redacted answer that get no loss.
    excluded: list[range]
    unchanged: Collection[Scalar] = ()

    @classmethod
    def of(cls, talk: MaskedTalk, scalars: Sequence[Scalar], drawn: Sequence[Scalar], flags: Sequence[bool]) -> Draw:
        """Pair the original scalars with the redacted ones. If redaction has broken the answer, nothing is learned."""
        if len(drawn) != len(scalars):
            return cls(talk, dict.fromkeys(scalars, False), [range(len(talk[-1]["content"]))])
        parts = zip(scalars, drawn, flags, strict=True)
        excluded = [place_without_loss(before, after) for before, after, is_learned in parts if not is_learned]
        unchanged = {before for before, after in zip(scalars, drawn, strict=True) if before.text == after.text}
        return cls(talk, dict(zip(scalars, flags, strict=True)), excluded, unchanged)

    def encoded(self, encoder: Encoder) -> MaskedTalk:
        """Return the row with its tokens, which have no label at the excluded places."""
        answer = self.talk[-1]["content"]

        def places_in(text: str) -> list[range]:
            # A template can trim the answer and add to it. If the tokenizer has changed it, no place is certain.
            if answer.strip() not in text:
                return [range(len(text))]
            shift = text.index(answer.strip()) - answer.index(answer.strip())
            return [range(max(0, one.start + shift), min(len(text), one.stop + shift)) for one in self.excluded]

        sequences, (speller, _) = encoder.sequences(self.talk, encoder.prompt), readers_of(encoder)
        self.talk.tokens = [speller.without_loss(one, places_in) for one in sequences] if self.excluded else sequences
        return self.talk


def without_placeholders(talk: MaskedTalk, task: Declaration) -> Draw | None:
    """Learn all of a masked answer but the placeholders that its input lacks. No other row has any influence."""
    if (scalars := scalars_of(talk.original[-1]["content"], task)) is None:
        return None
    drawn, text = scalars_of(talk[-1]["content"], task) or [], talk[-2]["content"]
    pairs = zip(scalars, drawn, strict=False)
    return Draw.of(talk, scalars, drawn, [all(one in text for one in new_placeholders(*pair)) for pair in pairs])


class FieldRow:
    """Holds an unredacted row, with its identifiers and the values that its input contains."""

    def __init__(self, messages: list[Message], scalars: list[Scalar], task: Declaration, detector: Detector) -> None:
        self.messages, self.scalars, self.input = messages, scalars, without_names(task, messages[-2]["content"])
        self.secrets = RowSecrets(messages, task, detector)
        # A number with an exponent has no surrogate.
        values = (one for one in scalars if task.kind != LABEL and not one.is_key and (one.quote or amounts(one.text)))
        self.contained = {one for one in values if places_of(one.text, self.input)}


def is_distinct(scalar: Scalar) -> bool:
    """Return whether a value is too long to equal another one by chance."""
    return len(plain(scalar.text)) >= MIN_DISTINCT_LENGTH and not scalar.is_literal


def identity(scalar: Scalar) -> int:
    return hash((scalar.is_key, scalar.field.casefold(), scalar.folded))


class FieldRule:
    """Knows the frequent keys and values of one Island's training rows. `ids` has each row's values in ID columns."""

    def __init__(
        self,
        task: Declaration,
        detector: Detector,
        substitution: Substitution,
        talks: Sequence[list[Message]],
        sources: Sources,
        ids: Sequence[Collection[str]],
    ) -> None:
        self.task, self.detector, self.substitution = task, detector, substitution
        self.public: PublicAnswers = substitution.public
        self.keep = set(map(plain, detector.keep))
        open_hashes, secret_hashes, texts = [], [], []
        spellings: dict[int, Scalar] = {}
        values, contained = Counter[str](), list[Scalar]()
        for messages, own_ids in zip(talks, ids, strict=True):
            row = self.row_of(messages)
            secret = {one for one in row.scalars if row.secrets.is_secret(one) or has_any(own_ids, one.text)}
            others = [one for one in row.scalars if one not in secret]
            open_hashes.append(array("q", {*map(identity, others), *(hash(one.folded) for one in others)}))
            secret_hashes.append(array("q", {hash(one.folded) for one in secret if is_distinct(one)}))
            texts.append((row.input, [one.text for one in others]))
            values.update(one.field for one in row.scalars if not one.is_key)
            contained += row.contained
            for one in (one for one in others if not one.is_key and not one.is_literal):
                spellings[hash(one.folded) if one in row.contained else identity(one)] = one
        self.frequent = frequent(open_hashes, sources)
        # A value that five persons' rows show to be a secret is one in the other rows too.
        self.shared_secrets = frequent(secret_hashes, sources)
        id_words = {word for own in ids for one in own for word in PIECE.findall(one.casefold())}
        self.phrases = FrequentPhrases(set(substitution.frequent) - id_words, texts, sources)
        self.copying_fields = self.copied_choices(contained, values)
        usual = (one for key, one in spellings.items() if key in self.frequent)
        # The values that are learned as they are, by their folded text.
        self.real_values = {one.folded: one.text for one in usual if hash(one.folded) not in self.shared_secrets}

    def copied_choices(self, contained: list[Scalar], counts: Counter[str]) -> dict[str, Strings]:
        """Return the frequent values of each field that copies. `counts` has the number of each field's values."""
        found = {}
        for name, own in groupby(sorted(contained, key=lambda one: one.field), key=lambda one: one.field):
            if len(scalars := list(own)) >= COPYING_SHARE * counts[name]:
                found[name] = Strings(one.folded for one in scalars if identity(one) in self.frequent)
        return found

    def row_of(self, messages: list[Message]) -> FieldRow:
        return FieldRow(messages, scalars_of(messages[-1]["content"], self.task) or [], self.task, self.detector)

    def is_secret(self, row: FieldRow, scalar: Scalar) -> bool:
        is_shared = hash(scalar.folded) in self.shared_secrets
        return (is_shared and plain(scalar.text) not in self.keep) or row.secrets.is_secret(scalar)

    def is_frequent(self, row: FieldRow, scalar: Scalar) -> bool:
        """Return whether a scalar may be learned as it is. A copied value counts in all fields together."""
        if self.is_secret(row, scalar):
            return False
        if plain(scalar.text) in self.keep or self.public.has(row.messages[-1]):
            return True
        return identity(scalar) in self.frequent or (scalar in row.contained and hash(scalar.folded) in self.frequent)

    def is_copied(self, row: FieldRow, scalar: Scalar) -> bool:
        """Return whether the input has a value, and neither by chance nor as one of several choices."""
        if scalar not in row.contained:
            return False
        usual = self.copying_fields.get(scalar.field)
        if not self.is_frequent(row, scalar):
            return usual is not None or is_distinct(scalar)
        return usual is not None and len({place[0].casefold() for place in usual.find(row.input)}) < 2

    def freed_codes(self, row: FieldRow) -> set[str]:
        """Return what the detector takes for identifiers in a row's frequent values."""
        found = {one: row.secrets.identifiers_in(one) for one in row.scalars}
        freed = {code for one, codes in found.items() if codes and self.is_frequent(row, one) for code in codes}
        return freed - {code for one, codes in found.items() if codes and self.is_secret(row, one) for code in codes}

    def draws(self, messages: list[Message], random: Random, hidden: Collection[str]) -> list[Draw]:
        """Return the draws from which a step takes one.

        The first replaces only what the rules for conversations do. If that leaves copied values without a loss, a
        second draw gives them surrogates. Other values may depend on those, so they are learned only from the first.
        """
        row = self.row_of(messages)
        first = self.draw(row, {}, messages[-2]["content"], random, hidden)
        rare = [one for one in row.scalars if self.is_copied(row, one) and not self.is_frequent(row, one)]
        # The first draw has fictional phone numbers and reserved e-mail addresses, which no other surrogate improves.
        rare = [one for one in rare if not (first.is_learned[one] and row.secrets.identifiers_in(one))]
        if all(first.is_learned[one] and not has_known_kind(one.text) for one in rare):
            return [first]
        new, surrogates = self.surrogates_for(row, rare, random)
        text = surrogates.rewritten(messages[-2]["content"])
        second = self.draw(row, new, text, random, hidden, surrogates.edits.values())
        needs_first = any(first.is_learned[one] and not second.is_learned[one] for one in row.scalars)
        return [first, second] if needs_first else [second]

    def surrogates_for(self, row: FieldRow, rare: list[Scalar], random: Random) -> tuple[dict[Scalar, str], Surrogates]:
        """Prefer surrogates with which the highest reading or the first date remains so. A field may ask for that."""
        for _ in range(MAX_TRIES):
            surrogates = Surrogates(row.input, self.substitution.lexicon, self.phrases, random)
            new = {one: surrogates.replace(one, self.is_secret(row, one)) for one in rare}
            if keeps_extremes(row.input, surrogates.rewritten(row.input)):
                break
        return new, surrogates

    def draw(
        self,
        row: FieldRow,
        new: dict[Scalar, str],
        text: str,
        random: Random,
        hidden: Collection[str],
        new_in_input: Iterable[str] = (),
    ) -> Draw:
        """Redact a row whose input is `text`, and whose answer has the surrogates in `new`."""
        *system, question, answer = row.messages
        answer = {**answer, "content": with_scalars(answer["content"], new)}
        uncopied = (one for one in row.scalars if one not in row.contained and is_distinct(one))
        unwanted = {*hidden, *row.secrets.own, *(one.text for one in uncopied if self.is_secret(row, one))}
        spared = {one for one in (*new.values(), *new_in_input) if not has_any(hidden, one)}
        codes = {one for one in self.freed_codes(row) if not has_any(hidden, one)}
        cells = cell_messages(self.task, {**question, "content": text})
        detector = replace(self.detector, keep=(*self.detector.keep, *spared, *codes))
        talk = masked([*system, *cells, answer], detector, random, unwanted, self.public)
        talk.replacements |= spared
        talk = self.substitution.apply(talk, random)
        talk[len(system) : -1] = [joined_cells(self.task, talk[len(system) : -1])]
        talk.original = row.messages
        drawn = scalars_of(talk[-1]["content"], self.task) or []
        flags = [self.has_loss(row, talk, *pair, new) for pair in zip(row.scalars, drawn, strict=False)]
        return Draw.of(talk, row.scalars, drawn, flags)

    def has_loss(self, row: FieldRow, talk: MaskedTalk, before: Scalar, after: Scalar, new: dict[Scalar, str]) -> bool:
        is_in_input = bool(places_of(after.text, without_names(self.task, talk[-2]["content"])))
        if after.text == before.text:
            is_independent = before.is_key or not new or (self.is_copied(row, before) and is_in_input)
            return is_independent and self.is_frequent(row, before)
        if self.task.kind == LABEL or new_placeholders(before, after) or not is_in_input:
            return False
        if before in new:
            return after.text == new[before]
        # The rules for conversations replace single words, and may have left a telling rest.
        kept = set() if self.is_secret(row, before) else self.phrases.kept_words(before.text)
        return set(PIECE.findall(searchable(after.text, talk.replacements).casefold())) <= kept


def without_names(task: Declaration, message: str) -> str:
    """Return a user's message of the same length, in which no value can match the name of an input."""
    blank = replace(task, inputs=tuple("\0" * len(name) for name in task.inputs))
    return str(blank.prompt(task.texts_in(message))[-1]["content"])


def cell_messages(task: Declaration, question: Message) -> list[Message]:
    """Give each input a message. A short one follows its name on the same line, where a capital marks a name."""
    cells = zip(task.inputs, task.texts_in(question["content"]), strict=True)
    gaps = [(name, " " if len(text.split()) <= MAX_CELL_WORDS else "\n", text) for name, text in cells]
    return [{**question, "content": f"{name}:{gap}{text}"} for name, gap, text in gaps]


def joined_cells(task: Declaration, cells: Sequence[Message]) -> Message:
    """Reverse cell_messages(). Redaction may have changed a name, but has kept the colons in it."""
    pairs = zip(task.inputs, cells, strict=True)
    texts = [re.sub(rf"\A(?:[^:\n]*:){{{name.count(':') + 1}}}[ \n]", "", cell["content"]) for name, cell in pairs]
    return task.prompt(texts)[-1]
