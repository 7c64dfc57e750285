"""A worker for fed that learns nothing: its update follows from its Island and from the model that it got, so that whoever
knows both can work it out. Standard library only: it starts often.

trainer.py [FED ARGUMENT...]: a fed that it starts and works for."""

import array
import contextlib
import hashlib
import json
import os
import random
import subprocess
import sys
import time

PERIOD = 997  # prime: no two pages are alike


def values_of(file):
    """Where the values of a safetensors file begin."""
    return 8 + int.from_bytes(file[:8], "little")


def delta(host, model, scale=0.01):
    """The update, little-endian float32, of an Island that got a model of these values."""
    dice = random.Random(hashlib.sha256(host.encode() + model).digest())
    pattern = array.array("f", [dice.uniform(-scale, scale) for _ in range(PERIOD)]).tobytes()
    return (pattern * (1 + len(model) // len(pattern)))[:len(model)]


def samples(host):
    return 100 * int(host[-1]) + 17


def is_first(host, marker):
    """The first host to get here writes its name into the marker. Members of one process cannot race."""
    with contextlib.suppress(FileNotFoundError), open(marker, "r+", encoding="ascii") as file:
        if not (first := file.read()):
            file.write(host)
        return first in ("", host)
    return False


def delay(host, hyperparameters):
    """Island 5 is a straggler, and a session may name Islands that hang while a file exists."""
    time.sleep(0.2 if host.endswith("5") else 0.01)
    if host in hyperparameters.get("hang", ()) and (not hyperparameters["only_first"] or is_first(host, hyperparameters["while"])):
        while os.path.exists(hyperparameters["while"]):
            time.sleep(0.05)


def perform(host, files):
    with open(files["FED_MODEL"], "rb") as file:
        model = file.read()
    start = values_of(model)
    with open(files["FED_TASK"], encoding="utf-8") as file:
        task = json.load(file)
    delay(host, task["config"]["hyperparameters"])
    if task["kind"] == "train":
        with open(files["FED_UPDATE"], "wb") as file:
            file.write(model[:start] + delta(host, model[start:]))
    with open(files["FED_RESULT"], "w", encoding="utf-8") as file:
        json.dump({"num_samples": samples(host), "update": "delta", "evaluation": {"loss": 0.5}}, file)


def start(command):
    """fed, for which this program trains. A process that it forks, as one that loads data, has the same pipes and lives on."""
    fed = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    if os.fork() == 0:
        time.sleep(5)
        os._exit(0)
    return fed.stdout, fed.stdin


def main(*command):
    tasks, answers = start(command) if command else (sys.stdin, sys.stdout)
    for line in tasks:
        task = json.loads(line)
        if task["fed"] != "task":  # it was taken back, and is done by now
            continue
        try:
            perform(task["FED_HOST_ID"], task)
            answer = {"fed": "done"}
        except OSError as error:  # a full disk is no reason to start a new trainer
            answer = {"fed": "failed", "message": str(error)}
        print(json.dumps(answer), file=answers, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
