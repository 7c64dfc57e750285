"""Gives each connection a deadline for its next request, and finds the local user who has opened it."""

from __future__ import annotations

import asyncio
import ipaddress
import sys
from functools import cache, partial
from pathlib import Path

from uvicorn.protocols.http.h11_impl import H11Protocol

# A request's headers must be complete so long after the connection was accepted, or after its last reply.
HEADER_SECONDS = 10
# The key of a request's state that holds a function, which returns the client's user ID.
PEER_USER = "peer_user"
SOCKET_TABLES = {4: Path("/proc/net/tcp"), 6: Path("/proc/net/tcp6")}

type Address = tuple[str, int]


def kernel_text(address: Address, version: int) -> str:
    """Write an address as the kernel's table of sockets does: in words of the machine's byte order."""
    packed = ipaddress.ip_address(address[0]).packed
    if version == 6 and len(packed) == 4:
        # Java connects to an IPv4 address with an IPv6 socket.
        packed = bytes(10) + b"\xff\xff" + packed
    words = (int.from_bytes(packed[at : at + 4], sys.byteorder) for at in range(0, len(packed), 4))
    return "".join(f"{word:08X}" for word in words) + f":{address[1]:04X}"


def socket_owner(client: Address, server: Address) -> int | None:
    """Return the ID of the user who holds the client's end of a local connection, or None if nobody does."""
    # The kernel can skip a line while other sockets close, so each table gets a second try.
    for version, table in 2 * list(SOCKET_TABLES.items()):
        pair = f" {kernel_text(client, version)} {kernel_text(server, version)} "
        for line in table.read_text().splitlines() if table.exists() else ():
            # A socket that its process has closed has no inode, and is listed as root's.
            if pair in line and line.split()[9] != "0":
                return int(line.split()[7])
    return None


class HttpConnection(H11Protocol):
    """uvicorn has no deadline before the first request, and any byte ends the one between two requests."""

    # uvicorn keeps its own state in this object, and a later release may use any plain name.
    __timer: asyncio.TimerHandle

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        client, server = (transport.get_extra_info(end) for end in ("peername", "sockname"))
        self.app_state = {PEER_USER: cache(partial(socket_owner, client, server))}
        self.__timer = self.loop.call_later(HEADER_SECONDS, self.__close_if_idle)

    def on_response_complete(self) -> None:
        self.__timer.cancel()
        self.__timer = self.loop.call_later(HEADER_SECONDS, self.__close_if_idle)
        super().on_response_complete()

    def connection_lost(self, exc: Exception | None) -> None:
        self.__timer.cancel()
        super().connection_lost(exc)

    def __close_if_idle(self) -> None:
        if self.cycle is None or self.cycle.response_complete:
            self.transport.close()
