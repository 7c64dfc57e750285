"""Data, base models and processes for the tests of sites that a release has left behind."""

from __future__ import annotations

import csv
import json
import os
import random
import shutil
import socket
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
import tokenizers
import torch
import transformers
from forked import Forked
from support.waiting import until

TREE = Path(__file__).parents[2]
# The libraries read these when they are imported.
os.environ.update(HF_HUB_OFFLINE="1", OMP_NUM_THREADS="1")
NEW = {"PYTHONPATH": str(TREE / "python")}
COLUMNS = {
    "age": {"unit": "years", "range": [0, 100]},
    "dose": {"range": [0, 10]},
    "ward": {"values": ["north", "south", "east"]},
    "ill": {"values": ["yes", "no"]},
}
# Version 0.3.0 ignores the session's seed, and would train another model in each run.
COMMANDS = """
import json, os, sys, torch
import federated
from federated.commands import run
assert federated.__file__.startswith(os.environ["PYTHONPATH"])
torch.manual_seed(0)
for recipe, arguments in json.loads(sys.argv[1]):
    os.environ["FEDERATED_BASE"] = os.path.abspath(f"bases/{recipe}") if os.path.isdir(f"bases/{recipe}") else ""
    if status := run(arguments):
        sys.exit(status)
"""


def write_data(folder: Path) -> None:
    """Write RECIPE.csv to train on, and RECIPE-new.csv without the answers."""
    draw = random.Random(0)
    people = [(draw.randrange(100), draw.randrange(11), draw.choice(COLUMNS["ward"]["values"])) for _ in range(80)]
    tables = {
        "table": [["age", "dose", "ward", "ill"], *([*one, "yes" if one[0] > 10 * one[1] else "no"] for one in people)],
        "text": [["text", "label"], *([f"{word} parcel {n}", word] for n in range(25) for word in ("red", "blue"))],
        "chat": [["question", "answer"], *([f"Where is parcel {n}?", f"At desk {n}."] for n in range(40))],
    }
    for recipe, rows in tables.items():
        for name, lines in ((recipe, rows), (f"{recipe}-new", [row[:-1] for row in rows[:9]])):
            with (folder / f"{name}.csv").open("w", newline="") as file:
                csv.writer(file).writerows(lines)


def write_bases(folder: Path) -> None:
    """Write a tiny random model into a folder for each recipe."""
    torch.manual_seed(0)
    bpe = tokenizers.ByteLevelBPETokenizer()
    bpe.train_from_iterator(["Where is the red or blue parcel? At desk 1."] * 9, 300, special_tokens=["<pad>", "<end>"])
    template = (
        "{% for message in messages %}{{ message.role }}\n{{ message.content }}<end>{% endfor %}"
        "{% if add_generation_prompt %}assistant\n{% endif %}"
    )
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=bpe._tokenizer, pad_token="<pad>", eos_token="<end>", chat_template=template
    )
    shape = {"hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
    shape |= {"vocab_size": len(tokenizer), "initializer_range": 0.2, "pad_token_id": 0}
    (folder / "table").mkdir(parents=True)
    for recipe, net in (
        ("text", transformers.BertModel(transformers.BertConfig(**shape))),
        ("chat", transformers.LlamaForCausalLM(transformers.LlamaConfig(bos_token_id=None, eos_token_id=1, **shape))),
    ):
        net.save_pretrained(folder / recipe)
        tokenizer.save_pretrained(folder / recipe)


@dataclass
class Ended:
    returncode: int
    output: str


@dataclass
class Machine:
    """Runs the commands of any version in one folder. A subclass starts the coordinator, and sets `dsn`."""

    folder: Path
    port: int
    dsn: str = ""
    started_at: dict[str, Any] = field(default_factory=dict)
    sites: dict[str, Forked] = field(default_factory=dict)

    def sql(self, query: str, *values: Any) -> Any:
        """Return the first value of the result."""
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            cursor = connection.execute(query, values)
            return cursor.fetchone()[0] if cursor.description else None

    def wait_until(self, condition: Callable[[], Any]) -> None:
        until(
            condition,
            lambda: all(site.poll() is None for site in self.sites.values()),
            lambda: [log.read_text() for log in self.folder.glob("*.log")],
        )

    def start(self, package: dict[str, str], log: str, *commands: tuple[str, list[str]], code: str = COMMANDS) -> Forked:
        """Run commands, each with the base model of a recipe, until one fails."""
        # Without the tests' PATH, on which fed keep could find an Ollama to install the models into.
        env = {**os.environ, "PATH": "/nowhere", "XDG_DATA_HOME": str(self.folder / "home"), **package}
        env |= {"XDG_CONFIG_HOME": str(self.folder / "config"), "XDG_STATE_HOME": str(self.folder / "state")}
        return Forked(code, json.dumps(commands), log=self.folder / f"{log}.log", env=env, cwd=self.folder)

    def fed(self, package: dict[str, str], *commands: tuple[str, list[str]]) -> Ended:
        process = self.start(package, "fed", *commands)
        return Ended(process.wait(), process.log.read_text())

    def start_site(self, package: dict[str, str], recipe: str, arguments: list[str]) -> None:
        self.started_at[recipe] = self.sql("SELECT now()")
        self.sites[recipe] = self.start(package, recipe, (recipe, arguments))

    def stop_sites(self, *names: str) -> None:
        """Stop these sites, or by default all."""
        for name in names or list(self.sites):
            site = self.sites.pop(name)
            site.terminate()
            site.wait()

    def is_ready(self, workload: str) -> bool:
        """Return whether the workload's site can train it, and has sent a heartbeat since its start."""
        query = """SELECT bool_or(e.eligible AND i.last_seen > %s)
                   FROM federated_eligible_islands(federated_find_workload(%s)) e JOIN federated_api.islands i USING (host_id)"""
        return bool(self.sql(query, self.started_at[workload], workload))

    def set_option(self, workload: str, name: str, value: Any) -> None:
        """Change an option of the workload's recipe, which needs new consent at each site."""
        query = "SELECT federated_set_training(id, jsonb_set(training, %s, %s)) FROM federated.workloads WHERE name = %s"
        self.sql(query, ["options", name], json.dumps(value), workload)

    def update(self, recipe: str, session: str, kind: str) -> dict[str, Any]:
        """Return what the site sent in a round."""
        return self.sql(
            """SELECT to_jsonb(u) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
               JOIN federated.sessions s ON s.id = r.session_id JOIN federated.workloads w ON w.id = s.workload_id
               WHERE w.name = %s AND s.name = %s AND r.kind = %s AND NOT r.compares AND u.state = 'accepted'""",
            *(recipe, session, kind),
        )

    def export(self, recipe: str, version: int) -> bytes:
        return self.sql("SELECT federated_export_model(id, %s) FROM federated.workloads WHERE name = %s", version, recipe)


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@contextmanager
def prepared_folder() -> Iterator[Path]:
    """Yield a folder for a Machine. The server's user cannot enter the folders of pytest."""
    found = Path(tempfile.mkdtemp(prefix="federated-sites-"))
    try:
        found.chmod(0o755)
        yield found
    finally:
        shutil.rmtree(found)
