"""fed batch ISLAND: submits a site's jobs from a login node."""

from __future__ import annotations

import argparse
import contextlib

from .._site.batch import submitter
from .._site.site import open_site
from .connection import about_island

# The coordinator waits no longer.
MAX_HOURS = 7 * 24


def command(arguments: list[str]) -> int:
    parser = about_island(
        "batch",
        "Keeps an Island present between its batch jobs, and submits one whenever there is work."
        " It runs until it is stopped, and needs neither PyTorch nor a GPU.",
    )
    parser.forms = ["ISLAND --submit COMMAND [OPTION]..."]
    add = parser.add_argument
    add(
        "--submit",
        metavar="COMMAND",
        help="shell command that runs fed join --resume ISLAND --once in a job and waits for its end,"
        " such as 'sbatch --wait job.sh'",
    )
    add(
        "--max-wait",
        metavar="HOURS",
        type=hours,
        default=24.0,
        help="decline tasks once a job has been queued for so long (default: 24)",
    )
    args = parser.parse_args(arguments)
    if not (args.submit or "").strip():
        parser.error("--submit needs a command, such as 'sbatch --wait job.sh'")
    submitter.run(open_site(args.island), args.submit, 3600 * args.max_wait)
    return 0


def hours(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0 < float(text) <= MAX_HOURS:
            return float(text)
    raise argparse.ArgumentTypeError(f'must be a number of hours above 0 and at most {MAX_HOURS}, but is "{text}"')
