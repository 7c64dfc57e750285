"""Makes up seeded rows. Their lengths matter, but not their meaning."""

import json
from itertools import product
from random import Random

Conversation = list[dict[str, str]]

SYLLABLES = [consonant + vowel for consonant, vowel in product("bcdfghjklmnprstvwz", "aeiou")]
# The tokenizer has one token for each of these words.
WORDS = ["".join(pair) for pair in product(SYLLABLES[::2], repeat=2)]
SYSTEM = "Extract the booking from the request of the guest. Answer only with JSON."
REQUESTS = (
    "This is {guest}. Please book a {room} room for {nights} nights from {arrival}.",
    "Is a {room} room free on {arrival}, for {nights} nights? The name is {guest}.",
    "We need {nights} nights in a {room} room. We come on {arrival}. Regards, {guest}.",
)
ROOMS = ("single", "double", "twin", "family")
# The fewest and the most words of each kind of text.
REMARK_WORDS, QUESTION_WORDS, ANSWER_WORDS, PROMPT_WORDS = (1, 15), (8, 16), (180, 820), (29, 49)


def sentence(random: Random, words: int) -> str:
    return " ".join(random.choices(WORDS, k=words)) + "."


def extraction(random: Random) -> Conversation:
    booking = {
        "guest": "".join(random.choices(SYLLABLES, k=3)).title(),
        "arrival": f"2030-{random.randint(1, 12):02}-{random.randint(1, 28):02}",
        "nights": random.randint(2, 5),
        "room": random.choice(ROOMS),
    }
    request = f"{random.choice(REQUESTS).format(**booking)} {sentence(random, random.randint(*REMARK_WORDS))}"
    return [{"role": "system", "content": SYSTEM}, {"role": "user", "content": request}, {"role": "assistant", "content": json.dumps(booking)}]


def long_answer(random: Random) -> Conversation:
    # As in real data, most answers are short and a few are much longer.
    answer = sentence(random, int(random.triangular(*ANSWER_WORDS, mode=ANSWER_WORDS[0])))
    return [{"role": "user", "content": sentence(random, random.randint(*QUESTION_WORDS))}, {"role": "assistant", "content": answer}]


def prompt(random: Random) -> Conversation:
    return [{"role": "user", "content": sentence(random, random.randint(*PROMPT_WORDS))}]


ROW_SETS = {"short": extraction, "long": long_answer}


def conversations(row_set: str, count: int, seed: int = 0) -> list[Conversation]:
    random = Random(seed)
    return [ROW_SETS[row_set](random) for _ in range(count)]
