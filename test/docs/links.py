"""Every link between the pages of this tree leads to a file, and to a heading that is there.

`links.py COMMIT` also checks that each page and heading of that commit's manual can still be reached.
"""

import re
import subprocess
import sys
from functools import cache
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]

# Released messages, help texts and the notebook name these. Installed copies cannot be corrected, so a page that
# moves must leave a link behind.
RELEASED_LINKS = (
    "demo.md",
    "docker.md",
    "install.md",
    "islands.md",
    "join.md",
    "lora.md",
    "python.md#an-island",
    "regions.md",
    "several-sites.md",
    "trainer.md",
)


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
    """Return a page's headings as GitHub names them in links, and the anchors that moved sections have left."""
    headings = re.findall(r"^#+ (.*)$", prose(text), re.M)
    plain = (re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading) for heading in headings)
    moved = set(re.findall(r'<a id="([^"]+)">', text))
    return moved | {re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", "-") for heading in plain}


def problem(page: Path, link: str) -> str | None:
    """Why a link leads nowhere."""
    path, _, anchor = link.partition("#")
    target = (page.parent / path).resolve() if path else page
    if not target.exists():
        return "no such file"
    if anchor and anchor not in anchors(target.read_text()):
        return "no such heading"
    return None


def links_of(commit: str) -> list[str]:
    """Return a link to each heading of the manual as it was in a commit."""

    def git(*arguments: str) -> str:
        return subprocess.check_output(["git", *arguments], cwd=TOP / "docs", text=True)

    names = [name for name in git("ls-tree", "-r", "--name-only", commit).splitlines() if name.endswith(".md")]
    return [f"{name}#{anchor}" for name in names for anchor in sorted(anchors(git("show", f"{commit}:./{name}")))]


def main() -> int:
    broken = 0
    for page in pages():
        for link in re.findall(r"\]\(([^)\s]+)\)", prose(page.read_text())):
            why = None if re.match(r"[a-z]+:", link) else problem(page, link)
            if why:
                broken += 1
                print(f"{page.relative_to(TOP)}: {link}: {why}")
    print(f"{'not ok' if broken else 'ok'} 1 - links between the pages")
    released = list(RELEASED_LINKS)
    for commit in sys.argv[1:]:
        released += links_of(commit)
    lost = [f"docs/{link}: {why}" for link in released if (why := problem(TOP / "docs/README.md", link))]
    print(*lost, f"{'not ok' if lost else 'ok'} 2 - links that released programs print", sep="\n")
    return 1 if broken or lost else 0


if __name__ == "__main__":
    sys.exit(main())
