"""fed trace PATH: which version a file or a folder was made from."""

from __future__ import annotations

from .connection import parser, print_json, server_of


def command(arguments: list[str]) -> int:
    """The exit status is fed's."""
    asked = parser("trace", "Shows which model version a file or folder was exported from.")
    asked.add_argument("path", metavar="PATH", help="a safetensors file, or a folder from fed model export --as")
    given = asked.parse_args(arguments)
    version = server_of(given, verified=False).version_of(given.path)
    if given.json:
        print_json(**{key: version.facts[key] for key in ("workload", "version", "current", "digest")})
        return 0
    current = ", the current one" if version.facts["current"] else ""
    print(f'version {version.number} of workload "{version.workload}"{current}')
    print(f"digest {version.facts['digest']}")
    return 0
