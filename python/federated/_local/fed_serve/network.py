"""Helpers for the addresses and ports of this machine."""

from __future__ import annotations

import errno
import ipaddress
import socket
from contextlib import suppress
from pathlib import Path

import psutil

from ...errors import FederatedError


def is_address(host: str) -> bool:
    with suppress(ValueError):
        return bool(ipaddress.ip_address(host))
    return False


def host_and_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def own_address() -> str:
    """Return the IPv4 address of the default route's interface, or else of the first one, or else the host name."""
    routes: list[list[str]] = []
    with suppress(OSError):
        routes = [line.split() for line in Path("/proc/net/route").read_text().splitlines()[1:]]
    addresses = psutil.net_if_addrs()
    for interface, *_ in sorted(routes, key=lambda route: route[1] != "00000000"):
        for address in addresses.get(interface, ()):
            if address.family == socket.AF_INET:
                return address.address
    return socket.gethostname()


def require_free(listen: str, port: int) -> None:
    try:
        socket.create_server((listen, port), family=socket.AF_INET6 if ":" in listen else socket.AF_INET).close()
    except OSError as error:
        problem = {
            errno.EADDRINUSE: "another program uses this port. Choose another one with --port",
            errno.EADDRNOTAVAIL: "this machine has no such address. Use --listen 0.0.0.0 for all of its addresses",
            errno.EACCES: "only root may use this port. Choose one above 1023 with --port",
        }.get(error.errno or 0, error.strerror)
        raise FederatedError(f"could not listen on {host_and_port(listen, port)}: {problem}") from None


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])
