"""Defines the class from which users derive their own recipes for conversations, and its adapter."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Any

import torch

from ..._read import Sheet
from ..._read.example import Message
from ..._read.split import Examples
from ..context import SiteContext
from ..custom import RecipeAdapter
from ..recipe import Recipe
from .trainer import ChatTrainer


class ChatAdapter(RecipeAdapter, ChatTrainer):
    """Gives a user's `Chat` the hooks of the recipe `chat` as its defaults, and lets it write the prompts."""

    recipe: Chat

    def bind_context(self, context: SiteContext) -> None:
        super().bind_context(context)
        self.encoding.custom_render = self.recipe.render


class Chat(Recipe):
    """A recipe of your own that reads, splits and learns conversations as `chat` does, but cannot redact.

    Its examples are immutable sequences of messages. Its methods also take a list of messages as an example.
    """

    columns = ChatTrainer.columns
    options = ChatTrainer.options
    config = ChatTrainer.config
    recipe_revision = ChatTrainer.recipe_revision

    _recipe_adapter_class = ChatAdapter
    _recipe_adapter: ChatAdapter

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        # A custom recipe counts its own revisions from 1, so that sites with an outdated copy refuse revision 2.
        if Chat in cls.__bases__ and "recipe_revision" not in vars(cls):
            cls.recipe_revision = 1

    @cached_property
    def tokenizer(self) -> Any:
        """The base's tokenizer, with the chat template as it is."""
        return self._recipe_adapter.tokenizer

    def render(self, messages: list[Message], asks: bool) -> list[int]:
        """Return the tokens of these messages. With `asks`, they end with the opening of an answer."""
        return self._recipe_adapter.encoding.templated(messages, asks)

    def examples(self, sheet: Sheet) -> Examples:
        return self._recipe_adapter.defaults.examples(sheet)

    def show(self, example: Any) -> str:
        return self._recipe_adapter.defaults.show(example)

    def build(self) -> torch.nn.Module:
        return self._recipe_adapter.defaults.build()

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        return self._recipe_adapter.defaults.example_losses(net, examples)

    def example_length(self, example: Any) -> int:
        return self._recipe_adapter.defaults.example_length(example)

    def example_weight(self, example: Any) -> float:
        return self._recipe_adapter.defaults.example_weight(example)

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> tuple[torch.Tensor, torch.Tensor] | None:
        return self._recipe_adapter.defaults.logits_and_labels(net, examples)
