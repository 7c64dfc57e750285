"""Lists the files in a site's data folder."""

from __future__ import annotations

import os
import unicodedata
from collections.abc import Iterator
from contextlib import suppress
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


def table_parts(folder: Path) -> Iterator[Path]:
    """Yield the files that hold a table's rows, without the writer's markers and checksums."""
    return (path for path in files_in(folder) if not any(part[0] in "._" for part in path.relative_to(folder).parts))


def is_parquet_folder(path: Path) -> bool:
    with suppress(OSError, StopIteration):
        if (first := next(table_parts(path))).is_file():
            with first.open("rb") as file:
                return file.read(4) == b"PAR1"
    return False


def as_on_disk(path: Path, listings: dict[Path, dict[str, str]]) -> Path:
    """Find a path whose accents are encoded differently on disk. `listings` remembers the folders between calls."""
    if str(path).isascii() or os.path.exists(path):
        return path
    if (folder := as_on_disk(path.parent, listings)) not in listings:
        listings[folder] = {}
        with suppress(OSError, ValueError):
            listings[folder] = {one: name for name in sorted(os.listdir(folder)) for one in spellings(name)}
    return folder / listings[folder].get(unicodedata.normalize("NFC", path.name), path.name)


def spellings(name: str) -> Iterator[str]:
    # macOS decomposes accents, and archives from Windows leave names in a code page.
    for encoding in ("utf-8", "cp1252", "cp850"):
        with suppress(UnicodeError):
            yield unicodedata.normalize("NFC", os.fsencode(name).decode(encoding))
