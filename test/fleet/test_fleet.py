"""Checks the rules for fleets that come and go, on a simulated clock.

FEDERATED_TEST_SEED plays another seed, and FEDERATED_TEST_SEEDS that many seeds from there on.
"""

import os
import unittest

from database import restart_with_clock
from world import World

FIRST_SEED = int(os.environ.get("FEDERATED_TEST_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("FEDERATED_TEST_SEEDS", "1")))


class FleetTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster, cls.clock = restart_with_clock()
        cls.addClassCleanup(cluster.stop, "immediate")

    def test_fleets_that_come_and_go(self):
        for seed in SEEDS:
            with self.subTest(seed=seed):
                world = World(self.clock, seed)
                try:
                    world.play()
                except AssertionError as error:
                    error.add_note("\n".join([*world.history, f"{self.clock.now:.1f} the failure"]))
                    raise
                finally:
                    print(self.clock.now, world.seen, sorted(world.most_work.items()))
                    world.close()
