"""Writes conversations with four kinds of answer, and prescribes what a trained and an untrained model reply."""

import json
import re

from support.answering import completion

KINDS = ("json", "label", "tool_call", "text")
WORDS = ["we", "have", "sent", "your", "parcel", "and", "it", "should", "arrive", "tomorrow"]


def kind_at(number):
    return KINDS[number % len(KINDS)]


def is_right(number, is_trained):
    return number % 3 > 0 if is_trained else number % 5 == 0


def reply(number, right=True):
    """Return the text and the calls of an answer. A wrong one lacks a field, has a wrong argument or stops halfway."""
    match kind_at(number):
        case "json":
            return json.dumps({"Okafor": number, "size": "big"} if right else {"Okafor": number}), []
        case "label":
            return "urgent" if right else "not urgent", []
        case "tool_call":
            return "", [{"name": "plumtide", "arguments": {"id": number if right else -1}}]
    return " ".join(WORDS if right else WORDS[:5]), []


def conversation(number):
    text, calls = reply(number)
    answer = {"role": "assistant", "content": text}
    if calls:
        answer["tool_calls"] = [{"type": "function", "function": call} for call in calls]
    return {"messages": [{"role": "user", "content": f"Q{number}"}, answer]}


def write_conversations(file, numbers):
    file.write_text("".join(f"{json.dumps(conversation(number))}\n" for number in numbers))
    return file


def prescribed(self, prompts, *_):
    """Stand in for `Answerer.answers`. The second matrix of an untrained adapter is zero."""
    is_trained = any(weight.any() for name, weight in self.net.named_parameters() if "lora_B" in name)
    for key, ids in prompts.items():
        number = int(re.search(r"Q(\d+)", self.tokenizer.decode(ids))[1])
        text, calls = reply(number, is_right(number, is_trained))
        yield key, completion(text, tool_calls=calls)
