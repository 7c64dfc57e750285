"""Tables of results on a terminal that is too narrow for them."""

import subprocess
import sys

from federated._notes import table_rows
from federated._tables import Table
from federated._text import fitted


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


def test_only_a_wide_table_imports_rich():
    code = (
        "import sys; from federated import _notes, _text;"
        " list(_text.fitted(['word ' * 50, *_notes.table_rows('a  b')], 80)); sys.exit('rich' in sys.modules)"
    )
    subprocess.run([sys.executable, "-c", code], check=True)
