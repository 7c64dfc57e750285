"""Admits or refuses a request before its body is read, and writes errors as OpenAI's clients expect them."""

from __future__ import annotations

import hmac
import ipaddress
import json
import os
from typing import Any
from urllib.parse import urlsplit

from starlette.datastructures import Headers
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from .connections import PEER_USER
from .queries import MAX_REQUESTS, HttpError, http_error

CHAT_PATH = "/v1/chat/completions"
ROUTES = "POST /v1/predict, POST /v1/chat/completions, GET /v1/models or GET /health"
ERROR_HEADERS = {401: {"WWW-Authenticate": "Bearer"}, 429: {"Retry-After": "1"}}


def json_text(document: Any) -> str:
    try:
        return json.dumps(document, default=str, allow_nan=False)
    except ValueError:
        # JSON has neither NaN nor infinity.
        return json.dumps(json.loads(json.dumps(document, default=str), parse_constant=lambda _: None))


def json_response(document: Any, status: int = 200) -> Response:
    return Response(json_text(document) + "\n", status, ERROR_HEADERS.get(status), "application/json")


def error_document(error: HttpError) -> dict[str, Any]:
    kind = "server_error" if error.status >= 500 else "invalid_request_error"
    return {"error": {"message": str(error), "type": kind, "param": error.param, "code": None}}


async def error_response(request: Request, error: Exception) -> Response:
    if isinstance(error, HTTPException):
        error = HttpError(error.status_code, f"{request.method} is not served at this path; use {ROUTES}")
    known = http_error(error)
    # OpenAI's specification has only one status for a bad request.
    status = 400 if known.status == 422 and request.scope["path"] == CHAT_PATH else known.status
    return json_response(error_document(known), status)


def is_loopback(host: str) -> bool:
    """Return whether a Host header names this machine's loopback interface."""
    try:
        name = urlsplit(f"//{host}").hostname or ""
        return name == "localhost" or ipaddress.ip_address(name).is_loopback
    except ValueError:
        return False


def require_own_user(scope: Scope) -> None:
    # Any web page can make the user's browser send requests to loopback, also under the page's own host name.
    headers = Headers(scope=scope)
    host, origin = headers.get("host", ""), headers.get("origin")
    if not is_loopback(host):
        problem = f'the Host header is "{host:.80}", but must be localhost or a loopback address'
        raise HttpError(403, f"{problem}; behind a proxy, start the server with --token-file")
    if origin not in (None, f"{scope['scheme']}://{host}"):
        raise HttpError(403, f'requests from the web page "{origin:.80}" are not allowed')
    if scope["state"][PEER_USER]() != os.geteuid():
        raise HttpError(403, "the server answers only its own user; for other users, start it with --token-file")


def require_token(scope: Scope, token: str) -> None:
    kind, _, given = Headers(scope=scope).get("authorization", "").partition(" ")
    if kind.lower() != "bearer" or not hmac.compare_digest(given.strip().encode(), token.encode()):
        raise HttpError(401, 'the token is missing or wrong; send the header "Authorization: Bearer TOKEN"')


class Guard:
    """Answers the clients that have the token. Without one, it answers only the programs of the server's own user."""

    def __init__(self, app: ASGIApp, token: str | None) -> None:
        self.app, self.token = app, token
        self.open_requests = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        # A health check must get through to a busy server.
        weight = int(scope["method"] == "POST")
        try:
            if self.token is None:
                require_own_user(scope)
            else:
                require_token(scope, self.token)
            if self.open_requests + weight > MAX_REQUESTS:
                raise HttpError(429, f"{MAX_REQUESTS} requests are already waiting or running; try again later")
        except HttpError as error:
            await json_response(error_document(error), error.status)(scope, receive, send)
            return
        self.open_requests += weight
        try:
            await self.app(scope, receive, send)
        finally:
            self.open_requests -= weight
