"""fed new DIR: creates a starter project."""

from __future__ import annotations

import importlib.util
import shutil
import sys
from pathlib import Path

from .._util.text import print_wrapped, shell_words
from .options import Parser

TEMPLATE = Path(__file__).parents[1] / "template"


def command(arguments: list[str]) -> int:
    """Run the command and return its exit status."""
    parser = Parser("new", "Creates a project with a model, a simulation and an Island, ready to run.")
    parser.add_argument("folder", metavar="DIR", type=Path, help="a new or empty folder")
    folder = parser.parse_args(arguments).folder
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        print_wrapped(f'fed: "{folder}" already exists and is not an empty folder', file=sys.stderr)
        return 1
    folder.mkdir(parents=True, exist_ok=True)
    for path in sorted(TEMPLATE.glob("*.py")):
        shutil.copy(path, folder)
    needed = "" if importlib.util.find_spec("torch") else "pip install torch && "
    trial = f"{needed}cd {shell_words(folder)} && python simulate.py"
    print_wrapped(f"Created model.py, simulate.py and island.py in {folder}. Try: {trial}")
    return 0
