"""Keeps a user's text apart from the control tokens that a chat template writes, in both directions.

A text that spells a control token gets BREAK after the token's first character. Neither the template nor the
tokenizer recognises the token then, and `Encoder.ids()` encodes the two sides apart.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import groupby
from typing import Any

# Unicode reserves this noncharacter for a program's internal use.
BREAK = "\ufdd0"


class ControlTokens:
    """Holds a tokenizer's special tokens, and those of its other added tokens that the chat template has."""

    def __init__(self, tokenizer: Any) -> None:
        template, added = str(tokenizer.chat_template), tokenizer.added_tokens_decoder
        self.tokenizer = tokenizer
        self.texts: dict[int, str] = {
            number: token.content
            for number, token in added.items()
            # Gemma's added tokens include runs of white space.
            if token.special or (token.content.strip() and token.content in template)
        }
        self.starts = first_characters(sorted(self.texts.values()))
        special = sorted((token.content for token in added.values() if token.special), key=len, reverse=True)
        self.special = re.compile("|".join(map(re.escape, special)) or "(?!)")
        # At the start of a text, SentencePiece would drop a space.
        self.anchor: list[int] = tokenizer("a", add_special_tokens=False)["input_ids"]
        self.anchor_length = len(tokenizer.decode(self.anchor))

    def escaped(self, value: Any) -> Any:
        """Return a text, or messages or tools, in which no key or value spells a control token."""
        if isinstance(value, str):
            return self.starts.sub(rf"\g<0>{BREAK}", value)
        if isinstance(value, dict):
            return {self.escaped(key): self.escaped(item) for key, item in value.items()}
        return [self.escaped(item) for item in value] if isinstance(value, (list, tuple)) else value

    def decode(self, ids: Sequence[int]) -> str:
        """Decode the tokens of an answer. Only a real control token is spelled as one."""
        text = ""
        for is_control, run in groupby(ids, self.texts.__contains__):
            if is_control:
                text += "".join(self.texts[number] for number in run)
            elif text:
                text += self.escaped(self.tokenizer.decode([*self.anchor, *run])[self.anchor_length :])
            else:
                text = self.escaped(self.tokenizer.decode(list(run)))
        return text

    def plain(self, text: str) -> str:
        """Return a decoded text as users read it, without special tokens."""
        return self.special.sub("", text).replace(BREAK, "")


def first_characters(tokens: Sequence[str]) -> re.Pattern[str]:
    """Match the first character of each of these sorted tokens. Grouping keeps the search fast with thousands."""
    groups = groupby((token for token in tokens if len(token) > 1), lambda token: token[0])
    rests = ((first, "|".join(re.escape(token[1:]) for token in own)) for first, own in groups)
    return re.compile("|".join(f"{re.escape(first)}(?={rest})" for first, rest in rests) or "(?!)")


def unescaped(value: Any) -> Any:
    """Undo `ControlTokens.escaped()`."""
    if isinstance(value, str):
        return value.replace(BREAK, "")
    if isinstance(value, dict):
        return {unescaped(key): unescaped(item) for key, item in value.items()}
    return [unescaped(item) for item in value] if isinstance(value, list) else value
