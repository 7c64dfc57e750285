"""What comes out of a session runs elsewhere, and gives the logits of base and adapter."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import time
import urllib.request
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any, ClassVar

import pytest
from conftest import package_programs
from support.waiting import PATIENCE

import federated
from federated import FederatedError
from federated._bases import Base, describe
from federated._commands import run as fed
from federated._island.models import adapt
from federated._local.cluster import Cluster
from federated._use.answerer import Answerer
from federated._use.exports.formats import FORMS
from federated._use.exports.layout import with_older_names
from federated._use.exports.ollama import models
from federated._use.origins import write_origin
from federated._util import program

torch = pytest.importorskip("torch")
peft = pytest.importorskip("peft")
transformers = pytest.importorskip("transformers")
tokenizers = pytest.importorskip("tokenizers")
huggingface_hub = pytest.importorskip("huggingface_hub")

SPECIAL = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]
# Each family has a chat template of its own kind: one that has instructions, and one without marks between messages.
TEMPLATES = {
    "Llama": "{% if messages[0]['role'] != 'system' %}<|im_start|>system\nYou help the clinic.<|im_end|>\n{% endif %}"
    "{% for message in messages %}<|im_start|>{{ message['role'] }}\n{{ message['content'] }}<|im_end|>\n{% endfor %}"
    "{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}",
    "Qwen2": "{% if messages[0]['role'] == 'system' %}{% set about = messages[0]['content'] + '\n' %}{% endif %}"
    "{% for message in messages %}{% if message['role'] == 'user' %}[INST] {{ about if loop.index0 < 2 }}"
    "{{ message['content'] }} [/INST]{% else %}{{ message['content'] if loop.index0 }}{{ '<|im_end|>' if loop.index0 }}"
    "{% endif %}{% endfor %}",
}
# Long enough to tell whether the angles of positions are right.
PROMPT = "The patient has a mild fever and a dry cough. " * 20


@pytest.fixture(scope="module", params=TEMPLATES)
def family(request: pytest.FixtureRequest) -> str:
    return str(request.param)


one_family = pytest.mark.parametrize("family", ["Llama"], indirect=True)


@pytest.fixture(scope="module")
def tokenizer(family: str) -> Any:
    found = tokenizers.ByteLevelBPETokenizer()
    found.train_from_iterator([PROMPT], vocab_size=300, special_tokens=SPECIAL)
    return transformers.PreTrainedTokenizerFast(
        tokenizer_object=found._tokenizer, eos_token=SPECIAL[2], chat_template=TEMPLATES[family]
    )


def adapted(family: str, tokenizer: Any, folder: Path) -> Any:
    """A base in a folder, and an adapter that changes much. Its next word is text, of which all programs tell."""
    for seed in range(100):
        torch.manual_seed(seed)
        net = build(family, tokenizer, folder)
        word = int(logits(net, tokenizer).argmax())
        if word >= len(SPECIAL) and tokenizer.decode([word]).isascii():
            return net
    raise AssertionError("no model says anything")


def build(family: str, tokenizer: Any, folder: Path, is_silent: bool = False) -> Any:
    shape = {"hidden_size": 64, "intermediate_size": 96, "num_hidden_layers": 2, "num_attention_heads": 4}
    config = getattr(transformers, f"{family}Config")(
        vocab_size=len(tokenizer),
        num_key_value_heads=2,
        max_position_embeddings=512,
        rope_parameters={"rope_type": "default", "rope_theta": 300.0},
        initializer_range=0.2,
        bos_token_id=None,
        eos_token_id=2,
        **shape,
    )
    net = getattr(transformers, f"{family}ForCausalLM")(config)
    if is_silent:
        # What all words have in common means the end.
        net.get_input_embeddings().weight.data[:, 0] = 100
        net.get_output_embeddings().weight.data[:, 0] = 0
        net.get_output_embeddings().weight.data[2, 0] = 100
    net.save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    net = transformers.AutoModelForCausalLM.from_pretrained(folder)
    lora = peft.LoraConfig(task_type="CAUSAL_LM", r=4, target_modules="all-linear", init_lora_weights=False)
    return peft.get_peft_model(net, lora).eval()


def logits(net: Any, tokenizer: Any) -> Any:
    """Of the word after the prompt."""
    with torch.no_grad():
        return net.eval()(**tokenizer(PROMPT, return_tensors="pt")).logits[0, -1].log_softmax(0)


def installed_program(name: str) -> str:
    """Where the environment says, as in LLAMA_SERVER."""
    found = os.environ.get(name.upper().replace("-", "_")) or shutil.which(name)
    return found or pytest.skip(f"{name} is not installed")


def ask(url: str, **question: Any) -> Any:
    request = urllib.request.Request(url, json.dumps(question).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=PATIENCE) as answer:
        return json.load(answer)


@contextmanager
def serving(folder: Path, start: Callable[[int], list[str]], **env: str) -> Iterator[str]:
    """The address of a server that keeps all it has in a folder."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    address = f"127.0.0.1:{port}"
    own = {**os.environ, "HOME": str(folder), "OLLAMA_MODELS": str(folder / "models"), "OLLAMA_HOST": address, **env}
    with (folder / "log").open("w") as log, subprocess.Popen(start(port), env=own, stdout=log, stderr=log) as server:
        try:
            deadline = time.monotonic() + PATIENCE
            while True:
                try:
                    urllib.request.urlopen(f"http://{address}/", timeout=10).close()
                    break
                except OSError:
                    assert time.monotonic() < deadline and server.poll() is None, (folder / "log").read_text()[-2000:]
                    time.sleep(0.1)
            yield address
        finally:
            server.terminate()


@pytest.fixture(scope="module")
def ollama(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with serving(tmp_path_factory.mktemp("ollama"), lambda port: [installed_program("ollama"), "serve"]) as address:
        yield address


def create(address: str, name: str, folder: Path) -> Path:
    """Has Ollama take a folder; the GGUF file that it has made."""
    command = [installed_program("ollama"), "create", name, "-f", str(folder / "Modelfile")]
    done = subprocess.run(command, env={**os.environ, "OLLAMA_HOST": address}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    made = ask(f"http://{address}/api/show", model=name)
    return Path(
        next(line for line in made["modelfile"].splitlines() if line.startswith("FROM /")).removeprefix("FROM ")
    )


@pytest.fixture
def trained(family: str, server: federated.Server, tokenizer: Any, tmp_path: Path) -> Any:
    """A version of a workload that knows its base, and what it has to say."""
    net = adapted(family, tokenizer, tmp_path / "base")
    return server.publish(f"forms {family}", net), logits(net, tokenizer)


def test_with_its_libraries(trained: Any, tokenizer: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    version, expected = trained
    base = transformers.AutoModelForCausalLM.from_pretrained(tmp_path / "base")
    assert not torch.allclose(logits(base, tokenizer), expected, atol=0.5), "the adapter changes much"
    found = peft.PeftModel.from_pretrained(base, version.save(tmp_path / "peft", "peft"))
    assert torch.allclose(logits(found, tokenizer), expected, atol=1e-4)
    merged = version.save(tmp_path / "merged", format="merged")
    found = transformers.AutoModelForCausalLM.from_pretrained(merged)
    own = transformers.AutoTokenizer.from_pretrained(merged)
    assert torch.allclose(logits(found, own), expected, atol=1e-4)
    assert own.chat_template == tokenizer.chat_template
    for folder, library in ((merged, "transformers"), (tmp_path / "peft", "peft")):
        card = huggingface_hub.ModelCard.load(folder / "README.md")
        assert (card.data.library_name, card.data.pipeline_tag) == (library, "text-generation")
        (lines,) = re.findall(r"^## Load .*?^```python\n(.*?)^```", card.text, re.MULTILINE | re.DOTALL)
        monkeypatch.chdir(folder)
        names: dict[str, Any] = {}
        exec(lines, names)
        assert torch.allclose(logits(names["model"], tokenizer), expected, atol=1e-4)


@one_family
@pytest.mark.parametrize("format", [None, *FORMS])
def test_the_cards_script_prints_the_digest(
    trained: Any,
    format: str | None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    version, _ = trained
    monkeypatch.chdir(version.save(tmp_path / "export", format=format))
    files = {path: path.read_bytes() for path in Path().glob("*.safetensors")}
    command, script = re.findall(r"```\w+\n(.*?)```", Path("README.md").read_text().partition("## Use")[2], re.DOTALL)[
        :2
    ]
    version.server._coordinator.fed(*shlex.split(command)[1:])
    capsys.readouterr()
    exec(script, {})
    assert capsys.readouterr().out.strip() == version.facts["digest"]
    assert files and all(path.read_bytes() == content for path, content in files.items())


@one_family
def test_what_travels_with_the_base(
    trained: Any, cluster: Cluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Its license and languages are on the card, and each file says which version it was made from."""
    version, _ = trained
    (tmp_path / "base/LICENSE").write_text("For clinics alone.")
    (tmp_path / "base/README.md").write_text(
        "---\nlicense: other\nlicense_name: clinics\nlicense_link: LICENSE\nlanguage:\n- en\n- no\n---\n# Base\n"
    )
    for form in ("peft", "merged"):
        folder = version.save(tmp_path / form, form)
        card = huggingface_hub.ModelCard.load(folder / "README.md")
        assert (card.data.license, card.data.license_name, card.data.language) == ("other", "clinics", ["en", "no"])
        assert (folder / card.data.license_link).read_text() == "For clinics alone."
        assert (version.server.version_of(folder).number, version.server.version_of(folder).workload) == (
            version.number,
            version.workload,
        )
    assert fed(["trace", str(tmp_path / "merged"), "--dsn", cluster.dsn("alice")]) == 0
    digest = version.facts["digest"]
    assert (
        capsys.readouterr().out
        == f'version {version.number} of workload "{version.workload}", the current one\ndigest {digest}\n'
    )
    with pytest.raises(FederatedError, match=r'base" does not record which model version it was exported from'):
        version.server.version_of(tmp_path / "base")
    write_origin(tmp_path / "base", {"workload": "w", "version": "7", "digest": "00"})
    with pytest.raises(
        FederatedError, match=r'exported from version 7 of workload "w", but its digest does not match any version'
    ):
        version.server.version_of(tmp_path / "base")


@one_family
def test_a_folder_that_is_used_again(trained: Any, tokenizer: Any, tmp_path: Path) -> None:
    """The new form takes the place of the old one. Files that are somebody's own stay."""
    version, expected = trained
    version.save(tmp_path / "out", "peft")
    (tmp_path / "out/notes.txt").write_text("mine")
    version.save(tmp_path / "out", "merged")
    assert not list((tmp_path / "out").glob("adapter*")) and (tmp_path / "out/notes.txt").read_text() == "mine"
    found = transformers.AutoModelForCausalLM.from_pretrained(tmp_path / "out")
    assert torch.allclose(logits(found, tokenizer), expected, atol=1e-4)
    (tmp_path / "project").mkdir()
    (tmp_path / "project/README.md").write_text("My project")
    with pytest.raises(FederatedError, match='project" contains other files; choose a new folder'):
        version.save(tmp_path / "project", "merged")
    assert [path.name for path in (tmp_path / "project").iterdir()] == ["README.md"]


@one_family
def test_an_adapter_whose_base_is_a_folder(
    server: federated.Server, family: str, tokenizer: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The workload has the folder's name alone, and PEFT needs all of its path."""
    net = adapted(family, tokenizer, tmp_path / "base")
    version, expected = server.publish("forms of a folder", net), logits(net, tokenizer)
    training = {"recipe": "chat", "base": describe(str(tmp_path / "base")), "options": {}}
    server._coordinator.call("set_training", workload_id=version.facts["workload_id"], training=training)
    monkeypatch.setenv("FEDERATED_BASE", str(tmp_path / "base"))
    found = peft.AutoPeftModelForCausalLM.from_pretrained(version.save(tmp_path / "peft", "peft"))
    assert torch.allclose(logits(found, tokenizer), expected, atol=1e-4)


def test_with_ollama(
    trained: Any, tokenizer: Any, ollama: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    version, expected = trained
    weights = create(ollama, "clinic", version.save(tmp_path / "ollama", "ollama"))
    # Ollama takes the same file if llama.cpp has made it. This stands in for its converter.
    (tmp_path / "convert_hf_to_gguf.py").write_text(f"import shutil, sys\nshutil.copy({str(weights)!r}, sys.argv[3])\n")
    monkeypatch.setenv("FEDERATED_LLAMA_CPP", str(tmp_path))
    assert create(ollama, "converted", version.save(tmp_path / "ollama", "ollama")) == weights
    question = {"model": "clinic", "prompt": PROMPT, "raw": True, "stream": False, "logprobs": True}
    answer = ask(
        f"http://{ollama}/api/generate", top_logprobs=20, options={"num_predict": 1, "temperature": 0}, **question
    )
    assert answer["prompt_eval_count"] == len(tokenizer(PROMPT).input_ids)
    found = [one["logprob"] for one in answer["logprobs"][0]["top_logprobs"]]
    # Ollama rounds weights to 16 bits.
    assert found == pytest.approx(expected.topk(20).values.tolist(), abs=0.03)
    # The chat template of the base, with its own instructions.
    messages = [
        {"role": "user", "content": "Hello"},
        {"role": "assistant", "content": "Yes?"},
        {"role": "user", "content": "Fever"},
    ]
    for said in (messages[:1], messages, [{"role": "system", "content": "Be brief."}, *messages]):
        shown = ask(f"http://{ollama}/api/chat", model="clinic", messages=said, stream=False, _debug_render_only=True)
        assert shown["_debug_info"]["rendered_template"] == tokenizer.apply_chat_template(
            said, tokenize=False, add_generation_prompt=True
        )

    with serving(
        tmp_path, lambda port: [installed_program("llama-server"), "--port", str(port), "-m", str(weights)]
    ) as address:
        answer = ask(f"http://{address}/completion", prompt=PROMPT, n_predict=1, n_probs=20, temperature=0)
    found = [one["logprob"] for one in answer["completion_probabilities"][0]["top_logprobs"]]
    assert found == pytest.approx(expected.topk(20).values.tolist(), abs=0.03)


@one_family
def test_the_command(trained: Any, cluster: Cluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    version, _ = trained
    where = ["--dsn", cluster.dsn("alice")]
    assert fed(["model", "export", version.workload, str(tmp_path / "out"), "--as", "ollama", *where]) == 0
    assert f"-f {tmp_path}/out/Modelfile && ollama run forms-" in capsys.readouterr().out
    found = {
        "FEDERATED_PYTHON": str(package_programs(tmp_path / "bin") / "fed-python"),
        "PYTHONPATH": os.pathsep.join(sys.path),
    }
    command = [program.path(), "model", "export", version.workload, str(tmp_path / "again"), "--as", "peft", *where]
    done = subprocess.run(command, env={**os.environ, **found}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "again" / "adapter_config.json").exists()


def test_a_base_that_is_missing_or_another_one(server: federated.Server, tmp_path: Path) -> None:
    version = server.publish("forms nothing", {"w": torch.zeros(1)})
    with pytest.raises(FederatedError, match='workload "forms nothing" is not a transformers or PEFT model'):
        version.save(tmp_path / "out", "merged")
    config = transformers.BertConfig(
        vocab_size=9, hidden_size=8, num_hidden_layers=1, num_attention_heads=2, intermediate_size=8
    )
    version = server.publish("forms no base", transformers.BertModel(config))
    with pytest.raises(FederatedError, match='workload "forms no base" does not specify its base model'):
        version.save(tmp_path / "out", "merged")
    with pytest.raises(FederatedError, match="format must be one of peft, merged, ollama, but is 'gguf'"):
        version.save(tmp_path / "out", "gguf")
    (tmp_path / "config.json").write_text("{}")
    transformers.BertModel(config).save_pretrained(tmp_path)
    with pytest.raises(FederatedError, match=r"does not match the workload's base model .*: config\.json differs"):
        print(Base(str(tmp_path), files={"config.json": "0" * 64}).folder)


class OneAtATime(Answerer):
    """Two large models would not fit."""

    alive: ClassVar[weakref.WeakSet[Any]] = weakref.WeakSet()

    def __init__(self, net: Any, *others: Any) -> None:
        assert not self.alive
        self.alive.add(net)
        super().__init__(net, *others)


@one_family
def test_questions(
    server: federated.Server,
    cluster: Cluster,
    tokenizer: Any,
    family: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    net = adapted(family, tokenizer, tmp_path / "base")
    workload, where = f"questions {family}", ["--max-new-tokens", "4", "--dsn", cluster.dsn("alice")]
    server.publish(workload, net)
    for name, parameter in net.named_parameters():
        if "lora_B" in name:
            parameter.data.zero_()
    server.publish(workload, net)
    assert fed(["ask", workload, "Fever", "--compare", *where]) == 0
    trained, base = capsys.readouterr().out.splitlines()
    assert trained.removeprefix("version 2: ") == base.removeprefix("base: "), "this adapter changes nothing"
    table = tmp_path / "questions.csv"
    table.write_bytes('\ufeffquestion;topic\r\nFever;1\r\n\r\n"Cough; dry";2\r\nPain\r\n'.encode())
    steps = []
    monkeypatch.setattr(
        "federated._use.predictors.partial_file.progress",
        lambda *start: steps.append(start) or nullcontext(steps.append),
    )
    monkeypatch.setattr("federated._use.predictors.chat.Answerer", OneAtATime)
    assert fed(["ask", workload, "--file", str(table), "--compare", "1", *where]) == 0
    assert steps == [("version 2", 3, 0), 1, 1, 1, ("version 1", 3, 0), 1, 1, 1]
    lines = (tmp_path / "questions-answers.csv").read_text("utf-8-sig").splitlines()
    assert lines[0] == "question;topic;version 2;version 1" and len(lines) == 4
    assert lines[1].split(";")[2] != lines[1].split(";")[3] and lines[2].startswith('"Cough; dry";2;')
    assert lines[3].startswith("Pain;;")
    (tmp_path / "list.csv").write_text('"Has she, who coughs, a fever?"\nMay she go home?\n')
    assert fed(["ask", workload, "--file", str(tmp_path / "list.csv"), *where]) == 0
    lines = (tmp_path / "list-answers.csv").read_text("utf-8-sig").splitlines()
    assert lines[0] == "question,version 2" and lines[1].startswith('"Has she, who coughs, a fever?",')
    assert len(lines) == 3
    for out, reason in (
        ("answers.xls", "use .xlsx, .parquet, .jsonl or .csv"),
        ("nowhere/answers.csv", "there is no folder"),
    ):
        assert fed(["ask", workload, "--file", str(table), "--out", str(tmp_path / out), *where]) == 1
        assert reason in capsys.readouterr().err
    book = pytest.importorskip("openpyxl").Workbook()
    book.active.append(["question"])
    book.active.append(["Fever"])
    book.save(tmp_path / "questions.xlsx")
    assert fed(["ask", workload, "--file", str(tmp_path / "questions.xlsx"), *where]) == 0
    assert (tmp_path / "questions-answers.csv").read_text("utf-8-sig").startswith("question,version 2\nFever,")
    book.create_sheet("more").append(["question"])
    book.save(tmp_path / "questions.xlsx")
    assert fed(["ask", workload, "--file", str(tmp_path / "questions.xlsx"), *where]) == 1
    assert "Answer with sheet=Sheet or sheet=more, using --answer" in capsys.readouterr().err


@one_family
def test_a_site_keeps_the_result(
    tokenizer: Any,
    family: str,
    ollama: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    adapt(adapted(family, tokenizer, tmp_path / "base")).save(tmp_path / "file")
    told = {"FED_MODEL": str(tmp_path / "file"), "OLLAMA_HOST": ollama}
    monkeypatch.setenv("PATH", str(Path(installed_program("ollama")).parent), prepend=os.pathsep)
    for name, value in told.items():
        monkeypatch.setenv(name, value)
    for workload, version, name in (
        ("Clinic notes", "2", "clinic-notes"),
        ("clinic-notes", "3", "clinic-notes-2"),
        ("Clinic notes", "10", "clinic-notes"),
    ):
        monkeypatch.setenv("FED_WORKLOAD", workload)
        monkeypatch.setenv("FED_VERSION", version)
        assert fed(["install-model", str(tmp_path / "models")]) == 0
        assert capsys.readouterr().out == f"ollama run {name}\n"
    folder = tmp_path / "models"
    assert sorted(path.name for path in folder.iterdir()) == [
        "clinic-notes-10",
        "clinic-notes-3",
        "current",
        "newest.json",
    ]
    assert fed(["ask", str(folder), "Fever", "--max-new-tokens", "3"]) == 0
    # Somebody makes a model and a folder of their own with these names.
    (tmp_path / "base/Modelfile").write_text("FROM .")
    create(ollama, "Clinic-Notes", tmp_path / "base")
    own = models()["clinic-notes"]
    (folder / "clinic-notes-11").mkdir()
    monkeypatch.setenv("FED_VERSION", "11")
    capsys.readouterr()
    assert fed(["install-model", str(folder)]) == 0
    assert capsys.readouterr().out == "ollama run clinic-notes-3\n"
    assert models()["clinic-notes"] == own and list((folder / "clinic-notes-11").iterdir()) == []
    # Without Ollama, and with one that does not answer.
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        monkeypatch.setenv("OLLAMA_HOST", f"127.0.0.1:{silent.getsockname()[1]}")
        for path, problem in ((os.environ["PATH"], "; Ollama could not import it: .*"), ("/usr/bin:/bin", "")):
            monkeypatch.setenv("PATH", path)
            assert fed(["install-model", str(folder)]) == 0
            use = rf'the model is in (\S+/clinic-notes-2-11); try it with fed ask \1 "TEXT"{problem}\n'
            said = re.fullmatch(use, capsys.readouterr().out)
            assert said is not None and fed(["ask", said[1], "Fever", "--max-new-tokens", "3"]) == 0
            capsys.readouterr()


@one_family
def test_labels(tokenizer: Any, server: federated.Server, cluster: Cluster, tmp_path: Path, capsys: Any) -> None:
    """Those that the workload names are the classes of the merged model."""
    shape = {"hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 8}
    transformers.BertModel(transformers.BertConfig(vocab_size=len(tokenizer), **shape)).save_pretrained(tmp_path)
    tokenizer.save_pretrained(tmp_path)
    net = transformers.BertForSequenceClassification.from_pretrained(tmp_path, num_labels=3)
    net = peft.get_peft_model(net, peft.LoraConfig(task_type="SEQ_CLS", r=2, target_modules=["query"]))
    net.base_model.model.classifier.modules_to_save["default"].bias.data[1] = 100
    server.publish("triage", net)
    training = {"recipe": "text", "base": {"name": str(tmp_path)}, "options": {"labels": ["urgent", "soon", "later"]}}
    server._coordinator.call("set_training", workload_id=server._coordinator.workload_id("triage"), training=training)
    assert fed(["ask", "triage", "Fever", "--dsn", cluster.dsn("alice")]) == 0
    assert capsys.readouterr().out == "soon\n"
    assert "| Base model | " in server.version("triage").card


def test_what_other_programs_read() -> None:
    rope = {
        "full_attention": {"rope_type": "linear", "factor": 8.0, "rope_theta": 1e6},
        "sliding_attention": {"rope_theta": 1e4},
    }
    found = with_older_names({"rope_parameters": rope})
    assert (found["rope_theta"], found["rope_local_base_freq"]) == (1e6, 1e4)
    assert found["rope_scaling"] == {"rope_type": "linear", "factor": 8.0}
    assert with_older_names({"n_positions": 9}) == {"n_positions": 9}


@one_family
def test_the_manual(
    family: str,
    cluster: Cluster,
    server: federated.Server,
    tokenizer: Any,
    ollama: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Run the manual's exports as they are printed, with the programs that are here."""
    server.publish("support", build(family, tokenizer, tmp_path / "base", is_silent=True))
    docs = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs")
    guide, reference = (docs / "use.md").read_text(), (docs / "reference/predictions.md").read_text()
    pages = guide.replace("bookings", "support") + reference
    shell = re.findall(r"test_forms.py -->\n```sh\n(.*?)^```", pages, re.MULTILINE | re.DOTALL)
    scripts = re.findall(r"^```python\n(.*?)^```", reference, re.MULTILINE | re.DOTALL)
    assert (len(shell), len(scripts)) == (4, 2)
    places = [
        package_programs(tmp_path / "bin"),
        Path(installed_program("ollama")).parent,
        *os.environ["PATH"].split(os.pathsep),
    ]
    env = {
        **os.environ,
        "PATH": os.pathsep.join(map(str, places)),
        "OLLAMA_HOST": ollama,
        "PYTHONPATH": os.pathsep.join(sys.path),
    }
    env |= {"PGHOST": str(cluster.socket), "PGUSER": "alice", "PGDATABASE": "federated"}
    done = subprocess.run(
        ["bash", "-ec", "\n".join(shell)], cwd=tmp_path, env=env, capture_output=True, text=True, timeout=1200
    )
    assert done.returncode == 0, done.stderr
    monkeypatch.chdir(tmp_path)
    for script in scripts:
        exec(script, {})
    assert (tmp_path / "support.gguf").read_bytes()[:4] == b"GGUF"
