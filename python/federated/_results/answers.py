"""Runs a model on texts: a language model generates text, and a classifier returns a label."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext
from functools import cached_property
from typing import Any

from .._bases import device
from .._bases.chat_template import ANSWER, EXCHANGE, render, stop_ids
from .._bases.loading import answers_in_float32, has_native_bf16
from .._bases.memory import is_out_of_memory
from .._progress import progress
from ..errors import FederatedError
from .ollama import stop_text

# The limits of a batch. Its tokens include the padding and the longest possible answers.
BATCH_ROWS, BATCH_TOKENS = 16, 4096
# Padding may change a logit by this share of the largest one, in float32 and in 16 bits. More is not rounding.
ROUNDING = {4: 1e-4, 2: 0.05}


class Completion(str):
    """Holds a generated text. If the model had not finished, `cut_after` is its number of tokens."""

    cut_after: int | None = None


class Answerer:
    """A transformers model with its tokenizer."""

    def __init__(self, net: Any, tokenizer: Any, keeps_space: bool = False) -> None:
        import torch

        self.torch = torch
        self.device = device()
        self.net = net.eval().to(self.device)
        self.tokenizer, self.keeps_space = tokenizer, keeps_space
        # Emulated bfloat16 is slower, and rounds so coarsely that a batch can change the likeliest token.
        if net.can_generate() and not getattr(net, "is_quantized", False) and answers_in_float32(net.num_parameters()):
            self.net = self.net.float()

    @property
    def chats(self) -> bool:
        return bool(self.net.can_generate() and self.tokenizer.chat_template)

    def answer(self, question: Any, max_new_tokens: int) -> Completion:
        """Answer a text or, if the model chats, a list of messages."""
        with progress("answering"):
            return dict(self.answers({0: self.encode(question)}, max_new_tokens))[0]

    def answers(self, prompts: Mapping[int, list[int]], max_new_tokens: int) -> Iterator[tuple[int, Completion]]:
        """Yield each encoded prompt's key with its answer, the shortest prompts first."""
        if not self.net.can_generate():
            yield from ((key, Completion(self.label(ids))) for key, ids in prompts.items())
            return
        for batch in self.batches(prompts, max_new_tokens):
            yield from zip(batch, self.complete([prompts[key] for key in batch], max_new_tokens), strict=True)

    @cached_property
    def context_length(self) -> float:
        """The most tokens of a prompt and its answer together."""
        if not self.net.can_generate() or self.net.config.is_encoder_decoder:
            return math.inf
        return getattr(self.net.config.get_text_config(), "max_position_embeddings", None) or math.inf

    def encode(self, question: Any) -> list[int]:
        if self.chats:
            ids = self.tokenizer(self.prompt(question), add_special_tokens=False)["input_ids"]
        else:
            ids = self.tokenizer(question, truncation=not self.net.can_generate())["input_ids"]
        if len(ids) >= self.context_length:
            raise FederatedError(
                f"the prompt is {len(ids)} tokens long, but the model's context length is {self.context_length}"
            )
        return list(ids)

    def label(self, ids: list[int]) -> str:
        with self.torch.no_grad():
            return str(self.net.config.id2label[int(self.net(**self.padded([ids])).logits[0].argmax())])

    def prompt(self, question: str | list[dict[str, Any]]) -> str:
        """Render a question as training does."""
        if isinstance(question, str):
            return render(self.tokenizer, [{"role": "user", "content": question}], True)
        return str(self.encoder.text(question, True))

    @cached_property
    def encoder(self) -> Any:
        from ..recipes.chat.mask import Encoder

        return Encoder(self.tokenizer, keeps_reasoning=False)

    def batches(self, prompts: Mapping[int, list[int]], max_new_tokens: int) -> Iterator[list[int]]:
        """Group the keys of prompts of similar length."""
        batch: list[int] = []
        for key in sorted(prompts, key=lambda key: len(prompts[key])):
            length = len(prompts[key])
            is_full = len(batch) == BATCH_ROWS or (len(batch) + 1) * (length + max_new_tokens) > BATCH_TOKENS
            # A finished row advances until the whole batch ends, and learned position embeddings have a limit.
            may_overrun = length + max_new_tokens > self.context_length
            if batch and (is_full or may_overrun or (length != len(prompts[batch[0]]) and not self.ignores_padding)):
                yield batch
                batch = []
            batch.append(key)
        if batch:
            yield batch

    @cached_property
    def ignores_padding(self) -> bool:
        """Try whether padding leaves the logits alone. Some recurrent layers and position embeddings see it."""
        if self.net.config.is_encoder_decoder:
            return False
        ids = self.tokenizer("Is it here?")["input_ids"]
        options = {"max_new_tokens": 1, "do_sample": False, "output_logits": True, "return_dict_in_generate": True}
        alone, padded = (
            self.net.generate(**self.padded(rows), **options).logits[0][0] for rows in ([ids], [ids, ids + ids])
        )
        return bool((alone - padded).abs().max() <= ROUNDING.get(self.net.dtype.itemsize, 0) * alone.abs().max())

    def padded(self, rows: Sequence[list[int]]) -> dict[str, Any]:
        """Pad each row on the left with its own first token, so that a repetition penalty sees no further token."""
        width = max(map(len, rows))
        ids = [row[:1] * (width - len(row)) + row for row in rows]
        mask = [[0] * (width - len(row)) + [1] * len(row) for row in rows]
        tensors = {"input_ids": ids, "attention_mask": mask}
        return {name: self.torch.tensor(values, device=self.device) for name, values in tensors.items()}

    def complete(self, rows: Sequence[list[int]], max_new_tokens: int) -> list[Completion]:
        """Answer a batch, or one prompt at a time if the batch does not fit in the device's memory."""
        try:
            return self.generate(rows, max_new_tokens)
        except RuntimeError as error:
            if len(rows) == 1 or not is_out_of_memory(error):
                raise
        return [self.generate([row], max_new_tokens)[0] for row in rows]

    def precision(self) -> Any:
        """Return the context in which to generate. Emulated 16-bit products read a prompt four times as slowly."""
        from .._bases.widening import HALF_TYPES, WideProducts

        is_emulated = self.device == "cpu" and self.net.dtype in HALF_TYPES and not has_native_bf16()
        return WideProducts() if is_emulated else nullcontext()

    def generate(self, rows: Sequence[list[int]], max_new_tokens: int) -> list[Completion]:
        """Generate text greedily, so that the output of two model versions can be compared."""
        inputs = self.padded(rows)
        options = {"eos_token_id": self.stops} if self.stops else {}
        max_new_tokens = int(min(max_new_tokens, self.context_length - max(map(len, rows))))
        with self.precision():
            output = self.net.generate(**inputs, max_new_tokens=max_new_tokens, do_sample=False, **options)
        # A decoder repeats the prompt. With an encoder, it begins with a start token.
        start = 1 if self.net.config.is_encoder_decoder else inputs["input_ids"].shape[1]
        return [self.decode(ids) for ids in output[:, start:].tolist()]

    @cached_property
    def stops(self) -> list[int]:
        own = self.net.generation_config.eos_token_id
        if self.chats:
            return stop_ids(self.tokenizer, own)
        return [own] if isinstance(own, int) else list(own or ())

    def decode(self, ids: list[int]) -> Completion:
        text, has_ended = self.until_end(ids)
        if self.keeps_space:
            before, after = self.template_space
            answer = Completion(text.removeprefix(before).removesuffix(after))
        else:
            answer = Completion(text.strip())
        answer.cut_after = None if has_ended else len(ids)
        return answer

    def until_end(self, ids: list[int]) -> tuple[str, bool]:
        """Return a text without its end and the batch's padding after it, and whether it has an end."""
        length = next((at for at, token in enumerate(ids, 1) if token in self.stops), None)
        text = str(self.tokenizer.decode(ids[:length], skip_special_tokens=True))
        if self.chats and (end := stop_text(self.tokenizer)) and end in text:
            return text.partition(end)[0], True
        return text, length is not None

    @cached_property
    def template_space(self) -> tuple[str, str]:
        """The white space that the chat template puts before and after an answer."""
        text, _ = self.until_end(self.encoder.continuation(self.encoder.completion(list(EXCHANGE))))
        before, _, after = text.partition(ANSWER)
        return before if before.isspace() else "", after if after.isspace() else ""
