"""The trial's trainer: fits y = 2a - 3b + 1 to a table that each Island makes up for itself."""

import json
import os
import sys

import numpy as np

random = np.random.default_rng(int(sys.argv[1]))
x = np.c_[random.normal(size=(500, 2)), np.ones(500)]
y = x @ [2, -3, 1] + random.normal(0, 0.1, 500)

with open(os.environ["FED_TASK"]) as file:
    task = json.load(file)
with open(os.environ["FED_MODEL"], "rb") as file:
    model = file.read()
start = 8 + int.from_bytes(model[:8], "little")  # the numbers follow the header
w = np.frombuffer(model[start:], "<f4").astype(float)

result = {"num_samples": len(y), "evaluation": {"loss": np.mean((x @ w - y) ** 2)}}
if task["kind"] == "train":  # the last task only evaluates
    for _ in range(task["config"]["local_epochs"]):
        w -= task["config"]["learning_rate"] * x.T @ (x @ w - y) / len(y)
    with open(os.environ["FED_UPDATE"], "wb") as file:
        file.write(model[:start] + w.astype("<f4").tobytes())
with open(os.environ["FED_RESULT"], "w") as file:
    json.dump(result, file)
