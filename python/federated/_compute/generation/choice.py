"""Chooses the next token of each row, and records how likely it was."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor

from .drafts import AnswerDraft, Choice, Sampling

# Below this, float32 overflows, and a sample is the likeliest token anyway.
MIN_TEMPERATURE = 1e-5


def with_sampling(drafts: Sequence[AnswerDraft], scores: Tensor) -> Tensor:
    """Return scores whose maximum is a sample in each row that asks for one. The other rows stay greedy."""
    if not any(draft.sampling for draft in drafts):
        return scores
    rows = zip(drafts, scores.float(), strict=True)
    return torch.stack([perturbed(row, draft.sampling, draft.length) if draft.sampling else row for draft, row in rows])


def perturbed(scores: Tensor, sampling: Sampling, position: int) -> Tensor:
    """Add Gumbel noise that depends only on the seed and the position, so that no other row can change the sample."""
    scores = scores / max(sampling.temperature, MIN_TEMPERATURE)
    if sampling.top_p < 1:
        probabilities, order = scores.softmax(0).sort(descending=True)
        is_beyond = probabilities.cumsum(0) - probabilities > sampling.top_p
        scores = scores.masked_fill(is_beyond.scatter(0, order, is_beyond), -torch.inf)
    generator = torch.Generator(scores.device).manual_seed(hash((sampling.seed, position)))
    return scores - torch.empty_like(scores).exponential_(generator=generator).log()


def append_tokens(drafts: Sequence[AnswerDraft], logits: Tensor, tokens: Tensor) -> None:
    """Append one token to each draft. Its log-probability is the model's own, before any penalty or temperature."""
    scores = logits.float().log_softmax(-1)
    chosen = scores.gather(1, tokens[:, None])[:, 0]
    for row, (draft, token, score) in enumerate(zip(drafts, tokens.tolist(), chosen.tolist(), strict=True)):
        draft.append(token, score, likeliest(scores[row], draft.top_count) if draft.top_count else ())


def likeliest(scores: Tensor, count: int) -> list[Choice]:
    values, tokens = scores.topk(min(count, len(scores)))
    return [Choice(token, value) for token, value in zip(tokens.tolist(), values.tolist(), strict=True)]
