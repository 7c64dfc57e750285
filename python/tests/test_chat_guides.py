"""Runs the commands of docs/tasks.md and docs/chat.md as they are printed, on a tiny base and made-up rows."""

import csv
import json
import re
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pandas as pd
import pytest
from chat_bases import TEMPLATES, write_base
from psycopg.conninfo import conninfo_to_dict
from support.coordinator import TREE, free_port, own_home, sql  # noqa: F401 - a fixture
from support.guides import bash, workspace  # noqa: F401 - a fixture
from support.waiting import until

import federated
from federated._commands import serve
from federated._serve.trial import TrialCoordinator

SITES = ("north", "south")
NOTES = {"ALLERGY": "No", "PLAN": "Yes"}
REPLIES = {"Where is my parcel": "it left today", "How do I return a parcel": "Yes"}


class Consortium(ExitStack):
    """Plays a guide's creator and sites, on a coordinator like that of fed serve."""

    def __init__(self):
        super().__init__()
        self.trial = self.enter_context(closing(TrialCoordinator(Path("trial"), "127.0.0.1", free_port(), "127.0.0.1")))
        serve.log_in(self.trial)
        self.creator = federated.connect(self.trial.user_dsn())
        self.base = write_base(Path("base").absolute(), TEMPLATES["turns"][0])

    def blocks(self, page):
        text = (TREE / "docs" / page).read_text().replace("HuggingFaceTB/SmolLM2-135M-Instruct", str(self.base))
        assert "<!-- not run" not in text
        return re.findall(r"test_chat_guides.py -->\n```\w+\n(.*?)```", text, re.DOTALL)

    def join(self, invite, join, sites=SITES):
        """Run the guide's two commands for each site. Without a terminal, only --yes can give consent."""
        for site in sites:
            Path(site).mkdir(exist_ok=True)
            Path(site, "code").write_text(bash(invite.replace("north", site)))
            command = join.partition("#")[0].replace("ADDRESS", self.trial.address)
            with Path(site, "code").open() as code, Path(f"{site}.log").open("w") as log:
                shell = ["bash", "-c", f"exec {command} --yes"]
                process = subprocess.Popen(shell, cwd=site, stdin=code, stdout=log, stderr=log)
            self.callback(process.wait)
            self.callback(process.terminate)
            wait_for_consent(process, Path(f"{site}.log"))

    def assert_trained(self):
        """Check that both sites took part in all ten rounds, and that the result is in use."""
        (session,) = self.creator.runs()
        assert (session["status"], session["current_round"]) == ("completed", 10)
        assert sql(self.trial, "SELECT array_agg(rounds_completed) FROM federated.participants") == [10, 10]
        current = "SELECT version FROM federated.workload_heads JOIN federated.model_versions v ON v.id = version_id"
        assert sql(self.trial, current) > 1


def wait_for_consent(process, log):
    until(lambda: "is now taking part" in log.read_text(), lambda: process.poll() is None, log.read_text)


@pytest.fixture
def consortium(workspace):  # noqa: F811
    with Consortium() as made:
        yield made


def write_rows(path, header, rows):
    Path(path).parent.mkdir(exist_ok=True)
    with open(path, "w", newline="") as file:
        csv.writer(file).writerows([header, *rows])


def read_rows(path):
    with open(path, newline="", encoding="utf-8-sig") as file:
        return list(csv.DictReader(file))


def write_visits(path, numbers):
    rows = [(f"{n}{section}", section, text, f"Doctor: {n}?") for n in numbers for section, text in NOTES.items()]
    write_rows(path, ("ID", "section_header", "section_text", "dialogue"), rows)


def write_tickets(path, numbers):
    rows = [(f"{question} {n}?", answer) for n in numbers for question, answer in REPLIES.items()]
    write_rows(path, ("question", "answer"), rows)


def write_files(write, sample, at_site):
    for number, path in enumerate((sample, "test.csv", *(f"{site}/{at_site}" for site in SITES))):
        write(path, range(20 * number, 20 * number + (15 if "/" in path else 3)))


def test_a_declared_task_is_trained_tested_and_exported(consortium):
    create, train, test, ask, change, export, predict = consortium.blocks("tasks.md")
    write_files(write_visits, "sample.csv", "visits.csv")
    invite, join, start = train.splitlines()

    bash(create)
    consortium.join(invite, join)
    bash(start)
    consortium.assert_trained()

    assert "minus base" in bash(test)
    assert [row["section_text"] for row in read_rows("test-answers.csv")] == [*NOTES.values()] * 3
    answer = bash(ask).strip()
    bash(export)
    exec(predict, names := {})
    assert answer and names["result"]["section_text"] == answer
    assert "  fed join --resume north\n  fed join --resume south\n" in bash(change)


def test_sites_with_three_formats_learn_the_same_json(consortium, monkeypatch):
    rows = [{"text": f"Order {n}", "out": {"town": "Köln", "n": 3, "paid": True}} for n in range(30)]
    rows[::2] = [{**row, "out": {"town": "Köln", "n": 3}} for row in rows[::2]]
    pd.DataFrame(rows).to_csv("north.csv")
    pd.DataFrame(rows).to_parquet("south.parquet")
    Path("east.sql").write_text(f"SELECT * FROM jsonb_to_recordset('{json.dumps(rows)}') r (text text, out jsonb)")
    for name, value in conninfo_to_dict(consortium.trial.user_dsn()).items():
        monkeypatch.setenv(f"PG{name.replace('dbname', 'database').upper()}", value)

    bash(f"fed workload create orders --recipe chat --base {consortium.base} --like north.csv --target out")
    for file in map(Path, ("north.csv", "south.parquet", "east.sql")):
        join = f"fed join ADDRESS ../{file} --compare no"
        consortium.join("fed workload invite orders north", join, [file.stem])
        screen = " ".join(Path(f"{file.stem}.log").read_text().split())
        assert re.search(r'⟦{"town": "Köln", "n": 3(, "paid": true)?}', screen) and "Warning" not in screen
        assert "Answers must be JSON, with the keys town, n, paid" in screen
    bash("fed session start --workload orders --rounds 1 --watch")
    assert sql(consortium.trial, "SELECT array_agg(rounds_completed) FROM federated.participants") == [1, 1, 1]


def test_a_chat_model_is_trained_and_asked(consortium):
    create, start, ask = consortium.blocks("chat.md")[0].replace("\\\n", "").splitlines()
    write_files(write_tickets, "faq.csv", "tickets.csv")

    bash(create)
    consortium.join("fed workload invite support north", "fed join ADDRESS tickets.csv --compare no")
    bash(start)
    consortium.assert_trained()
    assert "base" in bash(ask)


def test_a_private_chat_model_starts_from_public_examples(consortium):
    _, prepare, train = consortium.blocks("chat.md")
    write_files(write_tickets, "faq.csv", "tickets.csv")
    *create, invite = prepare.splitlines()

    assert "Scores on 6 examples" in bash("\n".join(create).replace("--epsilon", "--yes --epsilon"))
    consortium.join(invite, 'fed join ADDRESS tickets.csv --compare no --dataset "${PWD/*\\//}"')
    assert "minus version 1" in bash(train)
    consortium.assert_trained()
    assert re.search(r"epsilon\D+8\b", Path("north.log").read_text())
