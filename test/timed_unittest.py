"""Runs tests as `python -m unittest` does, and prints their durations, which that can only since Python 3.12."""

import os
import sys
import time
import unittest


class TimedResult(unittest.TextTestResult):
    def startTest(self, test):
        self.started = time.monotonic()
        super().startTest(test)

    def stopTest(self, test):
        super().stopTest(test)
        self.stream.writeln(f"# duration: {time.monotonic() - self.started:.3f} s {test.id()}")


if __name__ == "__main__":
    sys.path[0] = os.getcwd()
    unittest.main(None, testRunner=unittest.TextTestRunner(verbosity=2, resultclass=TimedResult))
