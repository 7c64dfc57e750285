"""Tests what a new workload gets without options: its recipe, base, system message, schema and upload."""

import json
import re
import shutil
from types import SimpleNamespace

import huggingface_hub
import pandas as pd
import pytest
import transformers
from chat_bases import TEMPLATES, write_base
from terminal import in_this_process

from federated import FederatedError
from federated import _commands as commands
from federated._client.base_transfer import upload
from federated._commands import drafting
from federated.recipes.drafts import DraftSample
from federated.recipes.inference import infer_recipe

GRANITE = "ibm-granite/granite-4.0-350m"
PERSONA = "{% if messages[0].role != 'system' %}I am Acme. {% endif %}"
NO_ROLE = "{% if messages[0].role == 'system' %}{{ raise_exception('no system role') }}{% endif %}"
COLUMNS = {
    "age": lambda n: 20 + n,
    "label": lambda n: "ab"[n % 2],
    "amount": lambda n: n * 1.5,
    "request": lambda n: f"Book room {n} for me, please",
    "remark": lambda n: f"Guest {n} has called us twice",
    "chinese": lambda n: f"请帮我预订第{n}号房间谢谢",
    "booking": lambda n: json.dumps({"room": n, "bed": ["single", "double"][n % 2]}),
    "choice": lambda n: json.dumps({"room": n % 3}),
    "photo": lambda n: f"{n}.PNG",
    "file": lambda n: f"{n}.pdf",
    "customer_id": lambda n: f"C{n // 2}",
}


def sample(folder, *names, rows=40):
    pd.DataFrame({name: map(COLUMNS[name], range(rows)) for name in names}).to_csv(folder / "sample.csv", index=False)
    return folder / "sample.csv"


@pytest.mark.parametrize(
    ("columns", "recipe"),
    [
        ("age label", "table"),
        ("age amount", "table"),
        ("age request label", "table"),
        ("age choice", "table"),
        ("age booking", "chat"),
        ("age request choice", "chat"),
        ("request remark", "chat"),
        ("request remark label", "chat"),
        ("request amount", "chat"),
        ("customer_id request label", "text"),
        ("chinese label", "text"),
        ("file label", "text"),
        ("photo label", "image"),
    ],
)
def test_the_recipe_follows_from_the_columns(tmp_path, columns, recipe):
    file = sample(tmp_path, *columns.split())
    assert infer_recipe(DraftSample(file), {"target": columns.split()[-1]}, None, None).recipe == recipe


def test_the_recipe_follows_from_a_folder_an_option_or_the_base(tmp_path):
    for name, recipe in {"a/1.txt": "text", "a/1.jpg": "image", "a/IM0001": "image"}.items():
        (file := tmp_path / name.replace("/", "") / name).parent.mkdir(parents=True)
        file.touch()
        assert infer_recipe(DraftSample(file.parent.parent), {}, None, None).recipe == recipe
    table = DraftSample(sample(tmp_path, "age", "request", "label"))
    assert infer_recipe(table, {"target": "label", "time": "age"}, None, None).recipe == "regression"
    for architecture, recipe in {"LlamaForCausalLM": "chat", "BertModel": "text"}.items():
        (tmp_path / "config.json").write_text(json.dumps({"architectures": [architecture]}))
        assert infer_recipe(table, {"target": "label"}, str(tmp_path), None).recipe == recipe
    with pytest.raises(FederatedError, match='no column "lable"'):
        infer_recipe(table, {"target": "lable"}, None, None)


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), PERSONA + TEMPLATES["turns"][0])


@pytest.fixture
def hub(base, tmp_path, monkeypatch):
    """Put a tiny model in place of every model on the Hub."""
    snapshot = shutil.copytree(base, tmp_path / "models--tiny" / "snapshots" / ("a" * 40))
    info = SimpleNamespace(gated=False, private=False)
    monkeypatch.setattr(huggingface_hub, "snapshot_download", lambda *_, **__: snapshot)
    monkeypatch.setattr(huggingface_hub, "model_info", lambda *_, **__: info)
    return info


@pytest.fixture
def creator(server, tmp_path, capsys):
    def words(name, *options):
        return ["workload", "create", name, *map(str, options), "--dsn", server.dsn]

    def create(name, *options, status=0):
        assert commands.run(words(name, *options)) == status
        return " ".join("".join(capsys.readouterr()).split())

    return SimpleNamespace(
        words=words,
        create=create,
        training=lambda name: server.version(name).training,
        base_status=lambda name: server._coordinator.ask("base", workload=name)["status"],
    )


def test_the_shortest_command_declares_a_task(creator, hub, tmp_path):
    file = sample(tmp_path, "customer_id", "request", "booking")
    said = creator.create("shortest", "--like", file, "--target", "booking", "--yes")
    assert 'Recipe: chat, because "booking" has JSON.' in said and "Complete the task." in said and "Acme" not in said
    assert "Columns not used: none." in said
    training = creator.training("shortest")
    assert training["base"]["name"] == GRANITE and creator.base_status("shortest") == "stored"
    assert training["options"] == {
        "inputs": ["request"],
        "target": "booking",
        "group": "customer_id",
        "system": "Complete the task.",
        "max_length": training["options"]["max_length"],
    }


def test_python_infers_and_drafts_alike(server, creator, tmp_path):
    for columns in (("age", "amount", "label"), ("request", "amount", "label")):
        file = sample(tmp_path, *columns)
        creator.create(name := f"like-{columns[0]}", "--like", file, "--target", "label", "--ignore", "amount")
        version = server.create(f"{name}-python", like=file, target="label", ignore=["amount"])
        assert version.training == creator.training(name)
    assert version.training["recipe"] == "text" and version.training["options"]["labels"] == ["a", "b"]
    with pytest.raises(FederatedError, match="without a sample"):
        server.create("nothing")


def test_a_given_or_impossible_system_message_is_not_replaced(server, base, tmp_path):
    task = {"inputs": ["request"], "target": "booking"}
    assert server.create("neutral", base=str(base), **task).training["options"]["system"] == "Complete the task."
    assert server.create("empty", base=str(base), system="", **task).training["options"]["system"] == ""
    roleless = write_base(tmp_path / "roleless", NO_ROLE + TEMPLATES["turns"][0])
    assert "system" not in server.create("roleless", base=str(roleless), **task).training["options"]


def test_only_a_small_public_base_is_stored_by_default(server, creator, hub, base, monkeypatch):
    creator.create("declined", "--recipe=chat", "--no-upload-base")
    assert "fed workload upload-base folder" in creator.create("folder", "--base", base)
    hub.gated = "manual"
    server.create("gated", "chat")
    hub.gated = False
    with monkeypatch.context() as patch:
        patch.setattr(upload, "MAX_DEFAULT_BYTES", 1000)
        server.create("large", "chat")
    assert {creator.base_status(name) for name in ("declined", "folder", "gated", "large")} == {"absent"}
    server.create("public", "chat")
    assert creator.base_status("public") == "stored"


def test_a_refused_upload_leaves_a_workload_that_uses_the_hub(creator, hub, monkeypatch):
    def refuse(_):
        raise FederatedError("the storage limit is exceeded")

    monkeypatch.setattr(upload.Upload, "run", refuse)
    said = creator.create("refused", "--recipe=chat")
    assert "storage limit" in said and "from the Hugging Face Hub" in said and creator.training("refused")
    assert "storage limit" in creator.create("required", "--recipe=chat", "--upload-base", status=1)


def test_a_terminal_is_offered_the_schema(creator, base, tmp_path, monkeypatch):
    def schema_after(typed):
        words = creator.words("offered", "--like", file, "--target=booking", "--base", base)
        screen = in_this_process(*words, width=200, height=50, typed=typed)
        assert '  bed: "double", "single" (required)' in screen
        return json.loads(creator.training("offered")["options"].get("schema", "null"))

    file = sample(tmp_path, "request", "booking", rows=20)
    monkeypatch.setattr(drafting, "edit", lambda path: path.write_text(path.read_text().replace('"double"', '"twin"')))
    assert schema_after("y\n")["properties"]["bed"]["enum"] == ["double", "single"]
    assert schema_after("e\ny\n")["properties"]["bed"]["enum"] == ["twin", "single"]
    assert schema_after("w\n") is None


@pytest.mark.parametrize(
    ("answers", "warning"),
    [
        (["no booking"], "would leave out 1 of the sample's 20 rows"),
        ([json.dumps({"room": 1, key: 1}) for key in "abcde"], "often lacks a key of the answer (5 of 20 times)"),
    ],
)
def test_yes_also_takes_a_schema_that_has_a_warning(creator, base, tmp_path, answers, warning):
    rows = pd.read_csv(file := sample(tmp_path, "request", "booking", rows=20))
    rows.loc[: len(answers) - 1, "booking"] = answers
    rows.to_csv(file, index=False)
    words = creator.words("unfit", "--like", file, "--target=booking", "--base", base)
    assert warning in " ".join(in_this_process(*words, width=200, height=50, typed="y\n"))
    assert "schema" in creator.training("unfit")["options"]


def test_a_regression_whose_event_is_unknown_needs_an_answer(creator, tmp_path):
    create = ("event", "--like", sample(tmp_path, "amount", "age", "label"), "--target=label", "--time=age", "--yes")
    assert "add --option positive=a or b" in creator.create(*create, status=1)
    assert "Recipe: regression" in creator.create(*create, "--option=positive=a")


def test_a_long_name_is_refused_before_the_sample_is_read(creator):
    assert "200 characters, but has 201" in creator.create("w" * 201, "--like=missing.csv", "--target=y", status=1)


@pytest.mark.parametrize("form", ["peft", "ollama"])
def test_a_declared_task_is_exported_without_sampling(server, base, tmp_path, form):
    sampling = shutil.copytree(base, tmp_path / "base")
    (sampling / "generation_config.json").write_text('{"do_sample": true, "temperature": 0.7, "top_p": 0.8}')
    for name, task in {"declared": {"inputs": ["a"], "target": "b"}, "free": {}}.items():
        version = server.create(f"{name}-{form}", base=str(sampling), **task)
        assert (version.open()[0].generation_config.top_k == 1) == bool(task)
        folder = version.save(tmp_path / name, format=form)
        settings = json.loads((folder / "generation_config.json").read_text())
        assert (settings.get("top_k"), settings.get("temperature")) == ((1, None) if task else (None, 0.7))
        # transformers refuses to save settings that contradict each other.
        transformers.GenerationConfig.from_pretrained(folder).save_pretrained(tmp_path / "saved")
        (command,) = re.findall(r"    vllm serve (.*)", (folder / "README.md").read_text())
        if form == "peft":
            assert f"--lora-modules {name}-peft=. " in command and command.endswith("--generation-config .")
        else:
            assert command == f". --host 127.0.0.1 --served-model-name {name}-ollama"
        if form == "ollama":
            assert f"PARAMETER temperature {0 if task else 0.7}\n" in (folder / "Modelfile").read_text()
