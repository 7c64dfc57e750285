"""Real sites never unmask two sums whose difference is one site's update."""

# ruff: noqa: F811 - the tests take imported fixtures
import pytest
from support.site import clinic, patients, sites  # noqa: F401 - fixtures
from support.waiting import has_ended, status_of

from federated._site.site import open_site

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
OTHER_ISLANDS = "already summed with other Islands"


def join_four(sites, prefix):
    """Join four sites with files of their own, and verify their keys."""
    names = [f"{prefix}-{letter}" for letter in "abcd"]
    for seed, name in enumerate(names):
        sites.owner.file = patients(sites.owner.folder / f"{name}.csv", 300 + 10 * seed, seed=seed)
        sites.join(name)
    for name in names:
        sites.owner.fed("keys", name, "--words", sites.owner.fed("keys", name).splitlines()[1])
    return names


def stop(sites, name):
    (process,) = (one for one in sites.processes if one.log == sites.log(name))
    sites.processes.remove(process)
    process.terminate()
    process.wait()


def take_offline(sites, name):
    """Stop a site, and age its heartbeat instead of waiting for the timeout."""
    stop(sites, name)
    own = "island_id = (SELECT id FROM federated.islands WHERE host_id = %s) RETURNING 1"
    sites.owner.sql(f"DELETE FROM federated.spare_heartbeats WHERE {own}", name)
    sites.owner.sql(f"UPDATE federated.heartbeats SET last_seen = now() - interval '1 day' WHERE {own}", name)


def resume(sites, name):
    sites.log(name).unlink()
    sites.launch(name, "join", "--resume", name, "--yes")


def finish(sites, count, **config):
    config = {"secure_aggregation": True, "min_participants": count, "heartbeat_timeout": 600, **config}
    run = sites.owner.creator.start(sites.workload, 1, **config)
    sites.until(lambda: has_ended(run))
    return run


def complete(sites, count, **config):
    run = finish(sites, count, **config)
    assert status_of(run) == "completed", run.document["reason"]
    return run


def refusal(sites, count, **config):
    run = finish(sites, count, **config)
    assert status_of(run) == "failed" and run.document["result_version"] is None
    return run.document["reason"]


def test_an_offline_site_is_a_dropout_but_no_model_is_summed_again_without_it(sites):
    *others, absent = join_four(sites, "week")
    first = complete(sites, 4, make_current="always", seed=1)
    repeated = complete(sites, 4, base_version="1", make_current="never", secagg_sample_cap=2**16, seed=2)
    assert "pooled_cases" in repeated.rounds[0]

    for name in others:
        stop(sites, name)
        resume(sites, name)
    take_offline(sites, absent)
    assert f"{OTHER_ISLANDS} (4 then, 3 now)" in refusal(sites, 3, base_version="1")

    # Another version is a way forward, but the sites do not evaluate the current one again.
    detour = complete(sites, 3, base_version=str(repeated.document["result_version"]))
    assert OTHER_ISLANDS in detour.document["reason"]
    assert sites.owner.creator.version(sites.workload).number == first.document["result_version"]

    # The last session has evaluated the current version with all four, so its counts are withheld now.
    second = complete(sites, 3)
    assert "pooled_cases" not in second.rounds[0] and "pooled_cases" in second.rounds[-1]
    assert second.document["outcome"]["judgement"]["test"] == "paired"
    assert second.document["outcome"]["after"] < second.document["outcome"]["before"]
    assert sites.owner.creator.version(sites.workload).number == second.document["result_version"]

    # Neither the order of the rows nor a row that is left out makes them other rows.
    for name in others:
        header, *lines = (file := sites.owner.folder / f"{name}.csv").read_text().splitlines(keepends=True)
        file.write_text("".join([header, *reversed(lines), "50,1,\n"]))
    assert OTHER_ISLANDS in refusal(sites, 3, base_version="1")
    for seed, name in enumerate(others):
        patients(sites.owner.folder / f"{name}.csv", 400, seed=seed)
    complete(sites, 3, base_version="1", make_current="never")


def test_a_session_without_a_verified_site_needs_its_group_confirmed(sites):
    a, b, c, d = names = join_four(sites, "group")

    def notices(**config):
        plan = sites.owner.creator._coordinator.call(
            "plan_session",
            base_workload_id=sites.owner.creator._coordinator.workload_id(sites.workload),
            total_rounds=1,
            config={"secure_aggregation": True, **config},
        )
        return [notice for notice in plan["notice_details"] if notice["code"] == "unconfirmed_group"]

    command = f"fed keys ISLAND --group {a},{b},{c}"
    assert not notices() and not notices(islands=names) and not notices(islands=[a, b, c], secure_aggregation=False)
    for config in ({"islands": [c, b, a]}, {"max_participants": 3}):
        (notice,) = notices(**config)
        assert f"{a}, {b}, {c} will decline" in notice["text"] and d in notice["text"] and command in notice["hint"]
    with pytest.warns(UserWarning, match="will decline"):
        assert command in refusal(sites, 3, islands=[a, b, c])
    assert not any(line["event"] == "secure_aggregation" for line in open_site(a).journal.events())

    assert f"lacks {a}" in sites.owner.fed("keys", a, "--group", f"{b},{c},{d}", status=1)
    assert "separated by commas" in sites.owner.fed("keys", a, "--group", f"{a},{b};{c}", status=2)
    for name in (a, b, c):
        sites.owner.fed("keys", name, "--group", f"{c}, {a},{b}")
    assert not notices(islands=[a, b, c])
    complete(sites, 3, islands=[a, b, c], make_current="always")
    assert "excludes a verified site" in refusal(sites, 3, islands=[a, b, d])

    # A confirmed group does not allow a second sum of the same model.
    assert f"{OTHER_ISLANDS} (3 then, 4 now)" in refusal(sites, 4, base_version="1")
    complete(sites, 4)
    validate = ("model", "validate", sites.workload, "--leave-one-site-out", "--dsn", sites.owner.cluster.dsn("alice"))
    assert "would undo secure aggregation" in sites.owner.fed(*validate, status=1)
