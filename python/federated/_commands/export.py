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
from ..errors import FederatedError
from ..site.following import tuned_tenant, tuning_site
from ..site.home import State, homes
from ..site.models import TUNED_FILE, export_tuned, kept
from .connection import CONNECTION, parser, print_json, server_of
from .options import given_options, warn

NEXT = {
    "peft": "load it on top of its base model with PeftModel.from_pretrained()",
    "merged": "load it with from_pretrained(), like any other transformers model",
    "ollama": "next: ollama create {name} -f {folder}/Modelfile && ollama run {name}",
    "table": "next: fed ask {folder} --file NEW.csv",
}


def joint_version(given: argparse.Namespace, stack: ExitStack) -> Version:
    """The user's own connection comes first, because a creator may read more than an Island on the same machine."""
    try:
        return server_of(given).version(given.workload, given.version)
    except FederatedError:
        joined = [home for home in homes() if home.settings["workload"] == given.workload]
        if not joined or given_options(given, *CONNECTION):
            raise
    home = min(joined, key=lambda home: home.state is State.LEFT)
    way = home.coordinator()
    stack.enter_context(home.reading(way))
    return Server(way=way).version(given.workload, given.version)


def command(arguments: list[str]) -> int:
    """The exit status is fed's."""
    asked = parser("model export", "Exports a model version as a folder that other programs can load.")
    asked.add_argument("workload", metavar="WORKLOAD")
    asked.add_argument("folder", metavar="DIR")
    asked.add_argument("--as", dest="form", metavar="FORMAT", choices=FORMS, required=True, help=", ".join(FORMS))
    asked.add_argument("--version", type=int, metavar="N", help="version to export (default: the current one)")
    asked.add_argument("--base", metavar="MODEL", help="the base model, if the workload does not specify one")
    asked.add_argument("--tenant", metavar="ID", help="export the model that is tuned on this tenant's data")
    given = asked.parse_args(arguments)
    if remote := given_options(given, "--version", *CONNECTION):
        if given.tenant is not None:
            asked.error(f"--tenant cannot be used with {remote[0]}, because a tuned model exists only at its site")
        home = None
    else:
        home = tuning_site(given.workload) if given.tenant is None else tuned_tenant(given.workload, given.tenant)
    if home is None:
        with ExitStack() as stack:
            version = joint_version(given, stack)
            version.save(given.folder, given.form, given.base)
            training, name = version.training, f"version {version.number} of {given.workload}"
    else:
        model = kept(home.models) or {}
        export_tuned(home.folder / TUNED_FILE, model, Path(given.folder), given.form, given.base)
        training, name = model["training"], f"version {model['version']} of {given.workload}, tuned at {home.host_id},"
        hint = f"For the joint model, add --version {model['version']}"
        warn(f"this model has no privacy guarantee; do not share it. {hint}")
    message = f"{name} was exported to {given.folder}"
    if given.json:
        # The same keys as without --as.
        now = datetime.now(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        print_json(time=now, level="info", event="exported", message=message)
        return 0
    print(message)
    advice = NEXT["table" if training.get("recipe") == "table" else given.form]
    print(advice.format(folder=shlex.quote(given.folder), name=model_name(given.workload)))
    return 0
