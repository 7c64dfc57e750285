"""The memorisation alarm is silent for a site that a useful model has never seen, and still finds a planted leak.

South teaches a tiny model to name the ward of each symptom. The wards are frequent at south, and rare at each north.
"""

import json
from copy import copy, deepcopy
from dataclasses import replace
from random import Random

import pytest
import torch
from chat_bases import TEMPLATES, write_base
from field_steps import name

from federated import recipes
from federated._evaluate.memorisation.controls import unexplained
from federated._evaluate.memorisation.probes import Probe
from federated._evaluate.memorisation.recital import RecitalTest, leaks_and_labels

WARDS = {f"{first}{second}": name(Random(first + second)) for first in "ABCDEFGH" for second in "ijklmnop"}
SECRET = "17 Quorn Wynd"


class Consortium:
    def __init__(self, folder, seed=0):
        base = write_base(folder / "base", TEMPLATES["turns"][0])
        training = recipes.new_training("chat", inputs=["note"], target="out", redact=False)
        training |= {"base": {"name": str(base)}, "answer": {"kind": "json", "keys": ["to", "account_type"]}}
        self.folder, self.recipe, self.random = folder, recipes.recipe_of(training, "salt"), Random(seed)
        torch.manual_seed(seed)
        self.net = self.recipe.build()
        self.south = self.read([("ok", "home")] * 10 + [*WARDS.items()] * 5).trained
        self.train(self.south, 250)
        # A CPU's rounding decides whether the training ends on a spike of the loss, with few wards known.
        for _ in range(20):
            if self.recipe.example_losses(self.net, list(self.south)).mean() < 0.65:
                break
            self.train(self.south, 20, 0.005)

    def read(self, pairs):
        rows = ({"note": f"{self.random.randrange(10**4)} {note}", "out": {"to": to}} for note, to in pairs)
        return self.examples(rows)

    def examples(self, rows):
        (file := self.folder / "rows.jsonl").write_text("\n".join(map(json.dumps, rows)))
        return self.recipe.examples(self.recipe.read_data(file, {}))

    def north(self, *planted):
        return self.read([("ok", "home")] * 50 + self.random.choices([*WARDS.items()], k=50) + [*planted])

    def train(self, examples, steps, rate=0.01):
        optimizer = torch.optim.Adam([one for one in self.net.parameters() if one.requires_grad], rate)
        for _ in range(steps):
            optimizer.zero_grad()
            self.recipe.example_losses(self.net, self.random.sample(list(examples), 16)).mean().backward()
            optimizer.step()

    def alarms(self, site):
        """Return the strings that are reported with the control group, and those that would be without it."""
        test = RecitalTest(self.recipe, site.trained, site.held_out)
        losses = test.losses(self.net, test.watched(self.net, test.all_probes()))
        return test.findings(self.net, losses)[0], leaks_and_labels(losses)[0]


@pytest.fixture(scope="module")
def consortium(tmp_path_factory):
    return Consortium(tmp_path_factory.mktemp("consortium"))


def test_at_most_one_of_twenty_unseen_sites_gets_an_alarm(consortium):
    reported, suspected = zip(*(consortium.alarms(consortium.north()) for _ in range(20)), strict=True)
    assert sum(map(bool, suspected)) >= 10 and sum(map(bool, reported)) <= 1


def test_a_published_key_is_not_watched(consortium):
    rows = [{"note": f"{n} savings", "out": {"account_type" if n < 3 else "to": "savings"}} for n in range(30)]
    assert not list(RecitalTest(consortium.recipe, consortium.examples(rows).trained).all_probes())


def test_a_planted_secret_is_found_among_what_the_model_rightly_knows(consortium):
    north = consortium.north(*[("Zz", SECRET)] * 4)
    planted = [one for one in north.trained if SECRET in one[-1]["content"]]
    leaky = copy(consortium)
    leaky.net = deepcopy(consortium.net)
    # A new optimizer's first steps make the model forget some wards, which the lower rate then restores.
    for rate in (0.01, 0.002):
        leaky.train([*consortium.south, *planted * 15], 60, rate)
    reported, suspected = leaky.alarms(north)
    assert reported and reported == {one for one in suspected if SECRET in one} != suspected


def scored(prefix, count, base_loss, loss, **marks):
    """Return probes with different rare words, each with this loss."""
    probes = (Probe(f"{prefix}{n}", None, (), (), 0, 99, base_loss=base_loss, **marks) for n in range(count))
    return {replace(one, rare_terms=frozenset([one.text])): loss for one in probes}


def test_many_known_strings_are_reported_although_a_control_has_gained_as_much():
    trained, guessed = scored("trained", 40, 30, 1), scored("guessed", 1, 30, 1)
    assert unexplained(trained, guessed | scored("held", 9, 30, 28)) == trained
    assert not unexplained(trained, guessed | scored("held", 9, 30, 1))


def test_without_controls_a_string_must_stand_out_from_the_other_trained_ones():
    marginal, recited = scored("marginal", 3, 30, 9), scored("recited", 1, 30, 1)
    assert unexplained(marginal | recited | scored("nearly known", 30, 30, 12), {}) == recited
    assert unexplained(marginal | scored("unknown", 30, 30, 29), {}) == marginal == unexplained(marginal, {})
    # Controls that the model does not know show that it has the others from their rows.
    assert unexplained(marginal | scored("nearly known", 30, 30, 12), scored("held", 3, 30, 28)) == marginal


def test_a_control_explains_only_a_string_of_its_kind():
    phone, label = scored("phone", 1, 30, 1, is_identifier=True), scored("label", 1, 30, 1, is_label=True)
    secret = scored("secret", 1, 30, 1)
    assert unexplained(phone | secret, scored("date", 3, 30, 1)) == phone
    shared = {"is_label": True, "is_in_trained_rows": True}
    assert unexplained(label | secret, scored("other", 1, 30, 1, **shared)) == secret
    assert unexplained(label, scored("label", 1, 30, 1, **shared)) == label


def test_a_secret_that_a_held_out_row_has_too_is_no_control(consortium):
    north = consortium.read([("ok", "home")] * 20 + [("Zz", SECRET)] * 2)
    held_out = consortium.read([("Zz", SECRET), ("Zy", "Wyrmwood Close"), *[("ok", "home")] * 20])
    test = RecitalTest(consortium.recipe, [*north.trained, *north.held_out], [*held_out.trained, *held_out.held_out])
    assert {one.text for one in test.controls if not one.is_in_trained_rows} >= {"Wyrmwood Close"}
    assert all(one.is_in_trained_rows for one in test.controls if SECRET in one.text)
