"""fed install-model DIR: installs the result of a session at a site."""

from __future__ import annotations

import os
from pathlib import Path

from .._bases.loading import DEVICES, choose_device, device
from .._site.model.install import ModelFile, install, installed
from .._site.settings import read_settings
from .._util.text import print_wrapped
from ..errors import FederatedError
from .options import Parser


def command(arguments: list[str]) -> int:
    parser = Parser(
        "install-model",
        "Installs the result of each session in a folder, and in Ollama if that is available."
        " Use it as fed island run --on-version 'fed install-model DIR'.",
    )
    parser.add_argument("folder", metavar="DIR", type=Path)
    parser.add_argument("--base", metavar="MODEL", help="the base model, if the adapter does not specify one")
    parser.add_argument(
        "--settings", metavar="FILE", type=Path, help="the Island's settings file, which specifies the base model"
    )
    parser.add_argument(
        "--device", choices=DEVICES, metavar="DEVICE", help="auto, cpu, cuda or mps; merging always uses the CPU"
    )
    args = parser.parse_args(arguments)
    if args.device:
        choose_device(args.device)
        # This refuses a device that the machine lacks.
        device()
    if not {"FED_MODEL", "FED_WORKLOAD", "FED_VERSION"} <= os.environ.keys():
        raise FederatedError(
            'fed install-model cannot be run directly; use it as the --on-version command of "fed island run"'
        )
    # An Island that has not joined may have a file with only the "training".
    settings = read_settings(args.settings, url="", workload="", training={}) if args.settings else None
    is_current = os.environ.get("FED_CURRENT") != "0"
    earlier = (installed(args.folder) or {}).get("folders", {}).get(os.environ["FED_WORKLOAD"])
    if not is_current:
        outcome = f"keeping {earlier}" if earlier else "installing it anyway, because there is no other model"
        print_wrapped(f"version {os.environ['FED_VERSION']} is not the current version; {outcome}")
    if is_current or not earlier:
        env = os.environ
        file = ModelFile(Path(env["FED_MODEL"]), env["FED_WORKLOAD"], int(env["FED_VERSION"]), env.get("FED_DIGEST"))
        print_wrapped(install(args.folder, file, args.base, (settings and settings.training) or None, settings)["use"])
    return 0
