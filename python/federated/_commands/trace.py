"""fed trace PATH: shows the model version that a file or folder was exported from."""

from __future__ import annotations

from .._client.stored_versions import trace_export
from .._util.text import print_wrapped
from .connection import coordinator_of, parser, print_json


def command(arguments: list[str]) -> int:
    """Run the command and return its exit status."""
    cli = parser("trace", "Shows which model version a file or folder was exported from.")
    cli.add_argument("path", metavar="PATH", help="a safetensors file, or a folder from fed model export --as")
    args = cli.parse_args(arguments)
    version = trace_export(coordinator_of(args), args.path)
    if args.json:
        print_json(**{key: version.facts[key] for key in ("workload", "version", "current", "digest")})
        return 0
    current = ", the current one" if version.facts["current"] else ""
    print_wrapped(f'version {version.number} of workload "{version.workload}"{current}')
    print(f"digest {version.facts['digest']}")
    return 0
