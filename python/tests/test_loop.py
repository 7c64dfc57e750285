"""The training loop that recipes share, and the held-out split."""

import copy
import hashlib
import json
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import torch

import federated
from federated import FederatedError
from federated._read import Row, Sheet
from federated.recipes import Examples, Recipe, new_training, recipe_of, split, steps
from federated.recipes.loop import learning_rate_factor, micro_batches
from federated.recipes.trainer import RecipeTrainer


class Line(RecipeTrainer):
    """Fits y to x. An example is (x, y, length), and its length is also its weight."""

    needs_base = False
    micro_batch_tokens = 12
    max_grad_norm = 1e9

    def __init__(self, training=None):
        super().__init__(training or {"recipe": "line"})

    def build(self):
        net = torch.nn.Sequential(torch.nn.Dropout(0), torch.nn.Linear(1, 1))
        for parameter in net.parameters():
            torch.nn.init.zeros_(parameter)
        return net

    def examples(self, sheet):
        return self.hold_out(sheet, {line: (row["x"], 0, 1) for line, row in sheet.rows}, {})

    def show(self, example):
        return str(example)

    def example_length(self, example):
        return example[2]

    example_weight = example_length

    def example_losses(self, net, examples):
        x, y, _ = torch.tensor(examples, dtype=torch.float32).T
        return (net(x[:, None])[:, 0] - y).square()

    def make_optimizer(self, net, learning_rate, examples):
        return torch.optim.SGD(net.parameters(), learning_rate)


POINTS = [(n / 10, 3 * n / 10 + 1, 1 + n % 5) for n in range(20)]


def trained(recipe, net=None, data=POINTS, **config):
    """The weights after a round, and what the round has logged."""
    net, logged = net or recipe.build(), {}
    task = {"round": 1, "total_rounds": 1, "local_epochs": 1, "learning_rate": 0.1, "batch_size": 20, "seed": 7}
    task |= {"data": Examples(data, [], {}), "log": logged.update, "proximal": lambda net: 0.0, "host_id": "north"}
    recipe.train(net, SimpleNamespace(**{**task, **config}))
    return torch.cat([parameter.detach().flatten() for parameter in net.parameters()]), logged


def test_micro_batches_give_the_gradient_of_the_whole_batch():
    x, y, weights = torch.tensor(POINTS).T
    expected = 0.1 * 2 * torch.stack([(weights * x * y).sum(), (weights * y).sum()]) / weights.sum()
    assert torch.allclose(trained(Line())[0], expected)
    parts = list(micro_batches(Line(), POINTS))
    lengths = [length for part in parts for *_, length in part]
    assert lengths == sorted(lengths, reverse=True) and len(lengths) == 20
    assert len(parts) > 5 and all(len(part) * part[0][2] <= 12 for part in parts)
    assert list(micro_batches(Line(), [(0, 0, 99)])) == [[(0, 0, 99)]]


def test_the_reported_loss_is_the_mean_of_the_round():
    _, y, weights = torch.tensor(POINTS).T
    _, logged = trained(Line(), learning_rate=1e-12, batch_size=3, local_epochs=2)
    assert logged == {"loss": pytest.approx(float((weights * y**2).sum() / weights.sum()))}


def test_gradients_are_clipped_but_not_the_proximal_term():
    recipe = Line()
    recipe.max_grad_norm = 0.5
    clipped, _ = trained(recipe)
    assert float(clipped.norm()) == pytest.approx(0.05)
    pulled, _ = trained(recipe, proximal=lambda net: 40 * net[1].bias.sum())
    assert torch.allclose(pulled, clipped - torch.tensor([0, 4]))


def test_the_learning_rate_warms_up_and_may_anneal():
    assert [learning_rate_factor(step, 40, False) for step in (0, 1, 3, 39)] == [0.25, 0.5, 1, 1]
    assert [learning_rate_factor(step, 40, True) for step in (0, 20, 30)] == [0.25, 0.5, 0.25]
    # With a constant gradient of 1 the bias moves by the sum of the rates: 0.25 + 0.5 + 0.75 + 37.
    weights, _ = trained(Line(), data=[(0, 1e6, 1)], local_epochs=40, learning_rate=0.5e-6)
    assert float(weights[1]) == pytest.approx(38.5, rel=1e-3)


def test_the_seed_decides_order_and_dropout_but_not_the_global_generator():
    net = Line().build()
    net[0].p = 0.5
    before = torch.get_rng_state()
    first, again, *others = (
        trained(Line(), copy.deepcopy(net), batch_size=4, **changed)[0]
        for changed in ({}, {}, {"seed": 8}, {"round": 2}, {"host_id": "south"})
    )
    assert torch.equal(first, again) and not any(torch.equal(first, other) for other in others)
    assert torch.equal(before, torch.get_rng_state())


def test_losses_must_be_per_example():
    recipe = Line()
    recipe.example_losses = lambda net, examples: net(torch.ones(1, 1)).mean()
    with pytest.raises(ValueError, match="one loss for each example"):
        trained(recipe)


class OwnLoop(Recipe):
    """A recipe with a loop and a split of its own."""

    needs_base = False

    def build(self):
        return torch.nn.Linear(1, 1)

    def examples(self, sheet):
        return split([(row["x"], 2 * row["x"]) for _, row in sheet.rows], {})

    def show(self, example):
        return str(example)

    def loss(self, net, rows):
        x, y = torch.tensor(rows).T
        return torch.nn.functional.mse_loss(net(x[:, None])[:, 0], y)

    def train(self, net, task):
        optimizer = torch.optim.SGD(net.parameters(), task.learning_rate)
        for batch in steps(task):
            (self.loss(net, batch) + task.proximal(net)).backward()
            optimizer.step()
            optimizer.zero_grad()

    def evaluate(self, net, task):
        return {"loss": float(self.loss(net, task.data.held_out))}


def sheet_of(rows, **answers):
    return Sheet(list(rows[0]), [Row(line, row) for line, row in enumerate(rows, 2)], answers)


def test_a_recipe_with_its_own_loop_and_split_trains():
    training = new_training("test_loop:OwnLoop")
    assert (training["recipe_revision"], training["options"]) == (1, {})
    recipe = recipe_of(training, "a salt")
    data = recipe.examples(sheet_of([{"x": n / 50} for n in range(50)]))
    digests = {one: hashlib.sha256(json.dumps(one).encode()).digest() for one in [*data.trained, *data.held_out]}
    assert set(data.held_out) == {one for one, digest in digests.items() if digest[0] < 26}
    config = {"rounds": 3, "local_epochs": 10, "learning_rate": 0.2, "show": False}
    run = federated.simulate("x", recipe.build(), recipe.train, sites={"a": data}, evaluate=recipe.evaluate, **config)
    assert run.rounds[-1]["loss"] < run.rounds[0]["loss"] / 10


COLUMNS = {"x": {"range": [0, 1000]}, "ill": {"values": ["yes", "no"]}}


def table(salt, **options):
    return recipe_of(new_training("table", columns=COLUMNS, target="ill", **options), salt)


def values(examples):
    return {round(500 * (inputs[0] + 1)) for inputs, _ in examples}


def test_each_site_holds_out_other_rows_and_keeps_them_as_its_file_grows():
    rows = [{"x": n, "ill": "no"} for n in range(600)]
    north, south = (values(table(salt).examples(sheet_of(rows)).held_out) for salt in ("north", "south"))
    assert 40 < len(north) < 80 and len(north & south) < 20
    assert values(table("north").examples(sheet_of(rows[299::-1])).held_out) == {x for x in north if x < 300}


def test_no_kind_of_patient_is_held_out_entirely():
    rows = [{"x": kind, "ill": "yes"} for kind in range(60) for _ in range(10)]
    data = table("north").examples(sheet_of(rows))
    assert values(data.trained) == set(range(60)) and 40 < len(data.held_out) < 80


@pytest.mark.parametrize("by_site", [False, True])
def test_a_group_stays_on_one_side(by_site):
    # The same person may be written 7 or 7.0.
    rows = [{"x": n, "ill": "no", "Patient": f"{n // 5}{'.0' * (n % 2)}"} for n in range(500)]
    recipe = table("north") if by_site else table("north", group="patient")
    answers = {"group-column": "Patient"} if by_site else {}
    data = recipe.examples(sheet_of(rows, **answers))
    held, rest = ({x // 5 for x in values(side)} for side in (data.held_out, data.trained))
    assert held and not held & rest and len(held | rest) == 100
    # With two groups each side gets one, whatever their hashes.
    data = recipe.examples(sheet_of(rows[:10], **answers))
    assert (len(data.trained), len(data.held_out)) == (5, 5)
    with pytest.raises(FederatedError, match="all rows belong to one group"):
        recipe.examples(sheet_of([{**row, "Patient": 1} for row in rows], **answers))


def test_a_text_stays_on_one_side_whatever_its_label():
    text = recipe_of({**new_training("text", labels=["a", "b"]), "base": {"name": "none"}}, "north")
    text.tokenizer = Mock(return_value={"input_ids": []})
    data = text.examples(sheet_of([{"text": f"t{n}", "label": label} for n in range(100) for label in "ab"]))
    assert not {words for words, _ in data.held_out} & {words for words, _ in data.trained}
