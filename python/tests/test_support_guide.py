"""Runs docs/examples/support.md with a tiny base model and a few made-up dialogues."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from chat_bases import TEMPLATES, write_base
from support.coordinator import TREE, free_port, own_home, sql  # noqa: F401 - a fixture
from support.guides import bash, workspace  # noqa: F401 - a fixture
from support.waiting import until

import federated
from federated import _commands as commands
from federated._commands import serve
from federated._local.fed_serve import http
from federated._local.fed_serve.trial import TrialCoordinator

pytestmark = pytest.mark.skipif(not http.find("nginx"), reason="there is no nginx")
SERVICES = {"bank": "Banks_1", "buses": "Buses_2", "hotels": "Hotels_3"}
ADDRESS = "marit.oxley@mail.example"


@pytest.fixture
def trial(workspace, monkeypatch):  # noqa: F811
    """Serve as fed serve --dashboard does, but without its download of PostgREST and its check for the built pages."""
    shutil.copytree(TREE / "test/http", "bin", dirs_exist_ok=True)
    Path("bin/postgrest").symlink_to(os.environ.get("POSTGREST") or "postgrest-standin")
    monkeypatch.setenv("no_proxy", "127.0.0.1,localhost")
    with closing(TrialCoordinator(Path("trial"), "127.0.0.1", free_port(), "127.0.0.1")) as made, ExitStack() as stack:
        serve.serve_dashboard(made, stack, port := free_port())
        serve.log_in(made, port)
        yield made


def write_dialogues():
    turns = [[{"utterance": f"Where is my parcel {n}?"}, {"utterance": "Yes it left today"}] for n in range(25)]
    dialogues = [{"services": [service], "turns": own} for service in SERVICES.values() for own in turns]
    Path("dialogues").mkdir()
    Path("dialogues/dialogues_027.json").write_text(json.dumps(dialogues))


def logs():
    return "".join(log.read_text() for log in Path().glob("*.log"))


def test_three_companies_get_tuned_models_and_the_address_stays_at_the_bank(trial, monkeypatch, capsys):
    def run_here(block):
        """Let the shell expand a block's commands, and run them in this process, which has loaded PyTorch."""
        for line in bash(f'fed() {{ printf "%q " "$XDG_DATA_HOME" "$@"; echo; }}\n{block}').splitlines():
            home, *words = shlex.split(line)
            monkeypatch.setenv("XDG_DATA_HOME", home)
            assert commands.run(words) == 0, capsys.readouterr().err
        return capsys.readouterr().out

    page = (TREE / "docs/examples/support.md").read_text()
    page = re.sub(r":(743[23])\b", lambda port: f":{int(port[1]) - 7432 + trial.port}", page)
    monkeypatch.setenv("FEDERATED_BASE", str(write_base(Path("base").absolute(), TEMPLATES["turns"][0])))
    # The comparison with training alone would triple the time of this test.
    page = page.replace("--use tuned >", "--use tuned --compare no >")
    data, join, post, ask, export = re.findall(r"test_support_guide.py -->\n```sh\n(.*?)```", page, re.DOTALL)
    write_dialogues()
    bash(data)
    assert Path("bank.csv").read_text().count(ADDRESS) == 4

    script = f"trap 'jobs -p | xargs -r kill; wait' EXIT\n{join}{post}wait -n"
    with ExitStack() as stack:
        log = stack.enter_context(Path("shell.log").open("w"))
        shell = subprocess.Popen(["bash", "-ec", script], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        stack.callback(shell.wait), stack.callback(shell.send_signal, signal.SIGTERM)
        until(lambda: logs().count("was fine-tuned on this site's data") == 3, lambda: shell.poll() is None, logs)
        said = run_here(ask + export)

    (session,) = (creator := federated.connect(trial.user_dsn())).runs()
    rounds = creator.run(session["id"]).rounds
    assert [row["round"] for row in rounds if {"token_accuracy", "exact_match"} <= row.keys()] == [0, 1, 2, 3]
    assert (session["name"], session["status"]) == ("Customer support fine-tune", "completed")
    assert "rare answers and identifiers: none detected" in said and "Forgetting: not tested" in said
    assert "joint minus base" in said and "tuned minus base" in said
    assert Path("bank-new-answers.csv").read_text("utf-8-sig").startswith("question,answer,base,joint,tuned\n")
    for site in SERVICES:
        assert f'SYSTEM """You work for the {site}."""' in Path(f"{site}-model/Modelfile").read_text()
        installed = [path.read_text() for path in Path(site).glob("federated/*/models/support-*/chat_template.jinja")]
        assert len(installed) == 2 and all(f"You work for the {site}." in template for template in installed)

    admin = sql(trial, "SELECT current_user")
    bash(f"{trial.programs}/pg_dump -h {trial.socket} -p {trial.port} -U {admin} federated >dump.sql")
    assert "token_accuracy" in Path("dump.sql").read_text() and ADDRESS not in said
    # The running server may remove a file during the search, which grep counts as an error.
    assert bash(f"grep -rlF -D skip {ADDRESS} . || true").split() == ["./bank.csv"]
