"""--public-examples FILE: shows a creator what becomes public, and asks for confirmation."""

from __future__ import annotations

import argparse
import sys
from typing import TYPE_CHECKING

from .._data import Question
from .._data.conversations.units import NO_UNIT_NOTE
from .._text import say, short_list, warn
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
    answers, public = {} if shares_answers else given, None
    while public is None:
        try:
            public = read(answers)
        except Question as question:
            if question.key in given.keys() - answers.keys():
                answers[question.key] = given[question.key]
            else:
                settle(question, answers, confirms=args.yes)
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


def confirmed(args: argparse.Namespace, read: Reader) -> PublicExamples:
    public = described(args, read, shares_answers=args.like is not None)
    if not args.yes and not sys.stdin.isatty():
        raise FederatedError("cannot ask without a terminal; add --yes to confirm that these examples are public")
    if not args.yes and not ask_yes_or_no("May everybody see these examples?"):
        raise NotConfirmed
    say("Training the first version on the public examples.")
    return public
