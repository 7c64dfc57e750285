"""Relays connections, for tests that count or hold a transfer, and for a network namespace with one way out.

`python relay.py PORT SOCKET COMMAND...` runs a command in a new namespace, where a local PORT leads to SOCKET.
"""

import fcntl
import socket
import struct
import subprocess
import sys
import threading
from contextlib import suppress

SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def family(address):
    return socket.AF_UNIX if isinstance(address, str) else socket.AF_INET


class Relay:
    """Forwards the connections to `address` to `target`. Each is a path or a pair of host and port."""

    def __init__(self, target, address=("127.0.0.1", 0)):
        self.target, self.listener = target, socket.create_server(address, family=family(address))
        self.address = self.listener.getsockname()
        self.passed, self.limit = 0, None
        self.sockets, self.changed = [], threading.Condition()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.socket(family(self.target))
                # After a failure, copy() ends the connection.
                far.connect_ex(self.target)
                self.sockets += [near, far]
                for ends in ((near, far), (far, near)):
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink):
        with suppress(OSError):
            while data := source.recv(1 << 16):
                with self.changed:
                    self.changed.wait_for(lambda: not self.is_holding)
                    self.passed += len(data)
                sink.sendall(data)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    @property
    def is_holding(self):
        return self.limit is not None and self.passed >= self.limit

    def count_anew(self, limit=None):
        """Let the data flow, until `limit` more bytes have passed."""
        with self.changed:
            self.passed, self.limit = 0, limit
            self.changed.notify_all()

    def cut(self):
        """End all connections, and drop the data that are held."""
        for one in self.sockets:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
        self.count_anew()

    def close(self):
        self.sockets.append(self.listener)
        self.cut()
        for one in self.sockets:
            one.close()


if __name__ == "__main__":
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", IFF_UP))
    Relay(sys.argv[2], ("127.0.0.1", int(sys.argv[1])))
    sys.exit(subprocess.call(sys.argv[3:]))
