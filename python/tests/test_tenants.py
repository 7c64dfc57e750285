"""fed join --by: an Island for each tenant. The first test runs docs/examples/tenants.md."""

from __future__ import annotations

import csv
import json
import os
import random
import re
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from unittest import mock

import numpy as np
import pytest
from conftest import Desk, package_programs
from safetensors.numpy import load_file
from sites import saved_site, set_tuning_harm, settings_with
from support.coordinator import TREE, free_port, sql
from support.waiting import has_ended

import federated
from federated import FederatedError
from federated import _commands as commands
from federated._commands import serve
from federated._local.cluster import Cluster
from federated._local.fed_serve.trial import TrialCoordinator
from federated._site.budget import ledger
from federated._site.consent.changes import source_changes
from federated._site.enrollment import invited_site
from federated._site.model.compare import pending_comparisons
from federated._site.options import apply_options
from federated._site.settings import Settings, Tenancy
from federated._site.site import open_site
from federated._site.tenants.data import TenantData

torch = pytest.importorskip("torch")
from federated.recipes import Recipe, new_training  # noqa: E402

COLUMNS = {"age": {"range": [0, 100]}, "dose": {"range": [0, 5000]}, "ill": {"values": ["yes", "no"]}}
TABLE = new_training("table", columns=COLUMNS, target="ill", hidden=4)


@pytest.fixture(autouse=True)
def own_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if re.fullmatch("PG[A-Z]+", name)]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "share"))
    monkeypatch.chdir(tmp_path)


class Page:
    """Runs the manual's commands. Those of the Python package run in this process, which has loaded PyTorch."""

    def __init__(self, stack: ExitStack, capsys: pytest.CaptureFixture[str]) -> None:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        folder.chmod(0o755)
        self.stack, self.capsys = stack, capsys
        self.trial = TrialCoordinator(folder / "trial", "127.0.0.1", free_port(), "127.0.0.1")
        stack.callback(self.trial.close)
        serve.log_in(self.trial)
        self.creator = federated.connect(self.trial.user_dsn())
        sql(self.trial, "CREATE DATABASE app")
        self.database = {"PGHOST": str(self.trial.socket), "PGPORT": str(self.trial.port)}
        self.database["PGUSER"] = sql(self.trial, "SELECT current_user")
        text = (TREE / "docs/examples/tenants.md").read_text().replace("localhost:7432", self.trial.address)
        # Without a terminal, a start does not wait for the session's end by itself.
        text = text.replace("fed session start", "fed session start --watch")
        self.blocks = re.findall(r"test_tenants.py -->\n```sh\n(.*?)```", text, re.DOTALL)
        self.site: subprocess.Popen[bytes] | None = None

    def run_next_block(self) -> str:
        return "".join(map(self.run, re.split(r"\n(?! )", self.blocks.pop(0).strip())))

    def run(self, line: str) -> str:
        command = line.removeprefix("PGDATABASE=app ")
        env = {**self.database, "PGDATABASE": "app"} if command != line or line.startswith("psql") else {}
        command, _, out = command.partition(" >") if command.startswith("fed ") else (command, "", "")
        words = shlex.split(command.replace("fed model export", "fed export"))
        words += ["--yes"] * (words[1] == "join" and "--yes" not in words)
        if "--by" in words:
            return self.start(words, env)
        if words[0] != "fed" or not commands.find(words[1:]):
            done = subprocess.run(["sh", "-ec", command], env={**os.environ, **env}, capture_output=True, text=True)
            assert done.returncode == 0, done.stderr + self.log
            return done.stdout
        with pytest.MonkeyPatch.context() as patch:
            for name, value in env.items():
                patch.setenv(name, value)
            code, said = commands.run(words[1:]), self.capsys.readouterr()
        assert code == 0, said.err + self.log
        if out:
            Path(out).write_text(said.out)
        return said.out + said.err

    def start(self, words: list[str], env: dict[str, str]) -> str:
        # It looks at its workload and for new tenants more often.
        faster = "r.POLL_SECONDS = p.SEARCH_SECONDS = 2; p.SEARCH_SHARE = 1"
        code = f"from federated._site import runner as r; from federated._site.tenants import data as p; {faster}"
        with Path("log").open("w") as log:
            command = [sys.executable, "-c", f"{code}; from federated._commands import main; main()", *words[1:]]
            self.site = subprocess.Popen(command, env={**os.environ, **env}, stdout=log, stderr=log)
        self.stack.callback(self.stop)
        self.wait_for_islands(8)
        return self.log

    def stop(self) -> None:
        if self.site is not None:
            self.site.terminate()
            self.site.wait()

    @property
    def log(self) -> str:
        return Path("log").read_text() if self.site else ""

    def until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 400
        while not condition():
            assert self.site is not None and self.site.poll() is None and time.monotonic() < deadline, self.log
            time.sleep(0.5)

    def wait_for_islands(self, count: int) -> None:
        self.until(lambda: sum(row["ready"] for row in self.creator.islands("escalation")) == count)

    def tenants(self) -> dict[str, Any]:
        return {one["tenant"]: one for one in json.loads(self.run("fed status acme --tenants --json"))}


@pytest.fixture
def page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Page]:
    monkeypatch.setenv("PATH", f"{package_programs(tmp_path / 'bin')}:{os.environ['PATH']}")
    with ExitStack() as stack:
        yield Page(stack, capsys)


def answers() -> list[dict[str, str]]:
    return list(csv.DictReader(Path("new-answers.csv").read_text("utf-8-sig").splitlines()))


def test_the_manual(page: Page) -> None:
    page.run_next_block()
    page.run("psql app -c \"INSERT INTO tickets VALUES (0, 'tiny', 1, 1, false)\"")
    assert "--max-islands 100" in page.blocks[0] and "--by COLUMN\n" in page.run_next_block()
    screen = page.run_next_block()
    assert "Tenants by tenant_id: 8 with 480 examples, 1 skipped." in screen and 'Tenant "tiny": found only 1' in screen
    assert "Columns used: replies, hours, escalated.\n" in screen and "Columns not used" not in screen
    assert "completed" in page.run_next_block()
    site = open_site("acme")
    page.until(lambda: (site.folder.models / "newest.json").exists() and not pending_comparisons(site))
    set_tuning_harm(site, "tuning raised the loss")
    assert "stays in use, because tuning raised" in page.run("fed status acme --tenant shop-7")
    assert page.tenants()["shop-7"]["model"] == "joint"
    row = [{"replies": 3, "hours": 40}]
    assert federated.load("escalation", "shop-7").predict(row) == federated.load("escalation").predict(row)
    set_tuning_harm(site, "")

    said = page.run_next_block()
    assert re.search(r"shop-7 +acme\.[0-9a-f]{12} +takes part +60 +3 +tuned", said), said
    tuned = answers()
    assert [list(row.values())[2] for row in tuned] == ["t", "f"] and "-tuned)" in list(tuned[0])[2]
    assert "no privacy guarantee" in Path("shop-7/README.md").read_text()
    for model, is_same in (("shop-7", True), ("escalation", False), ("escalation --tenant shop-2", False)):
        page.run(f"fed ask {model} --file new.csv")
        assert ([[*row.values()] for row in answers()] == [[*row.values()] for row in tuned]) == is_same
    own, joint = (federated.load(model).predict("new.csv") for model in ("shop-7", "escalation"))
    assert federated.load("escalation", "shop-7", fallback=True).predict("new.csv") == own != joint
    assert federated.load("escalation", "unseen", fallback=True).predict("new.csv") == joint
    with pytest.raises(federated.FederatedError, match='has no tenant "unseen"'):
        federated.load("escalation", "unseen")
    assert 'for tenant "shop-7",' in page.run("fed model export escalation - --as sql --tenant shop-7 --name shop7")
    said = page.run_next_block()
    assert all(part in said for part in ("Updates: 3.", "tuned on its data", "has opted out", "takes part again")), said
    assert not page.blocks

    # One tenant opts out, one is deleted, one loses its labels, and a new one comes.
    page.run("fed leave acme --tenant shop-4")
    assert "no tuned model, because it does not take part" in page.run(
        "fed ask escalation --tenant shop-4 --file new.csv"
    )
    changes = "UPDATE tickets SET tenant_id = 'new' WHERE tenant_id = 'shop-5'"
    changes += "; UPDATE tickets SET escalated = NULL WHERE tenant_id = 'shop-6' AND id < 240"
    page.run(f'psql app -c "{changes}"')
    page.until(lambda: page.tenants().get("new", {}).get("credits") == 0)
    page.wait_for_islands(6)
    sql(page.trial, "SELECT federated_grant_credits(%s, 100, 'test')", page.trial.user)
    config = {"min_participants": 6, "max_participants": 6, "price": {"per_round": 2}, "secure_aggregation": True}
    run = page.creator.start("escalation", 1, make_current="always", **config)
    page.until(lambda: has_ended(run))
    assert run.status == "completed", page.log
    tenants = page.tenants()
    assert {
        name: (tenants[name]["state"], tenants[name]["updates"], tenants[name]["credits"]) for name in EXPECTED
    } == EXPECTED
    assert not Path(tenants["shop-5"]["journal"]).with_name("comparison").exists()
    status = page.run("fed status")
    assert "Tenants: 6 taking part, 1 deleted, 1 needs consent, 1 opted out, 1 skipped." in status
    assert 'Tenant "shop-6": 30 of 60 rows are left out' in status and "not verified" not in status

    page.stop()
    page.run("fed leave acme")
    assert sql(page.trial, "SELECT count(*) FROM federated.consents") == 0
    dump = subprocess.run(["pg_dump", "federated"], env={**os.environ, **page.database}, capture_output=True).stdout
    assert tenants["shop-7"]["host_id"].encode() in dump and b"shop-" not in dump


# State, updates and credits after the second session.
EXPECTED = {
    "shop-3": ("takes part", 4, 2),
    "shop-4": ("opted out", 3, 0),
    "shop-5": ("deleted", 3, 0),
    "shop-6": ("needs consent", 3, 0),
    "new": ("takes part", 1, 2),
    "tiny": ("skipped", 0, None),
}


def provider(file: str, training: dict[str, Any] = TABLE, name: str = "acme", **how: str) -> TenantData:
    tenancy = Tenancy(name.encode().hex(), 9, **{"column": "tenant", **how})
    site = TenantData(
        saved_site(name, workload="w", training=training, file=file, split_salt="w/acme", tenants=tenancy)
    )
    site.read()
    return site


def write(rows: list[tuple[Any, ...]], header: str) -> str:
    with Path("rows.csv").open("w", errors="surrogateescape") as file:
        csv.writer(file).writerows([("tenant", *header.split()), *rows])
    return "rows.csv"


class Forgetful(Recipe):
    """Leaves state wherever a careless recipe could."""

    columns, needs_base = ("age",), False

    def __init__(self, training: Any) -> None:
        super().__init__(training)
        self.seen: list[float] = []

    def build(self) -> Any:
        net = torch.nn.Linear(1, 1)
        net.register_buffer("total", torch.zeros(1), persistent=False)
        return net

    def examples(self, sheet: Any) -> Any:
        self.seen += [len(sheet.rows)]
        return self.hold_out(sheet, {line: float(row["age"]) for line, row in sheet.rows}, {})

    def show(self, example: Any) -> str:
        return str(example)

    def train(self, net: Any, task: Any) -> None:
        noise = sum(random.random() + np.random.rand() + float(torch.rand(1)) for _ in task.data.trained)
        net.total = net.total + sum(task.data.trained)
        net.weight.sum().backward()
        net.weight.data += noise + net.total + net.weight.grad + sum(self.seen)

    def evaluate(self, net: Any, task: Any) -> dict[str, float]:
        return {}


def table_rows(tenant: str, is_changed: bool) -> list[tuple[Any, ...]]:
    """4.350 is 4,350 in a sheet whose other numbers have a decimal comma."""
    draw = random.Random(tenant + "changed" * is_changed)
    doses = ["1,5"] * 40 if is_changed else ["4.350"] * 19 + ["1.5"]
    return [(tenant, draw.randrange(100), dose, draw.choice(["yes", "no"])) for dose in doses]


def text_rows(tenant: str, is_changed: bool) -> list[tuple[Any, ...]]:
    """The changed tenant has the texts of the next one too, and longer ones, which pad a batch differently."""
    from test_text import notes

    texts = [*notes("c", 20), *((f"{text} " * 4, label) for text, label in notes("x", 20))] * is_changed
    return [(tenant, *row) for row in texts or notes(tenant, 20)]


def case(name: str, folder: Path) -> tuple[dict[str, Any], Callable[[str, bool], list[tuple[Any, ...]]], str]:
    if name in ("table", "own"):
        return TABLE if name == "table" else new_training("test_tenants:Forgetful"), table_rows, "age dose ill"
    pytest.importorskip("peft")
    import chat_bases
    import test_text

    if name == "n-grams":
        return new_training("text", labels=test_text.LABELS, multi_label=True), text_rows, "text label"
    if name == "chat":
        base = chat_bases.write_base(folder, chat_bases.TEMPLATES["turns"][0])
        return {**new_training("chat"), "base": {"name": str(base)}}, text_rows, "question answer"
    training = new_training("text", labels=test_text.LABELS, rank=2 if name == "text with LoRA" else 0)
    return {**training, "base": {"name": str(test_text.write_base(folder, "bert"))}}, text_rows, "text label"


def two_rounds(site: TenantData, folder: Path) -> dict[str, bytes]:
    """Each tenant's updates and metrics. The second round starts from the first tenant's update."""
    site.record()
    worker, found = site.make_worker(), {data.member.tenant: b"" for data in site.members.values()}
    sent = {name: value.copy() for name, value in worker.model.read(worker.model.travels()).items()}  # type: ignore[attr-defined]
    for _ in range(2):
        desk, updates = Desk(folder, sent, batch_size=8, learning_rate=0.01, seed=1), []
        for host_id, data in site.members.items():
            files = {**desk.files, "FED_HOST_ID": host_id}
            assert site.begin_turn(worker, files)
            worker.do(files)
            found[data.member.tenant] += Path(files["FED_UPDATE"]).read_bytes() + Path(files["FED_RESULT"]).read_bytes()
            updates.append(load_file(files["FED_UPDATE"]))
        sent = updates[0]
    return found


@pytest.mark.parametrize("name", ["table", "text", "text with LoRA", "n-grams", "chat", "own"])
def test_one_tenant_changes_no_other_update(name: str, tmp_path: Path) -> None:
    training, rows_of, header = case(name, tmp_path / "base")

    def updates(is_changed: bool) -> dict[str, bytes]:
        torch.manual_seed(0)
        rows = [row for tenant in "abc" for row in rows_of(tenant, is_changed and tenant == "b")]
        return two_rounds(provider(write(rows, header), training), tmp_path)

    before, after = updates(False), updates(True)
    assert [before[tenant] == after[tenant] for tenant in "abc"] == [True, False, True]
    assert before["a"] != before["c"]


def problems(site: TenantData) -> dict[str, str | None]:
    return {tenant: str(site.errors[tenant]) if tenant in site.errors else None for tenant in site.found}


def test_bad_rows_stop_only_their_tenant() -> None:
    rows = [*table_rows("good", False), *table_rows("few", False)[-3:], ("", 1, 1, "no"), ("shifted", 1, 1, "no", 1)]
    rows += [("unsure", age, "4,350", "no") for age in range(20)] + [
        ("months", 600 + age, 1, "no") for age in range(20)
    ]
    # With more than 1% of such rows, the whole file would be refused.
    rows += [("latin", 40, 1, "\udce9")] + [("", age, 1, "no") for age in range(19)] + table_rows("caf\u00e9", False)
    site = provider(write(rows, "age dose ill"))
    found = problems(site)
    assert [name for name, problem in found.items() if problem is None] == ["good", "caf\u00e9"]
    assert "found only 3 examples" in str(found["few"]) and "Is the unit wrong?" in str(found["months"])
    assert "Does that mean" in str(found["unsure"])
    assert "because they have no tenant: 22." in "\n".join(site.screen_footer())
    assert (
        site.largest.reading.sheet.columns == ["age", "dose", "ill"]
        and "tenant" not in site.largest.reading.sheet.rows[0].values
    )


def test_what_stops_all_tenants() -> None:
    file = write(table_rows("a", False), "age dose ill")
    with pytest.raises(FederatedError, match=r'there is no column "shop" .--by.; the columns are tenant, age'):
        provider(file, column="shop")
    with pytest.raises(FederatedError, match='uses the column "age", but the tenant column is never given to a model'):
        provider(file, column="Age")
    with pytest.raises(FederatedError, match="Which column has ill"):
        provider(write(table_rows("a", False), "age dose sick"))
    with pytest.raises(FederatedError, match=r'no tenant has usable data. For example, tenant "a": found only 5'):
        provider(write(table_rows("a", False)[-5:], "age dose ill"))


def test_row_security(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    sql(
        cluster,
        """CREATE ROLE shops LOGIN NOINHERIT; CREATE ROLE shop_0 ROLE shops; CREATE ROLE shop_1 ROLE shops;
        CREATE TABLE visits AS SELECT n % 3 AS tenant, n AS age, 1 AS dose, 'no' AS ill,
            CASE n WHEN 1 THEN date 'infinity' END AS until FROM generate_series(1, 60) n;
        GRANT SELECT ON visits TO PUBLIC; ALTER TABLE visits ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON visits USING (current_user = 'shop_' || tenant
            OR current_setting('app.shop', true) IN (tenant::text, '2'))""",
    )
    for name, value in {"PGHOST": str(cluster.socket), "PGDATABASE": "federated", "PGUSER": "shops"}.items():
        monkeypatch.setenv(name, value)
    Path("rows.sql").write_text("SELECT * FROM visits ORDER BY age;\n")
    Path("list.sql").write_text("SELECT generate_series(0, 2)")
    with pytest.raises(FederatedError, match="name them with --tenant-list"):
        provider("rows.sql", role="shop_{}")
    site = provider("rows.sql", role="shop_{}", list="list.sql")
    assert problems(site) == {"0": None, "1": None, "2": 'the query failed: role "shop_2" does not exist'}
    assert [tenant.reading.counts["left_out"] for tenant in site.members.values()] == [0, 1], (
        "Python has no date infinity"
    )
    found = problems(provider("rows.sql", setting="app.shop", list="list.sql"))
    assert found["0"] is found["1"] is None and "returned rows of other tenants" in str(found["2"])
    monkeypatch.setenv("PGUSER", sql(cluster, "SELECT current_user"))
    assert sorted(problems(provider("rows.sql", role="shop_{}"))) == ["0", "1", "2"]
    Path("list.csv").write_text("tenant\n1\n7\n")
    assert problems(provider("rows.sql", list="list.csv")) == {"1": None, "7": "it has no rows"}


def divided(options: dict[str, str], **values: Any) -> Settings:
    return apply_options(settings_with(tenants=Tenancy("00", 5), **values), options, {})


@pytest.mark.parametrize(
    ("file", "given", "message"),
    [
        ("a.sql", {}, "name the column of your tenants with --by"),
        ("a.csv", {"--by": "t", "--tenant-setting": "app.t"}, "--tenant-setting needs a query"),
        ("a.sql", {"--by": "t", "--tenant-role": "app"}, '--tenant-role is "app", but needs {}'),
    ],
)
def test_options_that_do_not_fit(file: str, given: dict[str, str], message: str) -> None:
    with pytest.raises(FederatedError, match=re.escape(message)):
        divided(given, file=file)


def test_another_division_needs_consent() -> None:
    before = saved_site("acme", file="a.sql", tenants=Tenancy("00", 5, "t", role="t_{}")).settings
    invitation = {"host_id": "acme", "workload": before.workload, "training": {}, "max_islands": 9}
    again = invited_site(before.url, invitation, "a.sql").settings
    assert again.tenants == Tenancy("00", 9, "t", role="t_{}") and source_changes(before, again) == []
    (change,) = source_changes(before, apply_options(before, {"--tenant-role": ""}, {}))
    assert '--tenant-role: from "t_{}" to unset' in change


def test_each_tenant_has_its_own_privacy_budget() -> None:
    from federated.recipes import with_privacy

    rows = [(tenant, age, 1, "no") for tenant in "ab" for age in range(100)]
    site = provider(write(rows, "age dose ill"), with_privacy(TABLE, 3, {}))
    first, second = map(site.entry, site.members.values())
    assert "samples" not in first and first["record_privacy"]["site_epsilon"] == 3
    assert (first["record_privacy"]["dataset"], second["record_privacy"]["dataset"]) == ("tenant a", "tenant b")
    assert "number of tenants" not in " ".join(site.screen_footer())
    with pytest.raises(FederatedError, match="--dataset cannot be used with --by"):
        apply_options(site.site.settings, {"--dataset": "ward"}, {})


def test_a_tenants_turns_pay_for_its_own_final_evaluation() -> None:
    from test_record_privacy import task

    from federated.recipes import with_privacy

    rows = [(tenant, age, 1, "no") for tenant in "ab" for age in range(100)]
    site = provider(write(rows, "age dose ill"), with_privacy(TABLE, 3, {}))
    net, (first, second) = site.recipe.build(), site.members.values()
    site.functions(first)[0](net, task(first.reading.examples, noise_multiplier=1))
    final = task(first.reading.examples, False, noise_multiplier=1)
    assert site.functions(second)[1](net, final) == {}
    assert site.functions(first)[1](net, final).keys() == {"accuracy", "num_examples"}


def test_another_column_gives_no_new_privacy_budget() -> None:
    before = divided({"--by": "id"}, file="a.sql", workload="w")
    assert apply_options(before, {"--by": "name"}, {}).tenants.column == "name"
    ledger.path().parent.mkdir(parents=True, exist_ok=True)
    ledger.path().write_text('{"workload": "w", "dataset": "tenant 7"}\n')
    assert apply_options(before, {"--by": "id"}, {}) == before
    with pytest.raises(FederatedError, match='--by cannot change from "id" to "name"'):
        apply_options(before, {"--by": "name"}, {})


def test_a_listed_tenant_without_rows_loses_its_tuned_model() -> None:
    Path("list.csv").write_text("tenant\na\nb\n")
    site = provider(write(table_rows("a", False) + table_rows("b", False), "age dose ill"), list="list.csv")
    tuned = [data.member.folder.comparison for data in site.members.values()]
    for folder in tuned:
        folder.mkdir(parents=True)
    site = provider(write(table_rows("a", False), "age dose ill"), list="list.csv")
    site.record()
    assert [folder.exists() for folder in tuned] == [True, False]


def test_the_site_reads_as_a_tenant_that_may() -> None:
    tenants = saved_site("acme", tenants=Tenancy("00", 5)).members
    tenants.serve({f"acme.{name}": {} for name in ("over-the-cap", "suspended", "active")})
    known = [
        {"host_id": f"acme.{name}", "retired": False, "suspended": name == "suspended"}
        for name in ("suspended", "active")
    ]
    way = mock.Mock(**{"call.return_value": known})
    tenants.acting(way)
    way.acting_as.assert_called_once_with("acme.active")
