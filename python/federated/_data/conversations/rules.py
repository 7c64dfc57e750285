"""Names the releases by whose rules a site reads and splits its conversations, so that no upgrade changes either."""

from __future__ import annotations

from dataclasses import dataclass

# The last release whose reading learns text that an earlier one left out.
NEWEST = "0.8.0"


@dataclass(frozen=True)
class Rules:
    # The site learns no text that this release left out, until it accepts the newest rules.
    reading: str = NEWEST
    # This never changes. The default keeps the split of programs that use a recipe without a site.
    split: str = "0.7.0"

    @property
    def reads_newest(self) -> bool:
        return self.reading == NEWEST

    @property
    def splits_by_origin(self) -> bool:
        """Return whether the split hashes IDs or raw texts. Earlier sites hash their cleaned messages."""
        return self.split not in ("0.6.0", "0.7.0")


DEFAULT_RULES = Rules()
NEW_SITE_RULES = Rules(split="0.8.0")
