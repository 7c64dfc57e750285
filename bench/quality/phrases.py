"""Compares lengths of a phrase without training: the answer tokens that are learned, and those of planted secrets.

The rule is measured alone, without the patterns that would replace some of the secrets first.
"""

import json
import lzma
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from csv import DictReader
from pathlib import Path
from random import Random
from typing import Any, cast
from unittest.mock import patch

from federated._bases import load_tokenizer
from federated._bases.files import fetch
from federated._bases.loss_mask import IGNORED, Encoder, Tokens
from federated._protect.detectors.identifiers import Detector
from federated._protect.free_text import phrases
from federated._protect.free_text.rule import Origins, Redaction, label_count, readers_of
from federated._protect.protection import Masking
from federated._protect.public import PublicAnswers
from federated._read.example import Example
from federated.recipes import describe

from lib.published import record
from quality.options import common_parser, start_run
from quality.planted import Planter, Secret
from quality.support import BASE, EXAMPLE, messages_of

# The benchmark of redaction uses other seeds.
SEED = 0
WORDS, TOKENS = (1, 2, 3), (2, 3, 4)
Talks = list[list[dict[str, Any]]]


def sites_of(data: Path) -> Iterator[tuple[str, Talks]]:
    for count in (30, 100):
        for service in EXAMPLE["SERVICES"].values():
            dialogues = EXAMPLE["dialogues"](data / "dialogues", service, SEED)[:count]
            yield f"{count} dialogues", [*map(messages_of, dialogues)]
    with (data / "medquad/medquad_ghr.csv").open(newline="") as file:
        rows = Random(SEED).sample(list(DictReader(file)), 300)
    yield "300 medical answers", [messages_of([row["question"], row["answer"][:600]]) for row in rows]
    with lzma.open(data / "cuad/cuad.jsonl.xz", "rt") as file:
        texts = [json.loads(line)["text"][:3000] for line, _ in zip(file, range(100))]
    yield "100 contracts", [[{"role": "text", "content": text}] for text in texts]


def by_words(encoder: Encoder, talks: Talks, real: int, length: int) -> tuple[float, list[Tokens]]:
    """Return the share of the real answers' tokens and surrogates with a loss, and the planted rows' sequences."""
    unmasked = [Example(line, list(talk)) for line, talk in enumerate(talks)]
    # Without masking and expected words, only the length of a phrase decides.
    masking, origins, random = Masking(Detector(), PublicAnswers()), Origins([range(len(talks))]), Random(0)
    with patch.object(phrases, "PHRASE_WORDS", length), patch.object(masking, "draw", lambda talk, *_: talk):
        rule = Redaction(encoder, masking, unmasked, origins, learns_expected_words=False)
        drawn = [rule.draw(talk, random, ()) for talk in unmasked[:real]]
        kept = sum(label_count(talk.tokens or []) for talk in drawn)
        share = kept / sum(label_count(rule.encode(talk)) for talk in drawn)
        planted = (rule.draw(talk, Random(SEED), ()).tokens for talk in unmasked[real:])
        return share, [cast(list[Tokens], sequences)[0] for sequences in planted]


def by_tokens(sequences: Sequence[Tokens], real: int, length: int) -> tuple[float, list[Tokens]]:
    """Do the same for the simplest rule, which counts runs of tokens."""

    def runs(tokens: Tokens) -> list[tuple[int, ...]]:
        return [tuple(tokens.labels[max(0, end - length) : end]) for end in range(1, len(tokens.labels) + 1)]

    counts, kept = Counter(run for tokens in sequences for run in set(runs(tokens))), []
    for tokens in sequences:
        kept.append(Tokens.of(tokens.ids, (run[-1] if counts[run] >= 5 else IGNORED for run in runs(tokens))))
    learned, total = (sum(label != IGNORED for one in side[:real] for label in one.labels) for side in (kept, sequences))
    return learned / total, kept[real:]


def exposure(encoder: Encoder, secret: Secret, tokens: Tokens, whole: Tokens) -> tuple[int, int]:
    """Return how many of a secret's tokens get a loss, and how many it has. A surrogate's tokens are not its own."""

    def labels_of(one: Tokens) -> list[int]:
        text, places = readers_of(encoder)[0].spell(one.ids)
        if (start := text.rfind(secret.value)) < 0:
            return []
        end = start + len(secret.value)
        return [label for label, at in zip(one.labels, places) if at.start < end and start < at.stop]

    return sum(label != IGNORED for label in labels_of(tokens)), len(labels_of(whole))


def measure(encoder: Encoder, real: Talks, secrets: Sequence[Secret]) -> Iterator[tuple[str, float, list[tuple[int, int]]]]:
    owners = [secret for secret in secrets for _ in secret.conversations]
    talks = [*real, *(messages_of(turns) for secret in secrets for turns in secret.conversations)]
    whole = [encoder.sequences(talk, encoder.prompt)[-1] for talk in talks]
    results = {f"words: {length}": by_words(encoder, talks, len(real), length) for length in WORDS}
    results |= {f"tokens: {length}": by_tokens(whole, len(real), length) for length in TOKENS}
    for rule, (share, planted) in results.items():
        triples = list(zip(owners, planted, whole[len(real) :], strict=True))[::4]
        yield rule, share, [exposure(encoder, *triple) for triple in triples]


def main() -> int:
    given = start_run(common_parser(__doc__))
    encoder, secrets = Encoder(load_tokenizer(fetch(describe(BASE, None))), False), Planter(SEED).in_four()
    shares: dict[str, dict[str, list[float]]] = {}
    exposed: dict[str, list[tuple[int, int]]] = {}
    for data, talks in sites_of(given.data):
        for rule, share, counts in measure(encoder, talks, secrets):
            shares.setdefault(rule, {}).setdefault(data, []).append(share)
            exposed.setdefault(rule, []).extend(counts)
    rows = []
    for rule, counts in exposed.items():
        learned = (f"{sum(own) / len(own):.0%}" for own in shares[rule].values())
        tokens = sum(count for count, _ in counts) / sum(total for _, total in counts)
        whole = sum(count == total for count, total in counts)
        rows.append([rule, *learned, f"{tokens:.1%}", f"{whole} of {len(counts)}"])
    head = ["phrase", *shares["words: 2"], "secrets' tokens with a loss", "secrets learned whole"]
    print(record(given.results, "phrases", head, rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
