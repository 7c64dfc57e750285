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


DEFAULT_RULES = Rules()
