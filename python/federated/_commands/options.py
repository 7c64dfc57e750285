"""The option parser of the Python commands. It follows the conventions of client/fed/options.c."""

from __future__ import annotations

import argparse
import difflib
import re
import sys
import textwrap
from collections.abc import Iterator, Sequence
from typing import Any, NoReturn

from .._util.terminal import terminal_size, wrap
from .._util.text import print_wrapped, prompt, warn

INDENT, USAGE_INDENT, WIDTH = 24, 11, 118


class Parser(argparse.ArgumentParser):
    """The parser of a command, as in `Parser("trace", "Shows …")`. `forms` replaces the generated usage lines."""

    def __init__(self, name: str, purpose: str, forms: Sequence[str] = ()) -> None:
        super().__init__(f"fed {name}", description=purpose, allow_abbrev=False)
        self.forms = forms

    def parse_args(self, args: Any = None, namespace: Any = None) -> Any:
        parsed, extra = self.parse_known_args(self.options_first(iter(args)), namespace)
        if extra := [word for word in extra if word != "--"]:
            self.error(f'unexpected argument "{extra[0]}"')
        return parsed

    def options_first(self, words: Iterator[str]) -> list[str]:
        """Put options first. parse_intermixed_args() would ignore "--", and refuse a value with a leading hyphen."""
        rest, options, arguments = list(words), [], []
        values: dict[str, str] = {}
        while rest and (word := rest.pop(0)) != "--":
            name, equals, value = word.partition("=")
            # As in argparse, "-5" and "- why?" are positional arguments.
            if not word.startswith("-") or " " in name or re.fullmatch(r"-[\d.]*", word):
                arguments.append(word)
                continue
            action = self.option(name)
            if action.dest == "help":
                self.print_help()
                self.exit()
            if action.nargs == 0 and equals:
                self.error(f"{name} does not take a value")
            if action.nargs is None and not equals and not rest:
                self.error(f"{name} needs a value")
            if not equals and rest and (action.nargs is None or (action.nargs == "?" and rest[0][:1] != "-")):
                equals, value = "=", rest.pop(0)
            is_repeatable = isinstance(action, argparse._AppendAction)  # noqa: SLF001
            if values.setdefault(action.dest, value) != value and not is_repeatable:
                warn(f"{name} is given more than once; the last value is used")
            options.append(name + equals + value)
        return [*options, "--", *arguments, *rest] if arguments or rest else options

    def option(self, name: str) -> argparse.Action:
        known = self._option_string_actions
        if name not in known:
            close = difflib.get_close_matches(name, known, 1, 0.75)
            self.error(f"unknown option {name}" + (f"; did you mean {close[0]}?" if close else ""))
        return known[name]

    def error(self, message: str) -> NoReturn:
        message = message.replace("the following arguments are required:", "an argument is missing:")
        print_wrapped(f"fed: {message}\n{self.format_usage()}{self.prog} --help shows all options.", file=sys.stderr)
        self.exit(2)

    def format_usage(self) -> str:
        needed = [item for item in self._actions if item.required or not item.option_strings]
        words = [f"[{label(item)}]" if item.nargs == "?" else label(item) for item in needed]
        form = " ".join(words + ["[OPTION]..."] * (len(self._actions) > len(needed) + 1))
        return "usage: " + "\n       ".join(f"{self.prog} {item}".rstrip() for item in self.forms or [form]) + "\n"

    def format_help(self) -> str:
        lines = paragraph(self.description or "", 2, break_on_hyphens=True)
        for group in self._action_groups:
            actions = group._group_actions  # noqa: SLF001
            shown = [action for action in actions if action.help not in (None, argparse.SUPPRESS)]
            if shown and group not in (self._positionals, self._optionals):
                lines += ["", f"{group.title}:"]
            lines += [line for action in shown if action.dest != "help" for line in describe(action)]
        usage = self.format_usage().splitlines()
        if size := terminal_size(sys.stdout):
            usage = [line for form in usage for line in wrap(form, size.columns, USAGE_INDENT)]
        return "".join(f"{line}\n" for line in (*usage, *lines))


def label(action: argparse.Action) -> str:
    value = str(action.metavar or action.dest.upper())
    if not action.option_strings:
        return value
    return action.option_strings[0] + ("" if action.nargs == 0 else f" [{value}]" if action.nargs else f" {value}")


def paragraph(text: str, indent: int, break_on_hyphens: bool = False) -> list[str]:
    """Wrap a part of the help to the terminal, or to the fixed width that a pipe gets."""
    margin = " " * indent
    if size := terminal_size(sys.stdout):
        return wrap(margin + text, size.columns, indent)
    return [margin + line for line in textwrap.wrap(text, WIDTH - indent, break_on_hyphens=break_on_hyphens)]


def describe(action: argparse.Action) -> list[str]:
    head = f"  {label(action)} "
    lines = paragraph(action.help or "", INDENT)
    return [head.rstrip(), *lines] if len(head) > INDENT else [head + lines[0][len(head) :], *lines[1:]]


def ask_yes_or_no(question: str) -> bool:
    return prompt(f"{question} [y/N] ").strip().lower() in ("y", "yes")


def given_options(args: argparse.Namespace, *names: str) -> list[str]:
    """Return those of the options, such as "--out", that the user passed. Their defaults must be None, False or []."""
    values = {name: getattr(args, name.removeprefix("--").replace("-", "_")) for name in names}
    return [name for name, value in values.items() if value is not None and value is not False and value != []]


def warn_ignored(args: argparse.Namespace, reason: str, *names: str) -> None:
    """Warn about harmless options that have no effect. `reason` ends the warning, as in "without --file"."""
    for name in given_options(args, *names):
        warn(f"{name} has no effect {reason}")
