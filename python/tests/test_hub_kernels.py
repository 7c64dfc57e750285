"""No recipe loads a kernel from the Hub, unless the machine's owner has asked for it."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import os
import sys

import pytest
import transformers
from chat_bases import TEMPLATES, write_base
from test_gpu import gpu, workload  # noqa: F401

from federated import FederatedError
from federated._bases import load
from federated._bases.hub_kernels import VARIABLE
from federated._site.service import KEPT
from federated.recipes import memory, recipe_of

kernels = pytest.importorskip("kernels")


@pytest.fixture(autouse=True)
def no_choice(monkeypatch):
    monkeypatch.delenv(VARIABLE, raising=False)


@pytest.fixture
def base(tmp_path):
    return write_base(tmp_path / "base", TEMPLATES["turns"][0])


@pytest.mark.parametrize("value", [None, "0", "1"])
def test_only_the_owner_turns_kernels_on(value, base, monkeypatch):
    if value:
        monkeypatch.setenv(VARIABLE, value)
    loader = kernels.get_kernel
    assert load(transformers.AutoModelForCausalLM, base).use_kernels == (value == "1")
    assert os.environ.get(VARIABLE) == value and kernels.get_kernel is loader and KEPT.fullmatch(VARIABLE)


def test_a_programs_own_model_keeps_its_kernels(base):
    own = transformers.AutoModelForCausalLM.from_pretrained(base)
    load(transformers.AutoModelForCausalLM, base)
    assert own.train().use_kernels


@pytest.mark.parametrize("gpu", ["cuda"], indirect=True)
def test_a_custom_recipe_gets_no_kernels(base, workload, gpu):
    recipe = recipe_of({**workload("chat")[0].training, "recipe": "federated.recipes.chat:Chat"})
    recipe.build = lambda: transformers.AutoModelForCausalLM.from_pretrained(base).to(recipe.device)
    assert not memory.build(recipe).train().use_kernels
    recipe.build = lambda: transformers.integrations.hub_kernels.get_kernel("none/none", version=1)
    with pytest.raises(FileNotFoundError, match=f"set {VARIABLE}=1"):
        memory.build(recipe)


@pytest.fixture
def bitsandbytes(tmp_path, monkeypatch):
    """Return the file of a package that takes the place of the real one."""
    monkeypatch.syspath_prepend(tmp_path)
    # This restores the entry afterwards, even if there was none.
    monkeypatch.setitem(sys.modules, "bitsandbytes", None)
    del sys.modules["bitsandbytes"]
    return tmp_path / "bitsandbytes.py"


def test_a_broken_bitsandbytes_counts_as_missing(base, bitsandbytes, capsys):
    bitsandbytes.write_text("raise RuntimeError('no CUDA library')\n")
    load(transformers.AutoModelForCausalLM, base)
    assert "no CUDA library" in capsys.readouterr().err
    with pytest.raises(FederatedError, match="needs the package bitsandbytes"):
        load(transformers.AutoModelForCausalLM, base, load_in_4bit=True)


def test_the_import_of_bitsandbytes_gets_no_kernel(base, bitsandbytes):
    """The real package asks for one only on a CPU with native bfloat16."""
    bitsandbytes.write_text("from kernels import get_kernel\n")
    load(transformers.AutoModelForCausalLM, base)
    with pytest.raises(FileNotFoundError, match=f"set {VARIABLE}=1"):
        sys.modules["bitsandbytes"].get_kernel("none/none")


def test_a_base_cannot_select_a_kernel(base):
    config = json.loads((base / "config.json").read_text())
    (base / "config.json").write_text(json.dumps(config | {"text_config": {"experts_implementation": "sonicmoe"}}))
    with pytest.raises(FederatedError, match="remove that key"):
        load(transformers.AutoModelForCausalLM, base)
