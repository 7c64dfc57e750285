"""fed model report: writes the study report of a version."""

from __future__ import annotations

from pathlib import Path

from .._client.stored_versions import named_version
from .._util.text import say
from ..errors import FederatedError
from .connection import coordinator_of, parser, print_json


def command(arguments: list[str]) -> int:
    cli = parser("model report", "Writes the study report of a model version as one self-contained HTML file.")
    cli.add_argument("workload", metavar="WORKLOAD")
    cli.add_argument("file", metavar="FILE", type=Path)
    cli.add_argument("--version", metavar="N", type=int, help="version to describe (default: the current one)")
    args = cli.parse_args(arguments)
    if args.file.is_file() and args.file.stat().st_size and args.file.suffix.lower() not in (".html", ".htm"):
        raise FederatedError(f"{args.file} exists and is not an HTML file; choose a name such as report.html")
    version = named_version(coordinator_of(args), args.workload, args.version)
    args.file.write_text(version.coordinator.ask("report", version_id=version.facts["version_id"]), "utf-8")
    if args.json:
        print_json(workload=version.workload, version=version.number, file=args.file)
    else:
        say(f"The report on version {version.number} of {version.workload} was written to {args.file}")
    return 0
