"""A base is complete at creation, its upload holds nothing else, and each workload's sites get its own files."""

from __future__ import annotations

import itertools
import json
import shutil
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import tokenizers
import transformers
from chat_bases import TEMPLATES, write_base

from federated import FederatedError, Server
from federated._bases import base_of, files
from federated._bases.contents import INDEX, names_in
from federated._bases.vocabulary import tells_words_apart
from federated._client.base_transfer.download import check_manifest, download_base, is_missing
from federated._client.base_transfer.selection import for_creation
from federated._client.stored_versions import training_at

NUMBERS = itertools.count()
GENERATION, POINTER = "generation_config.json", "version https://git-lfs.github.com/spec/v1\n"
SHARDS = ["model-00001-of-00002.safetensors", "model-00002-of-00002.safetensors"]
WHOLE = {"config.json": "{}", "model.safetensors": "weights"}
SHARDED = {"config.json": "{}", INDEX: json.dumps({"weight_map": dict(enumerate(SHARDS))})} | dict.fromkeys(SHARDS, "w")


@pytest.fixture(autouse=True)
def creators_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "creator"))


def write(folder: Path, texts: dict[str, Any]) -> Path:
    """Write a file for each text, and a link for each path."""
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        if isinstance(text, Path):
            (folder / name).symlink_to(text)
        elif text is not None:
            (folder / name).write_text(text)
    return folder


def create(server: Server, folder: Path, **changes: Any) -> str:
    name, base = f"contents{next(NUMBERS)}", for_creation(files.describe(str(folder)), str(folder), {})
    number = server._coordinator.call("create_workload", name=name)
    server._coordinator.call("set_training", workload_id=number, training={"recipe": "chat", "base": base | changes})
    return name


def record(server: Server, workload: str) -> Any:
    return server._coordinator.rows("workloads", name=workload)[0]["training"]["base"]


def stored(server: Server, workload: str, folder: Path) -> dict[str, str]:
    server._coordinator.fed("base", "download", workload, str(folder))
    return {name: (folder / name).read_text(errors="replace") for name in names_in(folder)}


def obtain(server: Server, workload: str, base: Any) -> Path:
    if is_missing(base):
        download_base(lambda: nullcontext(server._coordinator), workload, base)
    return base_of(None, {"base": base}, Path()).folder


@pytest.mark.parametrize(
    ("texts", "message"),
    [
        (WHOLE | {"model.safetensors": POINTER}, "model.safetensors is a Git LFS pointer"),
        (WHOLE | {"tokenizer.json": POINTER}, "tokenizer.json is a Git LFS pointer"),
        (WHOLE | {"model.safetensors": Path("../blobs/1")}, "model.safetensors is a broken link to ../blobs/1"),
        (SHARDED | {SHARDS[0]: Path("../blobs/1")}, f"{SHARDS[0]} is a broken link"),
        (SHARDED | {SHARDS[1]: None}, f"the shard {SHARDS[1]} is missing"),
        (SHARDED | {INDEX: None}, f"{INDEX} is missing"),
        (SHARDED | {"adapter_config.json": "{}"}, "adapter_config.json beside the full weights"),
        ({"snapshots/abc/config.json": "{}"}, "such as .*snapshots/abc"),
    ],
)
def test_a_defect_is_named_to_creator_and_site(texts: dict[str, Any], message: str, tmp_path: Path) -> None:
    with pytest.raises(FederatedError, match=message):
        files.describe(str(write(tmp_path, texts)))
    with pytest.raises(FederatedError, match=message):
        files.fetch({"name": str(tmp_path), "files": {"model.safetensors": "0" * 64}})


@pytest.mark.parametrize("family", ["bert", "roberta", "xlm-roberta", "deberta-v2", "gemma2", "qwen2", "llama", "t5"])
def test_a_base_without_its_tokenizer_is_refused(family: str, server: Server, tmp_path: Path) -> None:
    write(tmp_path, WHOLE | {"config.json": json.dumps({"model_type": family})})
    recipe, options = ("text", {"labels": ["a", "b"]}) if "bert" in family else ("chat", {})
    with pytest.raises(FederatedError, match=r"has no tokenizer.*save_pretrained"):
        server.create("wordless", recipe, base=str(tmp_path), **options)
    if family in ("bert", "gemma2"):
        transformers.AutoTokenizer.from_pretrained(tmp_path).save_pretrained(tmp_path)
        with pytest.raises(FederatedError, match="cannot tell ordinary words apart"):
            server.create("wordless", recipe, base=str(tmp_path), **options)


def test_a_tokenizer_need_not_know_english() -> None:
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({"?": 0, "水": 1, "家": 2}, "?"))
    assert tells_words_apart(transformers.PreTrainedTokenizerFast(tokenizer_object=words, unk_token="?"))


@pytest.mark.parametrize(("name", "model"), [("3f9a" * 10, WHOLE), (f"models--a--b/snapshots/{'3f9a' * 10}", SHARDED)])
def test_only_the_model_is_uploaded(name: str, model: dict[str, str], server: Server, tmp_path: Path) -> None:
    model = model | {GENERATION: "{}", "vocab.txt": "a", "LICENSE-MIT.txt": "terms", "README.md": "A publisher's card"}
    others = ["patients.json", "vocab_patients.txt", "tokenizer_corpus.json", "LICENSE_holders.csv", "risk.model"]
    others += ["model-00003-of-00003.safetensors", INDEX]
    folder = write(tmp_path / name, dict.fromkeys(others, "private") | model)
    server.upload_base(workload := create(server, folder))
    assert stored(server, workload, tmp_path / "copy") == model
    assert files.fetch(record(server, workload)) == folder


def test_a_trained_workload_that_lists_data_is_not_uploaded(
    server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workload, rows = (
        create(server, write(tmp_path / "own", WHOLE | {"vocab_patients.txt": ""})),
        server._coordinator.rows,
    )
    trained = [{"parent_id": 1}]
    monkeypatch.setattr(
        server._coordinator, "rows", lambda view, **by: trained if view == "versions" else rows(view, **by)
    )
    with pytest.raises(FederatedError, match=r"vocab_patients\.txt"):
        server.upload_base(workload)
    assert server._coordinator.ask("base", workload=workload)["status"] == "absent"


def test_the_card_of_an_export_stays_with_its_owner(server: Server, tmp_path: Path) -> None:
    base = write(write_base(tmp_path / "tiny", TEMPLATES["turns"][0]), {"README.md": "---\nlicense: mit\n---\n"})
    export = server.create("carded", "chat", base=str(base)).save(tmp_path / "export", "merged")
    write(export, {"README.md": (card := (export / "README.md").read_text() + "clinic-north")})
    server.create("after-carded", "chat", base=str(export), upload_base=True)
    assert "clinic-north" not in "".join(stored(server, "after-carded", tmp_path / "copy").values())
    assert files.terms(tmp_path / "copy") == {"license": "mit"} and (export / "README.md").read_text() == card

    write(export, {GENERATION: '{"eos_token_id": 4}'})
    server.create("after-carded", "chat", base=str(export), upload_base=True)
    assert stored(server, "after-carded", tmp_path / "copy")[GENERATION] == '{"eos_token_id": 4}'
    write(export, {GENERATION: "{}"})
    server.upload_base("after-carded")
    assert stored(server, "after-carded", tmp_path / "copy")[GENERATION] == "{}"


def test_an_upload_of_0_7_0_still_works_and_can_be_replaced(
    server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    leaks = {"README.md": "# first, version 2\nprivate", "patients.json": "private"}
    folder = write(tmp_path / "own", WHOLE | leaks)
    workload = create(server, folder, other_files={name: files.digest(folder / name) for name in leaks})
    server._coordinator.fed("base", "upload", workload, str(folder))
    old = record(server, workload)
    server.upload_base(workload)
    assert "private" not in "".join(stored(server, workload, tmp_path / "copy").values())

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "site"))
    download = shutil.copytree(folder, files.download_folder(old["files"]))
    assert obtain(SimpleNamespace(), workload, old) == download, "an earlier download needs no coordinator"
    shutil.rmtree(download)
    assert names_in(obtain(server, workload, old)) == {*WHOLE, "README.md"}


def test_each_workload_has_its_own_files(server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    variants = [{GENERATION: "first"}, {GENERATION: "second"}, {}, {"LICENSE": "one"}, {"LICENSE": "another"}]
    wanted = {}
    for number, texts in enumerate(variants):
        wanted[workload := create(server, write(tmp_path / str(number), WHOLE | texts))] = WHOLE | texts
        # The first upload comes after another folder has had the same weights.
        if number:
            server.upload_base(workload)
    first, second, *_ = wanted
    server.upload_base(first)

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "site"))
    for workload in [*wanted, *wanted]:
        folder = obtain(server, workload, record(server, workload))
        assert {name: (folder / name).read_text() for name in names_in(folder)} == wanted[workload]
        write(folder, dict.fromkeys(wanted[workload].keys() - WHOLE, "damaged by a user"))
    assert len({path.stat().st_ino for path in (tmp_path / "site").rglob("model.safetensors")}) == 1

    with pytest.raises(FederatedError, match=f"{GENERATION} differs"):
        check_manifest(server._coordinator.ask("base", workload=first), record(server, second))
    monkeypatch.setenv("FEDERATED_BASE", str(tmp_path / "0"))
    with pytest.raises(FederatedError, match=f"{GENERATION} differs"):
        obtain(server, second, record(server, second))


def test_an_earlier_version_gets_the_corrected_settings_of_its_base() -> None:
    old, new = ({"base": {"files": {"a": "1"}, "other_files": {GENERATION: value}}} for value in "12")
    workload = {"training": new, "earlier_trainings": [{"last_version": 2, "training": old}]}
    assert training_at(workload, 2) == new
    new["base"]["files"] = {"a": "2"}
    assert training_at(workload, 2) == old


@pytest.mark.parametrize("name", [GENERATION, "config.json", "tokenizer.json"])
def test_a_damaged_setting_is_named(name: str, server: Server, tmp_path: Path) -> None:
    base = write(write_base(tmp_path / "tiny", TEMPLATES["turns"][0]), {name: '{"eos_token_id": 1,}'})
    with pytest.raises(FederatedError, match=f": {name} is not valid JSON"):
        server.create("damaged", "chat", base=str(base))


def test_the_config_of_another_model_is_named(server: Server, tmp_path: Path) -> None:
    base = write_base(tmp_path / "tiny", TEMPLATES["turns"][0])
    config = json.loads((base / "config.json").read_text()) | {"intermediate_size": 7}
    write(base, {"config.json": json.dumps(config)})
    with pytest.raises(FederatedError, match=r"down_proj.weight has the shape .* instead of \[\d+, 7\]"):
        server.create("misshapen", "chat", base=str(base))


@pytest.mark.parametrize("name", ["config.json", GENERATION])
@pytest.mark.parametrize(
    ("has_unstamped", "change", "is_accepted"),
    [
        (False, {"transformers_version": "5.3.0"}, True),
        (False, {"transformers_version": "5.3.0", "eos_token_id": 3}, False),
        (True, {"transformers_version": "6.0.0rc1", "_name_or_path": "copy"}, True),
        (True, {"text_config": {}}, True),
        (True, {"_name_or_path": "copy", "eos_token_id": 3}, False),
    ],
)
def test_an_own_copy_may_differ_in_its_stamps(tmp_path, monkeypatch, name, has_unstamped, change, is_accepted):
    config = {"eos_token_id": 2, "transformers_version": "4.42.3", "text_config": {"_name_or_path": "original"}}
    original = write(tmp_path / "original", WHOLE | {name: json.dumps(config)})
    base = for_creation(files.describe(str(original)), str(original), {})
    if not has_unstamped:
        del base["unstamped"]
    assert for_creation(files.describe(str(original)), str(original), {"training": {"base": base}}) == base
    copy = write(tmp_path / "copy", WHOLE | {name: json.dumps(config | change)})
    monkeypatch.setenv("FEDERATED_BASE", str(copy))
    with nullcontext() if is_accepted else pytest.raises(FederatedError, match=f"{name} differs"):
        assert base_of(None, {"base": base}, Path()).folder == copy
    download = shutil.copytree(copy, files.download_folder(base["files"]))
    assert files.difference(base, download) == f"{name} differs"
