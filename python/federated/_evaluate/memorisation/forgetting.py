"""Measures how much general knowledge a fine-tuned model still shows, by simple questions in English."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from typing import Any

from ..._bases.chat_template import stop_ids
from ..._compute.modes import evaluating
from ..._workload.declaration import JSON, LABEL, ignored_settings
from ...recipes.chat.computation import padded
from ...recipes.chat.trainer import ChatTrainer
from ...recipes.loop import batches

# Each question has a pattern that a right answer contains.
QUESTIONS = {
    "What is the capital of Spain?": "madrid",
    "What is the capital of Egypt?": "cairo",
    "Which planet is known as the red planet?": "mars",
    "Who wrote Romeo and Juliet?": "shakespeare",
    "How many months does a year have?": "12|twelve",
    "On which continent is Kenya?": "africa",
    "What is the currency of Japan?": "yen",
    "In which city is the Eiffel Tower?": "paris",
    "What is the highest mountain on Earth?": "everest",
    "Which organ pumps blood through the body?": "heart",
    "What is the main language of Mexico?": "spanish",
    "Who developed the theory of relativity?": "einstein",
    "What colour are ripe bananas?": "yellow",
    "Which star is closest to the Earth?": "sun",
    "What is frozen water called?": "ice",
    "Which fruit is wine made from?": "grapes?",
}
MAX_NEW_TOKENS = 24


def has_quiz(recipe: ChatTrainer) -> bool:
    """Return whether a model should still answer general questions. One for JSON or labels serves only its task."""
    task = recipe.spec.declaration
    return task is None or task.kind not in (JSON, LABEL)


def greedy_answers(recipe: ChatTrainer, net: Any, prompts: Sequence[list[int]], limit: int, as_base: bool) -> list[str]:
    """Return an answer of at most `limit` tokens to each prompt, from an adapted model or from its base."""
    tokenizer = recipe.tokenizer
    options = {"max_new_tokens": limit, "do_sample": False, "pad_token_id": tokenizer.pad_token_id or 0}
    options["eos_token_id"] = stop_ids(tokenizer, net.generation_config.eos_token_id)
    options |= dict.fromkeys(ignored_settings(recipe.spec.declaration))
    answers = []
    with evaluating(net, as_base):
        for part in batches(prompts, max(1, 2048 // (max(map(len, prompts)) + limit))):
            ids = padded([one[::-1] for one in part], 0).flip(1).to(recipe.device)
            mask = padded([[1] * len(one) for one in part], 0).flip(1).to(recipe.device)
            written = net.generate(input_ids=ids, attention_mask=mask, **options)[:, ids.shape[1] :]
            answers += tokenizer.batch_decode(written, skip_special_tokens=True)
    return answers


def general_answers(recipe: ChatTrainer, net: Any, examples: Sequence[Any], as_base: bool = False) -> int:
    """Count the right answers, under the system message that most of the examples have."""
    ((system, _),) = Counter(talk[0]["content"] * (talk[0]["role"] == "system") for talk in examples).most_common(1)
    opening = [{"role": "system", "content": system}] if system else []
    prompts = [
        recipe.encoding.render([*opening, {"role": "user", "content": question}], True) for question in QUESTIONS
    ]
    if max(map(len, prompts)) + MAX_NEW_TOKENS > recipe.encoding.context_length:
        return 0
    pairs = zip(QUESTIONS.values(), greedy_answers(recipe, net, prompts, MAX_NEW_TOKENS, as_base), strict=True)
    return sum(bool(re.search(rf"\b(?:{right})\b", answer.lower())) for right, answer in pairs)
