#!/usr/bin/env python3
"""Print wilson.json. SciPy computes the intervals, so that no copy of our formula checks itself."""

import json

import scipy
from scipy.optimize import brentq
from scipy.stats import binomtest, norm

# All copies use this rounded quantile, whose confidence level is slightly above 95%.
Z = 1.96
COUNTS = [(0, 1), (1, 1), (0, 2), (1, 2), (2, 3), (0, 10), (10, 10), (33, 38), (50, 100), (1, 1000), (999, 1000)]
COUNTS += [(k * 10**11, 10**12) for k in (0, 7, 10)]
# A mean over Islands need not be a ratio of integers.
MEANS = [(0.5, 1), (0.8125, 2.5), (1e-12, 5), (0.9137, 250), (0.25, 2**53)]
NO_INTERVAL = [{"accuracy": p, "num_examples": 10} for p in (-0.001, 1.001, 86.5, None)]
NO_INTERVAL += [{"accuracy": 0.5, "num_examples": n} for n in (0, 0.999, -1, None)]
NO_INTERVAL += [{"accuracy": 0.5}, {"recall": 0.5, "num_examples": 10}]


def invert_score_test(p, n):
    """Return the proportions at which the score statistic equals Z."""
    return [brentq(lambda q: n * (p - q) ** 2 - Z**2 * q * (1 - q), *ends, xtol=1e-15) for ends in ((0, p), (p, 1))]


def vector(metrics, interval):
    text = "" if interval is None else " (95% CI {:.3f} to {:.3f})".format(*interval)
    return json.dumps({"metrics": metrics, "interval": interval, "text": text})


rows = []
for k, n in COUNTS:
    interval = binomtest(k, n, p=k / n).proportion_ci(2 * norm.cdf(Z) - 1, "wilson")
    rows.append(vector({"accuracy": k / n, "num_examples": n}, list(interval)))
rows += [vector({"accuracy": p, "num_examples": n}, invert_score_test(p, n)) for p, n in MEANS]
rows += [vector(metrics, None) for metrics in NO_INTERVAL]
about = f"Wilson score intervals with z = {Z}, written by wilson.py with SciPy {scipy.__version__}."
print(f'{{"about": "{about}", "vectors": [', ",\n".join(rows), "]}", sep="\n")
