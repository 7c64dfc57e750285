"""Finds the text that a chat template puts around an answer. Training, `fed ask` and the exports all use it."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

# Placeholders for message contents. No template contains these characters.
QUESTION, ANSWER, OTHER = "\ue000", "\ue001", "\ue002"
EXCHANGE = ({"role": "user", "content": QUESTION}, {"role": "assistant", "content": ANSWER})
# A generation prompt that makes the model reason before it answers.
OPEN_REASONING = re.compile(r"<((?:\w+:)?(?:think|thinking|thought|reason|reasoning))>(\s*)\Z")
# For a base without a template. An answer starts on a new line, so that no space is split from its first word.
DEFAULT = (
    "{% for message in messages %}{{ message.role + ':\\n' + message.content }}"
    "{{ eos_token if message.role == 'assistant' else '' }}{{ '\\n' }}{% endfor %}"
    "{% if add_generation_prompt %}{{ 'assistant:\\n' }}{% endif %}"
)


def render(tokenizer: Any, messages: Sequence[Mapping[str, Any]], is_prompt: bool, **options: Any) -> str:
    """Render a conversation as text. A prompt ends where the model starts to generate."""
    return str(
        tokenizer.apply_chat_template(list(messages), tokenize=False, add_generation_prompt=is_prompt, **options)
    )


def adds_bos(tokenizer: Any) -> bool:
    return tokenizer.bos_token is not None and tokenizer("a")["input_ids"][0] == tokenizer.bos_token_id


def workload_template(tokenizer: Any, keeps_reasoning: bool) -> Any:
    """Return the base's template, extended so that the generation prompt ends where the answer begins.

    Otherwise the model would have to learn the text in between, such as an empty reasoning block, or to skip it.
    """
    if not tokenizer.chat_template:
        return ("{{ bos_token }}" if adds_bos(tokenizer) else "") + DEFAULT
    opening = "" if keeps_reasoning else answer_opening(tokenizer)
    if not opening:
        return tokenizer.chat_template
    template, literal = tokenizer.get_chat_template().removesuffix("\n"), json.dumps(opening, ensure_ascii=False)
    # With enable_thinking=False some templates write the opening themselves.
    return (
        f"{{% set base_text %}}{template}{{% endset %}}{{{{ base_text }}}}"
        f"{{% if add_generation_prompt and not base_text.endswith({literal}) %}}{{{{ {literal} }}}}{{% endif %}}"
    )


def answer_opening(tokenizer: Any) -> str:
    """Return the text between the generation prompt and an answer. A final space belongs to the answer's first word."""
    prompt = render(tokenizer, EXCHANGE[:1], True).partition(QUESTION)[2]
    before, answer, _ = render(tokenizer, EXCHANGE, False).partition(QUESTION)[2].partition(ANSWER)
    return before[len(prompt) :].rstrip(" ") if answer and before.startswith(prompt) else reasoning_end(prompt)


def reasoning_end(prompt: str) -> str:
    """Return the text that closes a reasoning block that the prompt leaves open, or "" if there is none."""
    match = OPEN_REASONING.search(prompt[-100:])
    return f"{match[2]}</{match[1]}>{match[2] * 2}" if match else ""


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
