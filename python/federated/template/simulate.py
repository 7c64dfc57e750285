"""Simulate a federation of three sites on this machine: python simulate.py"""

from model import accuracy, build, load, train

import federated

sites = {name: load(name) for name in ("north", "south", "west")}
run = federated.simulate(
    "points", build(), train, sites=sites, evaluate=accuracy, rounds=10, local_epochs=5, learning_rate=0.1
)
run.best().save("points")
print('Saved the best model in the folder "points".')
