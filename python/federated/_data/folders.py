"""Lists the files in a site's data folder."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path


def files_in(folder: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    """Yield the files in name order, recursing into subfolders and following symbolic links.

    A subfolder that is hidden, unreadable or part of a link cycle is yielded like a file, so that it can be reported.
    """
    above = (*above, folder.resolve())
    for path in sorted(folder.iterdir()):
        try:
            is_entered = path.is_dir() and not path.name.startswith(".") and path.resolve() not in above
            yield from files_in(path, above) if is_entered else [path]
        except PermissionError:
            yield path
