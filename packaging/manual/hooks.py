"""These MkDocs hooks adapt pages that were written to be read in the source tree."""

import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

TOP = Path(__file__).resolve().parents[2]
DOCS = TOP / "docs"
SERVED = {".md", ".svg", ".png", ".json", ".yml", ".ipynb"}
LINK = re.compile(r"\[(?P<text>[^\]]*)\]\((?P<path>[\w./-]+)(?P<anchor>#[^)]*)?\)")


def served_path(source: Path) -> Path:
    """Return a file's path in the manual, where files from outside docs/ are in source/."""
    return source.relative_to(DOCS) if DOCS in source.parents else "source" / source.relative_to(TOP)


def github_anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", separator)


def navigation() -> list[dict[str, list[str]]]:
    """Return a section for each heading of the table of contents, with the pages that it is the first to link to."""
    sections = []
    listed = set()
    for part in (DOCS / "README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        linked = dict.fromkeys(link["path"] for link in LINK.finditer(part))
        pages = [path for path in linked if path.endswith(".md") and not path.startswith("../") and path not in listed]
        listed.update(pages)
        if pages:
            sections.append({part.partition("\n")[0]: pages})
    return sections


def on_config(config: MkDocsConfig) -> None:
    config.nav = navigation()
    config.mdx_configs["toc"] = {"slugify": github_anchor}


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the files outside docs/ that can be reached by links."""
    pending = list(DOCS.rglob("*.md"))
    found = set()
    while pending:
        page = pending.pop()
        for link in LINK.finditer(page.read_text(encoding="utf-8")):
            target = (page.parent / link["path"]).resolve()
            if target.suffix not in SERVED or DOCS in target.parents or target in found:
                continue
            found.add(target)
            file = File(str(served_path(target)), str(TOP), config.site_dir, config.use_directory_urls)
            file.abs_src_path = str(target)
            files.append(file)
            if target.suffix == ".md":
                pending.append(target)


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Point each link to the served file. Source code is not served, so only the text of such a link remains."""
    source = Path(page.file.abs_src_path).resolve()

    def relink(link: re.Match[str]) -> str:
        target = (source.parent / link["path"]).resolve()
        if target.suffix not in SERVED:
            return link["text"]
        path = os.path.relpath(served_path(target), served_path(source).parent)
        return f"[{link['text']}]({path}{link['anchor'] or ''})"

    return LINK.sub(relink, markdown)
