"""Flower clients, as they are: a NumPyClient, a Client or a ClientApp."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._client.run import Run
from ._island.island import Island
from ._simulation import simulate as simulation
from .errors import FederatedError
from .models.clients import FlowerModel

__all__ = ["FlowerModel", "run", "simulate"]


def run(
    host_id: str,
    workload: str,
    client: Any,
    *,
    net: Any = None,
    samples: int | None = None,
    run_config: Mapping[str, Any] | None = None,
    node_config: Mapping[str, Any] | None = None,
    until_done: bool = False,
    **options: Any,
) -> None:
    """Takes part with a Flower client. `options` are those of `Island`.

    `net` is the client's PyTorch module, which has the names of its arrays; one that the client keeps as an attribute
    is found. `samples` is what the Island declares; how many each task has used, the client says itself.
    """
    model = FlowerModel(client, net, run_config, node_config)
    Island(host_id, **options).run(workload, model, samples=samples, until_done=until_done)


def simulate(
    workload: str,
    clients: Any,
    rounds: int = 10,
    *,
    partitions: int | None = None,
    net: Any = None,
    run_config: Mapping[str, Any] | None = None,
    **options: Any,
) -> Run:
    """A federation of Flower clients by name, or of one client for so many `partitions`, on this machine.

    Each finds its `partition-id` and `num-partitions` in `context.node_config`, as in Flower's simulation. `options`
    are those of `federated.simulate`.
    """
    if not isinstance(clients, Mapping):
        if partitions is None:
            raise FederatedError("one client for all nodes needs partitions=, how many there are")
        clients = {f"node-{number}": clients for number in range(partitions)}
    places = [{"partition-id": number, "num-partitions": len(clients)} for number in range(len(clients))]
    sites = {
        name: FlowerModel(client, net, run_config, place)
        for (name, client), place in zip(clients.items(), places, strict=True)
    }
    return simulation.simulate(workload, next(iter(sites.values())), sites=sites, rounds=rounds, **options)
