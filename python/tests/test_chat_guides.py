"""Runs the guides and examples on language models as they are printed, on a tiny base and made-up rows."""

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
from support.guides import bash, watched, workspace  # noqa: F401 - a fixture
from support.questions import GuideReader
from support.waiting import until

import federated
from federated._commands import serve
from federated._local.fed_serve.trial import TrialCoordinator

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

    def page(self, name):
        text = (TREE / "docs" / name).read_text()
        return re.sub(r"(?<=fed join )(HOST:PORT|fed\.example\.org)", self.trial.address, text)

    def blocks(self, name):
        return re.findall(r"test_chat_guides.py -->\n```\w+\n(.*?)```", self.page(name), re.DOTALL)

    def reader(self, name):
        assert "<!-- not run" not in self.page(name)
        return self.enter_context(GuideReader(self.page(name)))

    def current_version(self):
        query = "SELECT version FROM federated.workload_heads JOIN federated.model_versions v ON v.id = version_id"
        return sql(self.trial, query)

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
        assert self.current_version() > 1


def wait_for_consent(process, log):
    until(lambda: "is now taking part" in log.read_text(), lambda: process.poll() is None, log.read_text)


@pytest.fixture
def consortium(workspace, monkeypatch):  # noqa: F811
    with Consortium() as made:
        monkeypatch.setenv("FEDERATED_BASE", str(made.base))
        yield made


def write_rows(path, header, rows):
    Path(path).parent.mkdir(exist_ok=True)
    with open(path, "w", newline="") as file:
        csv.writer(file).writerows([header, *rows])


def read_rows(path):
    with open(path, newline="", encoding="utf-8-sig") as file:
        return list(csv.DictReader(file))


def write_visits(path, numbers):
    """Write sentences with varying answers, from which fed infers the recipe "chat"."""
    rows = [
        (f"{n}{section}", section, f"{text} {n}", f"Doctor: Where is {n}?")
        for n in numbers
        for section, text in NOTES.items()
    ]
    write_rows(path, ("ID", "section_header", "section_text", "dialogue"), rows)


def write_tickets(path, numbers):
    rows = [(f"{question} {n}?", answer) for n in numbers for question, answer in REPLIES.items()]
    write_rows(path, ("question", "answer"), rows)


def write_files(write, sample, at_site):
    for number, path in enumerate((sample, "test.csv", *(f"{site}/{at_site}" for site in SITES))):
        write(path, range(20 * number, 20 * number + (15 if "/" in path else 3)))


def test_the_readme_has_the_commands_of_the_guide():
    (block,) = re.findall(r"test_chat_guides.py -->\n```sh\n(.*?)```", (TREE / "README.md").read_text(), re.DOTALL)
    guide = (TREE / "docs/tasks.md").read_text().splitlines()
    commands = [line.partition("#")[0].strip() for line in block.splitlines()]
    assert commands == [line for line in guide if line.startswith("fed ")][: len(commands)]


def test_a_declared_task_is_trained_tested_and_improved(consortium, monkeypatch):
    """North follows tasks.md and improve.md, and south follows join.md. The second session is shortened."""
    tasks, improve, join = readers = [consortium.reader(page) for page in ("tasks.md", "improve.md", "join.md")]
    prepare, create, invite, join_north, *later = consortium.blocks("tasks.md")
    join_south, keys, status, resume_south, leave = consortium.blocks("join.md")
    # The comparison with training alone would triple the time of this test.
    join_north, join_south = (f"{command.strip()} --compare no" for command in (join_north, join_south))
    bash(prepare)
    monkeypatch.chdir("bookings")
    # Ten test rows are enough, and take far less time to answer.
    for file in Path().glob("**/test.csv"):
        file.write_text("".join(file.read_text().splitlines(keepends=True)[:11]))

    draft = " ".join(tasks.run(create).split())
    assert "Recipe: chat" in draft and "copied from the input" in draft
    north, south = re.findall(r"(?m)^(?:\w{4}-){3}\w{4}$", tasks.run(invite))
    sites = [tasks.start(join_north, "north", north), join.start(join_south, "south", south)]
    for site in sites:
        site.wait_for("is now taking part")
        assert "are replaced by made-up values" in " ".join(site.screen().split())
    assert "now trusted" in join.run(keys)

    test, change, resume_north, *improvement = consortium.blocks("improve.md")
    train_and_test(consortium, test, *later)
    for site in sites:
        site.wait_for("uses version 11 now")
    assert "version 11" in bash(status)
    (compare,) = consortium.blocks("use.md")
    assert re.match("base: .*\njoint: ", bash(compare), re.DOTALL)

    assert "  fed join --resume north@bookings\n  fed join --resume south@bookings\n" in bash(change)
    for site in sites:
        site.wait_for_exit()
    sites = [improve.start(resume_north), join.start(resume_south)]
    for site in sites:
        site.wait_for("is now taking part")
    retrain_and_compare(consortium, *improvement)

    sites[1].stop()
    bash(leave)
    assert "south\tno\thas not accepted" in bash("fed island list --workload bookings")
    for reader in readers:
        reader.assert_same_questions()


def train_and_test(consortium, test, start, ask_and_export, predict):
    # Without a terminal, a session's ending goes to standard error.
    ending = bash(f"{watched(start).strip()} 2>&1")
    assert re.search(r"Scores on \d+ test rows.* at 2 sites", ending) and "version 11 minus 1" in ending, ending
    assert "exact match" in ending
    consortium.assert_trained()
    assert consortium.current_version() == 11
    scores = bash(f"{test.strip()} --compare --record")
    # The tiny model may give no valid field, and then has no precision.
    assert all(words in scores for words in ("minus base", "valid JSON", "The worst fields", "Next: ")), scores
    assert len(read_rows("test-answers.csv")) == 10
    shown = bash(ask_and_export)
    exec(predict, names := {})
    assert names["result"]["booking"] and shown.startswith(names["result"]["booking"])


def retrain_and_compare(consortium, start, compare, roll_back, export, predict):
    bash(f"{watched(start).strip()} --config local_steps=1")
    assert "version 21 minus 11" in bash(compare)
    # The sites' random held-out rows decide whether the result becomes current by itself.
    if consortium.current_version() != 21:
        bash("fed model rollback bookings 21")
    bash(roll_back)
    assert consortium.current_version() == 11
    bash(export)
    exec(predict, names := {})
    assert 0 <= names["result"]["probability"] <= 1


@pytest.mark.filterwarnings("ignore:.*cut off")
def test_a_task_with_two_inputs_is_asked_and_exported(consortium):
    create, test, ask_and_export, predict = consortium.blocks("examples/notes.md")
    write_files(write_visits, "sample.csv", "visits.csv")

    bash(create)
    assert "minus base" in bash(test)
    expected, answered = ([row["section_text"] for row in read_rows(path)] for path in ("test.csv", "test-answers.csv"))
    assert answered == expected
    shown = bash(ask_and_export)
    exec(predict, names := {})
    assert names["result"]["section_text"] and shown.startswith(names["result"]["section_text"])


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
        join = f"fed join ADDRESS ../{file} --compare no --redact no"
        consortium.join("fed workload invite orders north", join, [file.stem])
        screen = " ".join(Path(f"{file.stem}.log").read_text().split())
        assert re.search(r'⟦{"town": "Köln", "n": 3(, "paid": true)?}', screen) and "Warning" not in screen
        assert "Answers must be JSON, with the keys town, n, paid" in screen
    bash("fed session start --workload orders --rounds 1 --watch")
    assert sql(consortium.trial, "SELECT array_agg(rounds_completed) FROM federated.participants") == [1, 1, 1]

    # The sites' random held-out rows decide whether the result becomes current by itself.
    if consortium.current_version() != 2:
        bash("fed model rollback orders 2")
    pd.DataFrame(rows[:2]).to_csv("test.csv")
    # Without --version, fed would ask the model that one of these sites may have installed, which has no history.
    *_, advice, command = bash("fed ask orders --version 2 --file test.csv --max-new-tokens 4").splitlines()
    assert re.match(r"Next: Training took \d+ steps", advice), advice
    bash(command)
    assert len(consortium.creator.runs()) == 2


def test_a_chat_model_is_trained_and_asked(consortium):
    create, start, ask = consortium.blocks("examples/chat.md")[0].replace("\\\n", "").splitlines()
    write_files(write_tickets, "faq.csv", "tickets.csv")

    bash(create)
    consortium.join("fed workload invite support north", "fed join ADDRESS tickets.csv --compare no")
    bash(watched(start))
    consortium.assert_trained()
    assert "base" in bash(ask)


def test_a_private_chat_model_starts_from_public_examples(consortium):
    prepare, train = consortium.blocks("examples/private-chat.md")
    write_files(write_tickets, "faq.csv", "tickets.csv")
    *create, invite = prepare.splitlines()

    assert "Scores on 6 examples" in bash("\n".join(create).replace("--epsilon", "--yes --epsilon"))
    consortium.join(invite, 'fed join ADDRESS tickets.csv --compare no --dataset "${PWD/*\\//}"')
    assert "minus version 1" in bash(watched(train))
    consortium.assert_trained()
    assert re.search(r"epsilon\D+8\b", Path("north.log").read_text())
