"""Draws the rows of a declared task as a site's steps do, and shows which of their characters get a loss."""

import json
import re
from random import Random

from federated import recipes
from federated._protect.free_text.phrases import without_labels
from federated.recipes.context import rebind

GAP = "\1"


class Steps:
    """Reads rows, and draws them as a site's steps do."""

    def __init__(self, base, folder, rows, protection="redact", schema=None, **context):
        options = {"mask" if protection == "mask" else "redact": True} | ({"schema": schema} if schema else {})
        training = recipes.new_training("chat", inputs=["note"], target="out", max_length=600, **options)
        training |= {"base": {"name": str(base)}, "answer": {"kind": "json", "keys": []}}
        training = recipes.with_privacy(training, 3, {}) if protection == "epsilon" else training
        self.recipe = recipes.recipe_of(training, "salt")
        rebind(self.recipe, **context)
        (file := folder / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
        self.examples = self.recipe.examples(self.recipe.read_data(file, {}))
        self.note = self.examples.note

    def draws(self, count, is_expected=True):
        """Yield each view, and its answer with GAP for each character that has no loss.

        The model expects either all limited words, or none.
        """
        for talk in views_of(self.recipe, self.examples.trained * count, Random(0)):
            ids, labels = sequence_of(self.recipe, talk, is_expected)
            pieces = self.recipe.tokenizer.convert_ids_to_tokens(list(ids))
            text = "".join(one if label >= 0 else GAP * len(one) for one, label in zip(pieces, labels, strict=True))
            # The tokenizer has one character for each byte.
            answer = talk[-1]["content"]
            flags, learned = iter(text.removesuffix("<|end|>")[-len(answer.encode()) :]), ""
            for character in answer:
                learned += GAP if GAP in [next(flags) for _ in character.encode()] else character
            yield talk, learned


def views_of(recipe, examples, random):
    return [view for talk in examples for view in recipe.redactor.redrawn(talk, random)]


def sequence_of(recipe, talk, is_expected):
    (tokens,) = recipe.sequences(talk)
    return (
        tokens if is_expected else without_labels(tokens, (at for own in talk.limited for word in own for at in word))
    )


def fields_of(talk, learned):
    """Yield the key, the value and whether it has a loss, for each field of a flat answer."""
    for field in re.finditer(r'"(\w+)": ("[^"]*"|\[[^]]*\]|[^,}]+)', talk[-1]["content"]):
        yield field[1], json.loads(field[2]), GAP not in learned[slice(*field.span(2))]


def name(random):
    return "".join(random.choice("bdgklm") + random.choice("aeiou") for _ in range(random.randint(3, 4))).title()
