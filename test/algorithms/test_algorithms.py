"""Each rule and each server step against plain float64 code, on a real server: random updates, equal ones, ties, extreme
magnitudes, several rounds. PG* variables name the server. FEDERATED_TEST_SEED draws other updates."""

import hashlib
import json
import os
import sys
import unittest
from contextlib import nullcontext

import numpy
import psycopg

import reference

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../secagg"))
import federation  # noqa: E402

SEED = int(os.environ.get("FEDERATED_TEST_SEED", 2336172658))
SLICE = 1048320
SERVER = []
# what a rule needs to be told; the reference gets the same
SETTINGS = {"trimmed_mean": {"trim_fraction": 0.2}, "krum": {"krum_f": 2}, "multi_krum": {"krum_f": 2}, "bulyan": {"krum_f": 1},
            "fltrust": {"trusted_island": "island-3"}, "q_fed_avg": {"learning_rate": 0.01, "fairness_q": 0.5}}
STEP_SETTINGS = {"scaffold": {"weighting": "uniform"}}
# what a step does not go with
ILLEGAL = {(rule, "scaffold") for rule in reference.RULES if rule != "mean"}


class Player(federation.Player):
    """An Island that sends what it is told, in the clear."""

    def send(self, task, values, metrics):
        data = values.astype("<f4").tobytes()
        slices = [data[i:i + SLICE] for i in range(0, len(data), SLICE)]
        digest = hashlib.sha256(b"".join(hashlib.sha256(s).digest() for s in slices)).digest()
        update = self.call("federated_begin_update", task["round_id"], digest, "f32")["update_id"]
        for number, part in enumerate(slices):
            self.call("federated_put_slice", update, number, hashlib.sha256(part).digest(), part)
        answer = self.call("federated_commit_update", update, digest, self.samples, json.dumps(metrics))
        assert answer["status"] == "accepted", answer


class Server(federation.Server):
    def __init__(self, islands):
        super().__init__(0)
        self.admit(range(1, islands + 1), Player)

    def control(self, session):
        data = self.value(
            "SELECT federated.read_slice(v.relation, v.id, 0, federated.slice_length(v.bytes, 0))"
            " FROM federated.sessions s JOIN federated.vectors v ON v.id = federated.control_vector(s.current_version_id) WHERE s.id = %s", session)
        return numpy.frombuffer(data, "<f4")


def server():
    if not SERVER:
        print(f"# figure: FEDERATED_TEST_SEED={SEED}")
        SERVER.append(Server(10))
    return SERVER[0]


def random_updates(generator, islands, count):
    return generator.normal(0, 1, (islands, count)).astype("f4")


class Algorithms(unittest.TestCase):
    def setUp(self):
        self.random = numpy.random.default_rng(SEED)

    def report(self):
        return {"evaluation": {"loss": self.random.uniform(0.1, 3)}, "training": {"local_steps": int(self.random.integers(1, 20)), "local_momentum": 0.9}}

    def play(self, rounds, tolerance=1e-6, base=None, metrics=None, **config):
        """A session whose updates are given, round by round; every model on the way must be the reference's."""
        islands, count = rounds[0].shape
        numbers = sorted(range(1, islands + 1), key=str)  # the server's order: bytewise by host_id
        model = numpy.zeros(count, "f4") if base is None else base
        session = server().start(numbers, model, len(rounds), mode="none", secure_aggregation=False, **config)
        rule, step = config.get("aggregation", "mean"), config.get("server_optimizer", "fed_avg")
        known, memory = {**config, "trusted": numbers.index(3) if 3 in numbers else None, "participants": islands, "memory": {}}, {}
        server().drive(session)
        for updates in rounds:
            tasks = {number: server().players[number].task(session) for number in numbers}
            chosen = [place for place, number in enumerate(numbers) if tasks[number] is not None]
            updates, samples = updates[chosen], [server().players[numbers[place]].samples for place in chosen]
            known.update(metrics=metrics or [self.report() for _ in chosen], updates=updates.astype(float), islands=chosen)
            for place, update, report in zip(chosen, updates, known["metrics"]):
                server().players[numbers[place]].send(tasks[numbers[place]], update, report)
            server().drive(session)
            delta = reference.RULES[rule](updates.astype(float), samples, known)
            expected = reference.STEPS[step](model.astype(float), delta, memory, known)
            model = server().weights(session)
            scale = numpy.maximum(abs(expected), abs(expected).max() * 1e-3)
            self.assertTrue((abs(model - expected) <= tolerance * scale).all(), (rule, step, abs(model - expected).max()))
            if step == "scaffold":  # the server's control variate, which Islands correct their gradients by
                control = server().control(session)
                self.assertLess(abs(control - memory["c"]).max(), 1e-5 * abs(memory["c"]).max())
        server().run("SELECT federated_cancel_session(%s)", session)
        return model

    def test_rules(self):
        for rule in reference.RULES:
            with self.subTest(rule):
                self.play([random_updates(self.random, 10, 5000) for _ in range(2)], aggregation=rule, **SETTINGS.get(rule, {}))

    def test_steps(self):
        variants = [(step, {}) for step in reference.STEPS] + [
            ("fed_avgm", {"nesterov": True, "server_momentum": 0.5}), ("fed_adam", {"bias_correction": True}),
            ("fed_yogi", {"bias_correction": True, "server_beta2": 0.9}), ("fed_adagrad", {"server_learning_rate": 0.1})]
        for step, settings in variants:
            with self.subTest(step, **settings):
                rounds = [random_updates(self.random, 3, 3000) * 0.01 for _ in range(4)]
                self.play(rounds, server_optimizer=step, base=random_updates(self.random, 1, 3000)[0],
                          **STEP_SETTINGS.get(step, {}), **settings)

    def test_every_rule_with_every_step(self):
        for rule in reference.RULES:
            for step in reference.STEPS:
                legal = (rule, step) not in ILLEGAL
                with self.subTest(rule=rule, step=step), nullcontext() if legal else self.assertRaisesRegex(psycopg.Error, "aggregation mean with"):
                    self.play([random_updates(self.random, 10, 50) for _ in range(2)], aggregation=rule, server_optimizer=step,
                              **SETTINGS.get(rule, {}), **STEP_SETTINGS.get(step, {}))

    def test_some_islands_in_a_round(self):
        """What the server keeps is of all participants, also of those that were not asked."""
        for step in "scaffold", "fed_dyn":
            with self.subTest(step):
                self.play([random_updates(self.random, 10, 300) * 0.01 for _ in range(5)], server_optimizer=step,
                          weighting="uniform", participation_fraction=0.3)

    def test_equal_updates(self):
        for rule in reference.RULES:
            with self.subTest(rule):
                self.play([numpy.repeat(random_updates(self.random, 1, 100), 10, axis=0)], aggregation=rule, **SETTINGS.get(rule, {}))

    def test_ties(self):
        """Whole numbers from -2 to 2: many distances and many values are the same."""
        for rule in reference.RULES:
            for _ in range(3):
                with self.subTest(rule):
                    self.play([self.random.integers(-2, 3, (10, 40)).astype("f4")], aggregation=rule, **SETTINGS.get(rule, {}))

    def test_extreme_magnitudes(self):
        for rule in reference.RULES:
            for power in -15, 15:
                with self.subTest(rule, power=power):
                    settings = {**SETTINGS.get(rule, {}), **({"median_smoothing": 1e-30} if rule == "geometric_median" else {})}
                    self.play([random_updates(self.random, 10, 100) * numpy.float32(10.0**power)], aggregation=rule, **settings)

    def test_updates_of_nothing(self):
        """Neither clipping nor trust divides by a length of 0."""
        for rule in "norm_bound", "fltrust", "geometric_median":
            with self.subTest(rule):
                updates = random_updates(self.random, 10, 20)
                updates[[0, 5]] = 0
                self.play([updates], aggregation=rule, **SETTINGS.get(rule, {}))
                updates[3] = 0  # the trusted one: island-3 after 1, 10 and 2
                self.play([updates], aggregation=rule, **SETTINGS.get(rule, {}))

    def test_settings(self):
        for settings in ({"weighting": "uniform"}, {"weighting": "capped", "sample_cap": 250}, {"aggregation": "norm_bound", "norm_bound": 3.5},
                         {"aggregation": "multi_krum", "krum_f": 1, "krum_m": 4, "krum_weighted": True},
                         {"aggregation": "geometric_median", "median_iterations": 10},
                         {"aggregation": "centered_clipping", "clipping_iterations": 5, "clipping_tau": 3}):
            with self.subTest(**settings):
                self.play([random_updates(self.random, 10, 300)], **settings)

    def test_fed_nova_of_one_island(self):
        """Whatever its steps and its momentum, its update is what FedAvg makes of it."""
        for training in {"local_steps": 7}, {"local_steps": 7, "local_momentum": 0.9}:
            updates = random_updates(self.random, 1, 200)
            model = self.play([updates], aggregation="fed_nova", min_participants=1, metrics=[{"training": training}])
            numpy.testing.assert_allclose(model, updates[0], rtol=1e-6)

    def test_attack(self):
        """Two of ten send what they learnt times -10: the mean goes the wrong way, every robust rule the right one."""
        robust = set(reference.RULES) - {"mean", "fed_nova", "q_fed_avg"}
        truth = random_updates(self.random, 1, 500)[0]
        updates = truth + 0.3 * random_updates(self.random, 10, 500)
        updates[[1, 7]] *= -10
        for rule in reference.RULES:
            settings = {**SETTINGS.get(rule, {}), **({"median_iterations": 10} if rule == "geometric_median" else {})}
            with self.subTest(rule):
                model = self.play([updates], aggregation=rule, **settings)
                cosine = model @ truth / numpy.linalg.norm(model) / numpy.linalg.norm(truth)
                if rule in robust:
                    self.assertGreater(cosine, 0.9)
                elif rule == "mean":
                    self.assertLess(cosine, 0)

    def test_mean_of_products(self):
        """Adapters of two ranks, over pages and slices, for two rounds; what is no factor is averaged."""
        rank, wide, tall, islands = 4, 70000, 40, 3  # a factor has more than a slice
        shapes = {"head": (50,), "x.lora_A.weight": (rank, wide), "x.lora_B.weight": (tall, rank)}
        model = {name: self.random.normal(0, 1, shape).astype("f4") for name, shape in shapes.items()}
        session = server().start(range(1, islands + 1), model, 2, mode="none", secure_aggregation=False, aggregation="product_mean")
        samples, ranks = numpy.array([server().players[n].samples for n in range(1, islands + 1)], float), [4, 2, 4]
        server().drive(session)
        for _ in range(2):
            sent = []
            for number, own in zip(range(1, islands + 1), ranks):
                update = {name: self.random.normal(0, 0.3, shape).astype("f4") for name, shape in shapes.items()}
                update["x.lora_A.weight"][own:] = 0
                update["x.lora_B.weight"][:, own:] = 0
                flat = numpy.concatenate([update[name].ravel() for name in sorted(update)])
                server().players[number].send(server().players[number].task(session), flat, {"training": {"lora_rank": own}})
                sent.append({name: value.astype(float) for name, value in update.items()})
            server().drive(session)
            shares = samples / samples.sum()
            a, b = reference.product_mean([model[f"x.lora_{f}.weight"].astype(float) for f in "AB"],
                                          [(u["x.lora_A.weight"], u["x.lora_B.weight"]) for u in sent], ranks, shares)
            expected = {"head": model["head"] + sum(p * u["head"] for p, u in zip(shares, sent)), "x.lora_A.weight": a, "x.lora_B.weight": b}
            flat = server().weights(session)
            for name in sorted(shapes):
                model[name], flat = flat[:expected[name].size].reshape(shapes[name]), flat[expected[name].size:]
                numpy.testing.assert_allclose(model[name], expected[name], atol=2e-5 * abs(expected[name]).max(), err_msg=name)
        server().run("SELECT federated_cancel_session(%s)", session)

    def test_several_slices(self):
        """Distances are measured slice by slice, and the steps in between can be told apart."""
        self.play([random_updates(self.random, 7, 600000)], aggregation="multi_krum", krum_f=2)
        self.play([random_updates(self.random, 7, 600000)], aggregation="geometric_median")


if __name__ == "__main__":
    unittest.main()
