"""Runs nginx and PostgREST for the API and dashboard of fed serve, with a production coordinator's configuration."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from .._children import ends_with_this
from .._simulation.cluster import Cluster, ask, end, give_to_server, server_user
from ..errors import FederatedError
from .network import host_and_port, require_free

# A shell script that kills the program when standard input closes, and exits when the program does.
KEEPER = """
exec 3<&0
"$@" 3<&- &
program=$!
{ cat <&3 >/dev/null; kill $program 2>/dev/null; } &
wait $program
"""


def find(name: str) -> str | None:
    """Return a program's absolute path. Also search /usr/sbin, where Debian keeps nginx outside a user's PATH."""
    path = shutil.which(name, path=f"{os.environ.get('PATH', '')}:/usr/sbin")
    return path and os.path.abspath(path)


def shared(programs: Path) -> Path:
    """Return the folder where make install puts the configuration files and the dashboard."""
    return ask(str(programs / "pg_config"), "--sharedir") / "federated"


def obstacle(programs: Path, listen: str, port: int) -> str | None:
    """Return the reason why the API cannot be served, or None if it can."""
    if missing := [name for name in ("nginx", "postgrest") if not find(name)]:
        return f"{' and '.join(missing)} {'are' if missing[1:] else 'is'} not installed"
    if not (shared(programs) / "http").is_dir():
        return f"{shared(programs)}/http is missing"
    try:
        require_free(listen, port)
    except FederatedError as error:
        return str(error)
    return None


def render(template: Path, folder: Path, replacements: dict[str, str]) -> None:
    """Copy a configuration file and replace each pattern in it. Raise if a pattern does not occur."""
    text = template.read_text()
    for pattern, new in replacements.items():
        text, count = re.subn(pattern, new.replace("\\", r"\\"), text)
        if not count:
            raise FederatedError(f'the template "{template}" does not contain "{pattern}". Reinstall this package')
    (folder / template.name).write_text(text)


def configure(cluster: Cluster, folder: Path, listen: str) -> None:
    """Write the configuration with the trial's ports and paths. No other user can reach PostgREST's socket."""
    share = shared(cluster.programs)
    database = f'db-uri = "{cluster.dsn("federated_authenticator")}"\nserver-unix-socket = "{folder}/api"'
    render(share / "http/postgrest.conf", folder, {r"(?m)^db-uri = .*": database, r"(?m)^admin-server-.*": ""})
    main = {r"access_log syslog:.*": "access_log off;", r"worker_processes auto": "worker_processes 1"}
    render(share / "http/nginx.conf", folder, {**main, r"worker_rlimit_nofile .*": ""})
    site = {
        r"server 127\.0\.0\.1:3000;": f"server unix:{folder}/api;",
        r"/run/federated-postgrest/": f"{folder}/",
        r"listen 80;": f"listen unix:{folder}/redirect;",
        r"listen \[::\]:.*": "",
        r"listen 443 ": f"listen {listen} ",
        # With HSTS, browsers would require HTTPS on all ports of this machine, long after the trial.
        r"add_header Strict-Transport-Security .*": "",
        r"/etc/federated/tls/": f"{folder}/",
        r"root /var/lib/federated;": f"root {folder};",
        r"alias /usr/share/postgresql/\d+/federated/dashboard/;": f'alias "{share}/dashboard/";',
    }
    render(share / "http/nginx-site.conf", folder, site)


@contextmanager
def serving(cluster: Cluster, tls: Path, listen: str, port: int) -> Iterator[None]:
    """Run PostgREST and nginx for the duration of the context, which is entered once both listen."""
    folder, log = cluster.folder / "http", cluster.directory / "http.log"
    folder.mkdir(mode=0o700)
    configure(cluster, folder, host_and_port(listen, port))
    for name in ("cert.pem", "key.pem"):
        shutil.copy(tls / name, folder)
    give_to_server(folder, *folder.iterdir())
    with cluster.connect() as admin:
        admin.execute("ALTER ROLE federated_authenticator LOGIN")
    commands = {
        "api": [str(find("postgrest")), str(folder / "postgrest.conf")],
        "nginx.pid": [str(find("nginx")), "-e", "stderr", "-p", f"{folder}/", "-c", str(folder / "nginx.conf")],
    }
    # These variables would override the configuration file.
    env = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    log.touch(0o600)
    with ExitStack() as stack:
        output = stack.enter_context(log.open("ab"))
        for ready_file, command in commands.items():
            keeper = subprocess.Popen(
                ["sh", "-c", KEEPER, "sh", *command],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                env=env,
                cwd="/",
                start_new_session=True,
                **server_user(),
            )
            ends_with_this(keeper)
            stack.callback(end, keeper)
            deadline = time.monotonic() + 60
            while not (folder / ready_file).exists():
                if keeper.poll() is not None or time.monotonic() > deadline:
                    raise FederatedError(f"{command[0]} did not start; see {log}")
                time.sleep(0.05)
        yield
