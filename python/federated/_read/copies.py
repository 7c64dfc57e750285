"""Keeps a file with copies of a user's rows from being more readable than the sources of these rows."""

from __future__ import annotations

import os
import stat
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from .._util.text import warn
from ..errors import FederatedError
from .folders import table_parts

# Stands for a source that has no permissions to follow, and thus counts as private.
NO_FILE = Path(os.devnull)
# The readers of a file are these two, or the members of a group with any other ID.
EVERYBODY, ONLY_OWNER = -1, -2


def is_on_disk(source: Path) -> bool:
    """Tell a file or folder of rows from a query or a stream."""
    # Standard input is held in a file without a name, which does not resolve.
    resolved = source.resolve()
    return resolved.is_dir() or (resolved.is_file() and source.suffix.lower() != ".sql")


def restrict_copy(copy: Path, sources: Iterable[Path], is_folder: bool = False) -> None:
    """Let nobody else read `copy` who cannot read all sources. Call it before writing; it may create `copy`."""
    is_new = not copy.exists()
    if not (is_new or copy.is_file() or copy.is_dir()) or (readers := readers_of(sources, copy)) == EVERYBODY:
        return
    if is_new and is_folder:
        copy.mkdir(0o700, parents=True)
    elif is_new:
        # A reader who opened a wider file now could go on reading after chmod.
        os.close(os.open(copy, os.O_WRONLY | os.O_CREAT, 0o600))
    before = copy.stat()
    wanted = (0o777 if is_folder else 0o666) & ~umask() if is_new else stat.S_IMODE(before.st_mode)
    if readers != ONLY_OWNER and wanted & stat.S_IRWXG:
        with suppress(OSError):
            os.chown(copy, -1, readers)
    # The group's permissions would also apply to everybody whom an ACL names.
    forbidden = 0o007 if copy.stat().st_gid == readers and not acl_permissions(copy) else 0o077
    with suppress(OSError):
        copy.chmod(wanted & ~forbidden)
    report_mode(copy, before, forbidden, is_new)


def report_mode(copy: Path, before: os.stat_result, forbidden: int, is_new: bool) -> None:
    """Say if a file's readers have changed, or could not be changed."""
    after, problem = copy.stat(), "more readable than the source of its rows"
    mode = stat.S_IMODE(after.st_mode)
    if mode & forbidden and not is_new and before.st_uid != os.geteuid():
        raise FederatedError(f'"{copy}" is {problem}, and belongs to another user; remove it, or choose another name')
    if mode & forbidden:
        warn(f'"{copy}" may be {problem}, because its file system keeps no permissions')
    elif not is_new and (before.st_mode, before.st_gid) != (after.st_mode, after.st_gid):
        warn(f'"{copy}" was {problem}, and now has mode {mode:04o} and group {after.st_gid}')


def readers_of(sources: Iterable[Path], copy: Path) -> int:
    """Return who can read all sources. A folder that also encloses the copy protects both alike."""
    files, folders = set[Path](), set[Path]()
    for source in sources:
        if not is_on_disk(source):
            return ONLY_OWNER
        parts = [source, *table_parts(source)] if source.is_dir() else [source]
        files.update(part.resolve() for part in parts if os.path.exists(part))
    for file in files:
        folders.update(file.parents)
    found = {permitted(file, stat.S_IROTH) for file in files}
    found |= {permitted(folder, stat.S_IXOTH) for folder in folders - set(copy.resolve().parents)}
    found.discard(EVERYBODY)
    return ONLY_OWNER if len(found) > 1 else next(iter(found), EVERYBODY)


def permitted(path: Path, permission: int) -> int:
    """Return who certainly has a permission, which is given as the bit for others."""
    status, entries = path.stat(), acl_permissions(path)
    group, others = status.st_mode >> 3, status.st_mode
    if all(granted & permission for granted in (group, others, *entries)):
        return EVERYBODY
    return status.st_gid if group & permission and not entries else ONLY_OWNER


def acl_permissions(path: Path) -> list[int]:
    """Return the permissions of each entry in a file's POSIX ACL, if it has one."""
    try:
        acl = os.getxattr(path, "system.posix_acl_access")
    except OSError:
        return []
    # A version is followed by each entry's tag, permissions and ID.
    return [permissions for _, permissions, _ in struct.iter_unpack("<HHI", acl[4:])]


def umask() -> int:
    os.umask(mask := os.umask(0o077))
    return mask
