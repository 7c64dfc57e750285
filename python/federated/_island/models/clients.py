"""Wraps unmodified Flower clients: a NumPyClient, a Client or a ClientApp."""

from __future__ import annotations

import copy
import time
import zlib
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, Metadata, RecordDict
from flwr.client import Client, NumPyClient
from flwr.clientapp import ClientApp
from flwr.common.serde import recorddict_from_proto, recorddict_to_proto
from flwr.proto.recorddict_pb2 import RecordDict as StoredRecords
from numpy.typing import NDArray
from safetensors.numpy import save_file

from ..._util.values import is_a
from ...errors import FederatedError, ModelError
from ..task import Task, state_of
from .arrays import ArrayModel
from .model import Arrays, Model, require

if TYPE_CHECKING:
    from .modules import ModuleModel

# Clients of the older interface exchange a list of unnamed arrays, which Flower wraps in records with these names.
INSTRUCTIONS = {"train": "fitins", "evaluate": "evaluateins"}
COUNTS = ("num-examples", "num_examples")
STATE = "flower-state"


def as_app(client: Any) -> ClientApp:
    if isinstance(client, ClientApp):
        return client
    if isinstance(client, (NumPyClient, Client)):
        converted = client.to_client()
        return ClientApp(client_fn=lambda context: converted)
    raise ModelError(f"a Flower client must be a NumPyClient, a Client or a ClientApp, not {type(client)}")


def module_model_of(net: Any) -> ModuleModel:
    """Wrap a client's module. The import is deferred so that clients without a module do not need PyTorch."""
    from .adapters import module_model

    return module_model(net)


def module_of(client: Any) -> Any:
    """Return the PyTorch module among a client's attributes, or None."""
    client = getattr(client, "numpy_client", client)
    return next((value for value in vars(client).values() if is_a(value, "torch.nn", "Module")), None)


class FlowerModel(Model):
    """A Flower client. Weights are passed to it and returned with each task, so this class holds them in between."""

    def __init__(
        self,
        client: Any,
        net: Any = None,
        run_config: Mapping[str, Any] | None = None,
        node_config: Mapping[str, Any] | None = None,
    ) -> None:
        self.target = client
        self.app = as_app(client)
        self.is_unnamed = self.app._call is not None  # noqa: SLF001
        self.net = module_of(client) if net is None else net
        self.run_config = dict(run_config or {})
        self.node_config = dict(node_config or {})
        self.received: Arrays = {}
        self.trained: Arrays = {}
        self.samples = 1
        self.train = self.fit
        self.evaluate = self.score

    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        self.received = dict(values)

    def read(self, names: Iterable[str]) -> Arrays:
        return {name: self.trained[name] for name in names if name in self.trained}

    def save(self, path: Path) -> list[str] | None:
        if self.net is not None:
            return module_model_of(self.net).save(path)
        own = self.own_arrays(Context(0, 0, self.node_config, RecordDict(), self.run_config)) if self.is_unnamed else []
        if not own:
            raise ModelError(
                "cannot get the initial weights from the Flower client;"
                " implement get_parameters(), or pass its PyTorch module as net="
            )
        digits = len(str(len(own) - 1))
        save_file({f"{index:0{digits}}": np.ascontiguousarray(array) for index, array in enumerate(own)}, path)
        return None

    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        if self.net is None:
            raise ModelError(
                "cannot load weights into a Flower client that has no PyTorch module;"
                " load them into a dict with load({})"
            )
        module_model_of(self.net).restore(path, received)

    def for_site(self, data: Any) -> Model:
        if data is None:
            return module_model_of(copy.deepcopy(self.net)) if self.net is not None else ArrayModel({})
        if isinstance(data, FlowerModel):
            return data
        return FlowerModel(data, None if self.net is module_of(self.target) else self.net)

    def fit(self, client: Any, task: Task) -> dict[str, float]:
        """Run one training task on the client."""
        # The client receives proximal_mu, and its use of it cannot be observed.
        state_of(task).heeds_term = True
        content, names = self.ask("train", task)
        arrays = next(iter(content.array_records.values()), None)
        if arrays is None:
            raise ModelError("the Flower client returned no arrays")
        if self.is_unnamed:
            values = arrays.to_numpy_ndarrays()
            if len(values) != len(names):
                raise ModelError(f"the Flower client received {len(names)} arrays, but returned {len(values)}")
            self.trained = dict(zip(names, values, strict=True))
        else:
            self.trained = {name: array.numpy() for name, array in arrays.items()}
        return self.metrics(content)

    def score(self, client: Any, task: Task) -> dict[str, float]:
        """Return the metrics of the received model, or {} if the client does not evaluate."""
        if not self.is_unnamed and "evaluate.default" not in self.app._registered_funcs:  # noqa: SLF001
            return {}
        content, _ = self.ask("evaluate", task)
        status = content.config_records.get("evaluateres.status", {"code": 0})
        if status["code"] != 0:
            return {}
        counts = [values[name] for values in content.metric_records.values() for name in COUNTS if values.get(name)]
        return {**self.metrics(content), **({"num_examples": counts[-1]} if counts else {})}

    def metrics(self, content: Any) -> dict[str, float]:
        """Return the numeric values of a reply, except the sample count."""
        records = {**content.config_records, **content.metric_records}
        metrics = {
            name: value
            for record, values in records.items()
            if not record.endswith(".status")
            for name, value in values.items()
            if isinstance(value, (int, float))
        }
        for name in COUNTS:
            self.used = int(metrics.pop(name, 0)) or self.used
        return metrics

    def ask(self, kind: str, task: Task) -> tuple[Any, list[str]]:
        """Send a task to the client. Return the reply's content and the names of the arrays that were sent."""
        context = self.context(task)
        arrays = self.named_arrays(context)
        config = ConfigRecord({**scalars(task), **self.run_config})
        if self.is_unnamed:
            named = {f"{INSTRUCTIONS[kind]}.parameters": ArrayRecord(list(arrays.values()))}
            content = RecordDict({**named, f"{INSTRUCTIONS[kind]}.config": config})
        else:
            record = ArrayRecord({name: Array(array) for name, array in arrays.items()})
            content = RecordDict({"arrays": record, "config": config})
        reply = self.app(message(kind, content, task), context)
        if reply.has_error():
            raise FederatedError(f"the Flower client failed: {reply.error.reason}")
        if task.trains:
            (task.directory / STATE).write_bytes(recorddict_to_proto(context.state).SerializeToString())
        return reply.content, list(arrays)

    def context(self, task: Task) -> Any:
        """Build the client's Context with the state that the previous round saved."""
        path = task.directory / STATE
        state = recorddict_from_proto(StoredRecords.FromString(path.read_bytes())) if path.exists() else RecordDict()
        dashed = {name.replace("_", "-"): value for name, value in scalars(task).items()}
        return Context(
            run_id=number(task.session),
            node_id=number(task.host_id),
            node_config=self.node_config,
            state=state,
            run_config={**dashed, **self.run_config},
        )

    def named_arrays(self, context: Any) -> Arrays:
        """Return the client's input: the coordinator's tensors, plus the client's own that are never sent."""
        tensors = {} if self.net is None else arrays_of(self.net)
        if self.is_unnamed:
            local = self.own_arrays(context) or list(tensors.values())
            names = self.names_of(local, list(tensors))
            arrays = dict(zip(names, local or [self.received[name] for name in names], strict=True))
        else:
            arrays = tensors or self.received
        require(self.received, {name: value.shape for name, value in arrays.items()})
        return {name: self.received.get(name, value).astype(value.dtype) for name, value in arrays.items()}

    def own_arrays(self, context: Any) -> list[NDArray[Any]]:
        """Return the arrays from the client's get_parameters(), or [] if it has none."""
        content = RecordDict({"getparametersins.config": ConfigRecord({})})
        reply = self.app(message("get_parameters", content), context).content
        return [array.numpy() for array in reply.array_records["getparametersres.parameters"].values() if array.data]

    def names_of(self, own: list[NDArray[Any]], tensors: list[str]) -> list[str]:
        """Return the names of the client's arrays, in the client's order."""
        sent = sorted(self.received)
        if all(name.isdigit() for name in sent) and len(own) in (0, len(sent)):
            return sent
        if tensors and len(own) == len(tensors):
            return tensors
        by_shape = {value.shape: name for name, value in self.received.items()}
        if len(own) == len(by_shape) == len(sent) and all(value.shape in by_shape for value in own):
            return [by_shape[value.shape] for value in own]
        raise ModelError(
            f"cannot match the client's {len(own)} arrays to the workload's {len(sent)} tensors;"
            " pass the client's PyTorch module as net="
        )


def arrays_of(net: Any) -> Arrays:
    """Return all tensors of a PyTorch module, including integer ones, as Flower's own examples send them."""
    return {name: tensor.detach().cpu().numpy() for name, tensor in module_model_of(net).tensors().items()}


def scalars(task: Task) -> dict[str, Any]:
    """Return the scalar values of the session's config, which are all that Flower can send."""
    config = {**task.config, **task.config.get("hyperparameters", {}), "server_round": task.round}
    config["server-round"] = task.round
    return {name: value for name, value in config.items() if isinstance(value, (bool, int, float, str))}


def number(text: str) -> int:
    """Return a stable numeric ID for the text, as Flower requires."""
    return zlib.crc32(text.encode())


def message(kind: str, content: Any, task: Task | None = None) -> Any:
    """Build a message as a Flower server would send it."""
    metadata = Metadata(
        run_id=number(task.session) if task else 0,
        message_id="1",
        src_node_id=1,
        dst_node_id=number(task.host_id) if task else 0,
        reply_to_message_id="",
        group_id=str(task.round) if task else "",
        created_at=time.time(),
        ttl=7 * 86400.0,
        message_type=kind,
    )
    return Message(content=content, metadata=metadata)
