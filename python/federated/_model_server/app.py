"""Defines the routes, and runs them with uvicorn."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from .._util.json import parse_json
from ..errors import FederatedError
from .chat_request import chat_request
from .completions import CompletionWriter, server_event
from .connections import HttpConnection
from .guard import CHAT_PATH, Guard, error_document, error_response, json_response
from .models import ModelSource, ServedModel
from .parameters import predict_query, require_name
from .queries import BODY_SECONDS, HttpError, Query, Slot
from .scheduler import Job, Scheduler

# The beginning of an answer, a query's answered slots, or its failure.
Update = str | list[Slot] | HttpError
GONE = 499, "the client has closed the connection"


async def read_body(request: Request, limit: int) -> bytes:
    too_large = HttpError(413, f"the body is larger than the limit of {limit // 2**20} MiB")
    if int(request.headers.get("content-length", 0)) > limit:
        raise too_large
    body = bytearray()
    async for part in request.stream():
        body += part
        if len(body) > limit:
            raise too_large
    return bytes(body)


async def read_object(request: Request, limit: int) -> dict[str, Any]:
    try:
        # A stalled client would otherwise keep its place among the requests, and delay a shutdown.
        body = await asyncio.wait_for(read_body(request, limit), BODY_SECONDS)
    except TimeoutError:
        raise HttpError(408, f"the body has not arrived within {BODY_SECONDS} seconds") from None
    except ClientDisconnect:
        raise HttpError(*GONE) from None
    try:
        document = await asyncio.to_thread(parse_json, body.decode("utf-8-sig"), "the body")
    except (ValueError, FederatedError) as error:
        raise HttpError(400, f"the body is not valid JSON in UTF-8: {error}") from None
    if not isinstance(document, dict):
        raise HttpError(422, 'the body must be a JSON object, such as {"rows": [...]}')
    return document


async def stream_events(writer: CompletionWriter, update: Update, updates: asyncio.Queue[Update]) -> AsyncIterator[str]:
    while isinstance(update, str):
        if events := "".join(writer.progress(update)):
            yield events
        update = await updates.get()
    yield server_event(error_document(update)) if isinstance(update, HttpError) else "".join(writer.end(update[0]))


def model_document(model: ServedModel) -> dict[str, Any]:
    facts = {"id": model.name, "object": "model", "created": model.loaded_at, "owned_by": "federated"}
    return {**facts, "version": model.version, "tuned": model.is_tuned}


class Routes:
    """Answers each request with the model that is current when its body has arrived."""

    def __init__(self, source: ModelSource, scheduler: Scheduler) -> None:
        self.source, self.scheduler = source, scheduler
        # The event loop keeps only weak references to its tasks.
        self.watchers: set[asyncio.Task[None]] = set()

    def submit(
        self, request: Request, model: ServedModel, query: Query, streams: bool = False
    ) -> asyncio.Queue[Update]:
        """Hand a query to the scheduler, and cancel it when its connection ends."""
        loop, updates = asyncio.get_running_loop(), asyncio.Queue[Update]()

        def deliver(update: Update) -> None:
            # After a forced shutdown, the event loop is closed.
            if not query.is_cancelled:
                loop.call_soon_threadsafe(updates.put_nowait, update)

        async def watch() -> None:
            try:
                # After the body, the only message is the disconnect, which also follows a complete response.
                await request.receive()
            finally:
                query.is_cancelled = True
                updates.put_nowait(HttpError(*GONE))

        self.watchers.add(watcher := loop.create_task(watch()))
        watcher.add_done_callback(self.watchers.discard)
        query.on_text = deliver if streams else None
        self.scheduler.arrivals.put(Job(model.backend, query, deliver))
        return updates

    async def predict(self, request: Request) -> Response:
        body = await read_object(request, self.source.current.backend.max_body_bytes)
        query = predict_query(body, model := self.source.current)
        slots = await self.submit(request, model, query).get() if query.rows else []
        if isinstance(slots, HttpError):
            raise slots
        assert not isinstance(slots, str), "only a stream gets parts of an answer"
        predictions = model.backend.results([slot.result for slot in slots], query.options)
        return json_response(
            {**model.identity, "predictions": predictions, "warnings": [*dict.fromkeys(query.warnings)]}
        )

    async def chat(self, request: Request) -> Response:
        body = await read_object(request, self.source.current.backend.max_body_bytes)
        chat = await asyncio.to_thread(chat_request, body, model := self.source.current)
        streams = bool(body.get("stream"))
        updates = self.submit(request, model, chat.query, streams and not chat.is_checked_whole)
        # A stream begins only with its first text, so that a refusal still has its own status.
        if isinstance(first := await updates.get(), HttpError):
            raise first
        writer = CompletionWriter(model, chat)
        if isinstance(first, list):
            if first[0].result.value is None:
                raise HttpError(400, first[0].result.note, "messages")
            reply = writer.whole(first[0])
            if not streams:
                return json_response(reply)
        events = stream_events(writer, first, updates)
        return StreamingResponse(events, headers={"Cache-Control": "no-store"}, media_type="text/event-stream")

    async def models(self, request: Request) -> Response:
        return json_response({"object": "list", "data": [model_document(self.source.current)]})

    async def model(self, request: Request) -> Response:
        require_name(request.path_params["name"], model := self.source.current)
        return json_response(model_document(model))

    async def health(self, request: Request) -> Response:
        return json_response({"status": "ready", **self.source.current.identity, "problem": self.source.problem})


def application(source: ModelSource, scheduler: Scheduler) -> Starlette:
    own = Routes(source, scheduler)
    routes = [
        Route("/v1/predict", own.predict, methods=["POST"]),
        Route(CHAT_PATH, own.chat, methods=["POST"]),
        Route("/v1/models", own.models),
        Route("/v1/models/{name:path}", own.model),
        Route("/health", own.health),
    ]
    handlers = dict.fromkeys((HTTPException, FederatedError, Exception), error_response)
    return Starlette(routes=routes, exception_handlers=handlers)


@contextmanager
def http_server(
    source: ModelSource, listener: socket.socket, token: str | None = None, tls: tuple[Path, Path] | None = None
) -> Iterator[uvicorn.Server]:
    """Provide a server to run on the listener. After a signal it finishes its requests, and raises the signal again."""
    scheduler = Scheduler()
    certificate, key = map(str, tls) if tls else (None, None)
    config = uvicorn.Config(
        Guard(application(source, scheduler), token),
        http=HttpConnection,
        interface="asgi3",
        lifespan="off",
        ws="none",
        proxy_headers=False,
        server_header=False,
        # Its tracebacks and its log of requests could quote an input.
        log_level="critical",
        access_log=False,
        ssl_certfile=certificate,
        ssl_keyfile=key,
    )
    # A response is written in two parts, and the second would wait 40 ms for the acknowledgement of the first.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # A client that stops reading its reply would otherwise keep its place among the requests.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(1000 * BODY_SECONDS))
    with scheduler.running(), source.following():
        yield uvicorn.Server(config)
