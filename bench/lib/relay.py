"""A long link on loopback: a TCP relay that delays and caps both directions.

    python -m lib.relay PORT TARGET BITS_PER_SECOND ROUND_TRIP     TARGET is a port or the path of a Unix socket

All connections of a relay share the link. A new connection costs a round trip. Slow start and packet loss are not simulated.
"""

import asyncio
import contextlib
import socket
import sys
from collections.abc import Iterator

from lib.programs import free_port, listening, running, wait_for

CHUNK = 64 << 10
QUEUE_SECONDS = 0.02  # of data that wait in front of the link
WINDOW = 6 << 20  # bytes of a connection that its receiver has not taken, as in Linux by default


class Direction:
    def __init__(self, bytes_per_second: float, delay: float) -> None:
        self.rate, self.delay = bytes_per_second, delay
        self.free_at = 0.0

    async def carry(self, source: socket.socket, target: socket.socket) -> None:
        """Copies until the source ends."""
        loop = asyncio.get_running_loop()
        in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()
        room = asyncio.Event()
        held = 0

        async def deliver() -> None:
            nonlocal held
            while True:
                due, chunk = await in_flight.get()
                await asyncio.sleep(due - loop.time())
                if not chunk:
                    return target.shutdown(socket.SHUT_WR)
                await loop.sock_sendall(target, chunk)
                held -= len(chunk)
                room.set()

        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(deliver())
            while chunk := await loop.sock_recv(source, CHUNK):
                self.free_at = max(self.free_at, loop.time()) + len(chunk) / self.rate
                in_flight.put_nowait((self.free_at + self.delay, chunk))
                held += len(chunk)
                await asyncio.sleep(self.free_at - QUEUE_SECONDS - loop.time())
                while held > WINDOW:
                    room.clear()
                    await room.wait()
            in_flight.put_nowait((loop.time() + self.delay, b""))


async def connect(client: socket.socket, target: str, up: Direction, down: Direction) -> None:
    with client, socket.socket(socket.AF_INET if target.isdigit() else socket.AF_UNIX) as server:
        for end in (client, server):
            if end.family == socket.AF_INET:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * CHUNK)  # or the kernel would be a second, larger queue
        await asyncio.sleep(up.delay + down.delay)
        with contextlib.suppress(OSError, ExceptionGroup):  # either end may reset its connection
            server.connect(("127.0.0.1", int(target)) if target.isdigit() else target)
            server.setblocking(False)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(up.carry(client, server))
                tasks.create_task(down.carry(server, client))


async def serve(port: int, target: str, bits_per_second: float, round_trip: float) -> None:
    up, down = (Direction(bits_per_second / 8, round_trip / 2) for _ in range(2))
    with socket.create_server(("127.0.0.1", port)) as listener:
        listener.setblocking(False)
        async with asyncio.TaskGroup() as tasks:
            while True:
                client, _ = await asyncio.get_running_loop().sock_accept(listener)
                tasks.create_task(connect(client, target, up, down))


@contextlib.contextmanager
def relay(target: object, bits_per_second: float, round_trip: float) -> Iterator[int]:
    """The port of a link to the target."""
    port = free_port()
    with running([sys.executable, "-m", "lib.relay", port, target, bits_per_second, round_trip]):
        wait_for(lambda: listening(port), "the relay")
        yield port


if __name__ == "__main__":
    asyncio.run(serve(int(sys.argv[1]), sys.argv[2], float(sys.argv[3]), float(sys.argv[4])))
