"""Keeps a site from using rows about which a doubt has to be settled first."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from .._read.sheet import Doubt, Question
from .._util.text import one_line
from ..errors import FederatedError
from . import new_rows, service
from .consent import gaps
from .dataset import Reading
from .folder import Folder
from .site import Site

if TYPE_CHECKING:
    from ..recipes.protocol import RecipeProtocol


class InDoubt(FederatedError):
    """Reports doubts for which the reader had no safe way to go on. The message names the options that settle them."""

    def __init__(self, doubts: Sequence[Doubt]) -> None:
        super().__init__(" Also, ".join(one_line(doubt.problem) for doubt in doubts))
        self.doubts = doubts


def refuse_doubtful(recipe: RecipeProtocol, reading: Reading, folder: Folder, has_epsilon: bool) -> None:
    """Add the doubts about persons and new rows to the sheet's own, and raise those that need an answer."""
    sheet = reading.sheet
    new_rows.doubt_values(folder, reading)
    if about_persons := gaps.person_doubt(recipe, sheet, reading.examples, has_epsilon):
        sheet.doubts.append(about_persons)
    if blocking := [doubt for doubt in sheet.doubts if doubt.stops or doubt.safe_answer is not None]:
        raise InDoubt(blocking)


def with_remedy(error: Exception, site: Site) -> str:
    """Return the message of a failed reading, with the command that lets a site that has joined answer it."""
    resume = service.resume_command(site)
    if isinstance(error, Question):
        return f"{error}, using {resume} --answer"
    if not isinstance(error, InDoubt):
        return str(error)
    # The command restarts a service by itself.
    stop = f"stop {site.name} and " if site.folder.is_running() and not service.unit_of(site).exists() else ""
    if any(doubt.stops for doubt in error.doubts):
        return f"{error} Correct the data, or {stop}give that option to {resume}"
    return f"{error} To agree to the new split, {stop}run {resume} --accept-changes"
