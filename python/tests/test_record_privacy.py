"""Record-level differential privacy: the gradients, the noise, and the site's ledger."""

import json
import math
import os
import random
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
from conftest import add_island
from sites import saved_site, settings_with
from support.coordinator import ignoring_conditions
from terminal import on_a_terminal

from federated import FederatedError
from federated._util import program

torch = pytest.importorskip("torch")

from federated._client.connections.coordinator import Database  # noqa: E402
from federated._compute.memory import transformer_of  # noqa: E402
from federated._read import read  # noqa: E402
from federated._site.budget import accounts, caps  # noqa: E402
from federated._site.consent import policy  # noqa: E402
from federated._site.report import outlook  # noqa: E402
from federated._site.settings import Bounds, Budget  # noqa: E402
from federated.recipes import Examples, new_training, privacy, recipe_of, split, with_privacy  # noqa: E402
from federated.recipes.clipping import clipped_sum, trainable  # noqa: E402
from federated.recipes.privacy import PrivateTrainer, new_terms  # noqa: E402
from federated.recipes.trainer import RecipeTrainer  # noqa: E402

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
PAGE = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs/protect.md")
COLUMNS = {"age": {"range": [0, 100]}, "dose": {"range": [0, 10]}, "ill": {"values": ["yes", "no"]}}


def table(**options):
    training = new_training("table", columns=COLUMNS, target="ill", **options)
    return recipe_of({**training, "privacy": new_terms(recipe_of(training), 3, {})}, "salt")


def rows(count, seed=0):
    draw = random.Random(seed)
    inputs = [[draw.uniform(-1, 1), draw.uniform(-1, 1)] for _ in range(count)]
    return [(one, [1.0, 0.0] if one[0] > one[1] else [0.0, 1.0]) for one in inputs]


def independent(trained, held_out=(), groups=None):
    return Examples(trained, held_out, {}, "", groups or range(len(trained)), range(len(held_out)), True)


def random_net(recipe):
    torch.manual_seed(0)
    net = recipe.build()
    for parameter in net.parameters():
        torch.nn.init.normal_(parameter, std=0.05)
    return net


def flat(tensors):
    return torch.cat([tensor.flatten() for tensor in tensors])


def task(data, trains=True, **mechanism):
    mechanism = {"unit": "row", "sampling_rate": 0.2, "steps": 1, "learning_rate": 0.01, "clip_norm": 2, **mechanism}
    given = {
        "session": "s",
        "round": 1,
        "total_rounds": 1,
        "proximal": lambda _: 0.0,
        "confirm_record_privacy": lambda: None,
    }
    return SimpleNamespace(data=data, trains=trains, document={"record_privacy": mechanism}, **given)


@pytest.mark.parametrize("is_rowwise", [True, False])
@pytest.mark.parametrize("sizes", [[1] * 40, [1, 5, 2, 300, 7, 1, 250, 9]], ids=["rows", "persons"])
def test_clipped_sum_equals_plain_autograd(is_rowwise, sizes):
    recipe = table(hidden=8)
    net, units = random_net(recipe), [rows(size, seed) for seed, size in enumerate(sizes)]
    gradients = [flat(torch.autograd.grad(recipe.example_losses(net, unit).mean(), trainable(net))) for unit in units]
    # Half of the units are clipped.
    clip_norm = float(torch.stack(gradients).norm(dim=1).median())
    expected = sum(gradient * min(1, clip_norm / gradient.norm()) for gradient in gradients)
    assert torch.allclose(flat(clipped_sum(recipe, net, units, clip_norm, is_rowwise)), expected, atol=1e-4)


def test_clipped_sum_equals_opacus():
    opacus = pytest.importorskip("opacus")
    recipe, examples = table(hidden=8), rows(30)
    ours = flat(clipped_sum(recipe, random_net(recipe), [[one] for one in examples], 10, True))
    net = random_net(recipe)
    hooked = opacus.GradSampleModule(net, loss_reduction="sum", strict=False)
    optimizer = opacus.optimizers.DPOptimizer(
        torch.optim.SGD(net.parameters(), 0), noise_multiplier=0, max_grad_norm=10, expected_batch_size=1
    )
    recipe.example_losses(hooked, examples).sum().backward()
    optimizer.clip_and_accumulate()
    assert torch.allclose(ours, flat(parameter.summed_grad for parameter in net.parameters()), atol=1e-4)


@pytest.mark.parametrize("is_rowwise", [True, False])
def test_a_unit_without_a_finite_gradient_adds_nothing(is_rowwise):
    recipe, units = table(hidden=0), [[one] for one in rows(3)]
    net, broken = random_net(recipe), [([0.0, 0.0], [math.inf, 0.0]), *rows(1)]
    with_it, without = (flat(clipped_sum(recipe, net, given, 1, is_rowwise)) for given in ([*units, broken], units))
    assert torch.allclose(with_it, without)


def test_chat_gradients_are_exact_under_checkpointing(tmp_path):
    chat_bases = pytest.importorskip("chat_bases")
    recipe = chat_bases.chat_on(chat_bases.write_base(tmp_path, None))
    talks = [[{"role": "user", "content": "Why?"}, {"role": "assistant", "content": "No " * n}] for n in (1, 2, 5)]
    net, units = recipe.build().train(), [talks[:1], talks[1:]]
    gradients = [flat(torch.autograd.grad(chat_bases.token_loss(recipe, net, unit), trainable(net))) for unit in units]
    expected = sum(1e-3 * gradient / gradient.norm() for gradient in gradients)
    recipe.prepare(net, talks)
    base = transformer_of(net)
    base.activation_checkpointing_enable({"use_reentrant": False})
    assert torch.allclose(flat(clipped_sum(recipe, net, units, 1e-3, recipe.is_rowwise)), expected, atol=1e-7)


@pytest.mark.parametrize(("name", "rank"), [("bert", 0), ("bert", 2), ("gpt2", 0)])
def test_a_private_text_classifier_learns_and_is_exported(tmp_path, monkeypatch, name, rank):
    text = pytest.importorskip("test_text")
    monkeypatch.setattr(privacy.os, "urandom", random.Random(1).randbytes)
    plain = text.recipe_on(text.write_base(tmp_path / "base", name), rank=rank)
    recipe = recipe_of(with_privacy(plain.training, 8, {}))
    torch.manual_seed(0)
    net, data = recipe.build().train(), independent(text.examples(0, 60))
    before = recipe.report(net, data.trained)["metrics"]["loss"]
    PrivateTrainer(recipe).train(net, task(data, noise_multiplier=0.01, steps=15, clip_norm=20))
    assert recipe.report(net.eval(), data.trained)["metrics"]["loss"] < before
    assert not any("statistics" in key for key in net.state_dict())
    folder = text.exported(recipe, net, tmp_path, "merged")
    loaded = text.transformers.AutoModelForSequenceClassification.from_pretrained(folder)
    text.assert_same_logits(recipe, net, loaded, folder)


@pytest.fixture
def steps(monkeypatch):
    """The sample and the noisy gradient of each step. The data contribute no gradient."""
    seen = SimpleNamespace(samples=[], gradients=[])

    def zeros(recipe, net, units, **_):
        seen.samples.append(units)
        return [torch.zeros_like(parameter) for parameter in trainable(net)]

    def optimizer(self, net, _):
        return SimpleNamespace(step=lambda: seen.gradients.append(flat(one.grad for one in trainable(net))))

    monkeypatch.setattr("federated.recipes.trainer.clipped_sum", zeros)
    monkeypatch.setattr(RecipeTrainer, "make_private_optimizer", optimizer)
    return seen


def test_noise_and_sampling_have_the_charged_size(steps, monkeypatch):
    monkeypatch.setattr(privacy.os, "urandom", random.Random(1).randbytes)
    recipe = table()
    data = independent(rows(3000), groups=[index // 3 for index in range(3000)])
    PrivateTrainer(recipe).train(recipe.build(), task(data, unit="person", noise_multiplier=1.5, steps=50))
    noise = flat(steps.gradients) * privacy.DIVISOR
    assert len(steps.gradients) == 50 and abs(noise.mean()) < 0.02 and noise.std() == pytest.approx(3, rel=0.01)
    sizes = torch.tensor([len(sample) for sample in steps.samples]).float()
    # Poisson sampling: the size varies like a binomial.
    assert sizes.mean() == pytest.approx(200, abs=6) and sizes.std() == pytest.approx(12.6, rel=0.3)
    assert {len(unit) for sample in steps.samples for unit in sample} == {3}


def test_no_seed_repeats_noise_or_sample(steps):
    recipe, data = table(), independent(rows(500))
    for _ in range(2):
        torch.manual_seed(1)
        PrivateTrainer(recipe).train(recipe.build(), task(data, noise_multiplier=1))
    assert steps.samples[0] != steps.samples[1] and not torch.equal(*steps.gradients)


def test_the_final_accuracy_has_noise(monkeypatch):
    monkeypatch.setattr(privacy.os, "urandom", random.Random(1).randbytes)
    recipe = table(hidden=0)
    net, data, trainer = random_net(recipe), independent(rows(2), rows(40)), PrivateTrainer(recipe)

    def evaluate(evaluated):
        # This step pays for noise 2, although fed would allow less.
        trainer.train(recipe.build(), task(data, noise_multiplier=0.4))
        return trainer.evaluate(net, task(evaluated, False, noise_multiplier=1))

    found = [evaluate(data) for _ in range(100)]
    assert evaluate(independent(rows(1), rows(41))) == {}, "a row has moved into the held-out set"
    counts = torch.tensor([one["num_examples"] for one in found]).float()
    assert counts.mean() == pytest.approx(40, abs=1) and counts.std() == pytest.approx(2 * 2**0.5, rel=0.2)
    exact = recipe.report(net, data.held_out)["metrics"]["accuracy"]
    assert sum(one["accuracy"] for one in found) / 100 == pytest.approx(exact, abs=0.02)


def test_a_person_is_one_unit_and_a_row_without_one_is_left_out(tmp_path):
    lines = [f"{index % 50 if index else ''},{index % 90},{index % 7},yes\n" for index in range(200)]
    (tmp_path / "a.csv").write_text("patient,age,dose,ill\n" + "".join(lines))
    recipe = table(group="patient")
    data = recipe.examples(read(tmp_path / "a.csv", recipe.columns))
    assert recipe.privacy["unit"] == "person" and data.left_out == {2: "patient is missing"}
    assert len({*data.groups}) + len({*data.held_out_groups}) == 50


def test_a_conversation_has_the_messages_of_one_person(tmp_path):
    formats = pytest.importorskip("federated._read.conversations.formats")
    lines = [f"{who},1,{role},{role} of {who}\n" for who in "ab" for role in ("user", "assistant")]
    (tmp_path / "a.csv").write_text("patient,conversation,role,text\n" + "".join(lines))
    found, _ = formats.conversations(read(tmp_path / "a.csv", ["role"]), "patient", True)
    assert [[part["content"][-1] for part in messages] for messages in found.values()] == [["a", "a"], ["b", "b"]]
    (tmp_path / "a.csv").write_text("role,text\nuser,Hello\nassistant,Hi\n")
    with pytest.raises(FederatedError, match="conversation IDs"):
        formats.conversations(read(tmp_path / "a.csv", ["role"]), None, True)


def test_only_the_site_raises_its_budget(tmp_path, monkeypatch):
    def consent(epsilon, max_epsilon, dataset):
        training = {"privacy": {"epsilon": epsilon, "unit": "row"}}
        settings = caps.save_limit(settings_with(training=training, budget=Budget(dataset or "", max_epsilon)))
        return accounts.terms(settings, "")["site_epsilon"]

    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    saved_site("north")
    assert [consent(3, None, None), consent(10, None, None), consent(10, None, "ward")] == [3, 3, 3]
    assert [consent(10, 5, None), consent(10, None, None)] == [5, 5]
    settings = settings_with(training={"privacy": None}, bounds=Bounds(require=["noise"]))
    assert policy.in_force(settings) == {"require": ["differential_privacy"]}


class Normalising(RecipeTrainer):
    needs_base = False
    examples = show = None

    def build(self):
        return torch.nn.Sequential(torch.nn.BatchNorm1d(1), torch.nn.Linear(2, 1))

    def example_losses(self, net, examples):
        return net(torch.tensor([[inputs] for inputs, _ in examples])).flatten()


class OwnLoop(Normalising):
    def train(self, net, task):
        pass


def test_recipes_that_would_bypass_the_noise_are_refused():
    with pytest.raises(FederatedError, match=r"has its own train\(\)"):
        PrivateTrainer(recipe_of({"recipe": "test_loop:OwnLoop"}))
    with pytest.raises(FederatedError, match=r"has its own train\(\)"):
        PrivateTrainer(OwnLoop({"recipe": "tests:OwnLoop"}))
    with pytest.raises(FederatedError, match=r"returns self\.hold_out"):
        PrivateTrainer(table()).train(None, task(split(rows(50), {})))
    recipe, given = Normalising({"recipe": "tests:Normalising"}), {"noise_multiplier": 1, "sampling_rate": 1}
    with pytest.raises(FederatedError, match=r'buffer "0\.running_mean" is computed from the data'):
        PrivateTrainer(recipe).train(recipe.build(), task(independent(rows(5)), **given))


class Study:
    """One Island on a real server. Its ledger is shared by the studies of a test."""

    def __init__(self, cluster, server, folder, name, group="", **terms):
        self.name, self.server, self.ledger = name, server, folder / "ledger"
        version = server.create(name, "table", columns=COLUMNS, target="ill", epsilon=3, group=group)
        self.recipe, self.island = recipe_of(version.training), add_island(cluster, name)
        self.terms = {**self.recipe.privacy, "ledger": str(self.ledger), **terms}
        self.island._inner.options["journal"] = self.journal = folder / f"{name}.journal"

    def run(self, train=None, epsilon_budget=3, **config):
        """A session of two rounds. Returns the reason why the Island was dropped from it, if it was."""
        self.last = self.server.start(self.name, 2, min_participants=1, epsilon_budget=epsilon_budget, **config)
        return self.take_part(train)

    def take_part(self, train=None):
        trainer = self.trainer = PrivateTrainer(self.recipe)
        data = independent(rows(300), rows(100, 1))
        self.island._inner.options["record_privacy"] = json.dumps(self.terms)
        # It raises if the session fails.
        with suppress(FederatedError):
            given = {"samples": data, "evaluate": trainer.evaluate, "until_done": True}
            self.island.run(self.name, self.recipe.build(), train or trainer.train, **given)
        return self.last.document["participants"][0]["reason"] if self.last.status != "completed" else None

    def entries(self):
        return [json.loads(line) for line in self.ledger.read_text().splitlines()]


def test_only_noisy_values_leave_and_both_ledgers_agree(cluster, server, tmp_path):
    study = Study(cluster, server, tmp_path, "record-a")

    def talkative(net, task):
        study.trainer.train(net, task)
        task.log(loss=0.123, accuracy=0.5)

    assert study.run(talkative) is None
    sent = [line for line in map(json.loads, study.journal.read_text().splitlines()) if line["event"] == "sending"]
    assert [line["num_samples"] for line in sent] == [1, 1, 1]
    assert [line["metrics"] for line in sent[:2]] == [{"evaluation": {}, "training": {"local_steps": 10}}] * 2
    assert sent[2]["metrics"]["evaluation"].keys() == {"accuracy", "num_examples"}
    *rounds, evaluation = study.entries()
    report = study.last.document["privacy"]
    assert (report["mode"], report["unit"], report["rounds"], len(rounds)) == ("record", "row", 2, 2)
    assert rounds[1]["workload_spent"] == pytest.approx(report["workload_epsilon"]) == pytest.approx(3, abs=0.01)
    assert evaluation["noise_multiplier"] == pytest.approx(report["noise_multiplier"] / (0.2 * 20**0.5))
    assert "differential privacy per row" in study.last.last().card
    sessions = on_a_terminal("session", "list", "--dsn", cluster.dsn())
    (session,) = (line for line in sessions if line.startswith(study.last.id[:8]))
    versions = ("model", "list", "record-a", "--dsn", cluster.dsn())
    for line in (session, on_a_terminal(*versions)[1]):
        assert re.search(r"accuracy [\d.]+ \(noisy, [\d.]+ to [\d.]+\)", line) and "95% CI" not in line
    # A pipe gets the bare evaluation, in which the accuracy would lack its interval.
    assert program.run(*versions).splitlines()[0].endswith("\t-")


def test_a_site_has_one_budget_for_each_dataset_and_unit(cluster, server, tmp_path):
    assert Study(cluster, server, tmp_path, "record-b").run() is None
    with (tmp_path / "ledger").open("a") as ledger:
        ledger.write('{"cut off by a cra')
    again = Study(cluster, server, tmp_path, "record-c")
    assert "the site's budget for all workloads" in again.run() and not again.journal.read_text()
    assert Study(cluster, server, tmp_path, "record-e", group="patient").run() is None
    # Enough for the first round, but not for both.
    short = Study(cluster, server, tmp_path, "record-g", site_epsilon=4)
    assert "the site's budget" in short.run() and not short.journal.read_text()
    larger = Study(cluster, server, tmp_path, "record-f", site_epsilon=5)
    assert larger.run() is None and 4 < larger.entries()[-2]["site_spent"] < 5
    assert "the site's budget" in Study(cluster, server, tmp_path, "record-d", dataset="ward").run()


def test_status_promises_no_session_when_the_shares_are_used_up(cluster, server, tmp_path):
    study = Study(cluster, server, tmp_path, "record-shares")
    coordinator = Database(cluster.dsn("record_shares"))
    for share, expected in ((1, "if its privacy budget allows"), (2, "no other can start")):
        assert study.run(epsilon_budget=share, make_current="always") is None
        assert expected in outlook(coordinator, coordinator.rows("sessions"), has_budget=True)
    assert study.entries()[-2]["workload_spent"] < 2.5, "the site's ledger alone would leave room"


def test_every_place_lists_the_same_exceptions(cluster, server, tmp_path):
    study = Study(cluster, server, tmp_path, "record-exceptions")
    assert study.run() is None
    assert study.last.document["privacy"]["outside_epsilon"] == list(accounts.EXCEPTIONS)
    for text in (study.last.last().card.replace("\\", ""), PAGE.read_text()):
        assert all(exception in text for exception in accounts.EXCEPTIONS)


def test_the_site_charges_before_it_trains_and_the_coordinator_at_the_upload(cluster, server, tmp_path):
    study, charged = Study(cluster, server, tmp_path, "record-timing"), []

    def train(net, task):
        charged.append((len(study.entries()), server.run(study.last.id).document["privacy"]["rounds"]))
        study.trainer.train(net, task)

    assert study.run(train) is None and charged == [(1, 0), (2, 1)]


def test_training_that_a_crash_interrupts_is_charged_once(cluster, server, tmp_path, monkeypatch):
    study, children, start = Study(cluster, server, tmp_path, "record-crash"), [], subprocess.Popen

    def spawn(*arguments, **options):
        children.append(start(*arguments, **options))
        return children[-1]

    def crash(net, task):
        for child in children:
            child.kill()
            child.wait()

    monkeypatch.setattr(subprocess, "Popen", spawn)
    study.run(crash)
    assert len(study.entries()) == 1 and not study.journal.read_text()
    assert study.take_part() is None and [entry["round"] for entry in study.entries() if "steps" in entry] == [1, 2]
    assert not list(study.island._inner.options["state_dir"].rglob("charged-*")), "a repeated update would be free"


@pytest.mark.parametrize("name", ["verified", "unverified"])
def test_secure_aggregation_sums_the_histogram_and_a_failed_key_agreement_is_free(cluster, server, tmp_path, name):
    recipe = recipe_of(server.create(name, "table", columns=COLUMNS, target="ill", epsilon=3).training)
    islands, trust = [], tmp_path / "trust"
    for host_id in (f"{name}-{number}" for number in range(3)):
        island, key = add_island(cluster, host_id), program.run("island", "keygen", str(tmp_path / host_id)).strip()
        with cluster.connect() as admin:
            admin.execute("SELECT federated_enroll_identity(%s, %s)", (host_id, bytes.fromhex(key)))
        if name == "verified" or not islands:
            program.run("island", "trust", str(trust), host_id, key)
        terms = json.dumps({**recipe.privacy, "ledger": str(tmp_path / f"{host_id}.ledger")})
        island._inner.options.update(identity=tmp_path / host_id, trust=trust, record_privacy=terms)
        islands.append(island)
    run = server.start(name, 3, min_participants=3, secure_aggregation=True, secagg_max_attempts=1, epsilon_budget=3)

    def take_part(island):
        trainer, data = PrivateTrainer(recipe), independent(rows(1000), rows(10))
        with suppress(FederatedError):
            island.run(name, recipe.build(), trainer.train, samples=data, evaluate=trainer.evaluate, until_done=True)

    with ThreadPoolExecutor() as threads:
        list(threads.map(take_part, islands))
    if name == "verified":
        counts = run.last().load(recipe.build()).calibration.running_mean
        assert counts[-1] == pytest.approx(1) and counts.sum() == pytest.approx(1000, abs=150) and counts.min() < 0
    else:
        assert run.status != "completed" and run.document["privacy"]["rounds"] == 0
        assert run.document["privacy"]["workload_epsilon_left"] == 3
        assert not any(ledger.read_text() for ledger in tmp_path.glob("*.ledger"))


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("overspent", "(epsilon 1) that the site agreed to"),
        ("unconfirmed", "did not confirm record-level privacy"),
        ("damaged", "privacy ledger"),
        ("policy", "requires differential privacy"),
    ],
)
def test_it_fails_closed(cluster, server, tmp_path, name, reason):
    study = Study(cluster, server, tmp_path, f"record-{name}", **({"epsilon": 1} if name == "overspent" else {}))
    if name == "damaged":
        study.ledger.write_text('{"steps": 10}\n')
    if name == "policy":
        study.island._inner.options["policy"] = tmp_path / "policy"
        (tmp_path / "policy").write_text('{"require": ["differential_privacy"]}')
    with ignoring_conditions(cluster):
        assert reason in study.run((lambda net, task: None) if name == "unconfirmed" else None)
    assert not study.journal.read_text()
    # Only the trainer that did not confirm has run, and so has cost its site a round.
    spent = study.entries()[0]["workload_spent"] if name == "unconfirmed" else 0
    assert study.last.document["privacy"]["workload_epsilon_left"] == pytest.approx(3 - spent, abs=1e-5)


def test_a_new_name_is_no_new_budget(cluster, server, tmp_path):
    study = Study(cluster, server, tmp_path, "record-old", site_epsilon=100)
    assert study.run() is None
    study.name = "record-new"
    server.create(study.name, "table", columns=COLUMNS, target="ill", epsilon=3)
    assert "(epsilon 3) that the site agreed to" in study.run()


def test_a_coordinator_cannot_turn_it_off(cluster, server, tmp_path):
    study = Study(cluster, server, tmp_path, "record-off")
    with cluster.connect() as admin:
        admin.execute("UPDATE federated.workloads SET training = training - 'privacy' WHERE name = 'record-off'")
    study.last = server.start(study.name, 2, min_participants=1)
    assert "record-level privacy, but the session does not use it" in study.take_part()
    assert not study.journal.read_text()


def test_a_trainer_without_it_is_not_eligible(cluster, server):
    recipe = recipe_of(server.create("record-plain", "table", columns=COLUMNS, target="ill", epsilon=3).training)
    with pytest.raises(FederatedError, match="needs a trainer with record-level differential privacy per row"):
        add_island(cluster, "record-plain").run("record-plain", recipe.build(), recipe.train, samples=10)
    assert not any(row["ready"] for row in server.islands("record-plain"))


def test_a_trainer_that_declares_dp_sgd_is_charged_first_and_never_sends_without_noise(cluster, server, tmp_path):
    name, net = "record-own", {"weight": np.zeros(2, np.float32)}
    server.publish(name, net)
    island, mechanisms = add_island(cluster, name), []
    ledger, journal = island._inner.options["state_dir"] / "session-ledgers" / f"{name}.jsonl", tmp_path / "journal"
    island._inner.options.update(dp_sgd="row", journal=journal)

    def train(net, task):
        assert len(ledger.read_text().splitlines()) == len(mechanisms) + 1
        mechanisms.append(task.record_privacy)
        net["weight"] += 1
        if len(mechanisms) == 1:
            task.confirm_record_privacy()
        return {"loss": 0.123}

    runs = []
    for _ in range(2):
        runs.append(server.start(name, 1, min_participants=1, dp_mode="record", dp_sigma=4, make_current="always"))
        with suppress(FederatedError):
            island.run(name, net, train, samples=77, evaluate=lambda net: {"accuracy": 0.5}, until_done=True)
    assert mechanisms == [{"unit": "row", "noise_multiplier": 4, "sampling_rate": 0.2, "steps": 10}] * 2
    assert [run.status for run in runs] == ["completed", "failed"]
    sent = [line for line in map(json.loads, journal.read_text().splitlines()) if line["event"] == "sending"]
    assert [(line["num_samples"], line["metrics"]) for line in sent] == [(1, {"evaluation": {}, "training": {}})] * 2
    first = json.loads(ledger.read_text().splitlines()[0])
    assert first["workload_spent"] == pytest.approx(runs[0].document["privacy"]["epsilon"])


def test_a_session_trains_only_the_linear_part_of_a_table():
    recipe = recipe_of(new_training("table", columns=COLUMNS, target="ill")).with_privacy()
    net = random_net(recipe)
    before = {name: tensor.clone() for name, tensor in net.state_dict().items()}
    PrivateTrainer(recipe).train(net, task(independent(rows(50)), noise_multiplier=1))
    changed = {name for name, tensor in net.state_dict().items() if not torch.equal(tensor, before[name])}
    assert changed == {"linear.weight", "linear.bias"} and len(trainable(net)) == len(before)
