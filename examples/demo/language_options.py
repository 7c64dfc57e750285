"""Prints the options that a language model's simulation needs, and that the arguments of fed simulate lack."""

import sys

from federated._commands import drafting, simulate
from federated._commands.simulate_steps import FIRST_BASE, LANGUAGE_ROUNDS
from federated._data import Question
from federated._data.sheet import plain_name
from federated._study.reading import has_generated_answers
from federated.errors import FederatedError


def is_no_table(args) -> bool:
    """Return whether the target has JSON or text that the recipe table would refuse."""
    answers = dict(answer.partition("=")[::2] for answer in args.answer)
    if not (args.target and has_generated_answers(args.data[0], args.target, answers)):
        return False
    as_table = simulate.changed(args, like=args.data[0], recipe="table")
    try:
        columns = drafting.draft_columns(as_table, {"target": args.target}).options["columns"]
    except FederatedError as error:
        return not isinstance(error, Question)
    used = {plain_name(column["name"]) for column in columns if "ignore" not in column}
    return used <= {plain_name(args.target), plain_name(args.by or "")}


parser = simulate.parser()
parser.set_defaults(recipe=None)
given = parser.parse_args(sys.argv[1:])
if (given.recipe == "chat" and not given.base) or (not given.recipe and (given.base or is_no_table(given))):
    print("--recipe", "chat", "--base", given.base or FIRST_BASE, "--rounds", given.rounds or LANGUAGE_ROUNDS, sep="\n")
