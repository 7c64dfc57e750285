"""Checks that a printed command can be pasted into a shell, whatever a file or a name contains."""

import ast
import re
import subprocess
from itertools import pairwise
from pathlib import Path

import pytest

import federated
from federated._util.text import shell_words

ROOT = Path(federated.__file__).parent
# Advice that ends within the value of an option that takes names or values from a site's file.
OPEN_VALUE = re.compile(r"""\s--(answer|map|group|ignore|missing|dataset) ['"]?[^\s'"]*$""")


def unquoted_values(source):
    """Yield each expression that an f-string puts into such an option without quoting it. Constants are safe."""
    for node in ast.walk(ast.parse(source)):
        for before, value in pairwise(node.values) if isinstance(node, ast.JoinedStr) else ():
            if isinstance(before, ast.Constant) and OPEN_VALUE.search(before.value):
                expression = ast.unparse(value.value)
                if not (expression.isupper() or expression.startswith("shell_words(")):
                    yield expression


def test_a_shell_reads_each_word_literally():
    words = ["author:$(echo hi)=assistant", "`echo hi`", "it's", 'a "b" c', "*", "a;b", "$HOME", "\t", "", 7]
    printed = subprocess.check_output(["sh", "-c", f"printf '%s\\n' {shell_words(*words)}"], text=True)
    assert printed.splitlines() == [*map(str, words)]


@pytest.mark.parametrize("source", ["f'add --answer path={name}.'", """f'add --map "{name}:1=yes"'"""])
def test_an_unquoted_value_is_detected(source):
    assert list(unquoted_values(source)) == ["name"]


def test_one_function_quotes_all_printed_commands():
    sources = {str(path.relative_to(ROOT)): path.read_text() for path in ROOT.rglob("*.py")}
    quoting = {name for name, source in sources.items() if re.search(r"shlex\.(quote|join)", source)}
    # scripts/demo runs postgrest.py without the package.
    assert quoting == {"_util/text.py", "_local/fed_serve/postgrest.py"}
    advice = {name: source for name, source in sources.items() if " --" in source}
    assert [f"{name}: {value}" for name, source in advice.items() for value in unquoted_values(source)] == []
