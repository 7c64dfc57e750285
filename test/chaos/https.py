"""The way over HTTPS: nginx and PostgREST between Islands and server, with the files that people install."""

import contextlib
import http.client
import os
import pathlib
import ssl
import subprocess
from urllib.parse import urlsplit

TREE = pathlib.Path(__file__).resolve().parents[2]
LIBRARY = 'set -euo pipefail; for part in common cluster http; do . "$0/scripts/lib/$part.sh"; done; '
PART = 2096640  # bytes of a model in a full cache file


class Site:
    """Leads to whichever cluster the server has at the moment."""

    def __init__(self, server):
        self.server, self.directory = server, server.directory / "http"
        self.authority = self.directory / "tls" / "ca.pem"
        self.shell('http_prepare "$1" "$PGHOST" "$PGDATABASE"; http_start "$1"')
        self.port = urlsplit((self.directory / "url").read_text(encoding="ascii").strip()).port

    def accepts(self, token):
        context = ssl.create_default_context(cafile=self.authority)
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=context)) as api:
            api.request("GET", "/api/v1/federated/sessions?limit=1", headers={"Authorization": f"Bearer {token}"})
            return api.getresponse().status == 200

    def certificate(self):
        """For somebody who pretends to be the server."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.directory / "tls" / "cert.pem", self.directory / "tls" / "key.pem")
        return context

    def cached_parts(self, last):
        """Return the cache files with the last, or else the first, part of each model. Files with a suffix are being written."""
        parts = []
        for path in (self.directory / "federated-models").glob("*"):
            with contextlib.suppress(FileNotFoundError):
                size = path.stat().st_size
                if not path.suffix and size > 0 and (size < PART) == last:
                    parts.append(path)
        return parts

    def shell(self, script):
        environment = {"POSTGREST": str(TREE / "test" / "http" / "postgrest-standin"), **os.environ, "PGHOST": str(self.server.address),
                       "PGUSER": "postgres", "PGDATABASE": "postgres"}
        subprocess.run(["bash", "-c", LIBRARY + script, TREE, self.directory], env=environment, check=True)

    def close(self):
        self.shell('http_stop "$1"')
