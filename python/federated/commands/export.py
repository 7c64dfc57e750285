"""fed model export --as FORMAT: a model in the format that another program takes."""

from __future__ import annotations

import shlex
from datetime import datetime, timezone

from ..results.forms import FORMS
from ..results.ollama import model_name
from .connection import parser, print_json, server_of

NEXT = {
    "peft": "load it on top of its base model with PeftModel.from_pretrained()",
    "merged": "load it with from_pretrained(), like any other transformers model",
    "ollama": "next: ollama create {name} -f {folder}/Modelfile && ollama run {name}",
    "table": "next: fed ask {folder} --file NEW.csv",
}


def command(arguments: list[str]) -> int:
    """The exit status is fed's."""
    asked = parser("model export", "Exports a model version as a folder that other programs can load.")
    asked.add_argument("workload", metavar="WORKLOAD")
    asked.add_argument("folder", metavar="DIR")
    asked.add_argument("--as", dest="form", metavar="FORMAT", choices=FORMS, required=True, help=", ".join(FORMS))
    asked.add_argument("--version", type=int, metavar="N", help="version to export (default: the current one)")
    asked.add_argument("--base", metavar="MODEL", help="the base model, if the workload does not specify one")
    given = asked.parse_args(arguments)
    version = server_of(given).version(given.workload, given.version)
    version.save(given.folder, given.form, given.base)
    message = f"version {version.number} of {given.workload} was exported to {given.folder}"
    if given.json:
        # The same keys as without --as.
        now = datetime.now(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        print_json(time=now, level="info", event="exported", message=message)
        return 0
    print(message)
    advice = NEXT["table" if version.training.get("recipe") == "table" else given.form]
    print(advice.format(folder=shlex.quote(given.folder), name=model_name(given.workload)))
    return 0
