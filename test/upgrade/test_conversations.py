"""An upgrade neither widens what a chat site learns from odd files, nor moves a ticket across its split."""

import csv
import json
import os
import re
import shutil
import socket
from pathlib import Path

import pytest
from federated._commands import run
from forked import Forked
from machine import TREE, write_bases
from releases import RELEASES

pytestmark = pytest.mark.skipif(not (RELEASES / "0.7.0").exists(), reason="needs the releases 0.6.0 and 0.7.0")

QUESTION = ("customer", "Where is T§?")
SIGNED = "Sent again today.\n\nBest regards,\nAnn Lee\nAcme. We deliver!\nMobile +44 7700 900123\nann@acme.example"
ANSWERS = [
    "<p>Hi,</p><p>Order #<strong>§</strong> was sent.</p>",
    SIGNED,
    "Sent.\n-- \nAnn Lee\nAcme Support\n+44 7700 900123",
    "Sent.\nKind regards,\nAnn\n12 High Street, London N1 9GU",
    "Sent.\nThanks,\nAnn\nP.S. Keep the receipt.",
    "<p>Run this:</p><blockquote>reset</blockquote><p>Then wait.</p>",
    '<p>Sent<span style="display:none">secretly</span>.</p>',
    "See the ruling.\nOn 3 March 2024 the court wrote:\nAll is well.",
]
PLAIN = [QUESTION, ("agent", "Sent.")]
# Each file has a header and the kinds of its tickets, in which § stands for the number. Add files, but change none.
FILES = {
    "plain": ("role,text", [PLAIN]),
    "mails": ("role,text", [[QUESTION, ("agent", text)] for text in ANSWERS]),
    "pairs": ("question,answer", [[(QUESTION[1], text)] for text in ANSWERS]),
    "events": (
        "role,text",
        [PLAIN, *([QUESTION, row, PLAIN[1]] for row in [("", "Fraud"), ("customer", ""), ("agent", "")])],
    ),
    "long": (
        "role,text",
        [
            PLAIN,
            [QUESTION, ("agent", SIGNED + "\nFax +44 7700 900124" * 12)],
            [*PLAIN, ("customer", "When?"), ("agent", SIGNED + "\nFax +44 7700 900124" * 12)],
        ],
    ),
    "users": ("role,text", [[QUESTION, ("bot", "Received."), ("user", "Sent.")]]),
    "notes": ("role,text,Channel", [[(*QUESTION, "Email"), ("agent", "Fraud", "Private note"), (*PLAIN[1], "Email")]]),
    "dates": (
        "role,text,CreatedDate",
        [[(*row, f"03/21/2026 10:0{9 - at}") for at, row in enumerate(PLAIN[::-1] * 2)]],
    ),
}
# The last step that a release has taken in each home.
HOMES = {"0.6.0": "0.6.0:join", "0.7.0": "0.7.0:join", "both": "both:--yes"}
each_home = pytest.mark.parametrize("home", HOMES)


def write_files(folder):
    folder.mkdir()
    for name, (header, kinds) in FILES.items():
        rows = [
            [n, *(cell.replace("§", str(n)) for cell in row)] for n in range(100, 148) for row in kinds[n % len(kinds)]
        ]
        with (folder / f"{name}.csv").open("w", newline="") as file:
            csv.writer(file).writerows([["ticket_id", *header.split(",")], *rows])


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    write_files((found := tmp_path_factory.mktemp("conversations")) / "files")
    write_bases(found / "bases")
    return found


@pytest.fixture(scope="module")
def readings(folder):
    """Yield what the releases read, and what this version reads. The coordinator's port refuses connections."""

    def start(tree, *steps):
        env = {**os.environ, "PYTHONPATH": str(tree / "python"), "XDG_STATE_HOME": str(folder)}
        env |= {"XDG_CONFIG_HOME": str(folder), "COORDINATOR": f"http://127.0.0.1:{coordinator.getsockname()[1]}"}
        env |= {} if tree == TREE else {"FEDERATED_FED": str(tree / "bin/fed")}
        code = Path(__file__).with_name("chat_sites.py").read_text()
        process = Forked(code, "result.json", *steps, log=folder / "log", env=env, cwd=folder)
        assert process.wait() == 0, process.log.read_text()
        return json.loads((folder / "result.json").read_text())

    with socket.socket() as coordinator:
        coordinator.bind(("127.0.0.1", 0))
        before = start(RELEASES / "0.6.0", HOMES["0.6.0"])
        shutil.copytree(folder / "0.6.0", folder / "both")
        before |= start(RELEASES / "0.7.0", HOMES["0.7.0"], HOMES["both"])
        now = start(TREE, "0.6.0:--dry-run", *(f"{home}:--yes" for home in HOMES))
        for home in HOMES:
            shutil.copytree(folder / home, folder / f"{home}-accepted")
        now |= start(TREE, *(f"{home}-accepted:--accept-changes" for home in HOMES), "new:join")
        yield {home: before[step] for home, step in HOMES.items()}, now


def tickets(site):
    """Return the side and the words of each ticket. A word includes its speaker."""
    found = {}
    for side, talks in site.items():
        for talk in talks:
            words = {(part["role"], word) for part in talk for word in re.findall(r"\w+", part["content"])}
            found[re.search(r"T\d+", str(talk))[0]] = side, words
    return found


def test_the_releases_differ_on_these_files(readings):
    old, new = (tickets(readings[0][home]["mails"]) for home in ("0.6.0", "both"))
    assert any(old[name][0] != new[name][0] for name in old) and any(new[name][1] - old[name][1] for name in old)


@each_home
@pytest.mark.parametrize("file", FILES)
def test_a_site_keeps_its_sides_and_learns_nothing_new(readings, home, file):
    before, now = readings
    old, new = tickets(before[home][file]), tickets(now[f"{home}:--yes"][file])
    accepted = tickets(now[f"{home}-accepted:--accept-changes"][file])
    assert new.keys() == old.keys()
    for name, (side, words) in old.items():
        assert new[name][0] == side and new[name][1] <= words, name
        assert name not in accepted or accepted[name][0] == side, name


@each_home
@pytest.mark.parametrize("file", ["plain", "mails", "pairs", "events", "long"])
def test_the_status_offers_the_reading_of_a_new_site(readings, folder, home, file, monkeypatch, capsys):
    def learned(step):
        return {name: words for name, (_, words) in tickets(readings[1][step][file]).items()}

    def is_offered(home):
        monkeypatch.setenv("XDG_DATA_HOME", str(folder / home))
        assert run(["status", file]) == 0
        return "--accept-changes" in capsys.readouterr().out

    assert is_offered(home) == (learned(f"{home}:--yes") != learned("new:join"))
    assert learned(f"{home}-accepted:--accept-changes") == learned("new:join") and not is_offered(f"{home}-accepted")


@pytest.mark.parametrize(
    ("home", "release"), [("0.6.0", "0.8.0"), ("0.7.0", "0.7.0"), ("both", "0.6.0"), ("new", "0.8.0")]
)
def test_a_folder_excludes_0_7_0_only_if_that_would_read_it_differently(readings, folder, home, release):
    assert json.loads((folder / home / "federated/mails/settings.json").read_text())["requires_fed"] == release


@each_home
def test_contact_lines_are_removed_without_new_consent(readings, home):
    assert "900123" not in str(readings[1][f"{home}:--yes"]["mails"])
