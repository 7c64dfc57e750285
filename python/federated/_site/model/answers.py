"""Scores a chat model's answers to a sample of a site's held-out conversations. The texts are not kept."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING, Any

from ..._evaluate.scoring.answer_scores import answer_measures, majority, references_of, scored_answer
from ..._evaluate.scoring.measures import figures_of
from ..._read.conversations.prompts import ToolCalls, prompt_of
from ..._read.example import Example
from ..._read.split import Examples
from ..._use.answerer import Answerer
from ..._util.statistics.intervals import Figure
from ..._util.statistics.means import numbered
from ..._workload.declaration import LABEL

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

# A model answers at most so many prompts, and generates at most so many tokens for all of them.
MAX_EXAMPLES, MAX_TOKENS = 50, 8192


class AnswerSample:
    def __init__(self, recipe: ChatTrainer, net: Any, examples: Examples) -> None:
        task = recipe.spec.declaration
        self.kind = task.kind if task else None
        self.schema: str = task.schema if task else ""
        self.answerer = Answerer(net, recipe.tokenizer, task)
        # Against redacted answers, a model that writes only placeholders would be right.
        talks = [Example.of(talk).original for talk in examples.held_out]
        prompts = {at: prompt for at, talk in enumerate(talks) if (prompt := prompt_of(talk))}
        self.references, self.max_new_tokens = references_of(prompts, self.kind), 0
        self.prompts: dict[int, list[int]] = {}
        for at in random.Random(0).sample(list(self.references), min(MAX_EXAMPLES, len(self.references))):
            # An answer may be half as long again as the longest reference.
            longest = max(len(recipe.encoding.encoder.ids(text)) for text in self.references[at])
            if isinstance(self.references[at][0], ToolCalls) or recipe.given.get("reasoning"):
                # The model also writes its reasoning, and a template's notation of a call can be longer than its JSON.
                longest = max([longest, *recipe.encoding.answer_lengths(talks[at])[-1:]])
            limit = min(MAX_TOKENS, max(self.max_new_tokens, longest + longest // 2 + 4))
            if (len(self.prompts) + 1) * limit > MAX_TOKENS:
                break
            if len(ids := recipe.encoding.render(prompts[at].messages, True)) < recipe.encoding.context_length:
                self.prompts[at], self.max_new_tokens = ids, limit
        groups = examples.held_out_groups or range(len(examples.held_out))
        self.groups = numbered([groups[at] for at in self.prompts])

    def summary(self) -> dict[str, float]:
        """Return the size of the sample, and for labels the accuracy of always predicting the most common one."""
        summary: dict[str, float] = {"examples": len(self.prompts)}
        if self.kind == LABEL:
            _, summary["majority_accuracy"] = majority([self.references[at][0] for at in self.prompts])
        return summary

    def figures(self) -> dict[str, Figure]:
        """Score the weights that the model has now."""
        answers = dict(self.answerer.answers(self.prompts, self.max_new_tokens))
        pairs = ((answers[at], self.references[at]) for at in self.prompts)
        cases = [(scored_answer(answer, answer.tool_calls, texts), texts) for answer, texts in pairs]
        return figures_of(answer_measures(cases, self.groups, self.kind, self.schema))
