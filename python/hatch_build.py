"""Compiles the command fed into the wheel, and takes its sources along in a source distribution.

FEDERATED_SERVER names the folder of a relocatable PostgreSQL with the extension, which then comes along.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sysconfig
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

LAYERS = ("common", "server", "model", "round", "trainer", "masks", "island", "fed")
SOURCES = (
    "federated.control",
    "LICENSE",
    "client/Makefile",
    *(f"client/{layer}/**/*.[ch]" for layer in LAYERS),
    "src/core/**/*.[ch]",
)
LIBRARIES = ("libpq", "libcurl", "jansson", "libcrypto")
ADVICE = """federated contains the command fed, which is written in C. To compile it, install a C compiler, make,
pkg-config and the headers of libpq, libcurl, jansson, libunistring and OpenSSL. On Debian and Ubuntu:
    apt-get install build-essential pkg-config libpq-dev libcurl4-openssl-dev libjansson-dev libssl-dev \\
        libunistring-dev"""


def missing() -> list[str]:
    """What of the tools and libraries is not there."""
    pkg_config = os.environ.get("PKG_CONFIG", "pkg-config")
    tools = [tool for tool in ("make", os.environ.get("CC", "cc").split()[0], pkg_config) if not shutil.which(tool)]
    return tools or [name for name in LIBRARIES if subprocess.run([pkg_config, "--exists", name]).returncode != 0]


def compiled(folder: Path) -> Path:
    """The program, made of the sources in a folder."""
    make = ["make", "-C", str(folder / "client"), f"-j{os.cpu_count() or 1}", "WERROR=", "fed/fed"]
    made = subprocess.run(make, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if made.returncode != 0:
        raise RuntimeError(f"fed could not be compiled:\n{made.stdout[-4000:]}\n{ADVICE}")
    return folder / "client/fed/fed"


class FedBuildHook(BuildHookInterface[Any]):
    """Builds in a folder of its own: a checkout may be read-only, or hold objects of another compiler."""

    folder = ""

    def sources(self) -> Iterator[tuple[Path, str]]:
        """Each file, and its place below the root of the project."""
        packed = Path(self.root, "native")
        root = packed if packed.is_dir() else Path(self.root).parent
        for pattern in SOURCES:
            for path in root.glob(pattern):
                yield path, str(path.relative_to(root))

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if self.target_name == "sdist":
            build_data["force_include"].update({str(path): f"native/{name}" for path, name in self.sources()})
            return
        lacking = missing()
        if lacking:
            raise RuntimeError(f"missing: {', '.join(lacking)}\n{ADVICE}")
        self.folder = tempfile.mkdtemp(prefix="federated-build-")
        for path, name in self.sources():
            target = Path(self.folder, name)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, target)
        build_data["force_include"][str(compiled(Path(self.folder)))] = "federated/bin/fed"
        server = os.environ.get("FEDERATED_SERVER")
        if server:
            build_data["force_include"][server] = "federated/server"
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{sysconfig.get_platform().replace('-', '_').replace('.', '_')}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self.folder:
            shutil.rmtree(self.folder, ignore_errors=True)
