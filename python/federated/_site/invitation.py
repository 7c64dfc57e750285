"""Looks up an invitation by its code. This neither redeems it nor writes any file."""

from __future__ import annotations

import functools
import hashlib
import hmac
import re
import ssl
from typing import Any

from .._client.connections import trial
from .._client.connections.coordinator import OutdatedCoordinator
from .._client.connections.web import Web
from ..errors import FederatedError


def code_digest(purpose: str, code: str) -> bytes:
    """Return a digest that the coordinator stores. The code itself is sent only to a verified coordinator."""
    return hashlib.sha256(f"{purpose} {re.sub('[^0-9A-Za-z]', '', code).upper()}".encode()).digest()


def normalize_address(address: str) -> str:
    """Return the URL of an address. People leave out https://, and copy the address of the coordinator's pages."""
    return re.sub(r"/+((get|training)(/.*)?)?$", "", address if "://" in address else f"https://{address}")


def locate(address: str) -> str:
    """Return the coordinator's URL. HOST:PORT is that of fed serve if PostgreSQL answers there."""
    url = normalize_address(address)
    endpoint = None if "://" in address else trial.endpoint(url)
    return url.replace("https://", trial.SCHEME, 1) if endpoint and trial.speaks_postgres(*endpoint) else url


@functools.lru_cache(maxsize=8)
def tls_context(cas: str | None) -> ssl.SSLContext | None:
    """Return a shared context that trusts only these certificates, or None for the machine's."""
    try:
        return ssl.create_default_context(cadata=cas.encode("ascii", "ignore").decode()) if cas else None
    except (OSError, ValueError) as error:
        raise FederatedError(f"the CA certificate is not in PEM format: {error}") from None


def connect_as_invited(url: str, code: str) -> trial.TrialDatabase:
    """Log in to fed serve with the role and password that _local/fed_serve/trial.sql derives from the code."""
    role = f"invited:{code_digest('place', code).hex()[:32]}"
    try:
        return trial.TrialDatabase(url, role, code_digest("password", code).hex())
    except trial.LoginRefused:
        raise FederatedError(
            f"there is no such invitation at {url.removeprefix(trial.SCHEME)}."
            " The code is mistyped, already used, expired, replaced or revoked. Check the code, or ask for a new one"
        ) from None


def connect_unverified(url: str) -> Web:
    """Connect without a token and without verifying the certificate, for responses that authenticate themselves."""
    return Web(url, "", insecure=url.startswith("https://"))


def fetch_ca(url: str, code: str) -> str | None:
    """Return the private CA that comes with an invitation. The response counts only if the code authenticates it."""
    if trial.is_trial(url):
        return None
    place = code_digest("place", code).hex()
    response = connect_unverified(url).request("rpc/invitation_authority", {"place": place})
    if not isinstance(response, dict) or not {"ca", "mac"} <= response.keys():
        return None
    expected = hmac.new(code_digest("authority", code), str(response["ca"]).encode(), "sha256").hexdigest()
    if not hmac.compare_digest(expected.encode(), str(response["mac"]).encode()):
        raise FederatedError(
            f"{url} is not the coordinator that issued this invitation code: its certificate does not match the code"
        )
    return str(response["ca"])


def fetch_invitation(url: str, code: str, ca: str | None) -> dict[str, Any]:
    """Return the Island, the workload and the single-use token that a code stands for."""
    if trial.is_trial(url):
        return connect_as_invited(url, code).invitation(code)
    try:
        invitation = Web(url, "", context=tls_context(ca)).request("rpc/invitation", {"code": code})
    except FederatedError as error:
        if "certificate verify failed" not in str(error):
            raise
        message = f"{error}. If a proxy in your network intercepts TLS, pass its CA certificate with --ca-file"
        if ca is None:
            # A private CA comes only with a valid code.
            message = f"the code may be mistyped, used or expired, so check it first. Otherwise, there is {message}"
        raise FederatedError(message) from None
    if not isinstance(invitation, dict) or "host_id" not in invitation:
        raise FederatedError(f"{url} is not a coordinator: its response does not describe an invitation")
    # Only a caller with a token can ask for the coordinator's version, and by then the code would be used up.
    if "terms" not in invitation:
        raise OutdatedCoordinator(
            "the coordinator is older than this fed, and states neither purpose nor partners;"
            " ask its administrator to upgrade it first"
        )
    return invitation
