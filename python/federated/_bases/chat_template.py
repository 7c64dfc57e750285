"""Finds the text that a chat template puts around an answer. Training, `fed ask` and the exports all use it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

# Placeholders for message contents. No template contains these characters.
QUESTION, ANSWER, OTHER = "\ue000", "\ue001", "\ue002"
EXCHANGE = ({"role": "user", "content": QUESTION}, {"role": "assistant", "content": ANSWER})
# A generation prompt that makes the model reason before it answers.
OPEN_REASONING = re.compile(r"<((?:\w+:)?(?:think|thinking|thought|reason|reasoning))>(\s*)\Z")


def render(tokenizer: Any, messages: Sequence[Mapping[str, Any]], is_prompt: bool, **options: Any) -> str:
    """Render a conversation as text. A prompt ends where the model starts to generate."""
    return str(
        tokenizer.apply_chat_template(list(messages), tokenize=False, add_generation_prompt=is_prompt, **options)
    )


def adds_bos(tokenizer: Any) -> bool:
    return tokenizer.bos_token is not None and tokenizer("a")["input_ids"][0] == tokenizer.bos_token_id


def reasoning_end(prompt: str) -> str:
    """Return the text that closes a reasoning block that the prompt leaves open, or "" if there is none."""
    match = OPEN_REASONING.search(prompt[-100:])
    return f"{match[2]}</{match[1]}>{match[2] * 2}" if match else ""


def last_tag(prompt: str) -> str:
    """Return a prompt from its last tag on, such as "<|start|>assistant" or "<think>"."""
    return prompt[max(prompt.rfind("<"), prompt.rfind("["), 0) :]


def answer_suffix(tokenizer: Any) -> str:
    """Return the text that the template writes after the last answer."""
    return render(tokenizer, EXCHANGE, False).rpartition(ANSWER)[2]


def end_token(tokenizer: Any) -> str | None:
    """Return the token with which the template ends an answer, or None. It may differ from the EOS token."""
    suffix = answer_suffix(tokenizer)
    tokens = [token for token in tokenizer.get_added_vocab() if token.strip() and token in suffix]
    return min(tokens, key=lambda token: (suffix.index(token), -len(token)), default=None)


def stop_ids(tokenizer: Any, known: int | Sequence[int] | None) -> list[int]:
    """Return the token IDs that stop generation: the base's own (`known`), and the end token used in training."""
    ids = [known] if isinstance(known, int) else list(known or ())
    end = end_token(tokenizer) or tokenizer.eos_token
    return list(dict.fromkeys([*ids, *([tokenizer.convert_tokens_to_ids(end)] if end else [])]))


def takes_system(tokenizer: Any) -> bool:
    """Return whether the template renders a system message. Some templates reject it, and some drop it."""
    try:
        return OTHER in render(tokenizer, [{"role": "system", "content": OTHER}, EXCHANGE[0]], True)
    except Exception:
        return False


def rendered_call(tokenizer: Any, call_id: str = "call12345", **fields: Any) -> str:
    """Render a question and a tool call whose message has these fields, or return "" if the call does not appear."""
    call = {"id": call_id, "type": "function", "function": {"name": ANSWER, "arguments": {}}}
    for function in (call, {**call, "function": {"name": ANSWER, "arguments": "{}"}}):
        message = {"role": "assistant", "content": "", "tool_calls": [function], **fields}
        with suppress(Exception):
            if ANSWER in (text := render(tokenizer, [EXCHANGE[0], message], False)):
                return text
    return ""


def needs_call_ids(tokenizer: Any) -> bool:
    """Return whether the template rejects a tool call because of its ID."""
    return bool(rendered_call(tokenizer)) and not rendered_call(tokenizer, "1")


def reasoning_block(tokenizer: Any) -> str:
    """Return the block, around OTHER, in which reasoning precedes a tool call. Some templates write it only there."""
    prompt, plain = render(tokenizer, EXCHANGE[:1], True), rendered_call(tokenizer)
    reasoned, call = rendered_call(tokenizer, reasoning_content=OTHER), plain.removeprefix(prompt)
    is_inserted = plain.startswith(prompt) and reasoned.startswith(prompt) and reasoned.endswith(call)
    return reasoned[len(prompt) : -len(call)] if is_inserted else ""
