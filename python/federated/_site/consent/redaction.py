"""States what redaction would keep a model from learning of a site's rows."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from ..data import SiteData

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

RISK = "A model can recite names and other details from your data at other sites."
WITH_NOISE = (
    "Only the noise protects names and rare phrases. Redaction also replaces identifiers, such as e-mail addresses."
)


def learned_share(data: SiteData) -> float | None:
    """Return the share of all members' answer tokens that redaction would leave, or None if it works by field."""
    # This imports PyTorch.
    from ...recipes.chat.redaction.trial import learned_share_of_text

    learned = total = 0.0
    for member in data.members.values():
        if (share := learned_share_of_text(cast("ChatTrainer", member.recipe), member.reading.sheet)) is not None:
            tokens = sum(map(member.recipe.example_weight, member.reading.examples.trained))
            learned, total = learned + share * tokens, total + tokens
    return learned / total if total else None


def loss_text(data: SiteData, learned: float) -> str:
    scope = " over all tenants" if data.site.settings.tenants else ""
    return f"would leave out or replace about {1 - learned:.0%} of your answers' tokens{scope}"


def question(data: SiteData) -> list[str]:
    """Return the paragraphs that end in the question. It recommends redaction unless that would lose much."""
    from ..._protect.free_text import cost

    settings = data.site.settings
    if settings.is_always_noisy:
        return [f"{WITH_NOISE} Redact your rows (recommended)?"]
    learned = None if settings.validate_only else learned_share(data)
    if learned is None:
        return [f"{RISK} Redact them (recommended)?"]
    loss = f"{RISK} Redaction lowers that risk. It {loss_text(data, learned)}."
    if not cost.is_costly(learned):
        return [f"{loss} Redact your rows (recommended)?"]
    return [loss, *(f"  {line}" for line in cost.CHOICES), "Redact your rows?"]


def refusal(data: SiteData) -> str | None:
    """Say why redaction must not be chosen on the owner's behalf, or return None if it is the safe answer."""
    from ..._protect.free_text import cost

    learned = learned_share(data)
    if learned is None or not cost.is_costly(learned):
        return None
    return f"redaction {loss_text(data, learned)}. {cost.WITH_REDACTION} {cost.WITHOUT_REDACTION}"
