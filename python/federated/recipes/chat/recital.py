"""Tests whether a model has begun to memorise strings of its training answers.

A string is watched if its prompt lacks it and the base model finds it very unlikely. It counts as memorised once its
loss has fallen to a third of the base's, which is several rounds before a model recites it.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from itertools import groupby
from typing import Any, NamedTuple

import torch

from ..._data.identifiers import HARMLESS, KINDS, blanked, occurrences, plain
from .mask import Tokens, stretches
from .masking import identifiers
from .recipe import Chat, logits_at

WORD = re.compile(r"\w+(?:[-.@'\u2019:,/]\w+)*")
PLACEHOLDER = re.compile(rf"\[(?:{'|'.join(KINDS)})\]")
# A word is rare in so many conversations, or in this share of them. A string is watched in as many.
RARE, RARE_SHARE = 5, 0.01
# The least loss of the base model in nats: for a rare string, for each word of one in lower case, and for an
# identifier. A model can guess likelier strings once it has learned the style of the answers.
MIN_LOSS, MIN_WORD_LOSS, MIN_IDENTIFIER_LOSS = 25.0, 9.0, 9.0
MEMORISED_SHARE = 1 / 3
# This is half the loss of a random digit, which learning a format cannot reach.
NATS_PER_CHARACTER = 1.15


@dataclass(eq=False)
class Probe:
    """Locates one occurrence of a string among the tokens of a sequence."""

    text: str
    tokens: Tokens
    places: range
    is_identifier: bool
    min_base_loss: float
    # At or below this loss, the string counts as memorised.
    limit: float = 0.0


class Answer(NamedTuple):
    tokens: Tokens
    start: int
    ids: list[int]
    text: str
    prompt: str


@contextmanager
def evaluating(net: Any, as_base: bool = False) -> Iterator[None]:
    """Evaluate a model or its base in the middle of a round. PEFT would unfreeze the tensors that rest in it."""
    was_training, flags = net.training, [(one, one.requires_grad) for one in net.parameters()]
    try:
        with torch.no_grad(), net.disable_adapter() if as_base else nullcontext():
            net.eval()
            yield
    finally:
        net.train(was_training)
        for parameter, flag in flags:
            parameter.requires_grad_(flag)


def runs(words: Iterable[re.Match[str]]) -> list[list[re.Match[str]]]:
    """Group the words that only a space or a comma separates."""
    found: list[list[re.Match[str]]] = []
    for word in words:
        if found and word.string[found[-1][-1].end() : word.start()] in (" ", ", "):
            found[-1].append(word)
        else:
            found.append([word])
    return found


class RecitalTest:
    """Watches the strings of some training examples. Creating it takes up to one forward pass over them."""

    def __init__(self, recipe: Chat, net: Any, examples: Sequence[Any]) -> None:
        self.recipe = recipe
        answers = [list(self.answers(talk)) for talk in examples]
        counts = Counter(word for own in answers for word in set(WORD.findall(" ".join(a.text for a in own).lower())))
        self.rare = {word for word, count in counts.items() if count <= max(RARE, RARE_SHARE * len(examples))}
        seen, probes = Counter[str](), []
        for talk, own in zip(examples, answers, strict=True):
            found = [*self.identifier_probes(talk), *(probe for answer in own for probe in self.rare_probes(answer))]
            probes += [probe for probe in found if seen[probe.text] < RARE]
            seen.update({probe.text for probe in found})
        base = self.losses(net, probes, as_base=True)
        self.probes = [probe for probe in probes if base[probe] >= probe.min_base_loss]
        for probe in self.probes:
            probe.limit = min(MEMORISED_SHARE * base[probe], NATS_PER_CHARACTER * len(plain(probe.text)))

    def decode(self, ids: Sequence[int]) -> str:
        options = {"skip_special_tokens": True, "clean_up_tokenization_spaces": False}
        return str(self.recipe.tokenizer.decode(list(ids), **options))

    def answers(self, talk: Any) -> Iterator[Answer]:
        """Yield the learned texts as the model sees them, which includes tool calls and reasoning."""
        for tokens in self.recipe.sequences(talk):
            start = 0
            for is_learned, ids in stretches(tokens):
                if is_learned:
                    yield Answer(tokens, start, ids, self.decode(ids), self.decode(tokens.ids[:start]))
                start += len(ids)

    def probe(self, answer: Answer, start: int, end: int, min_base_loss: float, is_identifier: bool = False) -> Probe:
        def length(count: int) -> int:
            return len(self.decode(answer.ids[:count]))

        counts = range(len(answer.ids))
        first, last = bisect_right(counts, start, key=length) - 1, bisect_left(counts, end, key=length)
        places = range(max(1, answer.start + first), answer.start + last)
        return Probe(answer.text[start:end], answer.tokens, places, is_identifier, min_base_loss)

    def identifier_probes(self, talk: Any) -> Iterator[Probe]:
        original = getattr(talk, "original", talk)
        found = identifiers(original, self.recipe._detector)
        for answer in self.answers(original) if found else ():
            for match in occurrences(found, answer.text):
                if plain(match[0]) not in plain(answer.prompt + answer.text[: match.start()]):
                    yield self.probe(answer, *match.span(), MIN_IDENTIFIER_LOSS, is_identifier=True)

    def rare_probes(self, answer: Answer) -> Iterator[Probe]:
        """Yield the names and numbers that have a rare word, and the runs of rare words in any case."""
        text, keep = answer.text, self.recipe._detector.keep
        ignored = [*PLACEHOLDER.finditer(text), *HARMLESS.finditer(text), *occurrences(keep, text)]
        words = list(WORD.finditer(blanked(text, (match.span() for match in ignored))))
        said = {*map(plain, [*keep, *WORD.findall(answer.prompt)]), *re.findall(r"\w+", answer.prompt.casefold())}
        new = [word for word in words if word[0].lower() in self.rare and plain(word[0]) not in said]
        names = [word for word in words if word[0] != word[0].lower() or re.search(r"[\d@]", word[0])]
        for run in runs(names):
            if any(word in new for word in run):
                yield self.probe(answer, run[0].start(), run[-1].end(), MIN_LOSS)
        # A word with an underscore is more likely the name of a class or a function.
        for run in runs(word for word in new if "_" not in word[0]):
            if any(word not in names for word in run):
                yield self.probe(answer, run[0].start(), run[-1].end(), max(MIN_LOSS, MIN_WORD_LOSS * len(run)))

    def losses(self, net: Any, probes: Iterable[Probe], as_base: bool = False) -> dict[Probe, float]:
        """Return the loss of each string in nats, given the true tokens before it."""
        found: dict[Probe, float] = {}
        with evaluating(net, as_base), self.recipe.autocast():
            for _, (*own,) in groupby(probes, lambda probe: id(probe.tokens)):
                ids = torch.tensor(
                    [own[0].tokens.ids[: max(2, *(one.places.stop for one in own))]], device=self.recipe.device
                )
                places = sorted({place for probe in own for place in probe.places})
                needed = torch.zeros_like(ids[:, 1:], dtype=torch.bool)
                needed[0, [place - 1 for place in places]] = True
                logits = logits_at(net, needed, input_ids=ids[:, :-1], use_cache=False).float()
                losses = torch.nn.functional.cross_entropy(logits, ids[:, 1:][needed], reduction="none").tolist()
                by_place = dict(zip(places, losses, strict=True))
                found |= {probe: float(sum(by_place[place] for place in probe.places)) for probe in own}
        return found


def memorised(losses: dict[Probe, float], margin: float = 1.0) -> set[str]:
    return {probe.text for probe, loss in losses.items() if loss <= margin * probe.limit}
