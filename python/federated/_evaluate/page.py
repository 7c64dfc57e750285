"""Renders a simulation's report as one HTML page. The template escapes every text, including those in the plots."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

import jinja2

from .._util.notes import WARNING
from .._util.tables import Table
from .plots import Plot

TEMPLATES = jinja2.Environment(
    loader=jinja2.FileSystemLoader(Path(__file__).with_name("templates")),
    autoescape=True,
    undefined=jinja2.StrictUndefined,
    trim_blocks=True,
    keep_trailing_newline=True,
)


class Section(NamedTuple):
    title: str
    blocks: Sequence[str | Table | Plot]
    # A finding that the reader should take away. It comes first, and highlights the section.
    finding: str = ""


def page(verdict: str, caveats: Iterable[str], sections: Iterable[Section]) -> str:
    template = TEMPLATES.get_template("report.html")
    return template.render(verdict=verdict, caveats=caveats, sections=sections, WARNING=WARNING)
