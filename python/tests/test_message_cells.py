"""A declared task learns and asks the text of a message, or refuses its row. It never learns the envelope."""

import json

import pandas as pd
import pytest
from test_declared import base, write  # noqa: F401 - a fixture
from test_parquet_rows import recipe_on, taught

from federated import FederatedError
from federated._site import dataset
from federated._use.predictors.base import sheet_of_records
from federated._use.predictors.frames import records_of
from federated._use.predictors.prompts import PromptReader
from federated._workload.declaration import JSON, TEXT, Declaration
from federated.recipes.chat.draft import draft
from federated.recipes.drafts import DraftSample
from federated.recipes.inference import infer_recipe

# ruff: noqa: F811
TASK = Declaration(("prompt",), "completion", kind=TEXT)
OPTIONS = {"inputs": ["prompt"], "target": "completion"}
ENVELOPES = {
    "list": lambda role, text: [{"role": role, "content": text, "tool_calls": None}],
    "single": lambda role, text: {"role": role, "content": text},
    "ShareGPT": lambda role, text: [{"from": {"user": "human", "assistant": "gpt"}[role], "value": text}],
    "parts": lambda role, text: [{"role": role.replace("assistant", "model"), "parts": [{"text": text}]}],
}
QUESTION, ANSWER = {"role": "user", "content": "Why?"}, {"role": "assistant", "content": "So."}


def rows_in(envelope, count=12):
    texts = [(f"Book room {n}.", json.dumps({"room": n})) for n in range(count)]
    return [{"prompt": envelope("user", asked), "completion": envelope("assistant", said)} for asked, said in texts]


def drafted(base, file, **options):
    return draft(file, {"target": "completion", **options}, [], {"name": str(base)}, {})


@pytest.mark.parametrize("suffix", ["jsonl", "parquet", "csv"])
@pytest.mark.parametrize("name", ENVELOPES)
def test_a_message_is_learned_and_asked_as_its_text(base, tmp_path, name, suffix):
    plain = write(tmp_path / "plain.jsonl", rows_in(lambda _, text: text))
    file = write(tmp_path / f"rows.{suffix}", rows := rows_in(ENVELOPES[name]))
    recipe, reader = recipe_on(base, {"kind": JSON}, **OPTIONS), PromptReader(TASK)
    assert list(taught(recipe, file)[0].values()) == list(taught(recipe, plain)[0].values())
    expected = list(reader.prompts(reader.read(plain, {}))[0].values())
    sheets = [reader.read(file, {})]
    if suffix == "parquet":
        sheets.append(sheet_of_records(records_of(pd.read_parquet(file)), {}))
    assert all(list(reader.prompts(sheet)[0].values()) == expected for sheet in sheets)
    assert reader.question(json.dumps(rows[0]["prompt"])) == expected[0].messages


def test_a_draft_describes_the_texts(base, tmp_path):
    file = write(tmp_path / "rows.jsonl", rows_in(ENVELOPES["list"]))
    assert infer_recipe(DraftSample(file), {"target": "completion"}, None, None).reason == '"completion" has messages'
    found = drafted(base, file)
    assert found.answer["keys"] == ["room"] and "json_inputs" not in found.answer and "role" not in found.example


def test_unwrapping_moves_no_row_across_the_split(base, tmp_path):
    """These lines were held out while the envelope was still learned."""
    file = write(tmp_path / "rows.jsonl", rows_in(ENVELOPES["list"], 40))
    assert taught(recipe_on(base, {"kind": JSON}, **OPTIONS), file)[1] == [5, 18, 24, 26, 30, 38]


@pytest.mark.parametrize(
    ("cells", "problem"),
    [
        ({"prompt": [{"role": "system", "content": "Be brief."}, QUESTION]}, "prompt has several messages"),
        ({"prompt": [ANSWER]}, "prompt has a message that is not the user's"),
        ({"prompt": {**QUESTION, "content": [{"type": "image"}]}}, "prompt has a message that is not plain text"),
        ({"completion": [QUESTION, ANSWER]}, "completion has several messages"),
        ({"completion": {"role": "assistant", "tool_calls": [{"name": "f"}]}}, "completion has a tool call"),
        ({"completion": [{**ANSWER, "thinking": "Hm."}]}, 'completion has a message with the field "thinking"'),
    ],
)
def test_other_messages_are_refused_everywhere(base, tmp_path, cells, problem):
    row, reason = {"prompt": "Why?", "completion": "So.", **cells}, f"{problem}, but a declared task needs a text"
    with pytest.raises(FederatedError, match=f"{reason}. To learn whole conversations"):
        drafted(base, write(tmp_path / "sample.jsonl", [row] * 12))
    file, reader = write(tmp_path / "rows.jsonl", [row, *rows_in(ENVELOPES["list"])]), PromptReader(TASK)
    assert dataset.load(recipe_on(base, {"kind": JSON}, **OPTIONS), file, {})[1].left_out == {1: reason}
    assert reader.prompts(reader.read(file, {}))[1] == {1: reason}
    if "prompt" in cells:
        with pytest.raises(FederatedError, match=reason):
            reader.question(json.dumps(cells["prompt"]))


@pytest.mark.parametrize(
    ("answer", "options"),
    [
        ({"name": "Ann", "role": "user"}, {}),
        ({"role": "nurse", "text": "Ann"}, {}),
        ([{"role": "doctor", "start": 0, "text": "Ann"}], {}),
        ([{"role": "doctor", "text": "Ann"}, {"role": "drug", "text": "aspirin"}], {}),
        ({"role": "doctor", "text": "Ann"}, {"schema": {"type": "object", "properties": {"role": {}, "text": {}}}}),
    ],
)
def test_json_with_a_role_stays_json(base, tmp_path, answer, options):
    file = write(tmp_path / "rows.jsonl", [{"prompt": f"Who is in room {n}?", "completion": answer} for n in range(12)])
    found = drafted(base, file, **options)
    assert found.answer["kind"] == JSON and json.dumps(answer) in found.example
