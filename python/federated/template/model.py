"""The data, the model and the training loop. Replace them with your own."""

import torch
from torch import nn

from federated import Task


def load(site: str) -> torch.utils.data.TensorDataset:
    """Return one site's dataset: 2D points in two classes, with a different mean at each site (non-IID)."""
    torch.manual_seed(sum(site.encode()))
    x = torch.randn(400, 2) + torch.randn(2) / 2
    return torch.utils.data.TensorDataset(x, (x[:, 0] * x[:, 1] > 0).long())


def build() -> nn.Module:
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(2, 32), nn.ReLU(), nn.Linear(32, 2))


def train(net: nn.Module, task: Task) -> None:
    """Train the model in place for one round. `task` has the session's config, and the dataset as `task.data`."""
    optimizer = torch.optim.SGD(net.parameters(), lr=task.learning_rate)
    for _ in range(task.local_epochs):
        for x, y in torch.utils.data.DataLoader(task.data, task.batch_size, shuffle=True):
            loss = nn.functional.cross_entropy(net(x), y) + task.proximal(net)
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
    task.log(loss=loss)


def accuracy(net: nn.Module, task: Task) -> float:
    x, y = task.data.tensors
    return float((net(x).argmax(1) == y).float().mean())
