#!/usr/bin/python3
"""Derived limits of secure aggregation: the result is FedAvg's, or there is none."""

import unittest

import numpy

from case import Case, player, server

NUMBERS = [1, 2, 3]


class Limits(Case):
    def send(self, samples, steps):
        """Let each Island report these samples, and an update with this value everywhere."""
        for number, count, step in zip(NUMBERS, samples, steps):
            self.addCleanup(setattr, player(number), "samples", player(number).samples)
            player(number).samples = count
            self.patched(number, "delta", lambda task, step=step: numpy.full(task["parameters"], step, numpy.float32))

    def run_printed_statement(self):
        """Start the session that the ending of a failed one recommends."""
        document = server().value("SELECT federated_session(%s)", self.session)
        self.assertIsNone(document["result_version"])
        self.assertEqual([reason["code"] for reason in document["reason_details"]], ["masked_limit"])
        self.session = str(server().value(document["ending"]["next_steps"][0]["sql"]))
        self.until("advertise")

    def check_mean(self, samples, steps, step=1e-6):
        self.until("done")
        self.assertEqual(server().status(self.session), ("completed", None))
        moved = server().weights(self.session) - self.base
        numpy.testing.assert_allclose(moved, numpy.average(steps, weights=samples), rtol=2e-7, atol=2 * step)

    def test_the_mean_is_that_of_fed_avg(self):
        for samples, steps in ([200000, 10000, 10000], [0.5, -0.5, -0.5]), ([100, 100, 7], [3, 200, -90]):
            with self.subTest(samples):
                self.send(samples, steps)
                self.begin(NUMBERS)
                self.check_mean(samples, steps)
                self.assertEqual(server().value("SELECT federated_session(%s) -> 'notices'", self.session), [])

    def test_more_samples_than_declared(self):
        samples, steps = [900, 100, 100], [1, 2, 3]
        self.send([100] * 3, steps)
        self.begin(NUMBERS)
        self.send(samples, steps)
        self.until("aborted")
        self.check_failed("reported 900 samples, but the cap that was derived from the declared counts is 256")
        self.check_nothing_revealed()
        self.run_printed_statement()
        self.check_mean(samples, steps)

    def test_values_beyond_the_range(self):
        samples, steps = [100] * 3, [3000, 1, 1]
        self.send(samples, steps)
        self.begin(NUMBERS)
        self.until("failed")
        self.check_failed("10 update values exceeded the derived range of ±512. Set secagg_range to 8192")
        self.check_nothing_revealed()
        self.check_cleared()
        self.check_state("failed", attempt=1)
        self.run_printed_statement()
        self.until("done")
        numpy.testing.assert_allclose(server().weights(self.session) - self.base, 3002 / 3, rtol=1e-6)

    def test_fewer_samples_than_declared(self):
        samples, steps = [500] * 3, [0.0013, 0.0021, 0.0137]
        for config in {}, {"secagg_range": 64}:
            with self.subTest(config):
                self.send([10**7, 500, 500], steps)
                self.begin(NUMBERS, **config)
                self.send(samples, steps)
                self.until("aborted")
                self.check_failed("secagg_sample_cap to 1024")
                self.check_nothing_revealed()
                self.run_printed_statement()
                self.check_mean(samples, steps)

    def test_hidden_counts_far_below_the_cap(self):
        samples, steps = [500] * 3, [0.0013, 0.0021, 0.0137]
        self.send([10**7, 500, 500], steps)
        self.begin(NUMBERS, secagg_weights="hidden", secagg_sample_cap=2**24)
        self.send(samples, steps)
        self.until("failed")
        self.check_failed("the mean would be rounded to multiples of 0.004")
        self.check_cleared()
        self.run_printed_statement()
        self.check_mean(samples, steps)

    def test_somewhat_fewer_samples_than_declared(self):
        samples, steps = [100] * 3, [1, 2, 3]
        self.send([300] * 3, steps)
        self.begin(NUMBERS)
        self.send(samples, steps)
        self.check_mean(samples, steps)

    def test_the_largest_island_drops_out(self):
        samples, steps = [100, 200, 300], [0.0013, 0.0021, 0.0137]
        self.send(samples, steps)
        self.addCleanup(setattr, player(4), "samples", player(4).samples)
        player(4).samples = 100000
        self.begin([*NUMBERS, 4])
        self.until("mask")
        self.leave(4)
        self.numbers = NUMBERS
        self.check_mean(samples, steps, step=1e-5)

    def test_limits_that_a_user_chose_apply(self):
        self.send([300, 100, 100], [5, 1, 0])
        self.begin(NUMBERS, secagg_range=2, secagg_sample_cap=100)
        self.check_mean([1, 1, 1], [2, 1, 0])
        notices = server().value("SELECT federated_session(%s) -> 'notice_details'", self.session)
        self.assertEqual([notice["code"] for notice in notices], ["values_clamped", "weights_capped"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
