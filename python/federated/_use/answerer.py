"""Runs a model on texts: a language model generates text, and a classifier returns a label."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property, partial
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from .._bases.chat_template import ANSWER, EXCHANGE, end_token, stop_ids
from .._bases.fallback import on_device, with_cpu_fallback
from .._bases.loading import answers_in_float32
from .._bases.loss_mask import Encoder
from .._bases.responses import Response, ResponseReader
from .._compute.generation.drafts import AnswerDraft, Ending
from .._util.progress import progress
from .._workload.declaration import Declaration, ignored_settings
from ..errors import FederatedError
from .exports.ollama import stop_text

if TYPE_CHECKING:
    from .._compute.generation.engine import GenerationEngine

# The text with which a model shows whether batching changes its logits.
SAMPLE = "Is it here?"


class Completion(str):
    """Holds a generated text.

    Attributes:
        cut_after: The number of its tokens if the model had not finished, at the limit or in a loop.
        has_looped: Whether it was stopped because it repeats itself. It keeps the repetitions up to that point.
        probability: The product of its tokens' probabilities, including the end token's, before any penalty. It is
            0 for an unfinished text, which has no end token, and None for a classifier's label.
        reasoning: What the model wrote before it answered. It is no part of the text.
        tool_calls: The calls that the model made, as dicts with `name` and `arguments`. They are no part of the text.
    """

    reasoning: str = ""
    tool_calls: Sequence[dict[str, Any]] = ()
    cut_after: int | None = None
    has_looped: bool = False
    probability: float | None = None


class PromptTokens(list[int]):
    """Holds a prompt's tokens with its tools, whose schemas give the arguments of a call their types."""

    tools: Any = None


class Answerer:
    """A transformers model with its tokenizer."""

    def __init__(self, net: Any, tokenizer: Any, task: Declaration | None = None, has_reasoning: bool = False) -> None:
        import torch

        self.torch = torch
        self.tokenizer, self.keeps_space = tokenizer, task is not None
        self.has_reasoning = has_reasoning
        if net.can_generate():
            for name in ignored_settings(task):
                setattr(net.generation_config, name, None)
        # Emulated bfloat16 is slower, and rounds so coarsely that a batch can change the likeliest token.
        if net.can_generate() and not getattr(net, "is_quantized", False) and answers_in_float32(net.num_parameters()):
            net.float()
        self.net = on_device(net.eval())

    @property
    def chats(self) -> bool:
        return bool(self.net.can_generate() and self.tokenizer.chat_template)

    def answer(self, question: Any, max_new_tokens: int, stops_loops: bool = False) -> Completion:
        """Answer a text or, if the model chats, a list of messages."""
        with progress("answering"):
            return dict(self.answers({0: self.encode(question)}, max_new_tokens, stops_loops))[0]

    def answers(
        self, prompts: Mapping[int, list[int]], max_new_tokens: int, stops_loops: bool = False
    ) -> Iterator[tuple[int, Completion]]:
        """Yield each encoded prompt's key with its answer as soon as that is finished, in any order.

        Decoding is greedy, so that the output of two model versions can be compared.
        """
        if not self.net.can_generate():
            for key, ids in prompts.items():
                yield key, Completion(with_cpu_fallback(self.net.device.type, partial(self.label, ids), self.net.cpu))
            return
        drafts = [self.draft(key, ids, max_new_tokens, stops_loops) for key, ids in prompts.items()]
        for draft in self.engine.generate(drafts):
            yield draft.key, self.completion(draft)

    def draft(self, key: int, ids: list[int], max_new_tokens: int, stops_loops: bool) -> AnswerDraft:
        return AnswerDraft(key, ids, int(min(max_new_tokens, self.context_length - len(ids))), self.ending, stops_loops)

    @cached_property
    def context_length(self) -> float:
        """The most tokens of a prompt and its answer together."""
        if not self.net.can_generate() or self.net.config.is_encoder_decoder:
            return math.inf
        return getattr(self.net.config.get_text_config(), "max_position_embeddings", None) or math.inf

    def encode(self, question: Any) -> PromptTokens:
        if self.chats:
            ids = PromptTokens(self.encoder.ids(self.prompt(question)))
            ids.tools = None if isinstance(question, str) else question[0].get("tools")
        else:
            options = {"split_special_tokens": True} if self.net.can_generate() else {"truncation": True}
            ids = PromptTokens(self.tokenizer(question, **options)["input_ids"])
        if len(ids) >= self.context_length:
            raise FederatedError(
                f"the prompt is {len(ids)} tokens long, but the model's context length is {self.context_length}"
            )
        return ids

    def label(self, ids: list[int]) -> str:
        with self.torch.no_grad():
            inputs = self.torch.tensor([ids], device=self.net.device)
            logits = self.net(input_ids=inputs, attention_mask=self.torch.ones_like(inputs)).logits
        return str(self.net.config.id2label[int(logits[0].argmax())])

    def prompt(self, question: str | list[dict[str, Any]]) -> str:
        """Render a question as training does."""
        messages = [{"role": "user", "content": question}] if isinstance(question, str) else question
        return self.encoder.text(messages, True)

    @cached_property
    def encoder(self) -> Encoder:
        return Encoder(self.tokenizer, self.has_reasoning)

    @cached_property
    def reader(self) -> ResponseReader:
        return ResponseReader(self.tokenizer)

    @cached_property
    def engine(self) -> GenerationEngine:
        from .._compute.generation.engine import GenerationEngine

        return GenerationEngine(self.net, self.tokenizer(SAMPLE)["input_ids"], self.context_length)

    @cached_property
    def ending(self) -> Ending:
        own = self.net.generation_config.eos_token_id
        if not self.chats:
            return Ending(self.tokenizer, [own] if isinstance(own, int) else list(own or ()))
        # Where a token ends the turn, its name is ordinary text.
        text = "" if end_token(self.tokenizer) else stop_text(self.tokenizer)
        tokens = stop_ids(self.tokenizer, own) + ([] if self.keeps_space else self.reader.call_ends)
        return Ending(self.tokenizer, list(dict.fromkeys(tokens)), [text] if text else [])

    def completion(self, draft: AnswerDraft) -> Completion:
        parts = self.parts_of(draft.prompt, draft.tokens)
        answer = Completion(self.trimmed(draft.ending.text_before(parts.text)))
        answer.reasoning, answer.tool_calls = parts.reasoning, parts.tool_calls
        answer.cut_after = None if draft.has_ended else len(draft.tokens)
        answer.has_looped = draft.has_looped
        answer.probability = math.exp(draft.log_probability) if draft.has_ended else 0.0
        return answer

    def parts_of(self, prompt: list[int], tokens: list[int], is_finished: bool = True) -> Response:
        """Read generated tokens. The text still has the white space that the template puts around it."""
        if not self.chats:
            return Response(self.ending.decode(tokens))
        ends = self.reader.controls.texts.keys() & set(self.ending.tokens)
        tokens = list(takewhile(lambda token: token not in ends, tokens))
        read = self.reader.read if is_finished else self.reader.read_unfinished
        # A declared task's answer is a value, whatever it looks like.
        return read(prompt, tokens, getattr(prompt, "tools", None), has_calls=not self.keeps_space)

    def settled_text(self, draft: AnswerDraft) -> str:
        """Return the beginning of an unfinished answer's text, which later tokens cannot change."""
        text = self.parts_of(draft.prompt, draft.tokens, is_finished=False).text
        return self.trimmed(draft.ending.settled(draft.ending.text_before(text)))

    def trimmed(self, text: str) -> str:
        if not self.keeps_space:
            return text.strip()
        before, after = self.template_space
        return text.removeprefix(before).removesuffix(after)

    @cached_property
    def template_space(self) -> tuple[str, str]:
        """The white space that the chat template puts before and after an answer."""
        question, tokens = list(EXCHANGE[:1]), self.encoder.continuation(self.encoder.completion(list(EXCHANGE)))
        text = self.ending.text_before(self.parts_of(self.encoder.prompt(question), tokens).text)
        before, _, after = text.partition(ANSWER)
        return before if before.isspace() else "", after if after.isspace() else ""
