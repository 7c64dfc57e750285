"""fed model export --as FORMAT: a model in the format that another program takes."""

from __future__ import annotations

import argparse
import shlex
from contextlib import ExitStack
from datetime import datetime, timezone
from pathlib import Path

from .._client.server import Server
from .._client.versions import Version
from .._results.forms import FORMS
from .._results.ollama import model_name
from .._site.model.install import export_tuned
from .._site.model.lookup import tuned_model
from .._site.site import all_sites
from .._site.status import State
from .._text import warn
from ..errors import FederatedError
from .connection import CONNECTION, parser, print_json, server_of
from .options import given_options

NEXT = {
    "peft": "load it on top of its base model with PeftModel.from_pretrained()",
    "merged": "load it with from_pretrained(), like any other transformers model",
    "ollama": "next: ollama create {name} -f {folder}/Modelfile && ollama run {name}",
    "table": "next: fed ask {folder} --file NEW.csv",
}


def joint_version(args: argparse.Namespace, stack: ExitStack) -> Version:
    """Try the user's own connection first, because a creator may read more than an Island on the same machine."""
    try:
        return server_of(args).version(args.workload, args.version)
    except FederatedError:
        joined = all_sites(args.workload)
        if not joined or given_options(args, *CONNECTION):
            raise
    site = min(joined, key=lambda site: site.status.state is State.LEFT)
    site.connection.save_ca_bundle()
    stack.enter_context(site.members.acting(coordinator := site.connection.open()))
    return Server(way=coordinator).version(args.workload, args.version)


def command(arguments: list[str]) -> int:
    cli = parser("model export", "Exports a model version as a folder that other programs can load.")
    cli.add_argument("workload", metavar="WORKLOAD")
    cli.add_argument("folder", metavar="DIR")
    cli.add_argument("--as", dest="form", metavar="FORMAT", choices=FORMS, required=True, help=", ".join(FORMS))
    cli.add_argument("--version", type=int, metavar="N", help="version to export (default: the current one)")
    cli.add_argument("--base", metavar="MODEL", help="the base model, if the workload does not specify one")
    cli.add_argument("--tenant", metavar="ID", help="export the model that is tuned on this tenant's data")
    args = cli.parse_args(arguments)
    if (remote := given_options(args, "--version", *CONNECTION)) and args.tenant is not None:
        cli.error(f"--tenant cannot be used with {remote[0]}, because a tuned model exists only at its site")
    if remote or (tuning := tuned_model(args.workload, args.tenant)) is None:
        with ExitStack() as stack:
            version = joint_version(args, stack)
            version.save(args.folder, args.form, args.base)
            training, name = version.training, f"version {version.number} of {args.workload}"
    else:
        model, member = tuning.model, tuning.member
        export_tuned(member.folder.tuned_weights, model, Path(args.folder), args.form, args.base)
        training, name = model["training"], f"version {model['version']} of {args.workload}, tuned at {member.host_id},"
        hint = f"For the joint model, add --version {model['version']}"
        warn(f"this model has no privacy guarantee; do not share it. {hint}")
    message = f"{name} was exported to {args.folder}"
    if args.json:
        # The same keys as without --as.
        now = datetime.now(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        print_json(time=now, level="info", event="exported", message=message)
        return 0
    print(message)
    advice = NEXT["table" if training.get("recipe") == "table" else args.form]
    print(advice.format(folder=shlex.quote(args.folder), name=model_name(args.workload)))
    return 0
