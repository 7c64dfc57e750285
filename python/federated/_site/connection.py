"""A site's connection to its coordinator, with the site's own credential."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
import json
import os
import re
import secrets
import ssl
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._client.connections import trial
from .._client.connections.coordinator import Coordinator
from .._client.connections.web import Web
from .._util import program
from ..errors import NO_CONNECTION, FederatedError
from .folder import Folder, read_json, write_file, write_json
from .invitation import connect_as_invited, connect_unverified, fetch_invitation, tls_context

if TYPE_CHECKING:
    from .._island.island import IslandRunner

# Where distributions keep their CAs, for a Python that was built for another one.
SYSTEM_CAS = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem")
NOT_THE_SAME = (
    "cannot prove that it is the coordinator that this Island has joined, so nothing was changed."
    " Check the address, or ask for a new invitation"
)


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

    def verify_move(self, url: str) -> str | None:
        """Check that the site's coordinator is now at `url`, and return its private CA. No credential is revealed."""
        if trial.is_trial(url) != trial.is_trial(self.url):
            raise FederatedError(f"the credential for {self.url} cannot be used at {url}; ask for a new invitation")
        if not trial.is_trial(url):
            return verify_issuer(url, self.folder.token.read_text().strip())
        try:
            # With SCRAM and channel binding, the server proves that it knows the password's verifier.
            Connection(self.folder, url).open()
        except trial.LoginRefused:
            raise FederatedError(f"{url.removeprefix(trial.SCHEME)} {NOT_THE_SAME}") from None
        return None

    def reaches(self, url: str) -> bool:
        """Return whether `url` is this connection's coordinator, perhaps under another address."""
        with contextlib.suppress(FederatedError, OSError):
            if url != self.url:
                self.verify_move(url)
            return True
        return False

    def download(self, coordinator: Coordinator, version: Mapping[str, Any], file: Path) -> None:
        self.save_ca_bundle()
        coordinator.fed("model", "export", str(version["workload_id"]), str(file), "--version", str(version["version"]))

    @contextlib.contextmanager
    def for_transfer(self, ca: str | None, code: str | None = None) -> Iterator[Coordinator]:
        """Connect with the site's credential, or with an invitation, which stays valid. The folder is not written."""
        if trial.is_trial(self.url):
            yield self.open() if code is None else connect_as_invited(self.url, code)
            return
        cas = self.trusted_cas(ca)
        with tempfile.NamedTemporaryFile("w", suffix=".pem") as bundle:
            print(cas or "", file=bundle, flush=True)
            if code is None:
                token = self.folder.token.read_text().strip()
            else:
                token = fetch_invitation(self.url, code, cas)["invite"]
            yield Web(self.url, token, bundle.name if cas else None, context=tls_context(cas))

    def island(self, host_id: str, **options: Any) -> IslandRunner:
        """Return an Island that uses this connection. `options` are those of fed island run."""
        # fed status should not wait for numpy.
        from .._island.island import IslandRunner

        if not trial.is_trial(self.url):
            return IslandRunner(
                host_id, url=self.url, token_file=self.folder.token, ca_file=self.save_ca_bundle(), **options
            )
        login = read_json(self.folder.login)
        island = IslandRunner(host_id, dsn=trial.conninfo(self.url, **login), **options)
        island.env = {**trial.without_libpq_variables(island.env), "PGPASSWORD": login["password"]}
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
        program.run("island", "enroll", *arguments, given=invitation["invite"])
        self.folder.login.unlink(missing_ok=True)


def verify_issuer(url: str, token: str) -> str | None:
    """Have a server prove that it issued a token, without sending the token, and return the server's private CA.

    The proof covers the coordinator's own address, so a server that relays the challenge cannot pass for it.
    """
    nonce = secrets.token_hex(32)
    try:
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        proof = connect_unverified(url).request("rpc/coordinator_proof", {"jti": claims["jti"], "nonce": nonce})
    except FederatedError as error:
        if error.exit_code == NO_CONNECTION:
            raise
        raise FederatedError(f"{url} {NOT_THE_SAME} ({error})") from None
    except ValueError, LookupError:
        raise FederatedError("this Island's token is damaged; ask for a new invitation") from None
    own_url, ca, mac = (str(proof.get(key) or "") if isinstance(proof, dict) else "" for key in ("url", "ca", "mac"))
    message = f"coordinator\n{nonce}\n{own_url}\n{ca}".encode(errors="replace")
    expected = hmac.new(hashlib.sha256(token.encode()).digest(), message, "sha256").hexdigest()
    if not hmac.compare_digest(expected.encode(), mac.encode(errors="replace")):
        raise FederatedError(f"{url} {NOT_THE_SAME}")
    if canonical(own_url) != canonical(url):
        stated = f"gives its address as {own_url}. Use that address, or ask" if own_url else "states no address. Ask"
        raise FederatedError(
            f"the coordinator behind {url} {stated} its administrator to set federated.public_url to the new one"
        )
    return ca or None


def canonical(url: str) -> str:
    return re.sub(r"^(https://[^/]+):443(?=/|$)", r"\1", url.lower().rstrip("/"))
