"""fed session start --dry-run predicts a start, and changes nothing."""

import json
import re
import subprocess

import pytest
from support.site import COLUMNS, clinic  # noqa: F401 - a fixture

from federated._util import program

STATE = """
SELECT ARRAY[(SELECT count(*) FROM federated.sessions), (SELECT count(*) FROM federated.events),
             (SELECT count(*) FROM federated.accounts), (SELECT count(*) FROM federated.ledger_entries)]
"""


@pytest.fixture
def start(clinic):  # noqa: F811
    """Return a function that runs fed session start with its ten rounds, and cancels any session afterwards."""

    def run(*options, workload=clinic.name, status=0):
        command = ["session", "start", "--workload", workload, "--dsn", clinic.cluster.dsn("alice")]
        done = subprocess.run([program.path(), *command, *options], capture_output=True, text=True, check=False)
        assert done.returncode == status, done.stderr
        return done

    yield run
    clinic.sql("SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE finished_at IS NULL")


def test_the_start_has_the_settings_and_credits_of_its_dry_run(clinic, start):  # noqa: F811
    settings = ("seed=1", "max_participants=3", 'price={"per_round": 1.5}', "budget=40")
    options = [f"--config={setting}" for setting in settings]
    before = clinic.sql(STATE)
    text, plan = start(*options, "--dry-run").stdout, json.loads(start(*options, "--dry-run", "--json").stdout)
    assert clinic.sql(STATE) == before

    session = start(*options).stdout.strip()
    config = clinic.sql("SELECT config FROM federated.sessions WHERE id = %s", session)
    assert plan["config"] == config and f" learning_rate={config['learning_rate']} " in text
    assert "auto_settings chose" in text and "0 can take part now" in text and "min_participants is 2" in text
    # Two Islands earn 30 in ten rounds. Three could earn 45, which the budget caps.
    assert "up to 30 for 10 rounds with 2 Islands" in text and "the start reserves 40," in text
    assert clinic.sql("SELECT federated_session(%s)", session)["credits"]["reserved"] == 40
    assert re.search(r"Settings  algorithm=fed_avg local_epochs=\d+ batch_size=\d+ learning_rate=.* seed=1", text)
    assert not re.search("Epsilon|server_momentum|secure_aggregation", text)
    assert "no Island that can take part has reported" in text


def test_both_kinds_of_epsilon_are_stated(clinic, start):  # noqa: F811
    central = ("--config=dp_mode=central", "--config=dp_sigma=2", "--config=dp_delta=0.00001", "--dry-run")
    text = start(*central).stdout
    assert "dp_mode=central dp_sigma=2" in text and text.count("the noise of each round") == 1
    (epsilon,) = re.findall(r"([\d.]+) per Island at delta 1e-05, for 10 rounds", text)
    exact = json.loads(start(*central, "--json").stdout)["privacy"]["epsilon"]
    assert 0 <= float(epsilon) - exact < 0.001
    assert re.search(r"lasts for only \d of the 10 rounds", start(*central, "--config=epsilon_budget=5").stdout)

    clinic.creator.create("all at once", "table", columns=COLUMNS, target="ill", epsilon=8)
    share = start("--dry-run", "--config=epsilon_budget=1.1", workload="all at once").stdout
    assert "Epsilon   1.1 per record" in share
    assert "instead of batch_size and local_epochs" in share and "instead of batch_size" not in text
    assert "withhold the time of a round" in share and "withhold" not in text


def test_a_dry_run_fails_if_the_start_would(clinic, start):  # noqa: F811
    assert "learning_rte" in start("--dry-run", "--config=learning_rte=1", status=1).stderr
    with clinic.cluster.connect() as admin:
        admin.execute("ALTER ROLE alice SET federated.credit_limit = 0")
        try:
            price = ('--config=price={"per_round": 1}', "--config=max_participants=2")
            planned, started = start(*price, "--dry-run", status=1), start(*price, status=1)
        finally:
            admin.execute("ALTER ROLE alice RESET federated.credit_limit")
    assert "the start reserves 20," in planned.stdout and "the start would be refused" in planned.stderr
    assert all("20 credits are needed" in done.stderr for done in (planned, started))
