"""Checks that a draw reuses the work on its row, and that this changes no draw and keeps no memory."""

import gc
import json
import weakref
from random import Random
from unittest.mock import patch

import pytest
from chat_bases import TEMPLATES, chat_on, write_base
from field_steps import Steps, name, views_of
from tickets import exchange, read, site_recipe

from federated._bases import chat_template
from federated._bases.loss_mask import Encoder
from federated._protect import cache
from federated._protect.fields.row import FieldRow
from federated._protect.fields.rule import RowRule
from federated._protect.free_text.surrogates import Substitution

PROTECTIONS = ("redact", "mask", "epsilon", "free text")


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def load(base, tmp_path):
    """Return a function that reads 40 rows. Every second one has details that get surrogates."""

    def load(protection):
        random, rows = Random(0), []
        for number in range(40):
            note, out = f"The visit took {number + 2} days.", {"ward": "east"}
            if number % 2:
                out |= {"icd_code": "E11.9", "patient": name(random), "phone": f"+44 161 496 0{100 + 7 * number}"}
                note += f" We saw {out['patient']} for E11.9. Call {out['phone']}."
            rows.append({"note": note, "out": out})
        if protection != "free text":
            steps = Steps(base, tmp_path, rows, protection)
            return steps.recipe, steps.examples
        talks = (exchange(row["note"], f"Go east, {row['out'].get('patient', 'please')}.") for row in rows)
        (file := tmp_path / "talks.jsonl").write_text("".join(json.dumps({"messages": one}) + "\n" for one in talks))
        return (recipe := site_recipe(base, redact=True)), read(recipe, file).examples

    return load


def calls(owner, method):
    return patch.object(owner, method, autospec=True, side_effect=getattr(owner, method))


def epoch(recipe, examples, random):
    drawn = views_of(recipe, examples.trained, random)
    drawn += [recipe.redactor.evaluated(talk) for talk in examples.held_out]
    return [(one.messages, one.tokens, one.limited, one.replacements) for one in drawn]


@pytest.mark.parametrize("protection", PROTECTIONS)
def test_the_cache_changes_no_draw(load, monkeypatch, protection):
    def epochs():
        (recipe, examples), random, found = load(protection), Random(0), []
        for hidden in ((), (), ["east", "E11.9"], ["east"], ()):
            recipe.redactor.hide(hidden)
            found.append(epoch(recipe, examples, random))
        return found, examples.trained[0].protection.cache.size

    cached, size = epochs()
    monkeypatch.setattr(cache, "MAX_BYTES", 0)
    assert size and epochs() == (cached, 0)
    assert cached[0] != cached[1]
    assert ("east" in repr(cached[2][0])) == (protection == "epsilon") and "east" in repr(cached[4][0])


@pytest.mark.parametrize("protection", ["redact", "mask", "epsilon"])
def test_a_row_is_parsed_and_judged_once(load, protection):
    recipe, examples = load(protection)
    with calls(FieldRow, "__init__") as parse, calls(RowRule, "example") as judge:
        recipe.redrawn(examples.trained * 2)
        assert parse.call_count == judge.call_count == 0
        recipe.redactor.hide(["east"])
        recipe.redrawn(examples.trained * 2)
    assert judge.call_count == (0 if protection == "epsilon" else len(examples.trained))


@pytest.mark.parametrize("protection", PROTECTIONS)
def test_a_row_without_surrogates_is_encoded_once(load, protection):
    recipe, examples = load(protection)
    talks = [talk for talk in examples.trained if "We saw" not in talk.original[-2]["content"]]
    recipe.redrawn(talks)
    with calls(Encoder, "sequences") as encode, calls(Substitution, "rare_words") as search:
        recipe.redrawn(talks)
    assert talks and encode.call_count == search.call_count == 0


def test_a_held_out_row_is_judged_once(load):
    recipe, examples = load("free text")
    first = recipe.redactor.evaluated(examples.held_out[0])
    assert recipe.redactor.evaluated(examples.held_out[0]).tokens is first.tokens


@pytest.mark.parametrize("protection", PROTECTIONS)
def test_tenants_share_one_budget_and_return_their_part(load, monkeypatch, protection):
    monkeypatch.setattr(cache, "CACHES", weakref.WeakSet())
    monkeypatch.setattr(cache, "MAX_BYTES", 100_000)
    tenants = [load(protection), load(protection)]
    for index in range(2):
        epoch(*tenants[index], Random(0))
    first, second = (weakref.ref(examples.trained[0].protection.cache) for _, examples in tenants)
    assert second().size < 50_000 < first().size <= 100_000 - second().size
    gc.collect()
    gc.disable()
    try:
        del tenants[0]
        assert first() is None
    finally:
        gc.enable()
    epoch(*tenants[0], Random(0))
    assert 50_000 < second().size <= 100_000


def test_a_prompt_is_rendered_once(base):
    encoder, talk = chat_on(base).encoding.encoder, exchange("Where is it?", "It left today.")
    with calls(chat_template, "render") as render:
        sequences = encoder.sequences(talk)
    assert render.call_count == 2 and sequences == encoder.sequences(talk, encoder.prompt)
