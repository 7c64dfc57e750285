"""Runs nginx and PostgREST for the API and dashboard of fed serve, with a production coordinator's configuration."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from ..._util.children import start_kept
from ..._util.text import warn
from ...errors import FederatedError
from ..cluster import Cluster, ask, end, give_to_server, server_user
from .network import host_and_port, require_free
from .postgrest import PinnedRelease, ReleaseUnavailable, WrongChecksum

GET_NGINX = (
    "Install nginx with {sudo}apt-get install nginx, or without root:\n"
    '  micromamba create -y -p ~/nginx -c conda-forge nginx && export PATH="$PATH:$HOME/nginx/bin"'
)
GET_DASHBOARD = (
    "Build the dashboard in a checkout of federated, with Node.js 26 or later:\n  make dashboard && {sudo}make install"
)
LONGEST_PAUSE = 60.0


def find(name: str) -> str | None:
    """Return a program's absolute path. Also search /usr/sbin, where Debian keeps nginx outside a user's PATH."""
    path = shutil.which(name, path=f"{os.environ.get('PATH', '')}:/usr/sbin")
    return path and os.path.abspath(path)


def shared(programs: Path) -> Path:
    """Return the folder where make install puts the configuration files and the dashboard."""
    return ask(str(programs / "pg_config"), "--sharedir") / "federated"


def pinned_release(programs: Path) -> PinnedRelease:
    return PinnedRelease.read(shared(programs) / "http/postgrest-release.conf")


def has_postgrest(programs: Path) -> bool:
    """Return whether it is on the PATH or was downloaded earlier. Sites that joined over HTTPS depend on it."""
    with suppress(ReleaseUnavailable, OSError):
        return bool(find("postgrest")) or pinned_release(programs).cached.exists()
    return False


def missing_parts(programs: Path) -> dict[str, str]:
    """Return the problems that --dashboard cannot solve by itself, each with its remedy."""
    sudo = "" if os.geteuid() == 0 else "sudo "
    remedies = {}
    if not find("nginx"):
        remedies["nginx is not installed"] = GET_NGINX.format(sudo=sudo)
    if not (shared(programs) / "dashboard").is_dir():
        remedies["this installation lacks the dashboard"] = GET_DASHBOARD.format(sudo=sudo)
    return remedies


def dashboard_advice(programs: Path) -> str:
    """Say how to get the dashboard. Return "" if nothing is missing, because --dashboard then changes nothing."""
    if remedies := missing_parts(programs):
        return "\n".join(["To get the dashboard, do the following and add --dashboard.", *remedies.values()])
    return "" if has_postgrest(programs) else "To get them, add --dashboard."


def prepare_dashboard(programs: Path) -> None:
    """Download PostgREST if it is missing. Raise with the remedies for all else that the dashboard lacks."""
    problems = [f"{problem}. {remedy}" for problem, remedy in missing_parts(programs).items()]
    try:
        if not find("postgrest") and (shared(programs) / "http").is_dir():
            (release := pinned_release(programs)).download()
            release.archive()
    except (ReleaseUnavailable, WrongChecksum) as error:
        problems.append(str(error))
    if problems:
        raise FederatedError("\nfed: ".join(problems))


def obstacle(programs: Path, listen: str, port: int) -> str | None:
    """Return the reason why the API cannot be served, or None if it can."""
    if missing := ["nginx"] * (not find("nginx")) + ["postgrest"] * (not has_postgrest(programs)):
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


def configure(cluster: Cluster, folder: Path, listen: str, plain_port: int | None) -> None:
    """Write the configuration with the trial's ports and paths. No other user can reach PostgREST's socket."""
    share = shared(cluster.programs)
    database = f'db-uri = "{cluster.dsn("federated_authenticator")}"\nserver-unix-socket = "{folder}/api"'
    render(share / "http/postgrest.conf", folder, {r"(?m)^db-uri = .*": database, r"(?m)^admin-server-.*": ""})
    main = {r"access_log syslog:.*": "access_log off;", r"worker_processes auto": "worker_processes 1"}
    main |= {r"worker_rlimit_nofile .*": "", r"/etc/nginx/mime\.types": "nginx-types.conf"}
    render(share / "http/nginx.conf", folder, main)
    render(share / "http/nginx-types.conf", folder, {})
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
        # Status 497 is a request without TLS.
        r"error_page 400 414 497": "error_page 497 =308 https://$federated_host$request_uri; error_page 400 414",
    }
    if plain_port:
        render(share / "http/nginx-loopback.conf", folder, {"8080": str(plain_port)})
        site["absolute_redirect off;"] = "absolute_redirect off; include nginx-loopback.conf;"
    if b"http_slice_module" not in subprocess.run([str(find("nginx")), "-V"], capture_output=True).stderr:
        # conda-forge's nginx cannot cache models in parts. fed then downloads those above 4 MiB slice by slice.
        site[r"(?m)^.*(\tslice |X-Federated-Cache redirect|\$slice_range).*"] = ""
    render(share / "http/nginx-site.conf", folder, site)


class Daemon:
    """Runs a program that creates a file once it listens."""

    def __init__(self, command: list[str], ready_file: Path, log: Path) -> None:
        self.command, self.ready_file, self.log = command, ready_file, log
        self.start()

    def start(self) -> None:
        # These variables would override the configuration file.
        env = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        self.ready_file.unlink(missing_ok=True)
        with self.log.open("ab") as output:
            self.keeper = start_kept(self.command, stdout=output, stderr=output, env=env, cwd="/", **server_user())
        self.started = time.monotonic()

    def wait_until_ready(self) -> None:
        while not self.ready_file.exists():
            if self.keeper.poll() is not None or time.monotonic() > self.started + 60:
                raise FederatedError(f"{self.command[0]} did not start; see {self.log}")
            time.sleep(0.05)

    def stop(self) -> None:
        end(self.keeper)

    def supervise(self, stopping: threading.Event) -> None:
        """Restart the program whenever it exits, with longer pauses while it keeps failing."""
        pause = 1.0
        while not stopping.wait(pause):
            has_exited = self.keeper.poll() is not None
            pause = min(2 * pause, LONGEST_PAUSE) if has_exited else 1.0
            if has_exited:
                warn(f"{Path(self.command[0]).name} has exited and is restarted; see {self.log}")
                self.stop()
                self.start()


@contextmanager
def serving(cluster: Cluster, tls: Path, listen: str, port: int, plain_port: int | None = None) -> Iterator[None]:
    """Run PostgREST and nginx for the duration of the context, which is entered once both listen."""
    folder, log = cluster.folder / "http", cluster.directory / "http.log"
    folder.mkdir(mode=0o700)
    configure(cluster, folder, host_and_port(listen, port), plain_port)
    for name in ("cert.pem", "key.pem"):
        shutil.copy(tls / name, folder)
    try:
        postgrest = find("postgrest") or pinned_release(cluster.programs).unpack(folder)
    except WrongChecksum as error:
        raise FederatedError(str(error)) from None
    give_to_server(folder, *folder.iterdir())
    with cluster.connect() as admin:
        admin.execute("ALTER ROLE federated_authenticator LOGIN")
    nginx = [str(find("nginx")), "-e", "stderr", "-p", f"{folder}/", "-c", str(folder / "nginx.conf")]
    log.touch(0o600)
    with ExitStack() as stack:
        stack.callback((api := Daemon([str(postgrest), str(folder / "postgrest.conf")], folder / "api", log)).stop)
        api.wait_until_ready()
        stack.callback((web := Daemon(nginx, folder / "nginx.pid", log)).stop)
        web.wait_until_ready()
        # nginx restarts its own workers.
        (supervisor := threading.Thread(target=api.supervise, args=[stopping := threading.Event()])).start()
        stack.callback(supervisor.join)
        stack.callback(stopping.set)
        yield
