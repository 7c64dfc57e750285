"""The processes of examples/torchrun are one Island, and train as one process does."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file
from support.coordinator import ignoring_conditions
from support.waiting import has_ended, until

pytest.importorskip("trl")

from chat_bases import TEMPLATES, WORDS, write_base

SCRIPT = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "examples/torchrun/train.py")
TORCHRUN = [
    *("env", "TORCH_DISABLE_SHARE_RDZV_TCP_STORE=1", sys.executable, "-m", "torch.distributed.run"),
    *("--standalone", "--local-addr", "127.0.0.1", "--nproc-per-node", "2", "--max-restarts", "1"),
    # The ranks do not need these variables, which would keep them from using the fork server.
    *("--no-python", "env", "-u", "TORCH_DISABLE_SHARE_RDZV_TCP_STORE", "-u", "TORCH_NCCL_ASYNC_ERROR_HANDLING"),
]
# Runs the example, but holds each step while the file "hold" exists. Adam would magnify rounding errors.
HELD = f"""
import os, pathlib, runpy, time
import torch, trl
from federated._island.conversation import Conversation

class Held(trl.SFTTrainer):
    def __init__(self, model, config, **options):
        config.optim = "sgd"
        super().__init__(model, config, **options)

    def training_step(self, *arguments, **options):
        if os.path.exists("hold"):
            pathlib.Path("held-" + os.environ["RANK"]).write_text(str(os.getpid()))
        while os.path.exists("hold"):
            time.sleep(0.1)
        return super().training_step(*arguments, **options)

def cancel(self, task, cancel=Conversation.cancel):
    cancel(self, task)
    pathlib.Path("cancelled").touch()

trl.SFTTrainer, Conversation.cancel = Held, cancel
runpy.run_path({str(SCRIPT)!r}, run_name="__main__")
"""


class Site:
    def __init__(self, cluster, folder, name, base):
        self.name, self.base, self.folder = name, base, folder / name
        self.folder.mkdir()
        with cluster.connect() as admin:
            admin.execute(f"CREATE ROLE {name} LOGIN IN ROLE federated_island")
            admin.execute("SELECT federated_register_island(%s, role_name => %s)", (name, name))
        self.env = {**os.environ, "PGHOST": str(cluster.socket), "PGDATABASE": "federated", "PGUSER": name}
        self.env |= {"GLOO_SOCKET_IFNAME": "lo"}
        random = np.random.default_rng(0)
        with (self.folder / "conversations.jsonl").open("w") as file:
            for _ in range(16):
                texts = [" ".join(random.choice(WORDS, random.integers(2, 9))) for _ in range(2)]
                messages = [{"role": "user", "content": texts[0]}, {"role": "assistant", "content": texts[1]}]
                print(json.dumps({"messages": messages}), file=file)
        (self.folder / "policy.json").write_text('{"workloads": ["assistant"], "max_local_epochs": 2}')
        (self.folder / "held.py").write_text(HELD)

    @contextmanager
    def running(self, *launcher):
        command = [*launcher, sys.executable, "held.py", "--base", self.base, "--host-id", self.name]
        with (self.folder / "log").open("w") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, env=self.env, stdout=log, stderr=log)
        try:
            yield
        finally:
            self.process.terminate()
            self.process.wait()

    def until(self, condition):
        return until(condition, lambda: self.process.poll() is None, (self.folder / "log").read_text)

    def start(self, server, **config):
        self.until(lambda: any(row["ready"] and row["host_id"] == self.name for row in server.islands("assistant")))
        config = {"learning_rate": 0.5, "proximal_mu": 0.5, "min_participants": 1, "seed": 0, **config}
        return server.start("assistant", 2, islands=[self.name], make_current="never", **config)

    def held_process(self, rank):
        path = self.folder / f"held-{rank}"
        return int(self.until(lambda: path.exists() and path.read_text()))

    def release(self):
        for name in ("hold", "held-1"):
            (self.folder / name).unlink()

    def result(self, run):
        self.until(lambda: has_ended(run))
        assert run.status == "completed", (self.folder / "log").read_text()
        run.last().save(self.folder / "result")
        return load_file(self.folder / "result/adapter_model.safetensors")

    def sent(self):
        lines = (self.folder / "journal").read_text().splitlines()
        return [event for event in map(json.loads, lines) if event["event"] == "sending"]


def test_two_processes_train_as_one_through_a_cancellation_and_a_kill(cluster, server, tmp_path):
    base = write_base(tmp_path / "base", TEMPLATES["turns"][0])
    one, two = Site(cluster, tmp_path, "one", base), Site(cluster, tmp_path, "two", base)
    subprocess.run([sys.executable, SCRIPT, "--base", base, "--publish"], env=one.env | {"PGUSER": "alice"}, check=True)
    with one.running():
        expected = one.result(one.start(server))

    with ignoring_conditions(cluster), two.running(*TORCHRUN):
        refused = two.start(server, local_epochs=3)
        two.until(lambda: "the policy limits local_epochs to 2" in (two.folder / "log").read_text())
        if refused.status not in ("failed", "cancelled"):
            refused.cancel()

        (two.folder / "hold").touch()
        cancelled = two.start(server)
        second = two.held_process(1)
        cancelled.cancel()
        two.until((two.folder / "cancelled").exists)
        two.release()
        two.until(lambda: "the task was cancelled" in (two.folder / "log").read_text())

        (two.folder / "hold").touch()
        run = two.start(server)
        assert two.held_process(1) == second, "a cancellation restarts no process"
        os.kill(second, signal.SIGKILL)
        two.release()
        trained = two.result(run)

    # Two updates and the final evaluation.
    assert [event["num_samples"] for event in two.sent()] == [16, 16, 16]
    assert max(abs(value).max() for name, value in expected.items() if "lora_B" in name) > 1e-2
    for name, value in expected.items():
        np.testing.assert_allclose(trained[name], value, atol=1e-5, err_msg=name)
