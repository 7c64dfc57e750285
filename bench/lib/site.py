"""nginx and PostgREST in front of a cluster, with the configuration that is shipped."""

import os
import pathlib
import shutil
import subprocess

from lib.cluster import LIB
from lib.federation import Federation

STAND_IN = LIB.parent.parent / "test" / "http" / "postgrest-standin"
# What curl is measured with: the files of one directory, which it may also write.
FILES = "location /files/ { root %s; dav_methods PUT; client_max_body_size 0; }"


class Site:
    """Runs inside a with statement. The API server is $POSTGREST, or the one on the PATH, or the tests' stand-in."""

    def __init__(self, fed: Federation) -> None:
        self.fed = fed
        self.directory = fed.cluster.directory / "http"
        self.files = self.directory / "files"
        self.ca_file = self.directory / "tls" / "ca.pem"
        self.program = os.environ.get("POSTGREST") or shutil.which("postgrest") or str(STAND_IN)

    def shell(self, script: str) -> None:
        library = 'set -euo pipefail; . "$0/common.sh"; . "$0/cluster.sh"; . "$0/http.sh"; '
        subprocess.run(["bash", "-c", library + script, LIB, self.directory], check=True,
                       env={**self.fed.cluster.environment(), "POSTGREST": self.program})

    def __enter__(self) -> "Site":
        self.files.mkdir(parents=True)
        self.shell('http_prepare "$1" "$PGHOST" "$PGDATABASE"')
        self.port = int((self.directory / "url").read_text().rpartition(":")[2])
        site = self.directory / "nginx-site.conf"
        site.write_text(site.read_text().replace("location = /get {", FILES % self.directory + "\n\tlocation = /get {"))
        try:
            self.shell('http_start "$1"')
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.shell('http_stop "$1"')

    def version(self) -> str:
        if self.program == str(STAND_IN):
            return "the tests' stand-in for PostgREST"
        return subprocess.run([self.program, "--version"], capture_output=True, text=True, check=True).stdout.strip()

    def token_file(self, island: int) -> pathlib.Path:
        return self.token_of(f"island-{island}", "island")

    def token_of(self, subject: str, role: str) -> pathlib.Path:
        path = self.directory / f"token-{subject}"
        if not path.exists():
            path.touch(0o600)
            path.write_text(self.fed.value("SELECT federated_issue_token(%s, %s)", subject, role))
        return path

    def empty_cache(self) -> None:
        for entry in (self.directory / "federated-models").iterdir():
            entry.unlink()
