"""fed workload upload-base: stores a workload's base model on the coordinator."""

from __future__ import annotations

import sys
from contextlib import redirect_stdout
from typing import TYPE_CHECKING

from .._client.base_transfer.upload import Upload
from .._util.text import say, shell_words
from ..errors import FederatedError
from .connection import add_server, coordinator_of, print_json
from .options import Parser, ask_yes_or_no

if TYPE_CHECKING:
    from .._client.connections.coordinator import Coordinator


def command(arguments: list[str]) -> int:
    cli = Parser(
        "workload upload-base",
        "Stores a workload's base model on the coordinator, so that its sites need no other source."
        " After an interruption, run the same command again to resume.",
    )
    cli.add_argument("name", metavar="NAME")
    cli.add_argument("--yes", action="store_true", help="confirm that you may pass a gated model on to the sites")
    add_server(cli)
    args = cli.parse_args(arguments)
    with redirect_stdout(sys.stderr if args.json else sys.stdout):
        upload(coordinator_of(args), args.name, args.yes)
    if args.json:
        print_json(workload=args.name, status="stored")
    return 0


def upload(coordinator: Coordinator, workload: str, is_confirmed: bool) -> None:
    base = Upload(coordinator, coordinator.workload_id(workload))
    again = f"fed workload upload-base {shell_words(workload)}"
    if base.is_stored:
        return say(f'The coordinator already has the base model of "{workload}".')
    say(*base.screen())
    if base.is_gated and not is_confirmed and not confirm():
        raise FederatedError(f"the base model was not uploaded. If you may pass it on, run {again} --yes")
    try:
        base.run()
    except KeyboardInterrupt:
        say(f"The upload is not complete. To resume it: {again}")
        raise
    except FederatedError:
        say(f"The upload is not complete. Once the error is fixed, run: {again}")
        raise
    say(f'The coordinator now has the base model of "{workload}".')


def confirm() -> bool:
    return sys.stdin.isatty() and ask_yes_or_no("Do the publisher's conditions allow you to pass it on to these sites?")
