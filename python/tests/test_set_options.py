"""The owner changes max_length or the system message, and earlier versions and the sites' splits stay as they are."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
from dataclasses import replace

import pytest
import test_text
from chat_bases import TEMPLATES, chat_on, write_base
from forked import Forked
from sites import settings_with
from support.site import FED, clinic  # noqa: F401 - a fixture
from test_declared import write

from federated import FederatedError
from federated._commands import run as fed
from federated._site import dataset
from federated._site.budget import accounts
from federated._site.consent.changes import differences
from federated._site.context import context_of
from federated._site.site import folder_of
from federated._use.answerer import Answerer
from federated.recipes import recipe_in, recipe_of

TASK = {"inputs": ["mail"], "target": "reply"}
FIRST, SECOND = "Be brief.", "Be kind, and brief."


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("options") / "base", TEMPLATES["turns"][0])


def mails(count):
    return [{"mail": f"mail {n} " + "z" * (n % 50), "reply": f"reply {n}"} for n in range(count)]


def sides(settings, file):
    """Return the last answers of the training set and of the held-out set."""
    _, data = dataset.load(recipe_in(context_of(settings), settings.training), file, {})
    return [{talk[-1]["content"] for talk in side} for side in (data.trained, data.held_out)]


def greeted(count):
    """Return conversations of which some fit a limit only without their greeting."""
    greeting = {"role": "assistant", "content": "z" * 30}
    turns = [
        [{"role": "user", "content": row["mail"]}, {"role": "assistant", "content": row["reply"]}]
        for row in mails(count)
    ]
    return [{"messages": [greeting, *turn]} for turn in turns]


@pytest.mark.parametrize(
    ("rows", "options", "changes"),
    [
        (mails(200), TASK | {"system": FIRST}, [{"system": SECOND}, {"system": "", "max_length": 200}]),
        (greeted(200), {}, [{"max_length": 200}, {"max_length": 50}]),
    ],
    ids=["declared", "greetings"],
)
def test_no_row_changes_its_side(base, tmp_path, rows, options, changes):
    training = chat_on(base, max_length=70, **options).training
    settings = replace(settings_with(training=training), split_salt="salt")
    file = write(tmp_path / "rows.jsonl", rows)
    splits = [sides(settings, file)]
    for change in changes:
        settings = settings.with_training({**training, "options": training["options"] | change})
        splits.append(sides(settings, file))
    assert len({len(trained) for trained, _ in splits}) == 3, "each change lets other rows fit"
    ever_trained, ever_held_out = (set().union(*side) for side in zip(*splits, strict=True))
    assert not ever_trained & ever_held_out


def test_a_site_sees_where_a_long_system_message_differs():
    start = "Write the note. " * 10
    (text,) = differences({"system": f"{start}Be brief."}, {"system": f"{start}Be kind."})
    assert text == 'system: from "… Write the note. Be brief." to "… Write the note. Be kind."'


def test_new_values_are_checked_and_nothing_else_changes(server, cluster, base, capsys, monkeypatch):
    first = server.create("checked", "chat", base=str(base), system=FIRST, **TASK).training
    for options, message in [
        ({"max_length": "long"}, "must be an integer"),
        ({"max_length": 0}, "must be an integer"),
        ({"max_length": None}, "must be an integer"),
        ({"max_length": 8}, "even the shortest example"),
        ({"system": "z" * 600}, "even the shortest example"),
        ({"system": 3}, "must be a text"),
        ({"rank": 2}, "only max_length, system and schema"),
        ({"max_lenght": 64}, 'Did you mean "max_length"'),
    ]:
        with pytest.raises(FederatedError, match=message):
            server.set_options("checked", **options)
    command = ["workload", "set", "checked", "--dsn", cluster.dsn("alice"), "--option"]
    assert fed([*command, "max_length=512"]) == 0 and "Nothing was changed" in capsys.readouterr().out
    assert fed([*command, "max_length=900", "--option", "system=", "--json"]) == 0
    printed = capsys.readouterr()
    assert json.loads(printed.out)["changed"] == {"max_length": 900, "system": ""}
    assert "takes at most 600 tokens" in printed.err
    (workload,) = server._coordinator.rows("workloads", name="checked")
    assert workload["training"] == first | {"options": TASK | {"max_length": 900}}
    assert server.version("checked").training == first


def test_other_workloads_change_only_what_they_have(server, base, tmp_path):
    def stored(name):
        return server._coordinator.rows("workloads", name=name)[0]["training"]

    first = {"recipe": "chat", "base": server.create("revision-1", "chat", base=str(base)).training["base"]}
    old = first | {"options": {"longest": 99}}
    server._coordinator.call("set_training", workload_id=server._coordinator.workload_id("revision-1"), training=old)
    server.set_options("revision-1", max_length=64)
    assert stored("revision-1") == first | {"options": {"max_length": 64}}
    with pytest.raises(FederatedError, match="declares no task"):
        server.set_options("revision-1", system=FIRST)
    server.create("encoder", "text", base=str(test_text.write_base(tmp_path, "bert")), labels=["a", "b"])
    with pytest.raises(FederatedError, match="leaves no room"):
        server.set_options("encoder", max_length=1)
    server.set_options("encoder", max_length=16)
    assert stored("encoder")["options"]["max_length"] == 16
    server.create("ngrams", "text", labels=["a", "b"])
    with pytest.raises(FederatedError, match="does not use that option"):
        server.set_options("ngrams", max_length=64)


def test_record_level_privacy_keeps_its_terms_and_the_sites_account(server, base):
    first = server.create("noisy-attempts", "chat", base=str(base), epsilon=3, **TASK).training
    server.set_options("noisy-attempts", max_length=128, system=SECOND)
    (workload,) = server._coordinator.rows("workloads", name="noisy-attempts")
    assert workload["training"] == first | {"options": first["options"] | {"max_length": 128, "system": SECOND}}
    before = settings_with(training=first)
    terms = accounts.terms(before, "mails")
    assert terms["epsilon"] == 3 and accounts.terms(before.with_training(workload["training"]), "mails") == terms


def test_a_template_without_system_messages_still_gets_the_new_one(server, tmp_path):
    strict = write_base(tmp_path / "strict", TEMPLATES["strict"][0])
    server.create("no-system-role", "chat", base=str(strict), **TASK)
    server.set_options("no-system-role", system=SECOND)
    recipe = recipe_of(server._coordinator.rows("workloads", name="no-system-role")[0]["training"])
    talk = [*recipe.spec.declaration.prompt(["Hello"]), {"role": "assistant", "content": "Yes."}]
    assert SECOND in recipe.tokenizer.decode(recipe.sequences(talk)[0].ids)


def test_a_second_attempt(clinic, base, tmp_path, monkeypatch):
    name = clinic.name = "second-attempt"
    clinic.home, clinic.file = folder_of(name), write(tmp_path / "mails.csv", mails(40))
    database = ("--dsn", clinic.cluster.dsn("alice"))
    clinic.creator.create(name, "chat", base=str(base), system=FIRST, max_length=70, **TASK)
    clinic.start(*clinic.invitation(), "--yes", "--redact=no")
    assert "which its owner can set with fed workload set" in clinic.log.read_text()
    old = clinic.train(make_current="always")
    clinic.until(lambda: clinic.events("installed"))
    create = ("workload", "create", name, "--recipe=chat", f"--base={base}", *database)
    assert f"fed workload set {name} --option" in clinic.fed(*create, status=1)
    refusal = clinic.fed(*create, f"--like={clinic.file}", "--target=reply", status=1)
    assert "already has a trained model" in refusal and "drafted" not in refusal

    # The owner uses HTTP. The site stops, and stays stopped after a restart.
    assert clinic.admin.set_options(name, system=SECOND, max_length=128) == [name]
    waiting = {"host_id": name, "ready": False, "why_not": "needs new consent, because the workload has changed"}
    assert clinic.process.wait() == 1
    assert f'option system: from "{FIRST}" to "{SECOND}"' in clinic.log.read_text()
    assert f"fed join --resume {name}" in clinic.log.read_text().splitlines()[-1]
    assert Forked(FED, "join", "--resume", name, log=clinic.log).wait() == 1
    assert waiting in clinic.creator.islands(name)
    # An owner whose command was killed repeats it, and still learns whom to ask.
    repeated = clinic.fed("workload", "set", name, "--option=max_length=128", *database)
    assert "Nothing was changed" in repeated and f"fed join --resume {name}@{clinic.name}" in repeated
    run = clinic.session(make_current="always")
    assert {"needs_consent", "other_options"} <= {notice["code"] for notice in run.document["notice_details"]}
    assert "has not ended" in clinic.fed("workload", "set", name, "--option=max_length=99", *database, status=1)
    clinic.start("--resume", f"{name}@{clinic.name}", "--accept-changes")
    clinic.until(lambda: run.document["status"] == "completed")
    new = run.document["result_version"]

    prompts, encode = [], Answerer.encode

    def record(answerer, question):
        prompts.append(answerer.tokenizer.decode(ids := encode(answerer, question)))
        return ids

    def system_message(*arguments):
        clinic.fed("ask", *arguments, "Hello", "--max-new-tokens=1")
        (found,) = (text for text in (FIRST, SECOND) if text in prompts[-1])
        return found

    def expect_at_site(version, system, max_length):
        clinic.until(lambda: clinic.events("installed")[-1]["version"] == version)
        options = json.loads((clinic.home.models / "current/recipe.json").read_text())["options"]
        assert (system_message(name), options["max_length"]) == (system, max_length)

    monkeypatch.setattr(Answerer, "encode", record)
    expect_at_site(new, SECOND, 128)
    assert system_message(name, *database) == SECOND
    assert system_message(name, *database, "--version", str(old)) == FIRST
    export = clinic.creator.version(name, old).save(tmp_path / "export", "ollama")
    assert system_message(str(export)) == FIRST
    assert {f'SYSTEM """{FIRST}"""', "PARAMETER num_predict 70"} <= {*(export / "Modelfile").read_text().split("\n")}
    clinic.roll_back(old)
    expect_at_site(old, FIRST, 70)
    assert system_message(name, *database) == FIRST
