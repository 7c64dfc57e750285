"""Tables of results and commands on a terminal that is too narrow for them."""

import subprocess
import sys

from federated._util.tables import Table, table_rows
from federated._util.text import command_line, fitted, one_line


def test_a_wide_table_continues_below_itself_and_its_cells_stay_text():
    table = Table(
        [
            {"site": "[bold]a[/]", "loss": ":smile:", "auc": 0.5, "remark": "one two three four five six"},
            {"site": "病院", "loss": "\\[x]", "auc": 0.25, "remark": "seven"},
        ]
    )
    rows = table_rows(table, "  ")
    assert list(fitted(rows, 80)) == rows
    assert list(fitted(rows, 30)) == [
        "  site        loss     auc",
        "  [bold]a[/]  :smile:  0.5",
        "  病院        \\[x]     0.25",
        "",
        "  site        remark",
        "  [bold]a[/]  one two three",
        "              four five six",
        "  病院        seven",
    ]


def test_a_cell_stays_whole_and_cannot_control_the_terminal():
    table = Table([{"site": "a\x1b[2J", "n": "one  two", "remark": "three four"}])
    assert list(fitted(map(one_line, table_rows(table)), 20)) == [
        "site   n",
        "a [2J  one  two",
        "",
        "site   remark",
        "a [2J  three four",
    ]


def test_a_command_stays_whole_although_its_arguments_look_like_prose():
    line = command_line("fed", "join", "mail.csv", "--ignore", "to", "--group", "No.", "a b", comment="at each site")
    whole = "  fed join mail.csv --ignore to --group No. 'a b'    # at each site"
    assert list(fitted([one_line(line)], 20)) == [whole]


def test_only_a_wide_table_imports_rich():
    code = (
        "import sys; from federated._util import notes, text;"
        " list(text.fitted(['word ' * 50, *notes.aligned_rows(['ab'])], 80)); sys.exit('rich' in sys.modules)"
    )
    subprocess.run([sys.executable, "-c", code], check=True)
