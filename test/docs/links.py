"""Every link between the pages of this tree leads to a file, and to a heading that is there."""

import re
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
DOCS = TOP / "docs"


def pages() -> list[Path]:
    """Markdown files, without those of programs that others wrote."""
    found = (path for path in TOP.rglob("*.md") if not {"node_modules", "build", "tmp_check"} & set(path.parts))
    return sorted(found)


def prose(text: str) -> str:
    """A page without its code."""
    text = re.sub(r"^```.*?^```", "", text, flags=re.S | re.M)
    return re.sub(r"`[^`\n]*`", lambda code: re.sub(r"[\[\]()]", "", code[0]), text)


@cache
def anchors(text: str) -> set[str]:
    """Return a page's headings as GitHub names them in links."""
    headings = re.findall(r"^#+ (.*)$", prose(text), re.M)
    plain = (re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading) for heading in headings)
    return {re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", "-") for heading in plain}


def problem(page: Path, link: str) -> str | None:
    """Why a link leads nowhere."""
    path, _, anchor = link.partition("#")
    target = (page.parent / path).resolve() if path else page
    if not target.exists():
        return "no such file"
    if anchor and anchor not in anchors(target.read_text()):
        return "no such heading"
    return None


def missing(links: Iterable[str]) -> list[str]:
    """Describe each link, relative to docs/, that leads nowhere."""
    return [f"docs/{link}: {why}" for link in links if (why := problem(DOCS / "README.md", link))]


def broken_links() -> Iterator[str]:
    for page in pages():
        for link in re.findall(r"\]\(([^)\s]+)\)", prose(page.read_text())):
            if not re.match(r"[a-z]+:", link) and (why := problem(page, link)):
                yield f"{page.relative_to(TOP)}: {link}: {why}"


def dashboard_links() -> Iterator[str]:
    """Return the pages and headings that the dashboard links to."""
    source = TOP / "http/dashboard/src"
    found = re.findall(r"'([\w/-]+)\.html(#[\w-]+)?'", (source / "guides.ts").read_text())
    for path in source.rglob("*.tsx"):
        found += re.findall(r"/manual/([\w/-]+)\.html(#[\w-]+)?", path.read_text())
    return (f"{page}.md{anchor}" for page, anchor in found)


def main() -> int:
    checks = {
        "links between the pages": list(broken_links()),
        "links of the dashboard": missing(dashboard_links()),
    }
    for number, (name, faults) in enumerate(checks.items(), 1):
        print(*faults, f"{'not ok' if faults else 'ok'} {number} - {name}", sep="\n")
    return 1 if any(checks.values()) else 0


if __name__ == "__main__":
    sys.exit(main())
