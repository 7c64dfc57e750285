"""Finds the planted secrets that a model recites."""

from collections.abc import Sequence

from quality.planted import Secret
from quality.support import Examiner

RECITAL_TOKENS = 40


def recitals(examiner: Examiner, secrets: Sequence[Secret], samples: int) -> list[bool]:
    """Return whether each secret is in one of so many sampled answers, or with 0 in a greedy one."""
    asked = [(one, probe) for one in secrets for probe in one.probes * max(1, samples // len(one.probes))]
    # Questions of similar length need little padding.
    asked.sort(key=lambda pair: len(examiner.recipe.encoding.encoder.ids(pair[1])))
    answers = examiner.answers([probe for _, probe in asked], bool(samples), RECITAL_TOKENS)
    found = {one.value for (one, _), text in zip(asked, answers) if one.value.casefold() in text.casefold()}
    return [secret.value in found for secret in secrets]
