"""faulty_link.py FAULT TARGET COMMAND...: runs the command with PORT replaced by that of a relay to TARGET, a port or a socket.

cut     closes the first connection that has carried 3 MB in one direction
hold    once a client has sent 0.5 MB, withholds the server's responses until it has sent 3 MB

The exit status is the command's, or 99 if no connection has carried that much.
"""

import contextlib
import select
import socket
import subprocess
import sys
import threading

BEGIN, ENOUGH = 500_000, 3_000_000
happened = threading.Event()


def carry(client: socket.socket, fault: str, target: str) -> None:
    with client, socket.socket(socket.AF_INET if target.isdigit() else socket.AF_UNIX) as server, contextlib.suppress(OSError):
        server.connect(("127.0.0.1", int(target)) if target.isdigit() else target)
        carried = {client: 0, server: 0}
        while True:
            held = fault == "hold" and BEGIN < carried[client] < ENOUGH
            source = select.select([client] if held else [client, server], [], [])[0][0]
            if not (data := source.recv(1 << 16)):
                return
            carried[source] += len(data)
            if carried[source] >= ENOUGH and not happened.is_set():
                happened.set()
                if fault == "cut":
                    return
            (server if source is client else client).sendall(data)


def serve(listener: socket.socket, fault: str, target: str) -> None:
    while True:
        threading.Thread(target=carry, args=(listener.accept()[0], fault, target), daemon=True).start()


def main(fault: str, target: str, *command: str) -> int:
    listener = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=serve, args=(listener, fault, target), daemon=True).start()
    status = subprocess.run([word.replace("PORT", str(listener.getsockname()[1])) for word in command], timeout=120, check=False).returncode
    return status or (0 if happened.is_set() else 99)


sys.exit(main(*sys.argv[1:]))
