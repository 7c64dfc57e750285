"""The files of a folder that is a site's data."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path


def files_in(folder: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    """In the order of their names, also those in subfolders and behind links.

    A subfolder that is hidden, unreadable or inside itself is listed like a file, so that it can be reported.
    """
    above = (*above, folder.resolve())
    for path in sorted(folder.iterdir()):
        try:
            is_entered = path.is_dir() and not path.name.startswith(".") and path.resolve() not in above
            yield from files_in(path, above) if is_entered else [path]
        except PermissionError:
            yield path
