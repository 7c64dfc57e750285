"""fed model serve: serves a site's model or an export to applications over HTTP."""

from __future__ import annotations

import argparse
import ipaddress
import re
import signal
import socket
import ssl
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from importlib.util import find_spec
from pathlib import Path

from .._bases.loading import DEVICES, choose_device
from .._local.fed_serve.network import host_and_port, is_address, require_free
from .._util.signals import resending_lost
from .._util.text import pip_command, print_wrapped, shell_words, warn
from ..errors import FederatedError
from .connection import text_of
from .options import Parser, warn_ignored

# fed serve takes the two ports before it.
PORT = 7434
MIN_TOKEN_LENGTH = 16
LIBRARIES = ("starlette", "uvicorn")


def parser() -> Parser:
    cli = Parser(
        "model serve",
        "Serves a model to applications over HTTP until Ctrl-C. At a site, it follows the model in use. The routes are"
        " POST /v1/predict, GET /health, and for OpenAI's clients POST /v1/chat/completions and GET /v1/models.",
    )
    add = cli.add_argument
    add("model", metavar="MODEL", help="a workload that this machine has joined, a model's folder or a downloaded file")
    add("--listen", metavar="ADDRESS", default="127.0.0.1", help="IP address; 0.0.0.0 for all (default: 127.0.0.1)")
    add("--port", default=str(PORT), help=f"port to listen on; 0 for any free one (default: {PORT})")
    add("--token-file", type=Path, metavar="FILE", help="file with the token that clients must send, mode 0600")
    add("--cert-file", type=Path, metavar="FILE", help="certificate chain for TLS, in PEM format")
    add("--key-file", type=Path, metavar="FILE", help="private key of --cert-file")
    add("--insecure", action="store_true", help="listen on a network without TLS, as behind a proxy that provides it")
    add("--device", choices=DEVICES, metavar="DEVICE", help="auto, cpu, cuda or mps (default: as for fed join)")
    add("--background", action="store_true", help="run as a systemd user service, which starts again after a reboot")
    return cli


def parse_arguments(arguments: list[str]) -> argparse.Namespace:
    cli = parser()
    args: argparse.Namespace = cli.parse_args(arguments)
    if not is_address(args.listen):
        cli.error(f'--listen must be an IP address such as 0.0.0.0, not "{args.listen}"')
    if not re.fullmatch("[0-9]{1,5}", args.port) or int(args.port) > 65535:
        cli.error(f'--port must be an integer between 0 and 65535, not "{args.port}"')
    if args.background and int(args.port) == 0:
        cli.error("--background needs a fixed --port, not 0")
    if (args.cert_file is None) != (args.key_file is None):
        cli.error("--cert-file and --key-file must be given together")
    if ipaddress.ip_address(args.listen).is_loopback:
        warn_ignored(args, "on loopback", "--insecure")
    elif args.token_file is None:
        cli.error(
            f"--listen {args.listen} lets other machines ask the model, so it needs --token-file."
            " Create one with: (umask 077; openssl rand -hex 32 > token)"
        )
    elif args.cert_file is not None:
        warn_ignored(args, "with --cert-file", "--insecure")
    elif not args.insecure:
        cli.error(
            f"--listen {args.listen} needs --cert-file and --key-file, so that rows and the token are encrypted."
            " If a proxy provides TLS, pass --insecure"
        )
    return args


def read_token(file: Path) -> str:
    token = text_of("--token-file", file).strip()
    if file.stat().st_mode & 0o077:
        raise FederatedError(
            f'other users can access --token-file "{file}"; run {shell_words("chmod", "600", str(file))}'
        )
    if len(token) < MIN_TOKEN_LENGTH or not re.fullmatch("[!-~]+", token):
        raise FederatedError(
            f'--token-file "{file}" must hold one word of at least {MIN_TOKEN_LENGTH} ASCII characters,'
            " such as the output of openssl rand -hex 32"
        )
    return token


def checked_tls(certificate: Path, key: Path) -> tuple[Path, Path]:
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key, password="")
    except OSError as error:
        raise FederatedError(
            f'--cert-file "{certificate}" and --key-file "{key}" must be a certificate and its unencrypted key in PEM'
            f" format: {error.strerror}"
        ) from None
    return certificate, key


def command(arguments: list[str]) -> int:
    args = parse_arguments(arguments)
    if missing := [name for name in LIBRARIES if find_spec(name) is None]:
        raise FederatedError(f"model serve needs {' and '.join(missing)}; run {pip_command(*missing)}")
    # Loading a model can take minutes, so all else is checked first.
    token = read_token(args.token_file) if args.token_file else None
    tls = checked_tls(args.cert_file, args.key_file) if args.cert_file else None
    choose_device(args.device)
    if args.background:
        install_service(args)
        return 0
    require_free(args.listen, int(args.port))
    with ExitStack() as stack, suppress(KeyboardInterrupt), resending_lost(signal.SIGTERM, KeyboardInterrupt):
        stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, signal.default_int_handler))
        run(args, token, tls)
    return 0


def install_service(args: argparse.Namespace) -> None:
    """Install one service for each port. It replaces an earlier one there."""
    from .._site import service

    service.require_systemd("systemd user services are not available here; run the command without --background")
    unit = service.unit_named(f"federated_model-{int(args.port)}")
    with required_model(args.model):
        if not unit.exists():
            require_free(args.listen, int(args.port))
    given = {name: getattr(args, name) for name in ("listen", "port", "token_file", "cert_file", "key_file", "device")}
    options = [f"--{name.replace('_', '-')}={value}" for name, value in given.items() if value is not None]
    words = ["model", "serve", *options, *(["--insecure"] if args.insecure else []), "--", args.model]
    if not service.start(f"Model server on port {args.port}", unit, service.command_line(words), "on-failure", "30s"):
        raise FederatedError("systemd could not start the server; run the command without --background")
    print_wrapped(
        f"The server is starting at {url_of(args, int(args.port))} in the background. To see its log, run journalctl"
        f" --user -u {unit.name}. To stop it, run systemctl --user disable --now {unit.name}"
    )
    service.warn_of_logout()


def url_of(args: argparse.Namespace, port: int) -> str:
    return f"{'https' if args.cert_file else 'http'}://{host_and_port(args.listen, port)}"


@contextmanager
def required_model(name: str) -> Iterator[Path]:
    from .._site.model.loading import local_model, name_clash

    if problem := name_clash(name):
        warn(problem)
    with local_model(name) as folder:
        if folder is None:
            raise FederatedError(
                f'there is no model "{name}" here. Name a workload that this machine has joined, or the result'
                " of fed model export"
            )
        yield folder


def run(args: argparse.Namespace, token: str | None, tls: tuple[Path, Path] | None) -> None:
    from .._model_server.app import http_server
    from .._model_server.models import ModelSource

    with required_model(args.model) as folder:
        source = ModelSource(args.model, folder)
        family = socket.AF_INET6 if ":" in args.listen else socket.AF_INET
        with socket.create_server((args.listen, int(args.port)), family=family) as listener:
            url = url_of(args, listener.getsockname()[1])
            print_wrapped(f"Serving {source.current} at {url}", "Ctrl-C stops it.", flush=True)
            with http_server(source, listener, token, tls) as server:
                server.run([listener])
