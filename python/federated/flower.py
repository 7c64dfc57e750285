"""Run unmodified Flower clients: a NumPyClient, a Client or a ClientApp."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._client.run import Run
from ._island.island import Island
from ._island.models.clients import FlowerModel
from ._local.simulate_api import simulate as simulation
from .errors import FederatedError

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
    """Run a Flower client as an Island.

    Args:
        host_id: The name of the Island.
        workload: The name of the workload.
        client: A NumPyClient, Client or ClientApp.
        net: The client's PyTorch module, which supplies the names of its arrays. Not needed if the module is an
            attribute of the client.
        samples: The number of samples that the Island declares. In each round the client reports how many it used.
        run_config: The value of Flower's `context.run_config`.
        node_config: The value of Flower's `context.node_config`.
        until_done: Return after one session.
        **options: Arguments of `Island`, such as `url`.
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
    """Simulate a federation of Flower clients on this machine, and return the finished session.

    As in Flower's own simulation, `context.node_config` contains `partition-id` and `num-partitions`.

    Args:
        workload: A name for the workload.
        clients: A dict of clients by Island name, or one client to run on every partition.
        rounds: The number of rounds.
        partitions: The number of Islands. Required if `clients` is a single client.
        net: The client's PyTorch module, which supplies the names of its arrays. Not needed if the module is an
            attribute of the client.
        run_config: The value of Flower's `context.run_config`.
        **options: Arguments of `federated.simulate()`, including keys of the session's config.
    """
    if not isinstance(clients, Mapping):
        if partitions is None:
            raise FederatedError("with a single client, pass partitions= to set the number of Islands to simulate")
        clients = {f"node-{number}": clients for number in range(partitions)}
    places = [{"partition-id": number, "num-partitions": len(clients)} for number in range(len(clients))]
    sites = {
        name: FlowerModel(client, net, run_config, place)
        for (name, client), place in zip(clients.items(), places, strict=True)
    }
    return simulation.simulate(workload, next(iter(sites.values())), sites=sites, rounds=rounds, **options)
