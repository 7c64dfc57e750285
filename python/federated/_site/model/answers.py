"""Scores a chat model's answers to a sample of a site's held-out conversations. The texts are not kept."""

from __future__ import annotations

import random
from typing import Any

from ..._comparison.training import numbered
from ..._data.conversations.prompts import prompt_of
from ..._results.answer_scores import answer_measures, references_of
from ..._results.answers import Answerer
from ..._results.scoring.measures import Figure, figures_of
from ...recipes.examples import Examples

# A model answers at most so many prompts, and generates at most so many tokens for all of them.
MAX_EXAMPLES, MAX_TOKENS = 50, 8192


class AnswerSample:
    def __init__(self, recipe: Any, net: Any, examples: Examples) -> None:
        self.answerer = Answerer(net, recipe.tokenizer, keeps_space=recipe._spec.declaration is not None)
        prompts = {at: prompt for at, talk in enumerate(examples.held_out) if (prompt := prompt_of(talk))}
        self.references, self.max_new_tokens = references_of(prompts), 0
        self.prompts: dict[int, list[int]] = {}
        for at in random.Random(0).sample(list(self.references), min(MAX_EXAMPLES, len(self.references))):
            # An answer may be half as long again as the longest reference.
            longest = max(len(recipe.encoder.ids(text)) for text in self.references[at])
            limit = min(MAX_TOKENS, max(self.max_new_tokens, longest + longest // 2 + 4))
            if (len(self.prompts) + 1) * limit > MAX_TOKENS:
                break
            if len(ids := recipe.render(prompts[at].messages, True)) < recipe.context_length:
                self.prompts[at], self.max_new_tokens = ids, limit
        groups = examples.held_out_groups or range(len(examples.held_out))
        self.groups = numbered([groups[at] for at in self.prompts])

    def figures(self) -> dict[str, Figure]:
        """Score the weights that the model has now."""
        answers = dict(self.answerer.answers(self.prompts, self.max_new_tokens))
        return figures_of(answer_measures([(answers[at], self.references[at]) for at in self.prompts], self.groups))
