"""Mirrors the coordinator's table federated.metric_catalog, for work without a connection. A test compares the two."""

from __future__ import annotations

import re

# These keys of an evaluation describe the rows, not the model.
NON_METRICS = ("num_examples", "pooled_cases", "auc_is_mean", "effective_examples", "baseline_loss")


def less_is_better(metric: str) -> bool:
    return re.search(r"loss|error|perplexity|^(mae|mse|rmse|brier)$", metric, re.IGNORECASE) is not None
