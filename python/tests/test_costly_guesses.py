"""A site that loses much to a guess of who its persons are fails its check, until its owner settles the guess."""

import json
import re
import shlex
from itertools import product
from random import Random

import pytest
from chat_bases import TEMPLATES, write_base
from field_steps import sequence_of
from sites import as_agreed, saved_site
from test_field_redaction import training_of, word, write

from federated import _commands as commands
from federated._site import lifecycle, runner, service
from federated._site.gate import Gate
from federated._site.report import SiteReport
from federated._site.settings import Tenancy
from federated._site.site import Site, open_site
from federated._site.tenants.data import data_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
TEAMS = ("northern", "southern", "eastern", "western")
COLOURS = ("red", "green", "blue")
ANSWERS = {
    "label": lambda team, n: team,
    "text": lambda team, n: f"Thank you for writing to us. Please contact the {team} office about this matter.",
    "json": lambda team, n: {"team": team, **{f"tag{at}": COLOURS[(n // 12 + at) % 3] for at in range(4)}},
}
# A site also stores its guess when a restart script repeats the file, although nobody has seen a screen.
LAYOUTS = {"new guess": {}, "stored guess": {"counted": '["sku"]'}}


def tickets(kind="label", team=lambda n: TEAMS[n % 12 // 3], **columns):
    """Return rows on twelve articles. By default three of them have each team, which is too few for persons."""
    columns = {"sku": lambda n: f"K-{1000 + n % 12}", "text": lambda n: word(Random(n)), **columns}
    return [{**{name: of(n) for name, of in columns.items()}, "out": ANSWERS[kind](team(n), n)} for n in range(72)]


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


class Owner:
    """Runs the commands of a site that needs no coordinator. A start ends when the site has recorded its data."""

    def __init__(self, base, folder, capsys):
        self.base, self.file, self.capsys = base, folder / "rows.jsonl", capsys

    def start(self, rows, kind="label", inputs=("sku", "text"), **values):
        values = {"training": training_of(self.base, kind, inputs), "redact": True, **values}
        site = saved_site("north", file=str(write(self.file, rows)), split_salt="a", **values)
        site.settings = as_agreed(site.settings)
        site.save()
        return self.fed("join", "--resume", "north")

    def fed(self, *arguments, status=0):
        self.capsys.readouterr()
        code, said = commands.run(list(arguments)), "".join(self.capsys.readouterr())
        assert code == status, said
        return said

    def settle(self, command):
        """Run a printed command, and return the teams that the site then learns."""
        assert not printed_commands(self.fed(*shlex.split(command)))
        assert self.fed("status", "--check") == "north: OK\n"
        return self.learned_teams()

    def learned_teams(self):
        (data := data_of(open_site("north"))).read()
        recipe, talks = data.largest.recipe, data.largest.reading.examples.trained
        labels = (one for talk in recipe.redrawn(talks) for one in sequence_of(recipe, talk, is_expected=False)[1])
        text = recipe.tokenizer.decode([one for one in labels if one >= 0])
        return tuple(team for team in TEAMS if team in text)


@pytest.fixture
def owner(base, tmp_path, monkeypatch, capsys):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setattr(lifecycle, "fetch_workload", lambda *_: None)
    monkeypatch.setenv("FEDERATED_BASE", str(base))
    monkeypatch.setattr(Site, "obtain_base", lambda *_: None)
    monkeypatch.setattr(runner, "run", lambda data: data.record())
    monkeypatch.setattr(SiteReport, "participation", lambda _: ())
    return Owner(base, tmp_path, capsys)


def printed_commands(said):
    return re.findall(r"If .* run fed (join .*)", said)


@pytest.mark.parametrize(("kind", "layout"), list(product(ANSWERS, LAYOUTS)))
def test_the_check_fails_until_the_guess_is_rejected(owner, kind, layout):
    _, reject = found = printed_commands(owner.start(tickets(kind), kind, layout=LAYOUTS[layout]))
    assert printed_commands(owner.fed("status")) == printed_commands(owner.fed("status", "--check", status=1)) == found
    assert not owner.learned_teams()
    assert owner.settle(reject) == TEAMS


def test_a_lost_field_is_not_hidden_by_others_with_its_values(owner):
    rows = [{**row, "out": {**row["out"], "teams": TEAMS}} for row in tickets("json")]
    assert "100% of what varies" in owner.start(rows, "json")


def test_a_confirmed_guess_keeps_the_safeguard(owner):
    confirm, _ = printed_commands(owner.start(tickets()))
    assert not owner.settle(confirm)


def test_other_options_confirm_nothing_and_nothing_is_sent(owner):
    owner.start(tickets())
    assert printed_commands(owner.fed("join", "--resume", "north", str(owner.file), "--yes"))
    owner.fed("status", "--check", status=1)
    site = open_site("north")
    assert not site.status.problem and "sku" not in json.dumps(Gate(site.settings).summary())


@pytest.mark.parametrize("kind", ANSWERS)
def test_a_guess_that_costs_little_passes(owner, kind):
    said = owner.start(tickets(kind, team=lambda n: TEAMS[n // 12 % 4]), kind)
    assert '"sku" may identify' in said and not printed_commands(said)
    owner.fed("status", "--check")


@pytest.mark.parametrize(("layout", "status"), [({"counted": '["account"]'}, 0), ({}, 1)])
def test_a_column_that_names_customers_is_certain_once_the_site_has_agreed(owner, layout, status):
    rows = [{"account": row.pop("sku"), **row} for row in tickets()]
    owner.start(rows, inputs=("account", "text"), layout=layout)
    owner.fed("status", "--check", status=status)


def test_both_commands_keep_the_columns_that_cost_little(owner):
    rows = tickets(**{"buyer, it's": lambda n: f"B-{2000 + n // 3}"})
    confirm, reject = printed_commands(owner.start(rows))
    assert shlex.split(reject)[-1] == "person=buyer, it's" and owner.settle(reject) == TEAMS
    assert not owner.settle(confirm)
    (data := data_of(open_site("north"))).read()
    assert len(data.largest.reading.examples.sources.counted) == 2


def test_conversations_are_checked_too(owner):
    rows = [{"sku": row["sku"], "question": row["text"], "answer": row["out"]} for row in tickets("text")]
    training = {**training_of(owner.base, None), "options": {}}
    _, reject = printed_commands(owner.start(rows, training=training))
    assert owner.settle(reject) == TEAMS


def test_a_site_with_tenants_counts_those_that_lose_much(owner):
    rows = [{**row, "shop": "a"} for row in tickets()]
    rows += [{**row, "shop": "b"} for row in tickets(team=lambda n: TEAMS[n // 12 % 4])]
    said = owner.start(rows, tenants=Tenancy("00", 5, "shop"))
    assert "For 1 of its tenants" in said and owner.settle(printed_commands(said)[1]) == TEAMS


def test_a_service_is_restarted_as_one(owner):
    owner.start(tickets())
    (unit := service.unit_of(open_site("north"))).parent.mkdir(parents=True)
    unit.touch()
    assert [command.split()[-1] for command in printed_commands(owner.fed("status"))] == ["--background"] * 2
