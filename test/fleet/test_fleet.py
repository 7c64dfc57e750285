"""Checks the rules for fleets that come and go, and for outages in rounds of hours, on a simulated clock.

FEDERATED_TEST_SEED plays another seed, and FEDERATED_TEST_SEEDS that many seeds from there on. Each seed stands for
a batch of histories with outages.
"""

import os
import unittest

from database import restart_with_clock
from outages import Consortium, History, Night
from world import World

FIRST_SEED = int(os.environ.get("FEDERATED_TEST_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("FEDERATED_TEST_SEEDS", "1")))
# A rule is tested only if its situation arises.
SITUATIONS = {
    *("newcomer", "poll within the share", "punctual return", "early return", "late return"),
    *("deadline_moved", "stage's deadline moved", "dead device dropped", "queued parts"),
    *("analyze", "churn", "renewals", "suspension", "batches", "heartbeat"),
}
HISTORIES_PER_SEED = 20
OUTAGE_SITUATIONS = {
    *("task returned", "task returned after a stop", "latecomer", "retry after a pause", "retry after a restart"),
    *("dropped_out", "too_few_updates", "plain session completed", "masked session completed"),
}


class FleetTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster, cls.clock = restart_with_clock()
        cls.addClassCleanup(cluster.stop, "immediate")

    def play(self, scenario, seed):
        """Return the situations that arose."""
        world = World(self.clock, seed)
        try:
            scenario(world)
        except AssertionError as error:
            world.note(f"seed {seed} fails")
            error.add_note("\n".join(world.history[-25:]))
            raise
        finally:
            world.close()
        return {name for name, count in world.seen.items() if count}

    def test_fleets_that_come_and_go(self):
        missing = set(SITUATIONS)
        for seed in SEEDS:
            missing -= self.play(World.play, seed)
        self.assertFalse(missing, "these situations never arose")

    def test_paced_silence_is_no_outage(self):
        self.assertIn("dead device dropped", self.play(World.play_paced_silence, FIRST_SEED))

    def test_outages_in_rounds_of_hours(self):
        consortium = Consortium(self.clock)
        self.addCleanup(consortium.database.drop)
        for number in range(SEEDS.start * HISTORIES_PER_SEED, SEEDS.stop * HISTORIES_PER_SEED):
            history = History(consortium, number)
            try:
                history.play()
            except AssertionError as error:
                error.add_note("\n".join([history.notes[0], *history.notes[1:][-40:]]))
                raise
        self.assertFalse(OUTAGE_SITUATIONS - set(+consortium.seen), "these situations never arose")

    def test_finished_site_is_off_for_the_night(self):
        consortium = Consortium(self.clock)
        self.addCleanup(consortium.database.drop)
        for mode in "active", "semi_honest":
            Night(consortium, mode).play()
        self.assertEqual(consortium.seen["masked session completed"], 2)
