"""fed serve: a coordinator for a trial, which needs no root, DNS name or web server."""

from __future__ import annotations

import argparse
import ipaddress
import json
import os
import re
import signal
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict

from .._local.cluster import find_programs
from .._local.fed_serve import http, tokens
from .._local.fed_serve.network import free_port, is_address, own_address
from .._local.fed_serve.trial import TrialCoordinator, dump
from .._util.files import replacing
from .._util.signals import resending_lost
from .._util.text import print_wrapped, shell_words, warn
from ..errors import FederatedError
from .connection import settings_of
from .options import Parser, given_options

PORT = 7432
TIDY_SECONDS = 5.0
LINK = "dashboard-link"


def parser() -> Parser:
    found = Parser(
        "serve", "Runs a coordinator with its data in a folder until Ctrl-C, and logs you in to it. Does not need root."
    )
    add = found.add_argument
    add("directory", metavar="DIR", type=Path, help="folder for the coordinator's data; created if it does not exist")
    add("--listen", metavar="ADDRESS", help="IP address to listen on; 0.0.0.0 for all (default: 127.0.0.1)")
    add("--port", help=f"port for the sites; the API and the dashboard use the next one (default: {PORT})")
    add("--host", help="name or address by which the sites reach this machine (default: its own address)")
    add("--dashboard", action="store_true", help="serve the dashboard to this machine; downloads PostgREST if needed")
    add("--dump", metavar="FILE", type=Path, help="write the data as an SQL script for another coordinator, and exit")
    return found


def command(arguments: list[str]) -> int:
    cli = parser()
    options = cli.parse_args(arguments)
    if options.dump is not None:
        if unused := given_options(options, "--listen", "--port", "--host", "--dashboard"):
            cli.error(f"{unused[0]} cannot be used with --dump")
        dump(options.directory, options.dump)
        print_wrapped(f"Wrote {options.dump}. Restore it into an empty database with psql.")
        return 0
    listen, port, host = endpoint(cli, options)
    if options.dashboard:
        http.prepare_dashboard(find_programs(options.directory / "data", TrialCoordinator.version))
    with ExitStack() as stack, suppress(KeyboardInterrupt), resending_lost(signal.SIGTERM, KeyboardInterrupt):
        stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, signal.default_int_handler))
        trial = TrialCoordinator(options.directory, listen, port, host)
        stack.callback(trial.close)
        tokens.end_temporary_token(trial)
        plain_port = free_port() if options.dashboard else None
        web = serve_dashboard(trial, stack, plain_port) if plain_port else serve_http(trial, stack)
        lines = [log_in(trial, plain_port), web, *reach(trial), "Ctrl-C stops it."]
        print_wrapped(
            f"The coordinator is running at {trial.address}, with its data in {options.directory}.",
            *lines,
            flush=True,
        )
        run(trial)
    print_wrapped("\nThe coordinator has stopped. Run the same command to start it again.")
    return 0


def endpoint(cli: Parser, options: argparse.Namespace) -> tuple[str, int, str]:
    listen = "127.0.0.1" if options.listen is None else options.listen
    port = str(PORT) if options.port is None else options.port
    if not is_address(listen):
        cli.error(f'--listen must be an IP address such as 0.0.0.0, not "{listen}"')
    if not re.fullmatch("[0-9]{1,5}", port) or not 1 <= int(port) <= 65534:
        cli.error(f'--port must be an integer between 1 and 65534, not "{port}"')
    if options.host is None:
        return listen, int(port), own_address() if ipaddress.ip_address(listen).is_unspecified else listen
    if not is_address(options.host) and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9.-]{0,252}", options.host):
        cli.error(f'--host must be a host name or an IP address, without a port, not "{options.host}"')
    return listen, int(port), options.host


def run(trial: TrialCoordinator) -> None:
    reported = None
    while not trial.has_ended():
        problem = trial.tidy()
        if problem and problem != reported:
            warn(problem)
        reported = problem
        time.sleep(TIDY_SECONDS)
    raise FederatedError(f"PostgreSQL has stopped: {trial.last_words()}")


def reach(trial: TrialCoordinator) -> list[str]:
    """Warn if sites cannot reach this address: they have saved the one that they joined with."""
    file = trial.directory / "address"
    if file.exists() and (before := file.read_text().strip()) != trial.address:
        warn(
            f"the address has changed from {before}."
            f" Each site that joined earlier must run fed join --resume ISLAND --address {trial.address}"
        )
    file.write_text(f"{trial.address}\n")
    is_local = ipaddress.ip_address(trial.listen).is_loopback
    return ["Only this machine can reach it. For other sites, add --listen 0.0.0.0."] * is_local


def log_in(trial: TrialCoordinator, plain_port: int | None = None) -> str:
    """Write the login that client/fed/login.c reads, unless that is one for another coordinator."""
    config = os.environ.get("XDG_CONFIG_HOME", "")
    file = Path(config if config.startswith("/") else Path.home() / ".config", "federated/login/login.json")
    option = f"--dsn {shell_words(trial.user_dsn())}"
    is_here = is_https_login(file, trial)
    if is_here and tokens.is_valid(trial, file.with_name("token")):
        return f"You are logged in to {trial.url}."
    if not is_here and is_elsewhere(file, trial):
        return f"You are still logged in to another coordinator. To use this one, add {option} to your commands."
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    urls = [url for url in (trial.url, plain_port and f"http://127.0.0.1:{plain_port}") if url]
    with replacing(file, 0o600) as new:
        new.write_text(json.dumps({"dsn": trial.user_dsn(), "api_urls": urls}) + "\n")
    with suppress(FederatedError):
        if settings_of([])["source"] == "fed serve":
            return f"You are logged in as {trial.user}. Next, in another terminal: fed workload create --help"
    return f"The PG* variables take precedence over your login. Unset them, or add {option} to your commands."


def is_https_login(file: Path, trial: TrialCoordinator) -> bool:
    """Return whether the user has run fed login for this coordinator."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        return bool(json.loads(file.read_text())["url"] == trial.url)
    return False


def is_elsewhere(file: Path, trial: TrialCoordinator) -> bool:
    """Return whether the user is logged in elsewhere. The login of another trial counts only while it runs."""
    try:
        other = conninfo_to_dict(json.loads(file.read_text())["dsn"])
    except FileNotFoundError:
        return False
    except ValueError, KeyError, TypeError:
        return True
    return other["host"] != str(trial.socket) and Path(str(other["host"]), f".s.PGSQL.{other['port']}").exists()


def serve_http(trial: TrialCoordinator, stack: ExitStack) -> str:
    """Start the API and the dashboard, and say where they are. The trial goes on without them if that fails."""
    if not trial.url:
        advice = http.dashboard_advice(trial.programs)
        return f"The API and the dashboard are not available: {trial.no_http}. {advice}".rstrip()
    try:
        stack.enter_context(http.serving(trial, trial.tls, trial.listen, trial.port + 1))
    except FederatedError as error:
        return f"The API and the dashboard are not available: {error}."
    api = api_line(trial)
    if not (http.shared(trial.programs) / "dashboard").is_dir():
        return f"{api} This installation was built without the dashboard. {http.dashboard_advice(trial.programs)}"
    # The link has a token, and standard output may be a log.
    tokens.write_secret(file := trial.directory / LINK, f"{trial.url}/training/#token={tokens.lasting_token(trial)}")
    return f"{api} Your link to the dashboard is in {file}. With --dashboard, the browser shows no warning."


def serve_dashboard(trial: TrialCoordinator, stack: ExitStack, plain_port: int) -> str:
    """Start the API with a listener for this machine's browser. The user has asked for it, so a failure is an error."""
    if not trial.url:
        raise FederatedError(f"cannot serve the dashboard: {trial.no_http}")
    stack.enter_context(http.serving(trial, trial.tls, trial.listen, trial.port + 1, plain_port))
    page = f"http://127.0.0.1:{plain_port}/training/"
    link = f"{page}#token={stack.enter_context(tokens.temporary_token(trial))}"
    tokens.write_secret(file := trial.directory / LINK, link)
    stack.callback(file.unlink, missing_ok=True)
    where = f"This link signs you in:\n  {link}" if sys.stdout.isatty() else f"The link that signs you in is in {file}."
    return f"{api_line(trial)}\nThe dashboard is at {page}. {where}"


def api_line(trial: TrialCoordinator) -> str:
    return f"The API is at {trial.url}, and its CA certificate is {trial.tls}/ca.pem."
