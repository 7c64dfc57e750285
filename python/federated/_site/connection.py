"""A site's connection to its coordinator, with the site's own credential."""

from __future__ import annotations

import json
import os
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .. import _program
from .._connections import trial
from .._connections.coordinator import Coordinator
from .._connections.web import Web
from ..errors import FederatedError
from .folder import Folder, read_json, write_file, write_json
from .invitation import connect_as_invited, tls_context

if TYPE_CHECKING:
    from .._island.island import Island

# Where distributions keep their CAs, for a Python that was built for another one.
SYSTEM_CAS = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem")


@dataclass(frozen=True)
class Connection:
    folder: Folder
    url: str

    def trusted_cas(self, ca: str | None = None) -> str | None:
        """Return `ca` or the site's CA, with the machine's CAs: a coordinator may get a public certificate."""
        own = [ca] if ca else [self.folder.ca.read_text(errors="ignore")] if self.folder.ca.exists() else []
        # Python and libcurl each read only one of these variables.
        files = sorted(filter(os.path.isfile, {os.environ.get(one, "") for one in ("CURL_CA_BUNDLE", "SSL_CERT_FILE")}))
        if not own and len(files) < 2:
            return None
        files = files or [*filter(os.path.isfile, (ssl.get_default_verify_paths().cafile or "", *SYSTEM_CAS))][:1]
        # Comments between certificates need not be ASCII.
        texts = [*(Path(file).read_text(errors="ignore") for file in files), *own]
        return "\n".join(texts).encode("ascii", "ignore").decode()

    def save_ca_bundle(self) -> Path | None:
        """Write the trusted CAs to the file that fed needs for transfers."""
        if (text := self.trusted_cas()) is None:
            return None
        write_file(self.folder.path / "ca-bundle.pem", text)
        return self.folder.path / "ca-bundle.pem"

    def open(self, ca: str | None = None) -> Coordinator:
        """Connect without writing any file. The result is not kept for long, because fed renews the token."""
        if trial.is_trial(self.url):
            return trial.TrialDatabase(self.url, **json.loads(self.folder.login.read_text()))
        cas = self.trusted_cas(ca)
        bundle = self.folder.path / "ca-bundle.pem" if cas else None
        return Web(self.url, self.folder.token.read_text().strip(), bundle, context=tls_context(cas))

    def download(self, coordinator: Coordinator, version: Mapping[str, Any], file: Path) -> None:
        self.save_ca_bundle()
        coordinator.fed("model", "export", str(version["workload_id"]), str(file), "--version", str(version["version"]))

    def island(self, host_id: str, **options: Any) -> Island:
        """Return an Island that uses this connection. `options` are those of fed island run."""
        # fed status should not wait for numpy.
        from .._island.island import Island

        if not trial.is_trial(self.url):
            return Island(host_id, url=self.url, token_file=self.folder.token, ca_file=self.save_ca_bundle(), **options)
        login = read_json(self.folder.login)
        island = Island(host_id, dsn=trial.conninfo(self.url, **login), **options)
        island._env = {**trial.without_libpq_variables(island._env), "PGPASSWORD": login["password"]}
        return island

    def redeem(self, invitation: Mapping[str, Any], code: str, ca: str | None, capabilities: Mapping[str, Any]) -> None:
        """Exchange an invitation for a token or a database login, and store that."""
        self.folder.ca.unlink(missing_ok=True)
        if trial.is_trial(self.url):
            login = {"role": invitation["role"], "password": invitation["password"]}
            try:
                connect_as_invited(self.url, code).redeem(code, login["password"], capabilities)
            except FederatedError as error:
                # If only the response was lost, now or at an earlier attempt, the login works.
                try:
                    trial.TrialDatabase(self.url, **login)
                except FederatedError:
                    raise error from None
            write_json(self.folder.login, login)
            return
        arguments = ["--url", self.url, "--invite", "-", "--token-file", str(self.folder.token)]
        if ca:
            write_file(self.folder.ca, ca)
            arguments += ["--ca-file", str(self.save_ca_bundle())]
        arguments += ["--capabilities", json.dumps(capabilities)]
        _program.run("island", "enroll", *arguments, given=invitation["invite"])
        self.folder.login.unlink(missing_ok=True)
