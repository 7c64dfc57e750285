"""Runs a model on texts: a language model generates text, and a classifier returns a label."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any

from .._bases import device
from .._bases.chat_template import render, stop_ids
from .ollama import stop_text


class Answerer:
    """A transformers model with its tokenizer."""

    def __init__(self, net: Any, tokenizer: Any) -> None:
        import torch

        self.torch = torch
        self.device = device()
        self.net = net.eval().to(self.device)
        self.tokenizer = tokenizer

    @property
    def chats(self) -> bool:
        return bool(self.net.can_generate() and self.tokenizer.chat_template)

    def answers(self, questions: Sequence[Any], longest: int) -> Iterator[str]:
        """Yield an answer of at most `longest` new tokens to each text or, if the model chats, list of messages."""
        run = self.chat if self.chats else self.go_on if self.net.can_generate() else self.label
        with self.torch.no_grad():
            for question in questions:
                yield run(question, longest)

    def label(self, text: str, longest: int) -> str:
        tokens = self.tokenizer(text, return_tensors="pt", truncation=True).to(self.device)
        return str(self.net.config.id2label[int(self.net(**tokens).logits[0].argmax())])

    def prompt(self, question: str | list[dict[str, Any]]) -> str:
        """Render a question as training does."""
        if isinstance(question, str):
            return render(self.tokenizer, [{"role": "user", "content": question}], True)
        return str(self.encoder.text(question, True))

    @cached_property
    def encoder(self) -> Any:
        from ..recipes.chat.mask import Encoder

        return Encoder(self.tokenizer, keeps_reasoning=False)

    def chat(self, question: Any, longest: int) -> str:
        text = self.prompt(question)
        stops = stop_ids(self.tokenizer, self.net.generation_config.eos_token_id)
        answer = self.written(self.tokenizer(text, return_tensors="pt", add_special_tokens=False), longest, stops)
        end = stop_text(self.tokenizer)
        return answer.partition(end)[0].strip() if end else answer

    def go_on(self, text: str, longest: int) -> str:
        return self.written(self.tokenizer(text, return_tensors="pt"), longest)

    def written(self, tokens: Any, longest: int, stops: Sequence[int] = ()) -> str:
        """Generate text greedily, so that the output of two model versions can be compared."""
        prompt_length = tokens["input_ids"].shape[1] if not self.net.config.is_encoder_decoder else 0
        tokens.pop("token_type_ids", None)
        stop_options = {"eos_token_id": list(stops)} if stops else {}
        output = self.net.generate(**tokens.to(self.device), max_new_tokens=longest, do_sample=False, **stop_options)
        return str(self.tokenizer.decode(output[0, prompt_length:], skip_special_tokens=True)).strip()
