"""A site with a large base installs only the adapter, which every loader and the server can use."""

import gc
import json
import re
import subprocess
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import peft
import pytest
import torch
import transformers
from chat_bases import TEMPLATES, write_base
from sites import saved_site
from support.coordinator import TREE
from support.serving import Steps, reply_of, same, serving
from support.waiting import PATIENCE, until

import federated
from federated._bases import describe
from federated._island.models import adapt
from federated._model_server import models
from federated._site.consent.screen import disk_space
from federated._site.enrollment import invited_site
from federated._site.model import install
from federated._site.options import apply_options
from federated._use import adapters
from federated.recipes import new_training, recipe_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
ROWS = {"rows": ["Where is my parcel", "Yes"], "max_new_tokens": 6, "probability": True}


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(install, "MAX_MERGED_BYTES", 1000)
    monkeypatch.setattr(install.shutil, "which", lambda _: None)
    base = describe(str(write_base(tmp_path / "base", TEMPLATES["turns"][0])))
    training = {**new_training("chat"), "base": base}
    return saved_site("north", workload="talk", training=training, install="auto", system="Be brief.")


def installed(site, number, folder=None, **settings):
    net = recipe_of(site.settings.training).build()
    torch.manual_seed(number)
    for weight in (one for one in net.parameters() if one.requires_grad):
        weight.data.normal_(std=0.2)
    adapt(net).save(path := site.folder.path / "version.safetensors")
    file, own = install.ModelFile(path, "talk", number, "abc"), replace(site.settings, **settings)
    return Path(install.install(folder or site.folder.models, file, None, own.training, own)["folder"])


def test_the_adapter_loads_offline_and_answers_as_the_merged_model(site, tmp_path):
    folder, merged = installed(site, 2), installed(site, 2, tmp_path / "other", install="merged")
    assert [path.name for path in folder.glob("*.safetensors")] == ["adapter_model.safetensors"]
    assert federated.load("talk").predict(**ROWS) == same(federated.load(merged).predict(**ROWS))
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder, local_files_only=True)
    ids = tokenizer.apply_chat_template([{"role": "user", "content": "Yes"}], return_tensors="pt")["input_ids"]
    assert "Be brief." in tokenizer.decode(ids[0])
    expected = transformers.AutoModelForCausalLM.from_pretrained(merged)(ids).logits
    for loader in (transformers.AutoModelForCausalLM, peft.AutoPeftModelForCausalLM):
        found = loader.from_pretrained(folder, local_files_only=True)(ids).logits
        torch.testing.assert_close(found, expected, atol=1e-4, rtol=0)


def test_only_a_new_site_with_a_large_base_and_no_ollama_chooses_the_adapter(site, monkeypatch):
    def form(settings):
        return install.form_in_use(settings, training)

    training = site.settings.training
    new = invited_site("https://127.0.0.1:9", {"host_id": "south", "workload": "talk", "training": training}, "a.csv")
    assert form(new.settings) == install.LOCAL_ADAPTER
    stored = json.loads(site.folder.settings.read_text())
    del stored["install"]
    site.folder.settings.write_text(json.dumps(stored))
    joined = type(site)(site.folder).settings
    assert form(joined) == "merged" and form(apply_options(joined, {"--install": "peft"}, {})) == install.LOCAL_ADAPTER
    with monkeypatch.context() as patch:
        patch.setattr(install.shutil, "which", lambda name: name)
        assert form(new.settings) == "merged"
    monkeypatch.setattr(install, "MAX_MERGED_BYTES", 10**9)
    assert form(new.settings) == "merged"


def test_the_server_loads_the_base_once_and_finishes_an_answer_on_its_version(site, monkeypatch):
    monkeypatch.setattr(models, "POLL_SECONDS", PATIENCE)
    expected = {number: federated.load(installed(site, number)).predict(**ROWS) for number in (3, 2)}
    assert expected[2] != expected[3]
    with serving("talk") as served, Steps(served.backend) as steps:
        monkeypatch.setattr(adapters, "load_base", None)
        steps.allowed.release(2)
        running = served.send("/v1/predict", ROWS)
        until(lambda: len(steps.sizes) == 3)
        installed(site, 3)
        served.source.refresh()
        later = served.send("/v1/predict", ROWS)
        steps.release()
        for number, connection in ((2, running), (3, later)):
            reply = reply_of(connection)[1]
            assert (reply["version"], reply["predictions"]) == (number, same(expected[number]))
        old, new = (one.predictor.net.lm_head.weight for one in (served.backend, served.source.current.backend))
        assert old is new


def test_a_base_is_freed_with_its_last_adapter(site):
    predictor = federated.load(installed(site, 2))
    key, _ = adapters.BASES[predictor.net]
    del predictor
    gc.collect()
    assert key not in [own for own, _ in adapters.BASES.values()]


def test_the_guides_hook_asks_vllm_to_replace_the_adapter(tmp_path):
    class Vllm(BaseHTTPRequestHandler):
        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            requests.append((self.path, self.headers["Content-Type"], body))
            self.send_response(200 if len(requests) == 1 else 500)
            self.end_headers()

    (script,) = re.findall(r"```sh\n(# load-adapter.sh\n.*?)```", (TREE / "docs/use.md").read_text(), re.S)
    requests, environment = [], {"FED_MODEL_DIR": "/my models/bookings-2", "no_proxy": "*"}
    with HTTPServer(("127.0.0.1", 0), Vllm) as server:
        Thread(target=server.serve_forever).start()
        command = ["sh", "-c", script.replace(":8000/", f":{server.server_port}/")]
        statuses = [subprocess.run(command, env=environment).returncode for _ in range(2)]
        server.shutdown()
    body = {"lora_name": "bookings", "lora_path": "/my models/bookings-2", "load_inplace": True}
    assert requests[0] == ("/v1/load_lora_adapter", "application/json", body) and statuses[0] == 0 != statuses[1]


def test_the_forecast_of_disk_space_follows_the_form(site, tmp_path):
    merged = replace(site.settings, install="merged")
    size = (tmp_path / "base/model.safetensors").stat().st_size
    assert (
        disk_space(site.settings, tmp_path / "base", 100) < 2000 < 3 * size < disk_space(merged, tmp_path / "base", 100)
    )
