"""Checks that an export reaches Ollama with its system message and its base's config, or says why not."""

# ruff: noqa: F811 - the tests take an imported fixture
import json
import os
from pathlib import Path

import peft
import pytest
import transformers
from chat_bases import PROMPT, TEMPLATES, TURNS, write_base
from families import FAMILIES, write_family
from support.answering import save_model
from test_forms import ask, create, installed_program, ollama  # noqa: F401

from federated._bases import Base
from federated._use.exports.formats import write_ollama
from federated._use.exports.layout import merged_config
from federated._use.exports.ollama import REFUSED, WORKING, conversion_advice, into_ollama, write_modelfile
from federated._use.exports.system_message import write_system
from federated.errors import FederatedError

QUESTION = {"role": "user", "content": "today?"}
AWKWARD = 'a\u00a0b\u3000c\u200cd\te\r\n"""\n{{ .Prompt }} {{ currentDate }} \\n \U0001f600 }} {'


def assert_same_prompts(ollama, folder, *conversations):
    create(ollama, "system", folder)
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
    for messages in conversations:
        shown = ask(f"http://{ollama}/api/chat", model="system", messages=messages, _debug_render_only=True)
        expected = tokenizer.apply_chat_template(messages, add_generation_prompt=True, tokenize=False)
        assert shown["_debug_info"]["rendered_template"] == expected.removeprefix("<s>")


@pytest.mark.parametrize(
    ("kind", "system"),
    [("turns", AWKWARD), ("moves", AWKWARD), ("strict", AWKWARD), ("turns", '"Ä" {{ currentDate }}\n\n{"a": "b"} "')],
    ids=["turns", "moves", "strict", "printable"],
)
def test_the_system_message_arrives_unchanged(ollama, tmp_path, kind, system):
    write_system(write_base(tmp_path, TEMPLATES[kind][0]), system)
    write_modelfile(tmp_path)
    assert system in transformers.AutoTokenizer.from_pretrained(tmp_path).apply_chat_template(
        [QUESTION], tokenize=False
    )
    later = [QUESTION, {"role": "assistant", "content": "No"}, QUESTION]
    assert_same_prompts(ollama, tmp_path, [QUESTION], later, [{"role": "system", "content": "Be brief."}, *later])


def test_a_bases_own_system_message_arrives_unchanged(ollama, tmp_path):
    default = "{% if messages[0].role != 'system' %}<|turn|>system\nOui\u00a0!<|end|>\n{% endif %}"
    write_modelfile(write_base(tmp_path, default + TURNS + PROMPT))
    assert_same_prompts(ollama, tmp_path, [QUESTION])


def test_a_family_whose_template_ollama_ignores_gets_a_warning(tmp_path, capsys):
    config = write_base(tmp_path, TURNS + PROMPT) / "config.json"
    config.write_text(config.read_text().replace("LlamaForCausalLM", "Gemma4ForCausalLM"))
    write_system(tmp_path, "Oui\u00a0!")
    write_modelfile(tmp_path)
    assert "send the message with each request" in capsys.readouterr().err
    assert 'SYSTEM """Oui' in (tmp_path / "Modelfile").read_text()


@pytest.mark.parametrize(("kind", "penalty"), [("json", 1), ("label", 1), ("text", 1.1)])
def test_json_and_labels_are_exported_without_a_penalty(tmp_path, kind, penalty):
    training = json.loads((save_model(base := tmp_path / "base", kind) / "recipe.json").read_text())
    (base / "generation_config.json").write_text('{"repetition_penalty": 1.1}')
    write_ollama(base, out := tmp_path / "out", Base(str(base), training=training))
    assert json.loads((out / "generation_config.json").read_text()).get("repetition_penalty", 1) == penalty
    # A model that an earlier version has installed still has the base's settings.
    write_modelfile(base)
    for folder in (out, base):
        assert f"PARAMETER repeat_penalty {penalty}\n" in (folder / "Modelfile").read_text()


def test_a_tokenizer_whose_rules_ollama_replaces_gets_a_warning(tmp_path):
    assert not conversion_advice(write_base(tmp_path, TURNS + PROMPT))
    rules = {"type": "Sequence", "pretokenizers": [{"type": "Digits"}, {"type": "ByteLevel"}]}
    (tmp_path / "tokenizer.json").write_text(json.dumps({"pre_tokenizer": rules}))
    assert "other tokens than training" in conversion_advice(tmp_path)


def test_granite_keeps_its_config_and_is_sent_to_llama_cpp(ollama, tmp_path, monkeypatch, capsys):
    base = write_family("Granite 4 hybrid", tmp_path / "base")
    own = json.loads((base / "config.json").read_text()) | {"layer_types": ["mamba", "attention"]}
    (base / "config.json").write_text(json.dumps(own))
    net = transformers.AutoModelForCausalLM.from_pretrained(base)
    peft.get_peft_model(net, peft.LoraConfig(task_type="CAUSAL_LM", target_modules=["q_proj"])).save_pretrained(
        tmp_path
    )
    write_ollama(tmp_path, out := tmp_path / "out", Base(str(base)))
    assert json.loads((out / "config.json").read_text()).items() >= own.items()
    assert "cannot import GraniteMoeHybridForCausalLM" in capsys.readouterr().err

    monkeypatch.setenv("PATH", str(Path(installed_program("ollama")).parent), prepend=os.pathsep)
    monkeypatch.setenv("OLLAMA_HOST", ollama)
    with pytest.raises(FederatedError, match=r"unsupported architecture .*; set FEDERATED_LLAMA_CPP"):
        into_ollama(out, "granite", None)

    saved = json.loads(net.config.to_json_string()) | {"vocab_size": 999}
    assert merged_config(base, saved)["vocab_size"] == 999


def families_that(outcome):
    page = Path(os.environ.get("FEDERATED_TREE", Path(__file__).parents[2]), "docs/reference/bases.md").read_text()
    return next(line for line in page.splitlines() if line.startswith(f"| {outcome}")).split("|")[2].strip().split(", ")


def test_the_manual_lists_the_families_that_exports_know():
    works, knows, refuses = map(families_that, ("works", "knows the", "refuses the"))
    assert sorted(works + knows + refuses) == sorted(FAMILIES)
    assert {FAMILIES[name].architecture for name in works} == WORKING
    assert [name for name in FAMILIES if FAMILIES[name].architecture in REFUSED] == refuses


@pytest.mark.slow(part="families")
@pytest.mark.parametrize("name", [name for name, one in FAMILIES.items() if one.architecture in WORKING | REFUSED])
def test_ollama_treats_a_family_as_listed(ollama, tmp_path, name):
    write_modelfile(write_family(name, tmp_path))
    if FAMILIES[name].architecture in REFUSED:
        with pytest.raises(AssertionError, match="unsupported architecture"):
            create(ollama, "family", tmp_path)
    else:
        create(ollama, "family", tmp_path)
        options = {"stream": False, "options": {"num_predict": 1}}
        assert ask(f"http://{ollama}/api/generate", model="family", prompt="Yes", raw=True, **options)["done"]
