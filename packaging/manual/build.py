#!/usr/bin/env python3
"""build.py DIR: writes the manual as HTML, with every page, picture and configuration file that it links to."""

import os
import re
import shutil
import sys
from pathlib import Path

from markdown_it import MarkdownIt

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[1]
DOCS = TOP / "docs"
COPIED = {".svg", ".png", ".json", ".yml", ".ipynb"}

PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title} - federated</title>
<link rel="stylesheet" href="{root}/style.css">
<nav><a href="{root}/index.html">Manual</a> · <a href="{root}/../index.html">Downloads</a></nav>
<main>
{body}</main>
</html>
"""


def served_path(source: Path) -> Path:
    """Return a file's path in the HTML manual, whose root is docs/."""
    path = source.relative_to(DOCS) if DOCS in source.parents else "source" / source.relative_to(TOP)
    if path.name == "README.md":
        return path.with_name("index.html")
    return path.with_suffix(".html") if path.suffix == ".md" else path


def plain_text(html: str) -> str:
    return re.sub(r"<[^>]+>", "", html)


def add_heading_id(heading: re.Match[str]) -> str:
    """Give a heading the id that GitHub gives it, which the pages' links assume."""
    level, content = heading.groups()
    anchor = re.sub(r"&\w+;|[^\w\- ]", "", plain_text(content)).strip().lower().replace(" ", "-")
    return f'<h{level} id="{anchor}">{content}</h{level}>'


def render(page: Path) -> tuple[str, set[Path]]:
    """Return a page's HTML and the files that it links to."""
    folder = served_path(page).parent
    linked = set()

    def relink(element: re.Match[str]) -> str:
        path, hash_sign, anchor = element["url"].partition("#")
        if not path or re.match(r"[a-z]+:", path):
            return element[0]
        target = (page.parent / path).resolve()
        if target.suffix not in {".md", *COPIED}:
            return element["text"] or ""  # source code is not served, so only the link's text remains
        linked.add(target)
        url = os.path.relpath(served_path(target), folder) + hash_sign + anchor
        return element[0].replace(f'"{element["url"]}"', f'"{url}"', 1)

    body = MarkdownIt("commonmark").enable("table").render(page.read_text(encoding="utf-8"))
    body = re.sub(r'<img src="(?P<url>[^"]*)"(?P<text>)[^>]*>', relink, body)
    body = re.sub(r'<a href="(?P<url>[^"]*)">(?P<text>.*?)</a>', relink, body, flags=re.S)
    body = re.sub(r"<h(\d)>(.*?)</h\1>", add_heading_id, body)
    title = plain_text(body.partition("</h1>")[0]).strip()
    return PAGE.format(title=title, root=os.path.relpath(".", folder), body=body), linked


def build(out: Path) -> None:
    pending = set(DOCS.rglob("*.md"))
    written = set()
    while pending:
        source = pending.pop()
        written.add(source)
        target = out / served_path(source)
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.suffix == ".md":
            html, linked = render(source)
            target.write_text(html, encoding="utf-8")
            pending |= linked - written
        else:
            shutil.copyfile(source, target)
    shutil.copyfile(HERE / "style.css", out / "style.css")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build(Path(sys.argv[1]))
