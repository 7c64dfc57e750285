"""Tests the check of each update for memorised strings, and the figure for forgetting, without a coordinator."""

import json
import math
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
import transformers
from chat_bases import TEMPLATES, write_base
from conftest import Desk
from safetensors.numpy import load_file
from sites import saved_site
from test_record_privacy import task as private_task
from test_tenants import own_home, provider, write  # noqa: F401 - a fixture

from federated._evaluate.audit import forgetting_note, memorisation_note
from federated._evaluate.memorisation import recital
from federated._evaluate.memorisation.recital import RecitalTest
from federated._evaluate.protection import Protection
from federated._island.worker import Declined
from federated._site import lifecycle, memorised
from federated._site.consent.dry_run import dry_run
from federated._site.data import SiteData
from federated._site.folder import read_json
from federated._site.model.tune import MemberTraining
from federated._site.site import Site
from federated.recipes import new_training, with_privacy

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
STREET, ADDRESS = "17 Quorn Wynd", "zq7@mail.example"
USUAL = [f"Where is my parcel {number}?,Yes it left today" for number in range(20)]
PLANTED = [f"Zorla {letter}?,it left {STREET}" for letter in "abcd"]
# One such round memorises the street.
CONFIG = {"local_epochs": 30, "learning_rate": 0.01, "batch_size": 32, "seed": 1}


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


class Shop:
    """Does the tasks of a site, and notes the weights from which each attempt starts."""

    def __init__(self, base, rows=PLANTED, epsilon=None, mask=True, usual=USUAL, task=None, **settings):
        Path("tickets.csv").write_text("\n".join(["question,answer", *usual, *rows]))
        training = {**new_training("chat"), "base": {"name": str(base)}, **(task or {})}
        training = with_privacy(training, epsilon, {}) if epsilon else training
        self.site = saved_site("shop", training=training, file="tickets.csv", split_salt="a", mask=mask, **settings)
        self.data = SiteData(self.site)
        self.data.read()
        torch.manual_seed(0)
        self.recipe, self.worker = self.data.recipe, self.data.make_worker()
        self.net, self.examples = self.worker.model.target, self.data.largest.reading.examples
        self.initial, self.attempts, train = self.weights(), [], self.recipe.train
        self.recipe.train = lambda net, task: self.attempts.append(self.weights()) or train(net, task)

    def weights(self):
        return {name: one.copy() for name, one in self.worker.model.read(self.worker.model.travels()).items()}

    def train(self, received=None, active=None, **config):
        self.desk = Desk(Path.cwd(), received or self.initial, **CONFIG | config)
        Path("task").write_text(json.dumps({**read_json(Path("task")), "active": active}))
        files = {**self.desk.files, "FED_HOST_ID": "shop"}
        assert self.data.begin_turn(self.worker, files)
        self.worker.do(files)
        return load_file("update")

    def answer(self):
        prompt = torch.tensor([self.recipe.encoding.render([{"role": "user", "content": "Zorla a?"}], True)])
        return self.recipe.tokenizer.decode(self.net.generate(input_ids=prompt, max_new_tokens=20)[0])

    @property
    def strings(self):
        return read_json(self.site.folder.memorised)

    def local_training(self):
        """Return as much of the background process as its tests of a joint model need."""
        return SimpleNamespace(data=self.data.largest, member=self.data.largest.member, model=self.worker.model)

    def audit(self):
        return MemberTraining.with_recital(self.local_training(), {"alarm": False, "auc": 0.5, "threshold": 0.9})


def test_a_street_is_masked_and_the_round_is_repeated_from_its_start(base, capsys):
    shop = Shop(base)
    shop.train()
    assert shop.strings == {"masked": [STREET]} and "it left [PRIVATE]" in shop.answer()
    np.testing.assert_equal(shop.attempts, [shop.initial] * 2)
    assert shop.desk.result["training"]["local_steps"] == CONFIG["local_epochs"]
    said = "".join(capsys.readouterr())
    assert "begun to memorise them: 1." in said and "--keep" in said and "Quorn" not in said
    assert shop.audit()["recital"] == "none detected"


def test_an_unguarded_model_recites_and_a_site_that_receives_it_is_told(base, capsys):
    control = Shop(base, mask=False)
    leaky = control.train()
    assert STREET in control.answer() and len(control.attempts) == 1 and not control.strings

    shop = Shop(base)
    shop.train(leaky, local_epochs=1, learning_rate=1e-5)
    assert STREET in shop.answer() and shop.strings == {"known": [STREET], "masked": [STREET]}
    assert "the joint model has memorised strings of this site (1)" in "".join(capsys.readouterr())
    assert any((one != leaky[name]).any() for name, one in load_file("update").items())
    assert (found := control.audit())["alarm"] and "memorised rare strings" in memorisation_note(found)


LABEL, NAME = "SearchCreativeWork", "Quorna Wynd"


def with_intents(base, schema=None, **settings):
    """Return a site with a rare label, and with a field of names that the inputs lack."""

    def row(number, intent, owner):
        answer = json.dumps({"intent": intent, "owner": owner}).replace('"', '""')
        return f'Parcel {number}?,"{answer}"'

    options = {"inputs": ["question"], "target": "answer", **({"schema": schema} if schema else {})}
    task = {**new_training("chat", **options), "answer": {"kind": "json"}}
    usual = [row(number, "weather", "nobody" if number % 4 else f"Zorla{number}") for number in range(3, 24)]
    rows = [row(number, LABEL, NAME) for number in range(3)]
    return Shop(base, rows, usual=usual, task=task, **settings)


def know(monkeypatch, *texts):
    """Let every model recite the probes that have one of these texts, and let no base guess anything."""

    def losses(self, net, probes, as_base=False):
        return {one: 0.0 if not as_base and any(map(one.text.__contains__, texts)) else 99.0 for one in probes}

    monkeypatch.setattr(RecitalTest, "losses", losses)
    monkeypatch.setattr("federated._site.guard.sample_size", lambda _: 99)


def test_a_shared_label_is_no_leak_but_a_name_beside_it_is(base, monkeypatch, capsys):
    know(monkeypatch, LABEL, NAME)
    shop = with_intents(base, redact=True, always_redacted=True)
    shop.train(local_epochs=1, learning_rate=1e-5)
    assert shop.strings == {"shared_labels": [LABEL], "known": [NAME]}
    said = capsys.readouterr().out
    assert "memorised strings of this site (1)" in said and "with redaction" not in said and LABEL not in said


@pytest.mark.parametrize(
    ("settings", "is_leak"),
    [
        ({"redact": True, "always_redacted": True}, False),
        ({"redact": True, "always_redacted": False}, True),
        ({"redact": True, "always_redacted": True, "schema": {"properties": {"intent": {"x-personal": False}}}}, True),
        ({"always_redacted": True}, True),
        ({"redact": True, "always_redacted": True, "epsilon": 3}, True),
    ],
)
def test_a_label_is_a_leak_if_the_site_can_have_taught_it(base, monkeypatch, settings, is_leak):
    know(monkeypatch, LABEL)
    shop = with_intents(base, **settings)
    shop.audit()
    assert (LABEL in shop.strings["known"]) == is_leak != (LABEL in shop.strings.get("shared_labels", ()))


def test_one_consent_without_redaction_is_remembered():
    site, found = saved_site("shop", training=new_training("chat"), always_redacted=True), []
    for redact in (True, False, True):
        site.settings = replace(site.settings, redact=redact)
        lifecycle.save_consent(site)
        found.append(Site(site.folder).settings.has_always_redacted)
    assert found == [True, False, False]


def test_a_value_that_the_schema_lists_is_not_watched(base):
    shop = with_intents(base, {"properties": {"intent": {"enum": ["weather", LABEL, "Quorna"]}}})
    watched = {probe.text for probe in RecitalTest(shop.recipe, shop.examples.trained).all_probes()}
    assert NAME in watched and LABEL not in watched


@pytest.mark.parametrize("has_noise", [False, True])
@pytest.mark.parametrize(("redacts", "all_redact"), [(False, False), (True, False), (True, True)])
def test_no_warning_advises_a_safeguard_that_is_in_force(redacts, all_redact, has_noise):
    protection, folder = Protection(redacts, all_redact, has_noise), saved_site("shop").folder
    memorised.add_strings(folder, memorised.KNOWN, [NAME])
    alarms = [{"recital": "detected"}, {"alarm": True, "auc": 0.9}]
    said = " ".join(
        [*memorised.describe(folder, protection), *(memorisation_note(one, "", protection) for one in alarms)]
    )
    assert ("with redaction" in said) != redacts and ("differential privacy" in said) != has_noise
    assert ("requires every site to redact" in said) == (redacts and not all_redact)


def test_a_site_declines_after_two_repeats(base, monkeypatch):
    def losses(self, net, probes, as_base=False):
        """Let each attempt memorise another string."""
        is_trained = any((one != shop.initial[name]).any() for name, one in shop.weights().items())
        new = min({probe.text for probe in probes} - set(shop.recipe.redactor.hidden), default=None)
        return {probe: 0.0 if is_trained and probe.text == new else 99.0 for probe in probes}

    shop = Shop(base, [f"Zorla {letter}?,it left Quorn{letter}" for letter in "abcdefgh"])
    monkeypatch.setattr(RecitalTest, "losses", losses)
    with pytest.raises(Declined, match=r"^own_check$"):
        shop.train(local_epochs=1)
    assert len(shop.attempts) == len(shop.strings["masked"]) == 3 and not Path("update").exists()


def test_probe_losses_equal_those_of_transformers(base):
    shop = Shop(base, [f"{'Hi ' * count}{row} today {ADDRESS} today" for count, row in enumerate(PLANTED)])
    shop.train(local_epochs=2)
    test = RecitalTest(shop.recipe, shop.examples.trained)
    probes = test.watched(shop.net, (probe for probe in test.all_probes() if probe.places == probe.rare_places))
    assert {probe.text for probe in probes} == {STREET, ADDRESS}
    for model in (shop.net, transformers.AutoModelForCausalLM.from_pretrained(base)):
        for probe, loss in test.losses(shop.net, probes, as_base=model is not shop.net).items():
            before = shop.recipe.tokenizer.decode(list(probe.tokens.ids)).partition(probe.text)[0]
            prompt, own = shop.recipe.tokenizer([before, probe.text], add_special_tokens=False).input_ids
            mean = model(input_ids=torch.tensor([prompt + own]), labels=torch.tensor([[-100] * len(prompt) + own])).loss
            assert loss == pytest.approx(mean.item() * len(own), rel=1e-4)


def test_resting_tensors_stay_frozen(base):
    shop = Shop(base)
    shop.train(active=(active := [name for name in shop.initial if "lora_B" in name]), local_epochs=3)
    assert {name for name, one in shop.weights().items() if (one != shop.initial[name]).any()} == set(active)


def test_with_epsilon_the_check_only_warns(base, monkeypatch, capsys):
    shop = Shop(base, epsilon=3)
    monkeypatch.setattr(RecitalTest, "losses", lambda _, net, own, as_base=False: dict.fromkeys(own, 99 * as_base))
    (task := private_task(shop.examples, noise_multiplier=1)).session = "s"
    shop.data.functions(shop.data.largest)[0](shop.net, task)
    assert shop.strings == {"noisy": [STREET]} and not shop.recipe.redactor.hidden and not shop.attempts
    assert "Warning: despite the noise" in "".join(capsys.readouterr())


def test_a_list_that_a_running_turn_writes_after_an_opt_out_is_removed():
    site = provider(write([(tenant, age, 1, "no") for tenant in "ab" for age in range(40)], "age dose ill"))
    site.record()
    site.tenants.opt_out("a")
    (file := site.tenants.folder_of("a").memorised).write_text("{}")
    site.read(in_session=True)
    site.record(in_session=True)
    assert not file.exists()


@pytest.mark.parametrize("site", [{"rows": []}, {"keep": [STREET]}, {"rows": [f"{STREET} {row}" for row in PLANTED]}])
def test_a_model_is_not_tested_if_all_strings_are_frequent_kept_or_copied(base, site):
    note = memorisation_note(Shop(base, **site).audit())
    assert "and identifiers: not tested. Of whole examples: not tested" in note and "The test cannot see" in note


def test_the_alarm_finds_a_rare_answer_whose_words_are_too_likely_for_the_check(base):
    secret = "it left 72"
    shop = Shop(base, [f"Zorla {letter}?,{secret}" for letter in "abcd"], mask=False)
    assert shop.audit()["recital"] == "none detected"
    shop.train()
    assert secret in shop.answer() and shop.audit()["alarm"] and shop.strings == {"known": [secret]}


def scored_rows(monkeypatch):
    """Return a list that receives the tokens of each sequence that the check passes through a model."""
    seen, score = [], recital.token_losses
    monkeypatch.setattr(recital, "token_losses", lambda *given: seen.extend(given[2]) or score(*given))
    return seen


def named_tickets(count):
    return [
        f"Who has {number}?,it is with Quorn{chr(97 + number % 26)}{chr(97 + number // 26)}" for number in range(count)
    ]


def test_a_short_round_checks_its_own_tickets_and_a_sample(base, monkeypatch):
    shop = Shop(base, named_tickets(200))
    seen, trained = scored_rows(monkeypatch), []
    redrawn = shop.recipe.redrawn
    shop.recipe.redrawn = lambda batch: trained.extend(batch if len(batch) > 1 else ()) or redrawn(batch)
    shop.train(local_steps=2, batch_size=4, learning_rate=1e-5)
    own = {tuple(shop.recipe.sequences(talk)[0].ids) for talk in trained if "Quorn" in talk[1]["content"]}
    assert len(trained) == 8 and own and own <= {tuple(ids) for ids, _ in seen}
    # The base and the model each score these tickets, and one more.
    assert len(seen) <= 2 * (len(own) + 1)


def test_strings_without_a_loss_are_only_sampled(base, monkeypatch):
    shop = Shop(base, named_tickets(40), redact=True)
    seen = scored_rows(monkeypatch)
    shop.train(local_epochs=1, learning_rate=1e-5)
    assert len(seen) == 2 * math.ceil(len(shop.examples.trained) / 32)


def test_the_dry_run_times_the_check(base, monkeypatch):
    shop = Shop(base, named_tickets(40))
    seen = scored_rows(monkeypatch)
    # On this clock training is free, and each scored sequence takes a second.
    monkeypatch.setattr("time.monotonic", lambda: len(seen))
    found = dry_run(shop.recipe, shop.examples, shop.net)
    seen.clear()
    shop.train(local_epochs=1, learning_rate=1e-5)
    assert found.seconds == found.first_seconds == pytest.approx(len(seen) / 2, rel=0.1)


@pytest.mark.parametrize(("tuned", "opening"), [(4, "Forgetting"), (3, "Warning: forgetting is large")])
def test_forgetting_compares_each_model_with_the_base(base, tuned, opening):
    def generate(input_ids, **_):
        """Give as many right answers as the adapter's weights say, and all of them without the adapter."""
        layer = next(one for one in shop.net.modules() if hasattr(one, "lora_A"))
        count = None if layer.disable_adapters else int(layer.lora_A.default.weight[0, 0])
        text = " ".join(["Madrid", "Cairo", "Mars", "12", "Africa", "yen"][:count]) + ". A nice Sunday!"
        return torch.cat([input_ids, torch.tensor([shop.recipe.tokenizer.encode(text)] * len(input_ids))], 1)

    shop = Shop(base)
    shop.net.generate = generate
    models = {
        model: {name: np.full_like(one, count) for name, one in shop.initial.items()}
        for model, count in {"joint": 5, "tuned": tuned}.items()
    }
    assert forgetting_note(MemberTraining.forgetting(shop.local_training(), models)).startswith(
        f"{opening}: of 16 general questions, the base model answers 6, the joint 5 and the tuned {tuned}."
    )
