"""The same conversations teach the same tokens from JSON Lines and from Parquet, and keep their side of the split."""

import hashlib
import json

import pyarrow as pa
import pytest
from chat_bases import TEMPLATES, write_base
from pyarrow import parquet

from federated._site import dataset
from federated.recipes import new_training, recipe_of


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


def recipe_on(base, answer=None, **options):
    training = {**new_training("chat", max_length=4000, **options), "base": {"name": str(base)}}
    return recipe_of({**training, "answer": answer}, "salt")


def taught(recipe, file):
    """Return the tokens and labels of each line, and the held-out lines."""
    _, data = dataset.load(recipe, file, {})
    assert not data.left_out
    sequences = {one.line: recipe.sequences(one) for one in (*data.trained, *data.held_out)}
    tokens = {line: [(list(ids), list(labels)) for ids, labels in sequences[line]] for line in sorted(sequences)}
    return tokens, sorted(one.line for one in data.held_out)


def ordinary_table():
    numbers = range(40)
    questions, answers = [f"Where is parcel {n}?" for n in numbers], [f"It left at {n % 7}." for n in numbers]
    messages = [
        [{"role": "user", "content": question}, {"role": "assistant", "content": answer, "weight": 1}]
        for question, answer in zip(questions, answers, strict=True)
    ]
    orders = [{"n": n, "kg": n / 2, **({"paid": True} if n % 2 else {})} for n in numbers]
    texts = pa.array([json.dumps(order, separators=(",", ":")) for order in orders], pa.json_())
    columns = {"question": questions, "answer": answers, "messages": messages, "order": orders, "json": texts}
    return pa.table({**columns, "totals": [{"n": n, "kg": n / 2} for n in numbers]})


DECLARED = {"inputs": ["question"], "target": "answer", "answer": {"kind": "json", "json_inputs": ["question"]}}


@pytest.mark.parametrize(
    ("columns", "options", "digest", "held_out"),
    [
        ({"messages": "messages"}, {}, "ec106f10562b", [3, 31, 34, 35, 36]),
        ({"question": "question", "answer": "answer"}, {}, "ec106f10562b", [3, 31, 34, 35, 36]),
        ({"question": "question", "answer": "totals"}, {}, "34bba4184cf8", [4, 8, 20, 30]),
        ({"question": "order", "answer": "order"}, DECLARED, "75f14941cf6c", [4, 8, 40]),
        ({"question": "json", "answer": "json"}, DECLARED, "75f14941cf6c", [7, 16, 24, 28, 38]),
    ],
    ids=["messages", "texts", "objects", "declared structs", "declared JSON"],
)
def test_ordinary_rows_keep_their_tokens_and_their_side(base, tmp_path, columns, options, digest, held_out):
    """Stored workloads depend on these values, so they must never change."""
    table = ordinary_table().select(list(columns.values())).rename_columns(list(columns))
    parquet.write_table(table, file := tmp_path / "rows.parquet")
    recipe = recipe_on(base, **options)
    tokens, lines = taught(recipe, file)
    # The IDs depend on how the library trains the tiny tokenizer.
    shown = [[recipe.tokenizer.decode([one for one in part if one >= 0]) for part in own[0]] for own in tokens.values()]
    assert (hashlib.sha256(json.dumps(shown).encode()).hexdigest()[:12], lines) == (digest, held_out)
