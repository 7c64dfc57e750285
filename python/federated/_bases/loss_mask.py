"""The loss mask: each answer is learned after exactly the tokens that prompt it at inference.

A chat template may write earlier turns differently from the last one, so the text of a whole conversation is not what
the model sees when it answers. Each answer therefore gets its own prompt. Consecutive answers share one sequence where
the later prompt begins with the earlier prompt and answer, token for token.
"""

from __future__ import annotations

import json
import re
from array import array
from collections.abc import Callable, Iterator
from itertools import groupby
from typing import Any, NamedTuple

from .._read.conversations.messages import Message, learned
from ..errors import FederatedError
from . import chat_template
from .chat_template import ANSWER, EXCHANGE, OTHER, QUESTION

IGNORED = -100
# Templates read an answer's reasoning from one of these fields.
REASONING_FIELDS = ("reasoning_content", "reasoning", "thinking")
INLINE_REASONING = re.compile(r"\s*<think>(.*?)</think>\s*(.*)", re.DOTALL)


class Unlearnable(FederatedError):
    """The chat template cannot express a conversation."""


class Tokens(NamedTuple):
    """One sequence. A label is the token at the same position, or IGNORED."""

    ids: array[int]
    labels: array[int]

    @classmethod
    def of(cls, ids: Any, labels: Any) -> Tokens:
        """As arrays, which need a ninth of the memory of lists."""
        return cls(array("i", ids), array("i", labels))


class Encoder:
    """Turns conversations into tokens and labels with a tokenizer's chat template."""

    def __init__(self, tokenizer: Any, keeps_reasoning: bool) -> None:
        self.tokenizer, self.keeps_reasoning = tokenizer, keeps_reasoning
        self.suffix = chat_template.answer_suffix(tokenizer)
        self.end = chat_template.end_token(tokenizer)
        self.stop_ids = chat_template.stop_ids(tokenizer, tokenizer.eos_token_id)
        self.takes_system = chat_template.takes_system(tokenizer)
        self.knows_reasoning = "<think>" in str(tokenizer.chat_template) or "</think>" in str(tokenizer.chat_template)
        special = [token.content for token in tokenizer.added_tokens_decoder.values() if token.special]
        self.control_tokens = [token for token in {*special, self.end} - {"<think>", "</think>"} if token]
        self.anchors = {anchor: self.ids(anchor) for anchor in ("\n", "|", "0", "a")}

    def verify(self) -> None:
        """Raises Unlearnable unless the loss covers exactly the answers of a sample conversation, and their ends."""
        if not (self.end or self.tokenizer.eos_token):
            raise Unlearnable("it has no end-of-turn token, and the tokenizer has no EOS token")
        if QUESTION not in self.text([EXCHANGE[0]], True):
            raise Unlearnable("it omits the user's message")
        texts = ("Where is my parcel?", "Yes, it left today.", "And then?", "It arrives on Monday.")
        talk = [{"role": ("user", "assistant")[index % 2], "content": text} for index, text in enumerate(texts)]
        for length in (2, 4):
            sequences = self.sequences(talk[:length])
            answers = [ids for one in sequences for is_learned, ids in stretches(one) if is_learned]
            for answer, ids in zip(texts[1:length:2], answers, strict=True):
                expected = self.tokenizer.decode(self.continuation(self.ended(answer + self.suffix, False))).strip()
                found = self.tokenizer.decode(ids).strip()
                # With reasoning, the model also writes the marks around it.
                if not (found.endswith(expected) if self.keeps_reasoning else found == expected):
                    raise Unlearnable(f"the loss would cover {found!r} instead of the answer {answer!r}")

    def sequences(
        self, messages: list[Message], prompt: Callable[[list[Message]], list[int]] | None = None
    ) -> list[Tokens]:
        """Return the sequences in which all answers are learned. `prompt` overrides the tokens that ask for one."""
        if messages[0]["role"] == "text":
            ids, end = self.tokenizer(messages[0]["content"])["input_ids"], self.tokenizer.eos_token_id
            ids += [] if end is None or ids[-1:] == [end] else [end]
            return [Tokens.of(ids, ids)]
        found: list[Tokens] = []
        for index in learned(messages):
            text = "" if prompt else self.text(messages[:index], True)
            asked = array("i", prompt(messages[:index]) if prompt else self.ids(text))
            answer = self.continuation(self.completion(messages[: index + 1], text))
            is_continued = found and asked[: len(found[-1].ids)] == found[-1].ids
            labels = list(found.pop().labels) if is_continued else []
            found.append(Tokens.of([*asked, *answer], labels + [IGNORED] * (len(asked) - len(labels)) + answer))
        return found

    def prompt(self, messages: list[Message]) -> list[int]:
        return self.ids(self.text(messages, True))

    def ids(self, text: str) -> list[int]:
        return list(self.tokenizer(text, add_special_tokens=False)["input_ids"])

    def continuation(self, text: str) -> list[int]:
        """The tokens of a text in the middle of a sequence. At the start, SentencePiece would add a space."""
        for anchor, before in self.anchors.items():
            whole = self.ids(anchor + text)
            if before and whole[: len(before)] == before:
                return whole[len(before) :]
        return self.ids(text)

    def completion(self, messages: list[Message], prompt: str = "") -> str:
        """Return the last message as the model writes it, up to its end token. `prompt` saves rendering that again."""
        *context, answer = messages
        reasoning, content = self.split_reasoning(answer)
        if not content.strip() and not answer.get("tool_calls"):
            raise Unlearnable("no answer, only reasoning")
        if token := next((token for token in self.control_tokens if token in content), None):
            raise Unlearnable(f'an answer contains "{token}", which is a special token of the base model')
        if context[-1]["role"] == "tool" and OTHER not in self.text(
            [*context[:-1], {**context[-1], "content": OTHER}], True
        ):
            raise Unlearnable("the base model's chat template drops tool results")
        prompt, whole = prompt or self.text(context, True), self.text(messages, False)
        if whole.startswith(prompt):
            text = whole[len(prompt) :]
        else:
            text = self.after_header(context, prompt, whole, bool(answer.get("tool_calls")))
            if end := chat_template.reasoning_end(prompt):
                text = (reasoning if self.keeps_reasoning else "") + end + text
        if self.keeps_reasoning and reasoning not in text:
            text = chat_template.reasoning_block(self.tokenizer).replace(OTHER, reasoning) + text
        text = self.ended(text, bool(answer.get("tool_calls")))
        if any(call["function"]["name"] not in text for call in answer.get("tool_calls") or ()):
            raise Unlearnable("the base model's chat template does not support tool calls")
        if content.strip() not in text:
            raise Unlearnable("the base model's chat template changes or drops the text of an answer")
        return text

    def after_header(self, context: list[Message], prompt: str, whole: str, is_call: bool) -> str:
        """The last answer and what follows it, where a finished conversation does not begin with its prompt."""
        header, marker, _ = self.text([*context, EXCHANGE[1]], False).rpartition(ANSWER)
        # The space belongs to the first word, unless the prompt has it.
        header = header if prompt[-1:].isspace() else header.rstrip(" ")
        if not marker or not whole.startswith(header):
            if is_call and not context[0].get("tools"):
                raise Unlearnable('this base model calls only tools that the conversation defines in a field "tools"')
            raise Unlearnable("the base model's chat template does not place this answer after its generation prompt")
        return whole[len(header) :]

    def ended(self, text: str, is_call: bool) -> str:
        """Up to the template's end token. What follows it belongs to the next turn."""
        if self.end and self.end in text:
            return text[: text.index(self.end) + len(self.end)]
        if is_call and text.rstrip().endswith(tuple(self.control_tokens)):
            # Some templates end a tool call with a token of its own.
            return text.rstrip()
        return f"{text.removesuffix(self.suffix)}{self.end or self.tokenizer.eos_token}"

    def text(self, messages: list[Message], is_prompt: bool) -> str:
        """The template's text. Templates disagree on whether the arguments of a tool call are an object or JSON."""
        arguments = [call["function"]["arguments"] for part in messages for call in part.get("tool_calls") or ()]
        try:
            text = self.rendered(messages, is_prompt)
            if not any(isinstance(one, dict) and one and repr(one) in text for one in arguments):
                return text
        except Unlearnable:
            if not arguments:
                raise
        return self.rendered([with_json_arguments(part) for part in messages], is_prompt)

    def rendered(self, messages: list[Message], is_prompt: bool) -> str:
        prepared = [self.prepared(part) for part in messages]
        if not self.takes_system:
            prepared = without_system(prepared)
        try:
            return chat_template.render(self.tokenizer, prepared, is_prompt, tools=messages[0].get("tools"))
        except Exception as error:
            # A template is a program, and fails on unexpected messages with any exception.
            raise Unlearnable(f"the base model's chat template rejects the conversation: {error}") from None

    def prepared(self, part: Message) -> Message:
        """Without null fields: many templates only ask whether a field is there."""
        found = {name: value for name, value in part.items() if value is not None}
        found.pop("tools", None)
        if part["role"] == "developer":
            found["role"] = "system"
        if part["role"] == "assistant":
            reasoning, found["content"] = self.split_reasoning(part)
            found = {name: value for name, value in found.items() if name not in REASONING_FIELDS}
            if reasoning and self.keeps_reasoning:
                found.update(dict.fromkeys(REASONING_FIELDS, reasoning))
        return found

    def split_reasoning(self, answer: Message) -> tuple[str, str]:
        """The reasoning and the rest of an answer. For a base that does not reason, <think> is ordinary text."""
        content = answer.get("content") or ""
        if self.knows_reasoning and (inline := INLINE_REASONING.fullmatch(content)):
            return inline[1].strip(), inline[2]
        return next((str(answer[name]).strip() for name in REASONING_FIELDS if answer.get(name)), ""), content


def with_json_arguments(part: Message) -> Message:
    calls = []
    for call in part.get("tool_calls") or ():
        arguments = call["function"]["arguments"]
        text = arguments if isinstance(arguments, str) else json.dumps(arguments, ensure_ascii=False)
        calls.append({**call, "function": {**call["function"], "arguments": text}})
    return {**part, "tool_calls": calls} if calls else part


def without_system(messages: list[Message]) -> list[Message]:
    """For a template without that role, system messages begin the next question, as they do in the Ollama export."""
    found, pending = [], ""
    for part in messages:
        if part["role"] == "system":
            pending += f"{part['content']}\n\n"
        elif part["role"] == "user":
            found.append({**part, "content": pending + part["content"]})
            pending = ""
        else:
            found.append(part)
    return [*found, {"role": "user", "content": pending.rstrip()}] if pending else found


def stretches(tokens: Tokens) -> Iterator[tuple[bool, list[int]]]:
    """The runs of tokens that are learned or are not."""
    for is_learned, pairs in groupby(zip(*tokens, strict=True), lambda pair: pair[1] != IGNORED):
        yield is_learned, [token for token, _ in pairs]
