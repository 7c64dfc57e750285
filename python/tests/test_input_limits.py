"""An input past its limit is refused quickly, clearly and in little memory."""

import json
import resource
import subprocess
import sys
import time
import tracemalloc

import pytest
from chat_bases import TEMPLATES, write_base
from tickets import exchange

from federated import recipes
from federated._bases.loss_mask import Encoder
from federated._util.values import checked_config
from federated.errors import FederatedError
from federated.recipes.chat.draft import draft

MB = 2**20
HUGE = "Call 555 0100. " * (10 * MB // 15)
ROWS = [{"text": f"Order {number} is late.", "out": {"order": number}} for number in range(12)]


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def capped(monkeypatch):
    """Return a function that runs another under caps. The tokenizer's memory is not traced, so it gets no long text."""
    tokenize = Encoder.ids

    def short_only(encoder, text):
        assert len(text) < MB
        return tokenize(encoder, text)

    def run(function):
        start = time.process_time()
        tracemalloc.start()
        try:
            result, (_, peak) = function(), tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert time.process_time() - start < 10 and peak < 200 * MB
        return result

    monkeypatch.setattr(Encoder, "ids", short_only)
    return run


def written(file, rows):
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return file


def examples_of(file, base, answer=None, **options):
    training = {**recipes.new_training("chat", redact=True, **options), "base": {"name": str(base)}, "answer": answer}
    recipe = recipes.recipe_of(training, "salt")
    assert recipe.encoding.encoder
    return lambda: recipe.examples(recipe.read_data(file, {}))


@pytest.mark.parametrize(("column", "cell"), [("text", HUGE), ("out", {"order": HUGE})], ids=["input", "answer"])
def test_a_huge_cell_is_left_out_at_once(base, tmp_path, capped, column, cell):
    file, reason = written(tmp_path / "rows.jsonl", [ROWS[0] | {column: cell}, *ROWS]), "more than 1,000,000 characters"
    examples = capped(examples_of(file, base, {"kind": "json"}, inputs=["text"], target="out"))
    assert dict(examples.left_out) == {1: f"a cell has {reason} ({column})"}


def test_a_draft_leaves_out_a_huge_cell_at_once(base, tmp_path, capped):
    file = written(tmp_path / "rows.jsonl", [ROWS[0] | {"text": HUGE}, *ROWS])
    notes = capped(lambda: draft(file, {"target": "out"}, [], {"name": str(base)}, {})).notes
    assert any(note.startswith("Left out") and "more than 1,000,000 characters" in note for note in notes)


def test_a_huge_message_is_left_out_at_once(base, tmp_path, capped):
    rows = [{"messages": exchange(text, "We will look.")} for text in (HUGE, *(row["text"] for row in ROWS))]
    examples = capped(examples_of(written(tmp_path / "rows.jsonl", rows), base))
    assert dict(examples.left_out) == {1: "a message has more than 1,000,000 characters"}


PARSE_ALL = """
import sys
from federated._commands.config import pairs, read_config
from federated._workload.schema import stored_text
from federated.errors import FederatedError

for file in sys.argv[1:]:
    text = open(file).read()
    for parse, given in (
        (read_config, [text]), (read_config, [f"@{file}"]), (read_config, [f"key={text}"]), (stored_text, text),
        (lambda settings: pairs("--option", settings), [f"schema=@{file}"]),
    ):
        try:
            parse(given)
            print("accepted")
        except FederatedError as error:
            print(error)
"""


def test_deep_json_in_an_option_or_a_config_is_refused(tmp_path):
    def set_caps():
        resource.setrlimit(resource.RLIMIT_CPU, (10, 10))
        resource.setrlimit(resource.RLIMIT_DATA, (1024 * MB, 1024 * MB))

    files = {depth: tmp_path / f"{depth}.json" for depth in (64, 65, 100_000)}
    for depth, file in files.items():
        file.write_text('{"a":' * depth + "1" + "}" * depth)
    command = [sys.executable, "-c", PARSE_ALL, *files.values()]
    lines = subprocess.run(command, preexec_fn=set_caps, capture_output=True, text=True, check=True).stdout.splitlines()
    assert lines[:5] == ["accepted"] * 5
    assert [line.endswith("too many levels of objects and lists; the limit is 64") for line in lines[5:]] == [True] * 10


def test_a_config_that_contains_itself_is_refused():
    config = {}
    config["islands"] = config
    with pytest.raises(FederatedError, match="the limit is 64"):
        checked_config(config)
