"""Explains what the rule of rare phrases costs free text, in the same sentences to a site and to a creator."""

from __future__ import annotations

# A model that had lost half of its answers' tokens was clearly damaged, so the warning begins before that. It does not
# begin much earlier, because the share includes names and order numbers, which a model learns to copy all the same.
MAX_LOST_SHARE = 1 / 3
# No model has run when a site chooses, so the price assumes that this share of the limited tokens gets a loss. It is
# a little below what `bench/run redaction` measures on clinical notes and on replies.
TAUGHT_SHARE = 0.7

WITH_REDACTION = (
    "With redaction, the model learns mostly stock phrases, and its answers can become short, vague or repetitive."
)
WITHOUT_REDACTION = "Without it, anyone who gets the model may be able to extract names and other details from it."
CHOICES = (
    WITH_REDACTION,
    WITHOUT_REDACTION,
    "The alternative is differential privacy, which adds noise instead of leaving out phrases. It needs a workload"
    " that was created with --epsilon and --public-examples.",
)


def is_costly(learned_share: float) -> bool:
    return 1 - learned_share > MAX_LOST_SHARE
