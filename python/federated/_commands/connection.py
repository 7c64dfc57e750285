"""Arguments that the Python commands share: the connection options of every fed command, and input files."""

from __future__ import annotations

import argparse
import codecs
import io
import json
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._client.connections.coordinator import Coordinator, Database
from .._client.connections.web import Web, token_of
from .._util import program
from .._util.text import one_line, print_wrapped, prompt, short_list
from ..errors import NO_CONNECTION, FederatedError, with_exit_code
from .options import Parser, given_options

# This imports numpy, which many commands do without.
if TYPE_CHECKING:
    from .._read import Question

CONNECTION = ("--dsn", "--url", "--token-file", "--ca-file", "--insecure")


def parser(name: str, purpose: str, *forms: str) -> Parser:
    """Return a parser with the options of every command that connects to a coordinator."""
    command = Parser(name, purpose, forms)
    add_server(command)
    return command


def about_island(name: str, purpose: str) -> Parser:
    command = Parser(name, purpose)
    command.add_argument("island", metavar="ISLAND", help="an Island that has joined from this machine")
    return command


def add_server(command: Parser) -> None:
    add = command.add_argument_group("Connection and output").add_argument
    add("--dsn", metavar="CONNINFO", help="libpq connection string without a password (default: the PG* variables)")
    add("--url", help="address of the coordinator, https://HOST[:PORT][/PATH]")
    add("--token-file", metavar="FILE", help="file with the token for --url, mode 0600 (default: FED_TOKEN_FILE)")
    add(
        "--ca-file",
        metavar="FILE",
        help="CA bundle for a private CA (default: CURL_CA_BUNDLE, SSL_CERT_FILE or the system's)",
    )
    add("--insecure", action="store_true", help="do not verify the identity of a remote coordinator")
    add("--json", action="store_true", help="print JSON, one document per line")


def connection_options(args: argparse.Namespace) -> list[str]:
    """Return the connection options that the user passed, as arguments for another command."""
    values = {name: getattr(args, name[2:].replace("-", "_")) for name in given_options(args, *CONNECTION)}
    return [name if value is True else f"{name}={value}" for name, value in values.items()]


def settings_of(options: list[str]) -> dict[str, Any]:
    """Resolve the options with `fed connection`, so all commands use the same environment, login and TLS rule."""
    process = subprocess.run([program.path(), "connection", "--json", *options], capture_output=True, text=True)
    if process.returncode != 0:
        raise with_exit_code(program.explain(process.stderr), max(process.returncode, 1))
    print_wrapped(*process.stderr.split("\n")[:-1], file=sys.stderr)
    return dict(json.loads(process.stdout))


def coordinator_of(args: argparse.Namespace) -> Coordinator:
    """Connect to the coordinator that the connection options select."""
    settings = settings_of(connection_options(args))
    if settings["url"] is not None:
        token, insecure = token_of(None, settings["token_file"]), settings["insecure"]
        return Web(settings["url"], token, None if insecure else settings["ca_file"], insecure=insecure)
    try:
        database = Database(settings["dsn"] or "")
    except FederatedError as error:
        if settings["source"] != "fed serve" or error.exit_code != NO_CONNECTION:
            raise
        problem = str(error).splitlines()[0]
        raise with_exit_code(f"{problem}\nCheck that fed serve is running", NO_CONNECTION) from None
    if settings["insecure"]:
        database.options.append("--insecure")
    return database


def print_json(**document: Any) -> None:
    print(json.dumps(document, default=str), flush=True)


def text_of(option: str, path: str | Path) -> str:
    """Read the text file that an option names."""
    try:
        content = Path(path).read_bytes()
        # PowerShell saves a program's output as UTF-16.
        encoding = "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"
        return io.TextIOWrapper(io.BytesIO(content), encoding).read()
    except OSError as error:
        raise FederatedError(f'{option} "{path}" cannot be read: {error.strerror}') from None
    except UnicodeDecodeError:
        raise FederatedError(f'{option} "{path}" is not a text file') from None


def add_answers(command: argparse._ActionsContainer) -> None:
    command.add_argument(
        "--answer",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="answer a question about the file's format or columns in advance",
    )


def add_maps(command: argparse._ActionsContainer, purpose: str) -> None:
    command.add_argument("--map", action="append", default=[], metavar="COLUMN:VALUES=NEW", help=purpose)


def answers_of(args: argparse.Namespace) -> dict[str, str]:
    """Return the answers that --answer and --map give to questions about a file, for _read.read()."""
    from .._read.parsing.mapping import as_answers, parse_maps

    return {**dict(answer.partition("=")[::2] for answer in args.answer), **as_answers(parse_maps(args.map))}


def settle(question: Question, answers: dict[str, str]) -> None:
    """Ask the user and add the answer to `answers`."""
    if not sys.stdin.isatty() or not question.choices:
        raise FederatedError(f"{question}, using --answer") from None
    print_wrapped(one_line(question.text))
    choices = {choice.casefold(): choice for choice in question.choices}
    if choices.keys() == {"yes", "no"}:
        choices |= {"y": choices["yes"], "n": choices["no"]}
    while (answer := prompt(one_line(f"{short_list(question.choices, ' / ')}: ")).strip().casefold()) not in choices:
        print_wrapped("Type one of these choices, or press Ctrl-C to stop.")
    answers[question.key] = choices[answer]
