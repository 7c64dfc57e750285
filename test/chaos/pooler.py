"""PgBouncer in transaction mode between the Islands and the server."""

import os
import shutil
import subprocess

from https import TREE
from server import wait_for

# With two connections for each role, used in turn, consecutive transactions of a client run in different sessions.
CONFIG = """
[databases]
postgres = host={server}
[pgbouncer]
unix_socket_dir = {directory}
listen_addr =
pool_mode = transaction
default_pool_size = 2
min_pool_size = 2
server_round_robin = 1
server_login_retry = 1
auth_type = trust
auth_file = {directory}/users.txt
ignore_startup_parameters = extra_float_digits,options
"""


def find_pgbouncer(directory):
    """Return the program, as the TAP tests find it. Debian's package is only unpacked, because installing it would start a service."""
    found = os.environ.get("PGBOUNCER") or shutil.which("pgbouncer")
    if not found:
        script = 'set -euo pipefail; . "$0/scripts/lib/common.sh"; . "$0/scripts/lib/install.sh"; unpack_package pgbouncer "$1"'
        subprocess.run(["bash", "-c", script, TREE, directory], check=True)
    return found or directory / "usr" / "sbin" / "pgbouncer"


class Pooler:
    """Connects to whichever cluster is the server at the moment."""

    def __init__(self, server, roles):
        self.server, self.directory, self.process = server, server.directory / "pooler", None
        self.socket = self.directory / ".s.PGSQL.6432"
        self.directory.mkdir()
        self.program = find_pgbouncer(self.directory / "package")
        (self.directory / "pgbouncer.ini").write_text(CONFIG.format(server=server.address, directory=self.directory), encoding="utf-8")
        (self.directory / "users.txt").write_text("".join(f'"{role}" ""\n' for role in roles), encoding="ascii")
        if os.geteuid() == 0:
            shutil.chown(self.directory, "postgres", "postgres")

    def start(self):
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen([self.program, self.directory / "pgbouncer.ini"], stdout=log, **self.server.cluster.owner())
        if not wait_for(self.socket.exists, 60):
            raise AssertionError(f"PgBouncer does not start, see {self.directory / 'log'}")

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.socket.unlink(missing_ok=True)
