"""A session of each kind, with a price and a webhook."""

import json

# Nobody is dropped: so every run of a kind has the same result.
COMMON = {"min_participants": 5, "max_participants": 5, "round_timeout": 86400, "heartbeat_timeout": 86400, "seed": 1,
          "keep_versions": "all", "make_current": "always", "price": {"per_round": 1.25, "per_thousand_samples": 2, "max_samples": 400}}
TIMEOUTS = {"heartbeat_timeout": 5, "round_timeout": 6, "recruit_timeout": 6}  # of runs whose fault outlasts them
KINDS = {
    "plain": {},
    "adaptive": {"server_optimizer": "fed_adam", "server_learning_rate": 0.01},
    "robust": {"aggregation": "trimmed_mean", "trim_fraction": 0.25},
    "private": {"dp_sigma": 2, "dp_clip_norm": 0.1},
    "masked": {"secure_aggregation": True, "secagg_metrics": "none", "secagg_sample_cap": 1000},
    "asynchronous": {"buffer_size": 3},
    # These two lose Islands, which return. A slow machine makes that more frequent, but fails neither.
    "intermittent": {"intermittent": True, "min_updates": 3, "heartbeat_timeout": 2},
    "hurried": {"round_timeout": 5, "min_updates": 4, "max_extensions": 100},
}
LARGE = ("plain", "adaptive")  # three slices: aggregation has a middle, transfers are pipelined, and nginx caches two parts
WORKLOADS = {"small": 5000, "large": 540000}
ROUNDS = 3


def model(count):
    """A safetensors file of one tensor of small values."""
    import array
    values = array.array("f", [(i % 1013 - 506) / 65536 for i in range(count)]).tobytes()
    header = json.dumps({"w": {"dtype": "F32", "shape": [count], "data_offsets": [0, len(values)]}}).encode()
    return len(header).to_bytes(8, "little") + header + values


def create_workloads(server):
    for name, count in WORKLOADS.items():
        server.run("SELECT federated_import_model(federated_create_workload(%s), %s)", name, model(count))


def start(server, kind, receiver, outlasts, rounds=ROUNDS, **keys):
    """Its id. All begin with the first version."""
    config = {**COMMON, **KINDS[kind], "base_version": "1", **keys}
    if outlasts:
        config |= TIMEOUTS
        if kind != "asynchronous":  # its rounds have no deadline that an Island could miss
            config |= {"min_updates": 5, "max_extensions": 100}  # nor does a slow machine matter
    workload = server.value("SELECT id FROM federated.workloads WHERE name = %s", "large" if kind in LARGE else "small")
    session = server.value("SELECT federated_start_session(%s, %s, %s, %s)", kind, workload, rounds, json.dumps(config))
    server.run("SELECT count(*) FROM federated_subscribe(%s, '{*}', %s)", f"{receiver}/{session}", session)
    return str(session)
