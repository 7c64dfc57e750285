"""The options that take KEY=VALUE. client/fed/config.c reads --config in the same way."""

from __future__ import annotations

import os
import sys
from typing import Any

from .._util.json import parse_json
from .._util.text import warn
from ..errors import FederatedError
from .connection import text_of
from .options import Parser

# These keys take a name, which may look like a number. All other text keys have fixed choices.
NAME_KEYS = ("base_version", "best_metric", "trusted_island")


def add_config(cli: Parser, purpose: str) -> None:
    description = f"{purpose}: KEY=VALUE, JSON or @FILE. Repeatable"
    cli.add_argument("--config", action="append", default=[], metavar="SETTING", help=description)


def is_object(setting: str) -> bool:
    """Return whether a value of --config is a whole JSON object, or names a file with one."""
    return setting.lstrip().startswith(("{", "[", "@")) or setting == "-" or os.path.isfile(setting)


def read_object(setting: str) -> dict[str, Any]:
    if setting.lstrip().startswith(("{", "[")):
        text = setting
    else:
        text = sys.stdin.read() if setting == "-" else text_of("--config", setting.removeprefix("@"))
    try:
        value = parse_json(text, "--config")
    except ValueError as error:
        raise FederatedError(f"--config {setting} is not valid JSON: {error}") from None
    if not isinstance(value, dict):
        raise FederatedError(f"--config {setting} is not a JSON object")
    return value


def read_config(settings: list[str]) -> dict[str, Any]:
    """Merge the values of --config. A later one overrides the same key of an earlier one."""
    config: dict[str, Any] = {}
    named: dict[str, Any] = {}
    for setting in settings:
        if is_object(setting):
            config |= read_object(setting)
        elif "=" in setting[1:]:
            key = add_pair("--config", setting, named)
            config[key] = config_value(key, setting.partition("=")[2], named[key])
        else:
            raise FederatedError(f'--config must be KEY=VALUE, a JSON object or a file, but is "{setting}"')
    return config


def config_value(key: str, text: str, parsed: Any) -> Any:
    """Keep the text of a name, and make a list of a single Island."""
    if text.startswith("@"):
        return parsed
    if key in NAME_KEYS and not isinstance(parsed, str):
        return text
    if key == "islands" and not isinstance(parsed, list):
        return [parsed if isinstance(parsed, str) else text]
    return parsed


def pairs(option: str, arguments: list[str]) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for argument in arguments:
        add_pair(option, argument, values)
    return values


def add_pair(option: str, argument: str, values: dict[str, Any]) -> str:
    """Add KEY=VALUE to `values`, and return the key."""
    key, value = pair(argument)
    if values.get(key, value) != value:
        warn(f"{option} {key} is given more than once; the last value is used")
    values[key] = value
    return key


def pair(argument: str) -> tuple[str, Any]:
    """Parse KEY=VALUE, where the value is JSON, @FILE with JSON, a comma-separated list or text."""
    key, equals, value = argument.partition("=")
    if not equals:
        raise FederatedError(f'"{argument}" must be KEY=VALUE')
    if value.startswith("@"):
        try:
            return key, parse_json(text_of(key, value[1:]), f'{key} "{value[1:]}"')
        except ValueError as error:
            raise FederatedError(f'{key} "{value[1:]}" is not valid JSON: {error}') from None
    try:
        return key, parse_json(value, key)
    except ValueError:
        return key, value.split(",") if "," in value else value
