"""Runs the parsers in a child process, so that no document can crash a site, stall it or exhaust its memory."""

from __future__ import annotations

import hashlib
import importlib
import json
import os
import re
import resource
import signal
import subprocess
import sys
from collections import Counter
from contextlib import suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, ClassVar, Self

from ..._util.text import pip_command
from ...errors import FederatedError
from ..cache import Cache
from ..formats.decoding import EncodingError
from .formats import DAMAGED

MAX_CPU_SECONDS, MAX_MEMORY, MAX_CHARACTERS = 20.0, 2**31, 50_000_000
TOO_COMPLEX = "too complex to read within the limits on time and memory; split it, or save it as plain text"
# Raise this when an extractor's results change, so that stored ones are replaced.
REVISION = 3


class MissingLibrary(FederatedError):
    """Stops a reading, because it would otherwise lack all documents of a format."""


class Extractor:
    """Extracts the documents of one reading, unless the site's cache or this process knows them already."""

    # A site reads its data several times before it has a folder for the cache.
    recent: ClassVar[dict[str, str]] = {}

    def __init__(self, cache_file: Path | None = None) -> None:
        self.cache = Cache(cache_file, "documents")
        self.stored = self.cache.load()
        self.results: dict[str, str] = {}
        self.omitted: Counter[str] = Counter()
        self.child: tuple[subprocess.Popen[bytes], Connection] | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self.stop()
        self.cache.add({key: result for key, result in self.results.items() if key not in self.stored})
        if failure is None:
            self.cache.retain(self.results)
            Extractor.recent = self.results

    def text(self, kind: str, content: bytes, encoding: str | None) -> str:
        """Return a document's text. `encoding` applies to text that is not UTF-8 and declares no valid encoding."""
        key = f"{REVISION} {kind} {encoding} {hashlib.sha256(content).hexdigest()}"
        known = self.results.get(key) or self.stored.get(key) or self.recent.get(key)
        reply = known or self.ask(kind, content, encoding)
        if "missing" in (result := json.loads(reply)):
            command = pip_command("html-text", "pypdfium2", "python-docx")
            raise MissingLibrary(f'reading documents needs the module "{result["missing"]}". Run: {command}')
        self.results[key] = reply
        if "undecodable" in result:
            raise EncodingError(result["undecodable"])
        if "error" in result:
            raise FederatedError(result["error"])
        self.omitted.update(result["omitted"])
        return str(result["text"])

    def ask(self, kind: str, content: bytes, encoding: str | None) -> str:
        process, connection = self.child = self.child or start_child()
        try:
            connection.send((kind, content, encoding, MAX_CPU_SECONDS))
            return connection.recv_bytes().decode()
        except EOFError, OSError:
            status = process.wait()
            self.stop()
        if -status not in (signal.SIGPROF, signal.SIGSEGV, signal.SIGABRT, signal.SIGTRAP, signal.SIGILL):
            # The document is not to blame, so this is not stored.
            raise FederatedError(f"its reader ended with status {status}; try again")
        return json.dumps({"error": TOO_COMPLEX})

    def stop(self) -> None:
        if self.child:
            (process, connection), self.child = self.child, None
            process.kill()
            process.wait()
            connection.close()

    def notes(self) -> list[str]:
        counts = ", ".join(f"{name}: {count:,}" for name, count in self.omitted.most_common())
        return [f"Parts of the documents that are left out: {counts}."] if counts else []


def start_child() -> tuple[subprocess.Popen[bytes], Connection]:
    ours, theirs = Pipe()
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path)), "OPENBLAS_NUM_THREADS": "1"}
    with theirs:
        command = [sys.executable, "-c", f"from {__name__} import serve; serve()"]
        return subprocess.Popen(command, stdin=theirs.fileno(), cwd="/", env=env, start_new_session=True), ours


def serve() -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    # A lower limit may be in force already.
    with suppress(ValueError):
        resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY, MAX_MEMORY))
    with Connection(0) as connection, suppress(EOFError, OSError):
        while True:
            kind, content, encoding, seconds = connection.recv()
            # This counts CPU time, so a busy machine refuses no more documents than an idle one.
            signal.setitimer(signal.ITIMER_PROF, seconds)
            connection.send_bytes(json.dumps(extracted(kind, content, encoding)).encode())


def extracted(kind: str, content: bytes, encoding: str | None) -> dict[str, Any]:
    omitted: Counter[str] = Counter()
    try:
        text = importlib.import_module(f".{kind}", __package__).extract(content, omitted, encoding)
    except ImportError as error:
        return {"missing": error.name}
    except EncodingError as error:
        return {"undecodable": str(error)}
    except FederatedError as error:
        return {"error": str(error)}
    except MemoryError, RecursionError:
        return {"error": TOO_COMPLEX}
    except Exception:
        # The libraries raise all kinds of exceptions for a malformed file.
        return {"error": DAMAGED}
    if len(text) > MAX_CHARACTERS:
        return {"error": TOO_COMPLEX}
    return {"text": re.sub("\xad\n?|[\0\ud800-\udfff]", "", text.replace("\r\n", "\n")).strip(), "omitted": +omitted}
