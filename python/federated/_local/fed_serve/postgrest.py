"""Downloads the pinned release of PostgREST into a cache, verifies it, and unpacks its program.

scripts/demo runs this file before any package is installed, so it imports only the standard library:

    python3 -I postgrest.py PIN FOLDER
"""

from __future__ import annotations

import hashlib
import io
import os
import platform
import queue
import re
import shlex
import sys
import tarfile
import threading
import urllib.request
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from typing import Any

CONNECT_SECONDS = 8.0
SILENT_SECONDS = 30.0
# The script's exit status if the release cannot be had. A wrong checksum has status 1.
EXIT_UNAVAILABLE = 3


class ReleaseUnavailable(Exception):
    """Says why the archive could not be downloaded."""


class WrongChecksum(Exception):
    """Says that an archive is not the pinned one."""


def open_url(url: str) -> Any:
    """Connect within CONNECT_SECONDS. A socket's timeout covers neither the name lookup nor all addresses together."""
    outcome: queue.SimpleQueue[Any] = queue.SimpleQueue()

    def connect() -> None:
        try:
            outcome.put(urllib.request.urlopen(url, timeout=SILENT_SECONDS))
        except Exception as error:
            outcome.put(error)

    threading.Thread(target=connect, daemon=True).start()
    try:
        response = outcome.get(timeout=CONNECT_SECONDS)
    except queue.Empty:
        raise TimeoutError(f"no answer within {CONNECT_SECONDS:g} seconds") from None
    if isinstance(response, Exception):
        raise response
    return response


@dataclass(frozen=True)
class PinnedRelease:
    url: str
    sha256: str

    @classmethod
    def read(cls, pin: Path) -> PinnedRelease:
        """Read this machine's archive from postgrest-release.conf."""
        values, machine = dict(re.findall(r"(?m)^postgrest_(\w+)=(\S+)$", pin.read_text())), platform.machine()
        if f"sha256_{machine}" not in values:
            raise ReleaseUnavailable(f"PostgREST has no release for {machine}. Build it, and put it on the PATH")
        releases, tag = os.environ.get("FEDERATED_POSTGREST_MIRROR") or values["releases"], f"v{values['version']}"
        archive = f"postgrest-{tag}-linux-static-{machine.replace('_', '-')}.tar.xz"
        return cls(f"{releases.rstrip('/')}/{tag}/{archive}", values[f"sha256_{machine}"])

    @property
    def cached(self) -> Path:
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        return cache / "federated/postgrest" / self.url.rpartition("/")[2]

    def verified(self, archive: bytes, source: object, advice: str) -> bytes:
        if (found := hashlib.sha256(archive).hexdigest()) != self.sha256:
            raise WrongChecksum(f"the SHA-256 checksum of {source} is {found}, but must be {self.sha256}. {advice}")
        return archive

    def download(self) -> None:
        """Fill the cache, unless it has the archive. Only a complete and verified archive gets there."""
        if self.cached.exists():
            return
        try:
            with open_url(self.url) as response:
                archive = self.verified(response.read(), self.url, "Nothing was installed")
        except (OSError, HTTPException, ValueError) as error:
            cause = "the transfer was cut off" if isinstance(error, HTTPException) else getattr(error, "reason", error)
            raise ReleaseUnavailable(
                f"could not download PostgREST: {cause}.\nPut postgrest on the PATH, or get this file by other means:\n"
                f"  curl -fL --create-dirs -o {shlex.quote(str(self.cached))} {self.url}"
            ) from None
        self.cached.parent.mkdir(parents=True, exist_ok=True)
        new = self.cached.with_suffix(f".{os.getpid()}")
        try:
            new.write_bytes(archive)
            new.replace(self.cached)
        finally:
            new.unlink(missing_ok=True)

    def archive(self) -> bytes:
        return self.verified(self.cached.read_bytes(), self.cached, "Delete this file, and try again")

    def unpack(self, folder: Path) -> Path:
        """Write the program into a folder. The server's user may not be able to read the cache."""
        with tarfile.open(fileobj=io.BytesIO(self.archive())) as archive:
            content = archive.extractfile("postgrest")
            assert content is not None
            (program := folder / "postgrest").write_bytes(content.read())
        program.chmod(0o755)
        return program


if __name__ == "__main__":
    try:
        (release := PinnedRelease.read(Path(sys.argv[1]))).download()
        release.unpack(Path(sys.argv[2]))
    except (ReleaseUnavailable, WrongChecksum, OSError) as problem:
        print(problem, file=sys.stderr)
        sys.exit(EXIT_UNAVAILABLE if isinstance(problem, ReleaseUnavailable) else 1)
