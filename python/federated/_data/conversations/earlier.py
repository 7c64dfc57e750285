"""Limits what a site learns to the text that an earlier release kept."""

from __future__ import annotations

from collections import Counter

from . import mail, mail_0_6
from .messages import Message, is_empty


def stripped_by(release: str, messages: list[Message]) -> list[Message]:
    return (
        mail_0_6.stripped(messages) if release == "0.6.0" else mail.stripped(messages, Counter(), keeps_contacts=True)
    )


def narrowed(new: Message, old: Message) -> Message:
    """Return the new reading of a message if it adds no text to the old one, and otherwise the old text."""
    if new["content"] == old["content"] or is_empty(new["content"]):
        return old
    before, lines = without_spaces(old["content"]), new["content"].splitlines()
    known = [line for line in lines if without_spaces(line) in before]
    if known == lines:
        return new
    # The new spacing is better: version 0.6.0 broke identifiers at inline tags, which hid them from redaction.
    text = "\n".join(known).strip()
    return {**new, "content": text} if without_spaces(text) == before else old


def without_spaces(text: str) -> str:
    return "".join(text.split())
