"""Escapes the texts of users for a model card. They can add no HTML, link or heading, in any Markdown viewer."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

BLANKS = re.compile(r"[\x00-\x1f\x7f-\x9f\s]+")
# These have a meaning within a line, or make a link of an address. A dot between two digits does neither.
SPECIAL = re.compile(r"[]!#$*:@>[\\^_`{|}~]|(?<!\d)\.|\.(?!\d)")
# An underscore within a word stresses nothing. YAML takes the last two characters for line breaks.
YAML_SPECIAL = re.compile(r"[][<>&`*~]|(?<![^\W_])_|[\x7f-\x9f\u2028\u2029]")
PLAIN_NAME = re.compile(r"[][\w. -]+")


def markdown(text: str) -> str:
    """Return a text for the middle of a line, with the guarantees of the SQL function federated.markdown()."""
    return SPECIAL.sub(r"\\\g<0>", BLANKS.sub(" ", text)).replace("&", "&amp;").replace("<", "&lt;")


def markdown_name(name: str) -> str:
    """Name a column. A plain name becomes code, which needs no escapes and so stays readable as raw text."""
    return f"`{name}`" if PLAIN_NAME.fullmatch(name) else markdown(name)


def code_block(text: str) -> str:
    """Return a text as an indented block, which no content can end. It must follow a paragraph and an empty line."""
    return "".join(f"    {line}" if line.strip("\r\n") else line for line in text.splitlines(keepends=True))


def front_matter(fields: Mapping[str, Any]) -> str:
    """Return a card's YAML header. Many viewers take it for Markdown, so its strings escape all markup too."""
    lines = (f"{key}: {yaml_value(value)}\n" for key, value in fields.items())
    return f"---\n{''.join(lines)}---\n"


def yaml_value(value: Any) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(yaml_value, value))}]"
    text = json.dumps(value if isinstance(value, str) else str(value), ensure_ascii=False)
    return YAML_SPECIAL.sub(lambda match: f"\\u{ord(match[0]):04x}", text)
