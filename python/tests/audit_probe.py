"""Runs fed with repeatable noise, and saves the first noisy sum of each session with record-level privacy.

Usage: audit_probe.py FOLDER ARGUMENT...
"""

import sys
from pathlib import Path

import torch
from torch.optim.optimizer import register_optimizer_step_pre_hook

from federated._commands import main
from federated._site.model.follow import Follower
from federated.recipes import privacy


def units_in(task):
    data, unit = task.data, privacy.mechanism_of(task)["unit"]
    sides = {"trained": (data.trained, data.groups), "held out": (data.held_out, data.held_out_groups)}
    return [f"{side}: {one!r}" for side, examples in sides.items() for one in privacy.units_of(*examples, unit)]


class Probe:
    def __init__(self, folder):
        self.folder, self.generator = folder, torch.Generator()
        self.real_gaussian, self.real_train = privacy.gaussian, privacy.PrivateTrainer.train
        self.noisy_sum, self.deviations = None, []

    def uniform(self, count):
        return torch.rand(count, dtype=torch.double, generator=self.generator)

    def gaussian(self, shape, deviation):
        self.deviations.append(deviation)
        return self.real_gaussian(shape, deviation)

    def poisson_sample(self, count, rate):
        """Sample every unit in a round's first step. The later steps are not compared, so they get none."""
        return torch.arange(count if self.noisy_sum is None else 0)

    def before_step(self, optimizer, *_):
        if self.noisy_sum is None:
            gradients = [one.grad for group in optimizer.param_groups for one in group["params"]]
            self.noisy_sum = privacy.DIVISOR * torch.cat([one.flatten() for one in gradients if one is not None])

    def train(self, trainer, net, task):
        self.generator.manual_seed(task.round)
        self.noisy_sum, self.deviations = None, []
        with register_optimizer_step_pre_hook(self.before_step):
            self.real_train(trainer, net, task)
        if task.round == 1:
            step = {"sum": self.noisy_sum, "units": units_in(task), "deviations": self.deviations}
            torch.save(step, self.folder / f"{task.session}.pt")


if __name__ == "__main__":
    probe = Probe(Path(sys.argv.pop(1)))
    privacy.uniform, privacy.gaussian, privacy.poisson_sample = probe.uniform, probe.gaussian, probe.poisson_sample
    privacy.PrivateTrainer.train = lambda *arguments: probe.train(*arguments)
    # Installing each version would take longer than training it. The site gets here once it has sent its summary.
    Follower.follow = lambda *_: (probe.folder / "polled").touch()
    main()
