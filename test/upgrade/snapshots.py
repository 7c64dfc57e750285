"""Stores a folder in an archive, and restores it at another path and for a coordinator on another port."""

from __future__ import annotations

import io
import os
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path


def local_values(folder: Path, port: int) -> dict[str, str]:
    """Return the strings that differ from run to run, by their placeholders in an archive."""
    return {"@FOLDER@": str(folder), "@ADDRESS@": f"127.0.0.1:{port}"}


def replaced(content: bytes, replacements: Mapping[str, str]) -> bytes:
    """Return a text file with the replacements, and any other file as it is."""
    if b"\0" not in content:
        for old, new in replacements.items():
            content = content.replace(old.encode(), new.encode())
    return content


def pack(folder: Path, port: int, paths: Iterable[Path], archive: Path) -> None:
    placeholders = {value: name for name, value in local_values(folder, port).items()}
    with tarfile.open(archive, "w:xz", preset=9) as tar:
        for path in sorted(paths):
            entry = tarfile.TarInfo(str(path.relative_to(folder)))
            entry.mode, content = path.lstat().st_mode & 0o777, b""
            if path.is_symlink():
                entry.type, entry.linkname = tarfile.SYMTYPE, os.path.relpath(path.resolve(), path.parent)
            elif path.is_dir():
                entry.type = tarfile.DIRTYPE
            else:
                content = replaced(path.read_bytes(), placeholders)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))


def unpack(archive: Path, folder: Path, port: int) -> None:
    """Give each file the present time, because a site's limit counts only the evaluations of the last year."""
    with tarfile.open(archive) as tar:
        for entry in tar:
            path = folder / entry.name
            if entry.issym():
                path.symlink_to(entry.linkname)
            elif entry.isdir():
                path.mkdir(entry.mode)
            else:
                path.touch(entry.mode)
                path.write_bytes(replaced(tar.extractfile(entry).read(), local_values(folder, port)))
