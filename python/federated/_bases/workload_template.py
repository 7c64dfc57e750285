"""Derives the chat template that a workload trains and exports from that of its base."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from .chat_template import ANSWER, EXCHANGE, QUESTION, adds_bos, answer_suffix, reasoning_end, render, rendered_call

# For a base without a template. An answer starts on a new line, so that no space is split from its first word.
DEFAULT = (
    "{% for message in messages %}{{ message.role + ':\\n' + message.content }}"
    "{{ eos_token if message.role == 'assistant' else '' }}{{ '\\n' }}{% endfor %}"
    "{% if add_generation_prompt %}{{ 'assistant:\\n' }}{% endif %}"
)
# The variables with which templates switch reasoning off and on.
SWITCHES = {
    "enable_thinking": (False, True),
    "thinking": (False, True),
    "thinking_mode": ("chat", "thinking"),
    "reasoning_effort": ("none", "high"),
}
# In a template, a site's system message stands between these.
SYSTEM_START, SYSTEM_END = "{% set site_system = ", "{# end of the site's system message #}"


def workload_template(tokenizer: Any, keeps_reasoning: bool, adapter: Mapping[str, Any] | None = None) -> Any:
    """Return the template for a workload with this part "adapter". Without one, only the opening is adapted."""
    if not tokenizer.chat_template:
        return ("{{ bos_token }}" if adds_bos(tokenizer) else "") + DEFAULT
    own = tokenizer.get_chat_template()
    template = own if keeps_reasoning else with_opening(tokenizer, own, False)
    if adapter is not None:
        corrected, frees_calls = reasoning_switch(tokenizer, keeps_reasoning) + own, opens_calls_apart(tokenizer)
        corrected = corrected if keeps_reasoning else with_opening(tokenizer, corrected, frees_calls)
        if frees_calls or samples(tokenizer, chat_template=corrected) != samples(tokenizer, chat_template=template):
            template = corrected
        if end := adapter.get("end_token"):
            template = with_end(template, answer_suffix(tokenizer), end)
    # A base can have several named templates, such as one for tools.
    return tokenizer.chat_template if template == own else template


def literal(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


def with_default_system(template: str, system: str, has_role: bool) -> str:
    """Give a conversation without a system message this one, as training does. `has_role` is the template's."""
    default = (
        "{% if messages[0].role not in ('system', 'developer') %}"
        "{% set messages = [{'role': 'system', 'content': site_system}] + messages %}{% endif %}"
    )
    if not has_role:
        question = "dict(messages[1], content=messages[0].content + '\\n\\n' + messages[1].content)"
        default += f"{{% set messages = [{question}] + messages[2:] %}}"
    # Jinja drops a line break after a comment, so the template's own first one survives.
    return f"{SYSTEM_START}{literal(system)} %}}{default}{SYSTEM_END}\n{template}"


def split_system(template: str) -> tuple[str, str]:
    """Return the message and the template that with_default_system() has joined. Other templates have no message."""
    if not template.startswith(SYSTEM_START):
        return "", template
    system, end = json.JSONDecoder().raw_decode(template, len(SYSTEM_START))
    return system, template[end:].partition(f"{SYSTEM_END}\n")[2]


def captured(template: str, name: str) -> str:
    return f"{{% set {name} %}}" + template.removesuffix("\n") + "{% endset %}"


def samples(tokenizer: Any, **options: Any) -> tuple[str, str] | None:
    """Render a prompt and a finished exchange, or return None if the template rejects the options."""
    try:
        return render(tokenizer, EXCHANGE[:1], True, **options), render(tokenizer, EXCHANGE, False, **options)
    except Exception:
        return None


def reasoning_switch(tokenizer: Any, is_on: bool) -> str:
    """Return a statement that changes the default of the template's switch, or "" if that is right already."""
    default, strings = samples(tokenizer), re.findall(r"['\"](\w+)['\"]", tokenizer.get_chat_template())
    for name, values in SWITCHES.items():
        if name == "reasoning_effort" and "none" not in strings:
            # The effort is a switch only where it can be none.
            continue
        wanted, other = (samples(tokenizer, **{name: values[position]}) for position in (is_on, not is_on))
        if wanted and wanted != other:
            return "" if wanted == default else f"{{% set {name} = {name} | default({literal(values[is_on])}) %}}\n"
    return ""


def answer_opening(tokenizer: Any, template: str | None = None) -> str:
    """Return the text between the generation prompt and an answer. A final space belongs to the answer's first word."""
    prompt = render(tokenizer, EXCHANGE[:1], True, chat_template=template).partition(QUESTION)[2]
    whole = render(tokenizer, EXCHANGE, False, chat_template=template)
    before, answer, _ = whole.partition(QUESTION)[2].partition(ANSWER)
    return before[len(prompt) :].rstrip(" ") if answer and before.startswith(prompt) else reasoning_end(prompt)


def opens_calls_apart(tokenizer: Any) -> bool:
    """Return whether a tool call lacks the opening of an answer, so that forcing the opening would rule calls out."""
    prompt, call = render(tokenizer, EXCHANGE[:1], True), rendered_call(tokenizer)
    opened = prompt + answer_opening(tokenizer).rstrip()
    return call.startswith(prompt) and not call.startswith(opened)


def with_opening(tokenizer: Any, template: str, unless_tools: bool) -> str:
    """Extend the generation prompt to where the answer begins, so that the model need not learn what lies between."""
    if not (opening := answer_opening(tokenizer, template)):
        return template
    # With enable_thinking=False some templates write the opening themselves.
    condition = f"add_generation_prompt and not base_text.endswith({literal(opening)})"
    condition += " and not tools" if unless_tools else ""
    addition = f"{{% if {condition} %}}{{{{ {literal(opening)} }}}}{{% endif %}}"
    return captured(template, "base_text") + "{{ base_text }}" + addition


def with_end(template: str, suffix: str, end: str) -> str:
    """End the last answer with another token. Earlier turns keep theirs, because EOS would begin a new document."""
    is_finished = f"not add_generation_prompt and whole_text.endswith({literal(suffix)})"
    ended = f"whole_text[:-{len(suffix)}] + {literal(end)}"
    return captured(template, "whole_text") + f"{{{{ {ended} if {is_finished} else whole_text }}}}"
