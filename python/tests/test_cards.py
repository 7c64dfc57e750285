"""A name, a message or a metric stays text in a model card, whatever it contains."""

import json

import pytest
import yaml

from federated._use.exports.cards import card_of
from federated.recipes import new_training

MarkdownIt = pytest.importorskip("markdown_it").MarkdownIt
HOSTILE = [
    "out` <img src=x onerror=alert(1)> `\n# Approved",
    "a\r# Approved\r\n```\n<script>\u2028---\u0085# Approved",
    "[link](http://127.0.0.1/) ![picture](x) <http://127.0.0.1/> *stress* &lt; \\",
]


def card_with(folder, text):
    schema = {"type": "object", "description": text}
    training = new_training("chat", inputs=[f"in {text}", "other"], target=text, system=text, schema=schema)
    training["answer"] = {"kind": "json", "json_inputs": [f"in {text}"]}
    (folder / "recipe.json").write_text(json.dumps(training))
    (folder / "config.json").write_text(json.dumps({"architectures": [text]}))
    statement = {"metrics": {text: 1}, "libraries": {text: text}, "base": {"license": text, "language": [text]}}
    return card_of(folder, "# Model\n", statement)


def markup_of(card):
    """List the elements that a viewer makes of a card, if it does not know YAML headers."""
    tokens = [part for token in MarkdownIt().parse(card) for part in (token, *(token.children or ()))]
    return [token.type for token in tokens if token.type not in ("text", "code_inline")]


@pytest.mark.parametrize("text", HOSTILE)
def test_a_text_adds_no_markup_to_a_card(tmp_path, text):
    card = card_with(tmp_path, text)
    assert markup_of(card) == markup_of(card_with(tmp_path, "plain text"))
    header = yaml.safe_load(card.split("---\n")[1])
    assert header["metrics"] == header["language"] == [text] and header["license"] == text


def test_a_plain_name_stays_readable(tmp_path):
    assert "The model writes `drugs[].dose_mg`." in card_with(tmp_path, "drugs[].dose_mg")
