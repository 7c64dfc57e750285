"""Checks that the guides stay few and short, and that the manual's index lists every page."""

import re
import sys

from links import DOCS

MAX_GUIDES = 12
MAX_WORDS = 18_000


def main() -> int:
    pages = {str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md")} - {"README.md"}
    guides = sorted(page for page in pages if "/" not in page)
    words = sum(len((DOCS / guide).read_text().split()) for guide in guides)
    # The built manual's navigation is made from these links.
    listed = list(dict.fromkeys(re.findall(r"\]\(([\w/-]+\.md)", (DOCS / "README.md").read_text())))
    unlisted = sorted(pages - set(listed))
    checks = {
        f"{len(guides)} guides, of at most {MAX_GUIDES}": len(guides) <= MAX_GUIDES,
        f"{words} words in the guides, of at most {MAX_WORDS}": words <= MAX_WORDS,
        "the index begins with the guides": sorted(listed[: len(guides)]) == guides,
        f"pages that the index lacks: {', '.join(unlisted) or 'none'}": not unlisted,
    }
    for number, (name, holds) in enumerate(checks.items(), 1):
        print(f"{'ok' if holds else 'not ok'} {number} - {name}")
    return 0 if all(checks.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
