"""A schema reaches real sites and every export, and what a site finds with it stays at the site."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import shlex
import signal

import pytest
from support.site import clinic, sites  # noqa: F401 - fixtures
from support.waiting import until
from test_declared import write
from test_declared_values import base, with_answers  # noqa: F401
from test_schema_tasks import SCHEMA, bookings

from federated import FederatedError
from federated._site.site import open_site

# No table of the coordinator may have these.
OWN_KEY, OWN_VALUE = "zebra_count", "dooble"


def stored_anywhere(clinic, text):
    tables = clinic.sql("SELECT array_agg(tablename::text) FROM pg_tables WHERE schemaname = 'federated'")
    query = "SELECT count(*) FROM federated.{} t WHERE strpos(t::text, %s) > 0"
    return [table for table in tables if clinic.sql(query.format(table), text)]


def test_the_printed_command_creates_the_workload_from_the_edited_draft(clinic, base, tmp_path):
    file, sample = tmp_path / "my schema.json", write(tmp_path / "sample.csv", bookings())
    create = ("workload", "create", "drafted-schema", "--recipe=chat", f"--base={base}", f"--like={sample}")
    create += ("--target=out", "--group=person", "--option=system=Be brief.", "--dsn", clinic.cluster.dsn("alice"))
    command = clinic.fed(*create, "--draft", file).splitlines()[-1]
    assert not clinic.creator._coordinator.rows("workloads", name="drafted-schema")
    assert "already exists" in clinic.fed(*create, "--draft", file, status=1)
    schema = json.loads(file.read_text())
    schema["properties"]["guest"]["pattern"] = "^Mc"
    file.write_text(json.dumps(schema))

    said = clinic.fed(*shlex.split(command)[1:])
    assert "patterns are not checked" in said
    assert "Without --like" not in said and "but no value" not in said
    training = clinic.creator.version("drafted-schema").training
    assert training["options"]["system"] == "Be brief."
    assert list(json.loads(training["options"]["schema"])["properties"]) == ["guest", "bed", "day", "items", "late"]


def test_a_schema_is_added_to_a_workload_only_if_it_fits(server, base):
    task = {"base": str(base), "inputs": ["text"], "target": "out"}
    server.create("without-kind", "chat", **task)
    with pytest.raises(FederatedError, match="records no kind of answer"):
        server.set_options("without-kind", schema=SCHEMA)
    assert server.create("with-labels", "chat", schema=["a", "b"], **task).training["answer"]["kind"] == "label"
    with pytest.raises(FederatedError, match="describes objects or lists, but the task's answers are labels"):
        server.set_options("with-labels", schema=SCHEMA)


def test_a_site_keeps_its_violations_and_consents_to_a_new_schema(sites, base, tmp_path):
    clinic, name = sites.owner, "schema-site"
    sites.workload = "with-schema"
    clinic.creator.create(sites.workload, "chat", base=str(base), inputs=["text"], target="out", schema=SCHEMA)
    rows = with_answers(lambda n: {"town": "A", OWN_KEY: 1, "bed": OWN_VALUE if n < 6 else "double"}, 30)
    clinic.file = write(tmp_path / "rows.jsonl", rows)
    sites.join(name, share_trainer_errors=True)
    screen = " ".join(sites.log(name).read_text().split())
    assert screen.index(OWN_VALUE) < screen.index("is ready") and OWN_KEY in screen
    assert 'schema: town (string), rooms (integer or null), bed ("single", "double"; optional)' in screen
    run = sites.train(1, make_current="always")
    assert sites.summary(name)["left_out"] == 6

    # With no valid row, the site declines. Its policy shares the error.
    write(clinic.file, with_answers(lambda n: {OWN_KEY: 1, "bed": OWN_VALUE}, 30))
    declined = sites.start(1)
    sites.until(lambda: "town is missing or null in 30 rows" in sites.log(name).read_text())
    sites.until(lambda: any(one["reason"] for one in declined.document["participants"]))
    clinic.sql(
        "SELECT federated_cancel_session(id) FROM federated.sessions WHERE id = %s AND finished_at IS NULL", declined.id
    )
    assert stored_anywhere(clinic, "verbatim")
    assert not stored_anywhere(clinic, OWN_KEY) and not stored_anywhere(clinic, OWN_VALUE)

    (killed := sites.processes.pop()).send_signal(signal.SIGKILL)
    killed.wait()
    until(lambda: not open_site(name).folder.is_running())
    write(clinic.file, rows)
    wider = SCHEMA | {"properties": SCHEMA["properties"] | {"bed": {"enum": ["double", OWN_VALUE]}}}
    assert clinic.creator.set_options(sites.workload, schema=wider) == [name]
    assert 'the schema changes bed from ("single", "double"; optional) to ("double", "dooble"; optional)' in clinic.fed(
        "join", "--resume", name, status=1
    )
    sites.launch(name, "join", "--resume", name, "--accept-changes")
    sites.train(1)
    assert sites.summary(name)["left_out"] == 0

    for form in ("peft", "merged", "ollama"):
        export = clinic.creator.version(sites.workload, run.document["result_version"]).save(tmp_path / form, form)
        assert (export / "schema.json").read_text() == json.dumps(SCHEMA, indent=2) + "\n"
        assert '"format": "verbatim"' in (export / "README.md").read_text().partition("## Schema")[2]
