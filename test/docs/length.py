"""Checks that the guides and the reference stay short, and that the manual's index lists every page."""

import re
import sys

from links import DOCS

MAX_GUIDES = 12
MAX_GUIDE_WORDS = 18_000
MAX_REFERENCE_PAGES = 43
MAX_REFERENCE_WORDS = 50_000

# A block that scripts/reference writes. The notes before commands have no end, so no other comment may be inside.
GENERATED = re.compile(r"^<!-- [^\n]* -->\n(?:(?!^<!-- ).)*^<!-- end -->$", re.S | re.M)


def handwritten_words(pages: list[str]) -> int:
    return sum(len(GENERATED.sub("", (DOCS / page).read_text()).split()) for page in pages)


def main() -> int:
    pages = {str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md")} - {"README.md"}
    guides = sorted(page for page in pages if "/" not in page)
    reference = [page for page in pages if page.startswith("reference/")]
    guide_words, reference_words = handwritten_words(guides), handwritten_words(reference)
    # The built manual's navigation is made from these links.
    listed = list(dict.fromkeys(re.findall(r"\]\(([\w/-]+\.md)", (DOCS / "README.md").read_text())))
    unlisted = sorted(pages - set(listed))
    checks = {
        f"{len(guides)} guides, of at most {MAX_GUIDES}": len(guides) <= MAX_GUIDES,
        f"{guide_words} words in the guides, of at most {MAX_GUIDE_WORDS}": guide_words <= MAX_GUIDE_WORDS,
        f"{len(reference)} reference pages, of at most {MAX_REFERENCE_PAGES}": len(reference) <= MAX_REFERENCE_PAGES,
        f"{reference_words} handwritten words in the reference, of at most {MAX_REFERENCE_WORDS}": (
            reference_words <= MAX_REFERENCE_WORDS
        ),
        "the index begins with the guides": sorted(listed[: len(guides)]) == guides,
        f"pages that the index lacks: {', '.join(unlisted) or 'none'}": not unlisted,
    }
    for number, (name, holds) in enumerate(checks.items(), 1):
        print(f"{'ok' if holds else 'not ok'} {number} - {name}")
    return 0 if all(checks.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
