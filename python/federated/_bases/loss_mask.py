"""The loss mask: each answer is learned after exactly the tokens that prompt it at inference.

A chat template may write earlier turns differently from the last one, so the text of a whole conversation is not what
the model sees when it answers. Each answer therefore gets its own prompt. Consecutive answers share one sequence where
the later prompt begins with the earlier prompt and answer, token for token.
"""

from __future__ import annotations

import json
from array import array
from collections.abc import Callable, Hashable, Iterator
from functools import cached_property
from itertools import count, groupby
from typing import Any, NamedTuple

from .._read.conversations.messages import REASONING_FIELDS, Message, learned, split_reasoning
from ..errors import FederatedError
from . import chat_template
from .chat_template import ANSWER, EXCHANGE, OTHER, QUESTION, last_tag
from .control_tokens import BREAK, ControlTokens
from .parts import MarkedConversation, shape_of

IGNORED = -100
# A base whose template has no place for reasoning learns to write this before its answer.
THINK_BLOCK = f"<think>\n{OTHER}\n</think>\n\n"
# The verdicts on so many shapes of conversations are kept.
MAX_SHAPES = 4096
CALL_ID_LENGTH = 9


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

    def __init__(self, tokenizer: Any, keeps_reasoning: bool, adds_reasoning: bool = True) -> None:
        """Without `adds_reasoning`, a field of reasoning is learned only if the template has a notation for it."""
        self.adds_reasoning = adds_reasoning
        self.tokenizer, self.keeps_reasoning = tokenizer, keeps_reasoning
        self.suffix = chat_template.answer_suffix(tokenizer)
        self.end = chat_template.end_token(tokenizer)
        self.stop_ids = chat_template.stop_ids(tokenizer, tokenizer.eos_token_id)
        self.takes_system = chat_template.takes_system(tokenizer)
        self.controls, self.needs_call_ids = ControlTokens(tokenizer), chat_template.needs_call_ids(tokenizer)
        self.dropped_parts: dict[Hashable, str | None] = {}
        special = [token.content for token in tokenizer.added_tokens_decoder.values() if token.special]
        self.control_tokens = [token for token in {*special, self.end} - {"<think>", "</think>"} if token]
        self.anchors = {anchor: self.tokenized(anchor) for anchor in ("\n", "|", "0", "a")}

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
            ids = self.tokenizer(messages[0]["content"], split_special_tokens=True)["input_ids"]
            end = self.tokenizer.eos_token_id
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
        if found and (part := self.dropped_part(messages)):
            raise Unlearnable(f"the base model's chat template drops {part}; the workload needs another base for that")
        return found

    def dropped_part(self, messages: list[Message]) -> str | None:
        """Name a part of a conversation that no sequence has."""
        if (shape := shape_of(messages)) not in self.dropped_parts:
            marked = MarkedConversation(messages)
            talks = {index: marked.messages[: index + 1] for index in learned(messages)}
            prompts = {index: self.text(talk[:-1], True) for index, talk in talks.items()}
            completions = {index: self.completion(talk, prompts[index]) for index, talk in talks.items()}
            if len(self.dropped_parts) >= MAX_SHAPES:
                self.dropped_parts.clear()
            self.dropped_parts[shape] = marked.dropped("".join(prompts.values()), completions)
        return self.dropped_parts[shape]

    def prompt(self, messages: list[Message]) -> list[int]:
        return self.ids(self.text(messages, True))

    def ids(self, text: str) -> list[int]:
        """Return the tokens of a template's text, in training and in answering. What a user has written stays text."""
        first, _, rest = text.partition(BREAK)
        return self.tokenized(first) + (self.continuation(rest) if rest else [])

    def continuation(self, text: str) -> list[int]:
        """Return the tokens of such a text in the middle of a sequence."""
        return [token for piece in text.split(BREAK) for token in self.anchored(piece)]

    def anchored(self, piece: str) -> list[int]:
        """At the start of a text, SentencePiece would add a space."""
        for anchor, before in self.anchors.items():
            whole = self.tokenized(anchor + piece)
            if before and whole[: len(before)] == before:
                return whole[len(before) :]
        return self.tokenized(piece)

    def tokenized(self, piece: str) -> list[int]:
        return list(self.tokenizer(piece, add_special_tokens=False)["input_ids"])

    def completion(self, messages: list[Message], prompt: str = "") -> str:
        """Return the last message as the model writes it, up to its end token. `prompt` saves rendering that again."""
        *context, answer = messages
        reasoning, content = split_reasoning(answer)
        if not content.strip() and not answer.get("tool_calls"):
            raise Unlearnable("no answer, only reasoning")
        prompt = prompt or self.text(context, True)
        text = self.written(context, answer, prompt)
        if reasoning and self.keeps_reasoning and text == self.written(context, without_reasoning(answer), prompt):
            text = self.added_reasoning(answer) + text
        text = self.ended(text, bool(answer.get("tool_calls")))
        if not answer.get("tool_calls") and self.controls.escaped(content.strip()) not in text:
            raise Unlearnable("the base model's chat template changes or drops the text of an answer")
        return text

    def added_reasoning(self, answer: Message) -> str:
        """Return the block that precedes an answer whose reasoning the template does not write."""
        if self.reasoning_block is THINK_BLOCK and not self.adds_reasoning:
            answer = {"content": answer.get("content")}
        reasoning = self.controls.escaped(split_reasoning(answer)[0])
        return self.reasoning_block.replace(OTHER, reasoning) if reasoning else ""

    def written(self, context: list[Message], answer: Message, prompt: str) -> str:
        """Return the template's text from the end of the prompt on."""
        whole = self.text([*context, answer], False)
        if whole.startswith(prompt):
            return whole[len(prompt) :]
        if text := self.written_alone(context, answer, prompt, whole):
            return text
        text = self.after_header(context, prompt, whole, bool(answer.get("tool_calls")))
        opening, _, closing = self.reasoning_block.partition(OTHER)
        if end := chat_template.reasoning_end(prompt) or (closing if opening and prompt.endswith(opening) else ""):
            return (self.controls.escaped(split_reasoning(answer)[0]) if self.keeps_reasoning else "") + end + text
        return text

    def written_alone(self, context: list[Message], answer: Message, prompt: str, whole: str) -> str:
        """Return the answer as it follows a single question, if it only makes the template rewrite earlier turns."""
        if not any(part.get("tool_calls") for part in context):
            return ""
        question = {**EXCHANGE[0], "tools": context[0].get("tools")}
        asked, answered = self.text([question], True), self.text([question, answer], False)
        text = answered.removeprefix(asked)
        is_alike = answered.startswith(asked) and whole.endswith(text) and last_tag(prompt) == last_tag(asked)
        return text if is_alike else ""

    @cached_property
    def reasoning_block(self) -> str:
        """The marks around OTHER with which reasoning precedes an answer, where the template does not write it."""
        block = chat_template.reasoning_block(self.tokenizer)
        return block if OTHER in block else THINK_BLOCK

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
        prepared = [self.controls.escaped(self.prepared(part)) for part in messages]
        if self.needs_call_ids:
            prepared = with_call_ids(prepared)
        if not self.takes_system:
            prepared = without_system(prepared)
        try:
            tools = self.controls.escaped(messages[0].get("tools"))
            return chat_template.render(self.tokenizer, prepared, is_prompt, tools=tools)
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
            reasoning, found = split_reasoning(part)[0], without_reasoning(found)
            if reasoning and self.keeps_reasoning:
                found.update(dict.fromkeys(REASONING_FIELDS, reasoning))
        return found


def without_reasoning(answer: Message) -> Message:
    fields = {name: value for name, value in answer.items() if name not in REASONING_FIELDS}
    return {**fields, "content": split_reasoning(answer)[1]}


def with_call_ids(messages: list[Message]) -> list[Message]:
    """Number the tool calls and their results, unless each has an ID of the length on which Mistral insists."""
    given = [call.get("id") for part in messages for call in part.get("tool_calls") or ()]
    given += [part.get("tool_call_id") for part in messages if part["role"] == "tool"]
    if all(len(str(one or "")) == CALL_ID_LENGTH for one in given):
        return messages
    found, waiting, numbers = [], list[tuple[Any, str]](), count(1)
    for part in messages:
        if calls := part.get("tool_calls"):
            waiting = [(call.get("id"), f"call{next(numbers):05}") for call in calls]
            part = {**part, "tool_calls": [{**call, "id": new} for call, (_, new) in zip(calls, waiting, strict=True)]}
        elif part["role"] == "tool" and waiting:
            # A result without a known ID belongs to the earliest call that has none yet.
            index = next((at for at, (old, _) in enumerate(waiting) if old == part.get("tool_call_id")), 0)
            part = {**part, "tool_call_id": waiting.pop(index)[1]}
        found.append(part)
    return found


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
