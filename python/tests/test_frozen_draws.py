"""The rules for conversations are frozen: a seed gives the tokens and labels that it gave in release 0.10.0."""

import hashlib
import json
from random import Random

import pytest
from chat_bases import TEMPLATES, write_base
from tickets import exchange

from federated import recipes

TICKETS = [
    ("I am {name}, born 3 March 1961. Where is order {number}?", "Order {number} left today, {name}."),
    ("Write to {name}@clinic.org or call +44 161 496 0{short}.", "We will call +44 161 496 0{short}. Regards, Ottilie"),
    ("My password is {name}{short}!, and I take {short} mg.", "Your new PIN is 4{short}. Take {short} mg today."),
    ("What is the income of {name} Brown?", '{{"name": "{name} Brown", "income": {number}}}'),
]
DIGESTS = {"redact": "ce086dac341c9a68", "mask": "59c7dc3dde9088b5", "epsilon": "59c7dc3dde9088b5"}


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.mark.parametrize("protection", DIGESTS)
def test_a_seed_draws_the_same_conversations(base, tmp_path, protection):
    random, file = Random(0), tmp_path / "tickets.jsonl"
    with file.open("w") as stream:
        for texts in TICKETS * 6:
            name = "".join(random.choices("bdklmnaeiou", k=7)).title()
            details = {"name": name, "number": random.randrange(10**4, 10**7), "short": random.randrange(100, 999)}
            print(json.dumps({"messages": exchange(*(text.format(**details) for text in texts))}), file=stream)
    options = {"mask" if protection == "mask" else "redact": True}
    training = {**recipes.new_training("chat", **options), "base": {"name": str(base)}}
    recipe = recipes.recipe_of(recipes.with_privacy(training, 3, {}) if protection == "epsilon" else training, "salt")
    examples = recipe.examples(recipe.read_data(file, {}))
    drawn = [recipe._redactor.redrawn(recipe, talk, random) for talk in examples.trained]
    sequences = [one for talk in (*drawn, *examples.held_out) for one in recipe.sequences(talk)]
    texts = [recipe.tokenizer.decode([one for one in part if one >= 0]) for pair in sequences for part in pair]
    assert hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:16] == DIGESTS[protection]
