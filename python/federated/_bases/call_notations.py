"""Describes how chat templates write tool calls, as fields of transformers' response templates.

No entry is tied to a model's name. A base gets the first one that reads its template's own calls back.
"""

from __future__ import annotations

from typing import Any

AT_END = r"\Z"
NAMED = {"function": {"name": "{name}", "arguments": "{content}"}}
WHOLE = {"function": "{content}"}
LISTED = {"transform_each": True, "transform": {"function": {"name": "{name}", "arguments": "{arguments}"}}}
# Its values have no types, so only a tool's schema can tell "7" from 7.
UNTYPED = "xml-inline"
# Nothing but its shape marks such a call, so it counts only if the prompt offers tools.
BARE_JSON = {
    "open_pattern": r'\A\s*\{"name": "(?P<name>[^"]+)", "parameters": ',
    "close_pattern": r"\}\s*\Z",
    "content": "json",
    "transform": NAMED,
}

NOTATIONS: tuple[dict[str, Any], ...] = (
    # Qwen 2.5 and 3, Granite and Hermes
    {"open_pattern": "<tool_call>", "close_pattern": "</tool_call>", "content": "json", "transform": WHOLE},
    # Qwen 3.5 and Nemotron
    {
        "open_pattern": r"<tool_call>\s*<function=(?P<name>[^>]+)>",
        "close_pattern": r"</function>\s*</tool_call>",
        "content": UNTYPED,
        "content_args": {"tag_pattern": r"<parameter=(?P<key>[^>]+)>\n?(?P<value>.*?)\n?</parameter>"},
        "transform": NAMED,
    },
    # GLM
    {
        "open_pattern": r"<tool_call>(?P<name>[^<\s]+)",
        "close_pattern": "</tool_call>",
        "content": UNTYPED,
        "content_args": {"tag_pattern": r"<arg_key>(?P<key>.*?)</arg_key>\s*<arg_value>(?P<value>.*?)</arg_value>"},
        "transform": NAMED,
    },
    # Gemma 4
    {
        "open_pattern": r"<\|tool_call>call:(?P<name>[^{]+)",
        "close_pattern": r"<tool_call\|>",
        "content": "json",
        "content_args": {"unquoted_keys": True, "string_delims": [['<|"|>', '<|"|>']]},
        "transform": NAMED,
    },
    # Ministral
    {
        "open_pattern": r"\[TOOL_CALLS\](?P<name>[^\[]+)(?:\[CALL_ID\]\w+)?\[ARGS\]",
        "close_pattern": rf"(?=\[TOOL_CALLS\])|{AT_END}",
        "content": "json",
        "transform": NAMED,
    },
    # Mistral Nemo
    {"open_pattern": r"\[TOOL_CALLS\]", "close_pattern": AT_END, "content": "json", **LISTED},
    # LFM2
    {
        "open_pattern": r"<\|tool_call_start\|>",
        "close_pattern": r"<\|tool_call_end\|>",
        "content": "python-call-list",
        **LISTED,
    },
    # gpt-oss. Its template names the recipient before the channel, and the untuned model after it.
    {
        "open_pattern": r"\A(?:<\|channel\|>\w+)? ?to=functions\.(?P<name>[^<\s]+).*?<\|message\|>",
        "close_pattern": AT_END,
        "content": "json",
        "transform": NAMED,
    },
    # Llama 3
    BARE_JSON,
)
