"""Models that people really have, by their names on the Hugging Face Hub."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from federated._island.models import adapt

torch = pytest.importorskip("torch")
peft = pytest.importorskip("peft")
transformers = pytest.importorskip("transformers")
safetensors_torch = pytest.importorskip("safetensors.torch")

pytestmark = pytest.mark.slow(part="examples")

# Tests are offline but for this.
DOWNLOAD = """
import sys, huggingface_hub
huggingface_hub.snapshot_download(sys.argv[1], allow_patterns=["*.json", "model.safetensors"])
"""


def from_hub(name: str, kind: str) -> Any:
    online = {variable: value for variable, value in os.environ.items() if variable != "HF_HUB_OFFLINE"}
    done = subprocess.run([sys.executable, "-c", DOWNLOAD, name], env=online, capture_output=True, text=True)
    if done.returncode != 0:
        pytest.skip(f"{name} cannot be downloaded: {done.stderr.strip().splitlines()[-1]}")
    return getattr(transformers, kind).from_pretrained(name)


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("google-t5/t5-small", "AutoModelForSeq2SeqLM"),
        ("openai/whisper-tiny", "AutoModelForSpeechSeq2Seq"),
        ("HuggingFaceTB/SmolLM2-135M-Instruct", "AutoModelForCausalLM"),
    ],
)
def test_a_model_and_its_adapter(name: str, kind: str, tmp_path: Path) -> None:
    net = from_hub(name, kind)
    adapt(net).save(tmp_path / "model")
    other = getattr(transformers, kind).from_config(net.config)
    adapt(other).restore(tmp_path / "model")
    for tensor, value in net.state_dict().items():
        assert torch.equal(other.state_dict()[tensor].to(value.dtype), value), tensor

    adapted = peft.get_peft_model(net, peft.LoraConfig(r=2, target_modules="all-linear"))
    model = adapt(adapted)
    assert model.save(tmp_path / "adapter") is None, "all of the file is trained"
    adapted.save_pretrained(tmp_path / "theirs")
    theirs = safetensors_torch.load_file(tmp_path / "theirs" / "adapter_model.safetensors")
    assert model.read(theirs).keys() == theirs.keys() == safetensors_torch.load_file(tmp_path / "adapter").keys()
