"""Chooses the advice of a warning about memorisation by the safeguards that are already in force."""

from __future__ import annotations

from typing import NamedTuple

from .._workload.training import TrainingSpec


class Protection(NamedTuple):
    """Says whether the site redacts, whether its workload makes all sites redact, and whether that has an epsilon."""

    redacts: bool = False
    all_redact: bool = False
    has_noise: bool = False

    @classmethod
    def of(cls, spec: TrainingSpec, redacts: bool) -> Protection:
        return cls(redacts, redacts and bool(spec.options.get("redact")), bool(spec.privacy))

    @property
    def noise(self) -> str:
        return "a lower epsilon" if self.has_noise else "differential privacy"

    @property
    def remedy(self) -> str:
        """Say how to get a model without the memorised strings."""
        again = "If any is private, ask the workload's owner to train again from the base model"
        if not self.redacts:
            return f"{again}, with redaction or with {self.noise}."
        if self.all_redact:
            return f"All sites redact. {again}, with a --redact-pattern for it at each site."
        return f"This site redacts. {again}, in a workload that requires every site to redact."
