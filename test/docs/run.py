"""Runs the commands that a page prints, as they are printed, in one shell: run.py PAGE.

Blocks of sh and sql run in their order, as superuser of the server that PG* name. A block of Python that begins with
"# NAME.py" becomes that file, and so does JavaScript with "// NAME.mjs". test/docs/before/PAGE.sh makes what the page
takes as given. A line before a block says what is different about it:

    <!-- tested by: TEST -->    another test runs it
    <!-- not run: REASON -->    no test runs it as it is printed
    <!-- runs until stopped --> it is stopped after ten seconds, once the server has heard from it
    <!-- at a terminal -->      fed session start waits for the session's end, as it does at a terminal

Each block is a test in TAP's form.
"""

import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from shlex import quote
from textwrap import dedent

TOP = Path(__file__).resolve().parents[2]
HERE = Path(__file__).resolve().parent

BLOCK = re.compile(
    r"(?:^ *<!-- (?P<note>[^\n]*) -->\n)?"
    r"^(?P<indent> *)```(?P<language>sh|sql|python(?=\n *# \w+\.py\n)|js(?=\n *// \w+\.mjs\n))\n"
    r"(?P<text>.*?)^(?P=indent)```",
    re.S | re.M,
)


@dataclass
class Block:
    """A block of commands, and where it stands."""

    place: str
    language: str
    text: str
    note: str

    def skipped(self) -> bool:
        return self.note.startswith(("tested by: ", "not run: "))

    def script(self) -> str:
        """The block for bash; what it has set off at the server is done before the next one begins."""
        text = self.text
        if self.language == "sql":
            text = f"psql -X -v ON_ERROR_STOP=1 <<'END OF BLOCK'\n{text}END OF BLOCK\n"
        if self.language in ("python", "js"):
            name = text.split()[1]
            return f"cat >{name} <<'END OF BLOCK'\n{text}END OF BLOCK\n"
        if self.note == "at a terminal":
            text = text.replace("fed session start", "fed session start --watch")
        if self.note == "runs until stopped":
            text = f"run_for_a_while <<'END OF BLOCK'\n{text}END OF BLOCK\n"
        return f"{text}settle\n"


def blocks(page: Path) -> list[Block]:
    """The commands of a page, in their order."""
    text = page.read_text()
    return [
        Block(
            f"{page.relative_to(TOP)}:{text[: match.start('language')].count(chr(10)) + 1}",
            match["language"],
            dedent(match["text"]),
            match["note"] or "",
        )
        for match in BLOCK.finditer(text)
    ]


def script(page: Path, steps: list[Block]) -> str:
    """All of a page for bash, which ends at the first command that fails."""
    before = HERE / "before" / page.relative_to(TOP).with_suffix(".sh").as_posix().removeprefix("docs/")
    lines = ["set -e", f". '{HERE}/world.sh'"]
    if before.exists():
        lines += [f". '{before}'", "settle"]
    for number, step in enumerate(steps, 1):
        name = f"{number} - {step.place}"
        if step.skipped():
            lines.append(f"printf '%s\\n' {quote(f'ok {name} # SKIP {step.note}')}")
        else:
            lines += [f"printf '\\n# %s\\n' '{step.place}'", step.script(), f"printf '%s\\n' 'ok {name}'"]
    return "\n".join([*lines, "printf 'all %s ran\\n' blocks", ""])


def main() -> int:
    page = Path(sys.argv[1]).resolve()
    steps = blocks(page)
    if not steps:
        return 0
    run = subprocess.run(["bash", "-c", script(page, steps)], check=False)
    if run.returncode != 0:
        print(f"not ok 1 - {page.relative_to(TOP)}: the command above failed with status {run.returncode}")
    return run.returncode


if __name__ == "__main__":
    sys.exit(main())
