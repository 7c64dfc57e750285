"""--public-examples FILE: shows a creator what becomes public, and asks for confirmation."""

from __future__ import annotations

import argparse
import json
import sys
from typing import TYPE_CHECKING

from .._read import Question
from .._read.conversations.units import NO_UNIT_NOTE
from .._util.text import command_line, say, short_list, warn
from .._workload.declaration import KIND_NAMES, TEXT
from .._workload.training import ADAPTER, TRAINS
from ..errors import FederatedError
from .connection import settle
from .options import ask_yes_or_no

if TYPE_CHECKING:
    from ..recipes.public import PublicExamples, Reader

UNPROTECTED = (
    "These rows get no protection: neither redaction nor epsilon applies to them. Invited sites can read their answers"
    " or labels, and anybody who has the model may extract the rest."
)


class NotConfirmed(Exception):
    """Reports that the user does not want to publish the examples."""


def described(args: argparse.Namespace, read: Reader, shares_answers: bool = True) -> PublicExamples:
    """Read and describe the examples. If --answer also concerns other files, it only answers this one's questions."""
    given = dict(answer.partition("=")[::2] for answer in args.answer)
    # The encoding holds for all files of a command.
    answers = {key: text for key, text in given.items() if key == "encoding" or not shares_answers}
    public = None
    while public is None:
        try:
            public = read(answers)
        except Question as question:
            if question.key in given.keys() - answers.keys():
                answers[question.key] = given[question.key]
            else:
                settle(question, answers)
    sheet, examples = public.sheet, public.examples
    sheet.refuse_unused_answers(answers)
    say(f"Public examples in {public.file}: {len(examples):,}, and {len(examples.left_out):,} left out.")
    say(*(note for note in sheet.notes if note not in (*sheet.warnings, NO_UNIT_NOTE)))
    if unused := [column for column in sheet.columns if column not in sheet.found.values()]:
        say(f"Columns not used: {short_list(unused)}.")
    say("The model will see:", *(f"    {line}" for line in public.recipe.show(examples.trained[0]).split("\n")))
    say(UNPROTECTED)
    for problem in public.problems():
        warn(problem)
    return public


def privacy_advice(args: argparse.Namespace, kind: str) -> list[str]:
    """Recommend what a chat workload with epsilon should train, if the creator has chosen otherwise."""
    trains_adapter = TRAINS in (args.privacy or {})
    if args.epsilon is None or trains_adapter == (kind == TEXT):
        return []
    if trains_adapter:
        return [
            f"These answers are {KIND_NAMES[kind]}. For them, the default correction of the output layer is about as"
            f' good as the adapter and far faster. To use it, leave out "{TRAINS}" in the option privacy.'
        ]
    words = [] if args.public_examples else ["--public-examples", "FILE"]
    words += ["--option", f"privacy={json.dumps({**(args.privacy or {}), TRAINS: ADAPTER})}"]
    return [
        "These answers are free text, for which the default training with epsilon can leave the model worse than it"
        " was. We recommend training the adapter, starting from ten or more examples that everybody may see."
        " To choose that, add:",
        command_line(*words, indent=4),
    ]


def confirmed(args: argparse.Namespace, read: Reader) -> PublicExamples:
    public = described(args, read, shares_answers=args.like is not None)
    # A draft has given this advice already.
    if args.like is None and public.spec.descriptor.generates_text:
        say(*privacy_advice(args, public.kind))
    if not args.yes and not sys.stdin.isatty():
        raise FederatedError("cannot ask without a terminal; add --yes to confirm that these examples are public")
    if not args.yes and not ask_yes_or_no("May everybody see these examples?"):
        raise NotConfirmed
    say("Training the first version on the public examples.")
    return public
