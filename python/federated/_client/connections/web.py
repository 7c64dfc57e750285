"""The way to a coordinator over HTTPS, for creators without a connection to its database."""

from __future__ import annotations

import functools
import http.client
import json
import os
import ssl
import tempfile
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from ..._util import program
from ..._util.text import shell_words
from ..._util.values import plain
from ..._version import VERSION
from ...errors import NO_CONNECTION, FederatedError, with_exit_code
from .coordinator import PATIENCE, Coordinator, sentences, show_warning
from .retry import TransientError, with_retries

# What tells the rows of a view apart, where that is not their id: without an order pages may overlap.
KEYS = {
    "config_keys": "key",
    "metric_catalog": "name",
    "contributions": "session_id,round,host_id",
    "islands": "host_id",
    "versions": "version_id",
}

NOT_FOUND, TOO_MANY_REQUESTS = 404, 429
# These statuses mean that nginx is up, but PostgREST or the database is not.
UNAVAILABLE = (502, 503, 504)
# PostgREST reads both from the database, and may lack them for some seconds after an outage.
NO_SIGNING_KEYS, NO_ANONYMOUS_ROLE = "PGRST300", "PGRST302"
UNKNOWN_TOKEN, UNKNOWN_FUNCTION = "PGRST301", "PGRST202"

LOCAL = ("localhost", "127.0.0.1", "::1")


class UnknownEndpoint(FederatedError):
    """Reports that the server has no such path."""


class Straight(urllib.request.HTTPRedirectHandler):
    """Follows nobody: the token is for one server, and a POST would arrive elsewhere as a GET."""

    def redirect_request(self, *_: Any) -> None:
        return None


@functools.lru_cache(maxsize=8)
def load_cas(ca_file: str | Path | None, _cache_key: object) -> ssl.SSLContext:
    """Return a shared context. Parsing a machine's CAs is slow, and a site connects at every poll."""
    return ssl.create_default_context(cafile=ca_file)


def trusting(ca_file: str | Path | None) -> ssl.SSLContext:
    """The CAs in a file, or else those that fed uses: of CURL_CA_BUNDLE, SSL_CERT_FILE or this machine."""
    ca_file = ca_file or os.environ.get("CURL_CA_BUNDLE") or None
    defaults = ssl.get_default_verify_paths()
    try:
        files = map(os.stat, filter(None, [ca_file] if ca_file else [defaults.cafile, defaults.capath]))
        return load_cas(ca_file, (defaults, *((file.st_ino, file.st_size, file.st_ctime_ns) for file in files)))
    except OSError as error:
        form = "PEM format, which begins with -----BEGIN CERTIFICATE-----"
        raise FederatedError(f'"{ca_file}" has no certificates in {form}: {error.strerror}') from None


class Web(Coordinator):
    """Asks PostgREST, with a creator's token."""

    def __init__(
        self,
        url: str,
        token: str,
        ca_file: str | Path | None = None,
        env: Mapping[str, object] | None = None,
        context: ssl.SSLContext | None = None,
        insecure: bool = False,
    ) -> None:
        super().__init__(env)
        parts = urllib.parse.urlsplit(url)
        if parts.scheme != "https" and parts.hostname not in LOCAL and not insecure:
            raise FederatedError(f"the URL must begin with https:// to protect the token, but got {url!r}")
        self.url = url.rstrip("/")
        self.token = token
        context = context or trusting(ca_file)
        if insecure:
            # Other connections share the verifying context, so it must not change.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        # Without encryption a proxy could read the token.
        proxies = urllib.request.ProxyHandler({} if parts.hostname in LOCAL else None)
        self.opener = urllib.request.build_opener(Straight, proxies, urllib.request.HTTPSHandler(context=context))
        self.options = ["--url", self.url, *([] if ca_file is None else ["--ca-file", str(ca_file)])]
        self.options += ["--insecure"] * insecure
        # Whether the address and the token are right, so that errors will pass.
        self.has_answered = False
        if token:
            # This also reports a wrong address or token at once.
            self.check_version()

    def extension_version(self) -> str:
        try:
            found = self.request("rpc/extension_version")
        except UnknownEndpoint:
            # A coordinator that is too old lacks this endpoint, and its refusal should still name its version.
            return str(self.request("rpc/openapi")["info"]["version"])
        if not isinstance(found, dict) or "extension_version" not in found:
            raise FederatedError(f"{self.url} is not a coordinator: it does not state its version. Check the address")
        return str(found["extension_version"])

    def fed(self, *arguments: str, on_line: Callable[[str], None] | None = None) -> str:
        # Of mode 0600, and gone afterwards.
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(self.token)
            file.flush()
            return program.run(*arguments, *self.options, "--token-file", file.name, env=self.env, on_line=on_line)

    def rows(self, view: str, **equal: object) -> list[dict[str, Any]]:
        filters = {name: f"eq.{str(value).lower() if value is True else value}" for name, value in equal.items()}
        filters["order"] = KEYS.get(view, "id")
        found: list[dict[str, Any]] = []
        # How many rows an answer has at most is a setting of the server, so only an empty one is the last.
        while part := self.request(f"{view}?{urllib.parse.urlencode({**filters, 'offset': len(found)})}"):
            found += part
        return found

    def ask(self, function: str, **arguments: object) -> Any:
        if any(isinstance(value, str) for value in arguments.values()):
            # In a query string, PostgREST would take a text such as "cs.support" for a filter.
            return self.request(f"rpc/{function}", arguments, is_read=True)
        return self.request(f"rpc/{function}?{urllib.parse.urlencode(arguments)}")

    def call(self, function: str, **arguments: object) -> Any:
        if function == "start_session":
            session = self.request("rpc/create_session", arguments)
            show_notices(session)
            return session["id"]
        return self.request(f"rpc/{function}", arguments)

    def request(self, path: str, body: Mapping[str, object] | None = None, *, is_read: bool = False) -> Any:
        """Send a GET, or a POST if there is a body, and show the coordinator's warnings."""
        found = self.send(path, body, may_repeat=is_read or body is None)
        if isinstance(found, dict):
            for warning in found.get("warnings", ()):
                show_warning(warning["message"], warning["hint"])
        return found

    def send(self, path: str, body: Mapping[str, object] | None, may_repeat: bool) -> Any:
        """Send a request. With `may_repeat`, try again while the coordinator is unreachable."""
        # The coordinator refuses invitations to workloads that need a newer version.
        headers = {"Accept": "application/json, text/plain", "User-Agent": f"fed/{VERSION} (Python)"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        if self.member is not None:
            headers["X-Federated-Member"] = self.member
        data = None if body is None else json.dumps(plain(body)).encode()
        if data is not None:
            headers["Content-Type"] = "application/json"
        patience = PATIENCE if self.has_answered and may_repeat else 0
        return with_retries(lambda: self.send_once(path, data, headers), patience)

    def send_once(self, path: str, data: bytes | None, headers: dict[str, str]) -> Any:
        try:
            request = urllib.request.Request(f"{self.url}/{path}", data, headers)
            with self.opener.open(request, timeout=30) as answer:
                found = content(answer)
                self.has_answered = True
                return found
        except urllib.error.HTTPError as error:
            code, message = read_error(error)
            if error.code in UNAVAILABLE or code == NO_SIGNING_KEYS:
                raise TransientError(with_exit_code(message, NO_CONNECTION)) from None
            if error.code == TOO_MANY_REQUESTS:
                raise TransientError(FederatedError(message)) from None
            if error.code == NOT_FOUND and code in (None, UNKNOWN_FUNCTION):
                raise UnknownEndpoint(message) from None
            raise FederatedError(message) from None
        except (OSError, http.client.HTTPException, ValueError) as error:
            reason = getattr(error, "reason", error)
            if isinstance(reason, ssl.SSLCertVerificationError):
                advice = "If the coordinator uses a private CA, pass the CA certificate with --ca-file"
                raise with_exit_code(f"no connection to {self.url}: {reason}. {advice}", NO_CONNECTION) from None
            said = getattr(reason, "strerror", None) or reason
            message = f"no connection to {self.url}: {said}. Check the address and your network connection"
            raise TransientError(with_exit_code(message, NO_CONNECTION)) from None


def show_notices(session: Mapping[str, Any]) -> None:
    """Show the notices of a new session that its warnings have not covered."""
    warned = " ".join(f"{warning['message']} {warning['details']}" for warning in session.get("warnings", ()))
    covered = tuple(notice["text"] for notice in session.get("notice_details") or () if notice["text"] in warned)
    for notice in session.get("notices") or ():
        if not notice.startswith(covered):
            show_warning(notice)


def content(answer: http.client.HTTPResponse) -> Any:
    """JSON, or text. A server has no pages: they are of something between."""
    kind, found = answer.headers.get_content_type(), answer.read().decode(errors="replace")
    if kind == "text/html":
        raise http.client.HTTPException(
            "received a web page instead of an API response, perhaps the login page of a proxy"
        )
    return json.loads(found) if "json" in kind else found


def read_error(error: urllib.error.HTTPError) -> tuple[str | None, str]:
    """Return the code of an error response, and its message with details and hint."""
    try:
        body = json.loads(error.read())
        message, code, hint = body["message"], body.get("code"), body.get("hint")
        if code in (NO_SIGNING_KEYS, NO_ANONYMOUS_ROLE):
            hint = "The coordinator may still be reconnecting to its database. Try again in a minute."
        elif code == UNKNOWN_TOKEN:
            hint = (
                "The token is not valid here, for example because the coordinator was restored from a dump. Ask its"
                " administrator for a new token or, for a site, a new invitation to use with fed join."
            )
        return code, sentences(message, body.get("details"), hint)
    except ValueError, KeyError, TypeError:
        place = error.headers.get("Location")
        return None, f"{error.url} returned HTTP status {error.code}" + (f", a redirect to {place}" if place else "")


def token_of(token: str | None, token_file: str | Path | None) -> str:
    """As given, or in a file, which FED_TOKEN_FILE names as for fed."""
    file = token_file or os.environ.get("FED_TOKEN_FILE")
    if token is None and file is None:
        raise FederatedError("connecting to a URL needs a token: pass token= or token_file=, or set FED_TOKEN_FILE")
    if token is None:
        file = Path(str(file))
        if file.exists() and file.stat().st_mode & 0o077:
            raise FederatedError(f'"{file}" is accessible to other users; run chmod 600 {shell_words(file)}')
        token = file.read_text()
    return token.strip()
