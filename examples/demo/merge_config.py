"""Print the merged config of scripts/demo. Each argument is a JSON object, @FILE with one, or KEY=VALUE as for fed."""

import json
import sys
from pathlib import Path


def read(text: str) -> str:
    return Path(text[1:]).read_text() if text.startswith("@") else text


def parse(setting: str) -> dict[str, object]:
    if setting.lstrip().startswith(("{", "@")):
        return {**json.loads(read(setting))}
    key, equals, value = setting.partition("=")
    if not key or not equals:
        raise ValueError('it has no "KEY="')
    try:
        return {key: json.loads(read(value))}
    except ValueError:
        if value.startswith("@"):
            raise
        return {key: value.split(",") if "," in value else value}


config: dict[str, object] = {}
for argument in sys.argv[1:]:
    try:
        config |= parse(argument)
    except (OSError, TypeError, ValueError) as error:
        sys.exit(f"demo: --config must be KEY=VALUE, a JSON object or @FILE, got '{argument}': {error}")
print(json.dumps(config))
