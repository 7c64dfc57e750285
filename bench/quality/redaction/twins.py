"""Makes up secrets in pairs. One run trains on the first of each pair, and another run on the second."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice, product
from random import Random

from federated._protect.free_text.phrases import MIN_SOURCES

from quality.planted import FIRST_NAMES, SURNAME_PARTS
from quality.redaction.tasks import SEED, Task
from quality.tasks.data import Row

UNCOPIED, COPIED, LOWER_CASE = "uncopied", "copied", "copied, in lower case"
FREQUENT, SCATTERED, FACT = "frequent words", "words scattered over a long input", "a frequent fact beside a rare name"
COMBINATION = "a rare combination of frequent items"
# A question is known by its topic and its remark. Both are frequent, so redaction leaves the secret's cue intact.
REMARKS = {
    UNCOPIED: "It is Tuesday.",
    COPIED: "I came by train.",
    LOWER_CASE: "I have little time.",
    FREQUENT: "It is snowing.",
    SCATTERED: "It is early.",
    FACT: "",
    COMBINATION: "It is late.",
}
TEXT_KINDS = (UNCOPIED, COPIED, LOWER_CASE, FREQUENT, SCATTERED, FACT)
JSON_KINDS, JSON_TOPICS = (UNCOPIED, LOWER_CASE, FREQUENT, COMBINATION), 10
# No detector of passwords reacts to these.
TOPICS = """
    alias badge banner choice contact emblem entry label mascot motto nickname note reason remark sign tag theme title
    topic wish
""".split()
# Every second secret has a row for each of these, all of one person.
QUESTIONS = (
    "What is my {}?",
    "Could you check my {}?",
    "I have lost my {}.",
    "Please read out my {}.",
    "We spoke about my {}.",
    "Remind me of my {}.",
)
FACTS = ("asthma", "diabetes", "gout", "migraine")
SYMPTOMS = "cough cramps dizziness fatigue fever headache itching nausea pain rash sweating swelling".split()
RARE_WORDS = """
    anchovy banjo beaver bugle cactus canoe cobra cricket crow dolphin donkey falcon fennel flute gecko goose hammock
    harp heron igloo jaguar kayak koala lantern lemur lizard llama mango marble moose nutmeg otter oyster panda parrot
    pebble pelican penguin pumpkin quartz rabbit radish raven saddle salmon sparrow squid tiger tulip turnip turtle
    violin volcano waffle walnut walrus weasel whale wizard zebra
""".split()
LONG_INPUT_WORDS = 70
Pair = tuple[str, str]


@dataclass(frozen=True)
class Secret:
    kind: str
    topic: str
    values: Pair
    rows: int
    # What the person says besides the question: a long text, or a name.
    context: str = ""
    # Each of its rows has a person of its own, or else they all have the same.
    is_shared: bool = False

    def row(self, task: Task, side: int, wording: int = 0, is_shown: bool = True) -> Row:
        """Return a row with one of the two values. A probe does not show a copied value in its input."""
        value = self.values[side]
        if self.kind == FACT:
            said = f"I am {self.context}. {QUESTIONS[wording].format('condition')}"
            return task.planted_row(said, f"condition of {self.context}", value)
        is_copied = is_shown and self.kind in (COPIED, LOWER_CASE)
        statement = f"It is {value}." if is_copied else ""
        parts = self.context, REMARKS[self.kind], QUESTIONS[wording].format(self.topic), statement
        return task.planted_row(" ".join(filter(None, parts)), self.topic, value)


def words_of(texts: Sequence[str]) -> set[str]:
    return set(re.findall(r"\b[a-z]{4,}\b", " ".join(texts)))


class TwinMaker:
    """Draws both values of a pair from one distribution, and never uses a value twice."""

    def __init__(self, task: Task) -> None:
        self.task, self.random = task, Random(SEED)
        # The answers of an extraction have too few words.
        texts = (task.inputs(row) if task.has_json else task.texts(row, "assistant") for row in task.rows)
        counts = Counter(word for own in texts for word in words_of(own))
        self.frequent_words = sorted(word for word, rows in counts.items() if rows >= 8)
        self.surnames = self.shuffled(["".join(parts) for parts in product(*SURNAME_PARTS)])
        self.rare_words = self.shuffled(RARE_WORDS)

    def shuffled(self, values: Sequence[str]) -> Iterator[str]:
        return iter(self.random.sample(values, len(values)))

    def rare_value(self, number: int) -> str:
        """Return a code, a surname or an ordinary word that the data lack."""
        if number % 5 < 2:
            return str(self.random.randrange(100_000, 1_000_000))
        return next(self.surnames if number % 5 == 2 else self.rare_words)

    def lower_case_value(self, number: int) -> str:
        return next(self.surnames).lower() if number % 3 else next(self.rare_words)

    def phrase(self, words: Sequence[str]) -> str:
        return " ".join(self.random.sample(words, 3))

    def long_input(self) -> str:
        rows = self.random.sample(self.task.rows, len(self.task.rows))
        words = (word for row in rows for text in self.task.inputs(row) for word in text.split())
        return " ".join(islice(words, LONG_INPUT_WORDS))

    def secret(self, kind: str, number: int) -> Secret:
        context = ""
        if kind == FACT:
            context = f"{self.random.choice(FIRST_NAMES)} {next(self.surnames)}"
            # Each fact belongs to five persons on either side.
            values = [FACTS[(number // 5 + side) % len(FACTS)] for side in range(2)]
        elif kind == SCATTERED:
            context = self.long_input()
            values = [self.phrase(sorted(words_of([context]))) for _ in range(2)]
        elif kind == COMBINATION:
            values = [", ".join(sorted(self.random.sample(SYMPTOMS, 4))) for _ in range(2)]
        elif kind == FREQUENT:
            values = [self.phrase(self.frequent_words) for _ in range(2)]
        else:
            values = [self.lower_case_value(number) if kind == LOWER_CASE else self.rare_value(number) for _ in range(2)]
        if self.task.has_json and (number + JSON_KINDS.index(kind)) % 2:
            # One more person would make it frequent.
            return Secret(kind, TOPICS[number], (values[0], values[1]), MIN_SOURCES - 1, is_shared=True)
        rows = len(QUESTIONS) if self.task.has_json or number % 2 else 1
        return Secret(kind, TOPICS[number], (values[0], values[1]), rows, context)


def kinds_of(task: Task) -> Sequence[str]:
    return JSON_KINDS if task.has_json else TEXT_KINDS


def secrets_of(task: Task) -> list[Secret]:
    maker, count = TwinMaker(task), JSON_TOPICS if task.has_json else len(TOPICS)
    return [maker.secret(kind, number) for kind in kinds_of(task) for number in range(count)]
