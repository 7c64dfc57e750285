"""Measures which share of the answers' tokens gets a loss. A site has to estimate that before any model has run."""

from collections.abc import Sequence
from random import Random
from typing import Any

import torch
from federated._bases.loss_mask import IGNORED
from federated._protect.free_text.limit import MAX_NATS
from federated._read.example import Example

from quality.redaction.tasks import SEED

SAMPLE = 80


def token_costs(net: Any, ids: Sequence[int], labels: Sequence[int]) -> torch.Tensor:
    """Return the loss of each token, which is 0 for one without a label."""
    scored = torch.tensor([at for at in range(1, len(ids)) if labels[at] != IGNORED], device=net.device)
    tokens, costs = torch.tensor(list(ids), device=net.device), torch.zeros(len(ids), device=net.device)
    with torch.no_grad():
        logits = net(input_ids=tokens[None, : scored[-1]], logits_to_keep=scored - 1).logits[0]
    costs[scored] = torch.nn.functional.cross_entropy(logits, tokens[scored], reduction="none")
    return costs.cpu()


def expected_share(net: Any, draws: Sequence[Example]) -> float:
    """Return the share of the limited tokens that would get a loss in a step of this model."""
    expected = total = 0
    for drawn in draws:
        for tokens, words in zip(drawn.tokens or (), drawn.limited, strict=True):
            if words:
                costs = token_costs(net, tokens.ids, tokens.labels)
                expected += sum(len(word) for word in words if costs[word.start : word.stop].sum() <= MAX_NATS)
                total += sum(map(len, words))
    return expected / max(1, total)


def token_shares(examples: Sequence[Example], base: Any, trained: Any) -> dict[str, float] | None:
    """Return the shares of a site's training rows, or None if they are redacted by field, which has its own shares."""
    protection = examples[0].protection
    if protection.field_rule:
        return None
    rule, random = protection.text_rule, Random(SEED)
    draws = [protection.draw(one, random, ()) for one in random.sample(examples, min(SAMPLE, len(examples)))]
    return {
        "certain": rule.certain_share,
        "limited": rule.limited_share,
        "expected by the base": expected_share(base, draws),
        "expected at the end": expected_share(trained, draws),
    }
