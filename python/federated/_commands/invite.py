"""fed workload invite: prints an invitation, with the code that a site needs to join."""

from __future__ import annotations

import re
import sys
from contextlib import redirect_stdout
from dataclasses import dataclass
from http.client import HTTPException
from urllib.error import HTTPError

from .._client.connections.trial import is_trial
from .._client.connections.web import Web
from .._client.invitations import create_invitation, invitation_notice
from .._util.text import print_wrapped
from .._workload.training import Input, descriptor_named
from ..errors import FederatedError
from .connection import coordinator_of, parser, print_json, text_of
from .options import ask_yes_or_no

CA_FILE = "federated-ca.pem"
PROBE_SECONDS = 3
NO_ADDRESS = "The setting federated.public_url is empty. Replace ADDRESS with the coordinator's address.\n"
INSTALL_WHEEL = """\
If you do not have fed yet, ask me for its source code or its wheel; "federated" on PyPI is another project. \
With the source code, follow its docs/install.md. With the wheel, run this in its folder:
python3.15 -m venv ~/fed && . ~/fed/bin/activate
{condition}pip install torch --index-url https://download.pytorch.org/whl/cpu
pip install "$(ls federated-*.whl)[{extra}]\""""
# PyPI's PyTorch brings 3 GB of CUDA libraries, which only a GPU can use, and which tables never need.
UNLESS_GPU = "test -e /dev/nvidiactl || "


def command(arguments: list[str]) -> int:
    cli = parser("workload invite", "Prints an invitation for one site: how to install fed and join, and its code.")
    cli.add_argument("workload", metavar="WORKLOAD")
    cli.add_argument("island", metavar="ISLAND", help="name for the site's Island, such as clinic-north")
    cli.add_argument("--authority", metavar="FILE", help="certificate of your private CA, which the site then trusts")
    cli.add_argument(
        "--max-islands",
        type=int,
        metavar="N",
        help="invite a group of up to N Islands, such as one per tenant (administrators only)",
    )
    cli.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    args = cli.parse_args(arguments)
    ca = None if args.authority is None else text_of("--authority", args.authority)
    coordinator = coordinator_of(args)
    workload_id = coordinator.workload_id(args.workload)
    training = coordinator.rows("workloads", id=workload_id)[0]["training"]
    if notice := invitation_notice(coordinator, workload_id, args.island):
        # The code can shut out a machine, so the inviter learns that before the code exists.
        with redirect_stdout(sys.stderr):
            print_wrapped(f"NOTICE:  {notice}")
            if sys.stdin.isatty() and not args.yes and not ask_yes_or_no("Create the code?"):
                raise FederatedError("no code was created")
    invitation = create_invitation(coordinator, workload_id, args.island, ca, args.max_islands)
    if args.json:
        print_json(host_id=args.island, code=invitation["code"], url=invitation["url"] or None)
        return 0
    url, max_islands = invitation["url"] or None, invitation.get("max_islands")
    text = Invitation(
        args.workload, args.island, training["recipe"], url, invitation["ca"], has_installer(url), max_islands
    ).message()
    # Scripts read only the code, and logs get only the rest. A terminal shows both as one message.
    print_wrapped(text, file=sys.stderr, flush=True)
    print(invitation["code"])
    return 0


def has_installer(url: str | None) -> bool:
    """Return False only if the coordinator has none: sites may reach an address that this machine cannot."""
    if url is None or is_trial(url):
        return url is None
    try:
        # The request has no credentials and only its status is used, so the certificate need not be verified.
        Web(url, "", insecure=True).opener.open(f"{url}/get/install", timeout=PROBE_SECONDS).close()
    except (OSError, HTTPException) as error:
        return not (isinstance(error, HTTPError) and error.code == 404)
    return True


@dataclass(frozen=True)
class Invitation:
    """The message for a site. test/vectors/invitations.json keeps it equal to that of the C program."""

    workload: str
    island: str
    recipe: str
    url: str | None
    ca: str | None
    has_installer: bool
    max_islands: int | None

    def message(self) -> str:
        """Return everything but the code, which follows it."""
        url = self.url or "https://ADDRESS"
        steps = [*self.install_steps(url), self.join_step(url)]
        steps.append("When fed asks, enter this code. It works once and expires in 7 days:")
        return "\n\n".join(
            [
                f"{'' if self.url else NO_ADDRESS}Send this to {self.island} in an encrypted message,"
                " or give the code by telephone:",
                f'You are invited to train "{self.workload}" as {self.island}. Your data stay on your machine.',
                *(f"{number}. {step}" for number, step in enumerate(steps, 1)),
            ]
        )

    def install_steps(self, url: str) -> list[str]:
        """Return the steps that install fed. Only they need the CA, because the code proves it to fed join."""
        if not self.has_installer:
            recipe = descriptor_named(self.recipe)
            return [INSTALL_WHEEL.format(condition="" if recipe.has_no_base else UNLESS_GPU, extra=recipe.extra)]
        path = 'export PATH="$HOME/.local/bin:$PATH"'
        if not self.ca:
            return [f"Install fed:\ncurl -fsS {url}/get/install | sh\n{path}"]
        # The certificate is part of the command, because a download of it could not be verified.
        return [
            f"Save the certificate of the coordinator's CA:\ncat > {CA_FILE} <<'EOF'\n{self.ca.strip()}\nEOF",
            f"Install fed:\ncurl -fsS --cacert {CA_FILE} {url}/get/install | sh -s -- --ca-file {CA_FILE}\n{path}",
        ]

    def join_step(self, url: str) -> str:
        reads_images = descriptor_named(self.recipe).input is Input.IMAGES
        kind, path = ("folder", "images/") if reads_images else ("file", "data.csv")
        step = (
            f"Join with your {kind} in place of {path}, and leave the command running. It shows what would be sent, and"
            f" asks before it sends anything:\nfed join {re.sub('^(https|postgresql)://', '', url)} {path}"
        )
        if ":" in self.recipe:
            step += f" --recipe {self.recipe}"
        if self.max_islands:
            step += " --by COLUMN\n"
            step += f"The invitation is for up to {self.max_islands} Islands, one for each value of COLUMN."
        return step
