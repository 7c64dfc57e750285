"""Tells which architectures the tested Ollama converts by itself. Others may, so this leads only to advice."""

from __future__ import annotations

import json
from pathlib import Path

TESTED = "Ollama 0.24"
WORKING = {
    "Gemma2ForCausalLM", "Gemma3ForCausalLM", "Lfm2ForCausalLM", "LlamaForCausalLM", "Mistral3ForConditionalGeneration",
    "Qwen2ForCausalLM", "Qwen3_5ForConditionalGeneration", "Qwen3_5MoeForConditionalGeneration",
}  # fmt: skip
REFUSED = {
    "FalconH1ForCausalLM", "GraniteForCausalLM", "GraniteMoeHybridForCausalLM", "MistralForCausalLM",
    "Qwen3ForCausalLM", "Qwen3MoeForCausalLM",
}  # fmt: skip
CONVERT = (
    "set FEDERATED_LLAMA_CPP to a folder with llama.cpp's source code, so that its converter is used (docs/use.md)"
)


def architecture_of(folder: Path) -> str:
    names = json.loads((folder / "config.json").read_text()).get("architectures") or ["this architecture"]
    return str(names[0])


def ignores_template(folder: Path) -> bool:
    """Tell whether Ollama formats the model's prompts with code of its own, whatever the Modelfile says."""
    return architecture_of(folder).startswith("Gemma4")


def has_unknown_tokenizer(folder: Path) -> bool:
    """Tell whether the tokenizer splits texts as SmolLM2's does. Ollama replaces these rules with its default ones."""
    path = folder / "tokenizer.json"
    rules = json.loads(path.read_text("utf-8")).get("pre_tokenizer") if path.exists() else None
    return any(rule["type"] == "Digits" for rule in (rules or {}).get("pretokenizers", ()))


def conversion_advice(folder: Path) -> str:
    """Return a warning unless Ollama is known to convert and run the model."""
    if (name := architecture_of(folder)) in WORKING:
        if has_unknown_tokenizer(folder):
            return (
                f"{TESTED} splits this model's prompts into other tokens than training did, which can change its"
                " answers. Test them in Ollama, or export the model as merged"
            )
        return ""
    if name in REFUSED:
        return f"{TESTED} cannot import {name} by itself. Before you export, {CONVERT}"
    return f"{TESTED} is not known to run {name} by itself. If it fails, {CONVERT}, and export again"
