"""The network between Islands and server: TCP ports of this machine that lead to the server, as long as it works."""

import asyncio
import contextlib
import functools
import socket
import struct
import threading


class Proxy:
    """Forwards connections, and applies each fault to all of its ports."""

    def __init__(self):
        self.delay = 0.0
        self.writers = set()
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.open = self.call(asyncio.Event)
        self.frozen = set()
        self.flow()

    def listen(self, connect):
        """Return a new port. connect() opens a connection to what is behind it, which may be something else each time."""
        server = self.run(asyncio.start_server(functools.partial(self.connected, connect), "127.0.0.1", 0))
        return server.sockets[0].getsockname()[1]

    def run(self, work):
        return asyncio.run_coroutine_threadsafe(work, self.loop).result()

    def call(self, function, *arguments):
        async def called():
            return function(*arguments)
        return self.run(called())

    def flow(self):
        """Everything works."""
        self.delay = 0.0
        self.refuses = False
        self.call(self.open.set)

    def cut(self):
        """Every connection is reset, and so is each new one."""
        self.refuses = True
        self.call(lambda: [self.reset(writer) for writer in list(self.writers)])

    def silence(self):
        """Connections stay, and nothing comes through."""
        self.call(self.open.clear)

    def freeze(self):
        """Connections that are open now carry nothing any more, and nobody is told: as after a change of network."""
        self.call(lambda: self.frozen.update(self.writers))

    def slow_down(self, seconds):
        """Each piece is late."""
        self.delay = seconds

    @staticmethod
    def reset(writer):
        with contextlib.suppress(OSError):
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        writer.transport.abort()

    async def connected(self, connect, reader, writer):
        self.writers.add(writer)
        try:
            if not self.refuses:
                server_reader, server_writer = await connect()
                self.writers.add(server_writer)
                await asyncio.gather(self.pump(reader, server_writer), self.pump(server_reader, writer))
                self.writers.discard(server_writer)
                self.frozen.discard(server_writer)
        except OSError:
            pass  # the server is away
        finally:
            self.reset(writer)
            self.writers.discard(writer)
            self.frozen.discard(writer)

    async def pump(self, reader, writer):
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 18):
                await asyncio.sleep(self.delay)
                await self.open.wait()
                if writer not in self.frozen:
                    writer.write(data)
                await writer.drain()
        writer.close()
