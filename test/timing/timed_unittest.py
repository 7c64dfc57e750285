"""Runs tests as `python -m unittest` does, and prints the wall and CPU time of each, including its fixtures."""

import os
import sys
import unittest

from cpu_time import Stopwatch, nearest_timer


class TimedResult(unittest.TextTestResult):
    def startTestRun(self):
        self.stopwatch = Stopwatch(nearest_timer())

    def stopTest(self, test):
        super().stopTest(test)
        self.stream.writeln(self.stopwatch.lap(test.id()))


if __name__ == "__main__":
    sys.path[0] = os.getcwd()
    unittest.main(None, testRunner=unittest.TextTestRunner(verbosity=2, resultclass=TimedResult))
