"""An invitation by a short code: what it invites to, before anybody has agreed to anything."""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import re
import ssl
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .._connections import trial
from .._connections.web import Web
from ..errors import FederatedError


def digest(purpose: str, code: str) -> bytes:
    """What the server has of a code, which itself goes only to a server that has proven who it is."""
    return hashlib.sha256(f"{purpose} {re.sub('[^0-9A-Za-z]', '', code).upper()}".encode()).digest()


def address(given: str) -> str:
    """Of the coordinator: https:// is understood. People copy that of its pages."""
    return re.sub(r"/+((get|training)(/.*)?)?$", "", given if "://" in given else f"https://{given}")


def locate(given: str) -> str:
    """The coordinator's URL. HOST:PORT is that of fed serve if PostgreSQL answers there."""
    url = address(given)
    found = None if "://" in given else trial.endpoint(url)
    return url.replace("https://", trial.SCHEME, 1) if found and trial.speaks_postgres(*found) else url


def as_invited(url: str, code: str) -> trial.TrialDatabase:
    """Logs in to fed serve with the role and password that _serve/trial.sql derives from the code."""
    try:
        return trial.TrialDatabase(url, f"invited:{digest('place', code).hex()[:32]}", digest("password", code).hex())
    except trial.LoginRefused:
        raise FederatedError(
            f"there is no such invitation at {url.removeprefix(trial.SCHEME)}."
            " The code is mistyped, already used or expired. Check the code, or ask for a new one"
        ) from None


def authority(url: str, code: str) -> str | None:
    """The certificate of a private CA, if one comes with the invitation.

    Nothing proves the server yet, so it gets a digest. What it answers counts if it was made with the code.
    """
    if trial.is_trial(url):
        return None
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    found = Web(url, "", context=context).request("rpc/invitation_authority", {"place": digest("place", code).hex()})
    if not isinstance(found, dict) or not {"ca", "mac"} <= found.keys():
        return None
    own = hmac.new(digest("authority", code), str(found["ca"]).encode(), "sha256").hexdigest()
    if not hmac.compare_digest(own.encode(), str(found["mac"]).encode()):
        raise FederatedError(
            f"{url} is not the coordinator that issued this invitation code: its certificate does not match the code"
        )
    return str(found["ca"])


def look(url: str, code: str, ca_file: Path | None) -> dict[str, Any]:
    """What the code invites to: Island, workload, training, and the invitation that enrolling uses up."""
    if trial.is_trial(url):
        return as_invited(url, code).invitation(code)
    try:
        found = Web(url, "", ca_file).request("rpc/invitation", {"code": code})
    except FederatedError as error:
        if "certificate verify failed" in str(error):
            advice = "If a proxy in your network intercepts TLS, pass its CA certificate with --ca-file"
            raise FederatedError(f"{error}. {advice}") from None
        raise
    if not isinstance(found, dict) or "host_id" not in found:
        raise FederatedError(f"{url} is not a coordinator: its response does not describe an invitation")
    return found


@contextlib.contextmanager
def certificate_file(text: str | None) -> Iterator[Path | None]:
    """For as long as nobody has agreed, nothing stays."""
    if text is None:
        yield None
        return
    with tempfile.NamedTemporaryFile("w", suffix=".pem") as file:
        file.write(text)
        file.flush()
        yield Path(file.name)
