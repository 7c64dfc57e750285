"""Types what `scripts/demo --psql` prints into its psql, on a terminal. The README's statements must be among them."""

import os
import pty
import re
import select
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
PROMPT = "federated=> "


def read_until(terminal: int, text: str) -> str:
    seen = ""
    while text not in seen:
        assert select.select([terminal], [], [], 600)[0], f"no output after: {seen}"
        chunk = os.read(terminal, 65536).decode()
        sys.stdout.write(chunk)
        seen += chunk.replace("\r", "")
        # Ctrl-C may arrive while \watch runs its query.
        assert not re.search("ERROR: +(?! |canceling statement)\\S.*\n", seen), seen
    return seen


def run(terminal: int, statement: str) -> str:
    os.write(terminal, f"{statement}\n".encode())
    if "\\watch" not in statement:
        return read_until(terminal, PROMPT)
    seen = read_until(terminal, "completed")
    os.write(terminal, b"\x03")
    return seen + read_until(terminal, PROMPT)


def main() -> None:
    pid, terminal = pty.fork()
    if pid == 0:
        os.execve(TOP / "scripts/demo", ["demo", "--psql"], {**os.environ, "TERM": "dumb", "PSQL_HISTORY": os.devnull})
    printed = read_until(terminal, PROMPT)
    statements = re.findall(r"^-- .*\n((?:.+\n)*.+)", printed, re.MULTILINE)
    started, _, metrics, lineage, _ = (run(terminal, statement) for statement in statements)
    assert re.search(r"[0-9a-f]{8}-[0-9a-f]{4}-", started) and "NOTICE" not in started
    assert re.search(r"\| +5 \|.*\| +0\.9\d+\n", metrics), "round 5 has an accuracy of at least 0.9"
    assert re.search(r" 6 \| +5 \| +5 \| t\n", lineage), "version 6 is current"
    assert re.search(r"^ +1\n", run(terminal, "SELECT version FROM federated.versions WHERE current;"), re.MULTILINE)

    readme = re.findall(r"<!-- tested by: [^\n]* test/demo/psql.py -->\n```sql\n(.*?)\n```", (TOP / "README.md").read_text(), re.DOTALL)
    assert readme and set(readme) <= set(statements), readme

    os.write(terminal, b"\\q\n")
    assert os.waitpid(pid, 0)[1] == 0
    assert not Path(re.findall(r"/\S*federated-demo-\w+", printed)[0]).exists()


if __name__ == "__main__":
    main()
