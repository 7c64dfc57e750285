"""A model that was trained with any kind of chat template answers alike in fed ask, transformers and Ollama."""

import peft
import pytest
import torch
import transformers
from chat_bases import TEMPLATES, token_loss, write_base
from test_forms import ask, create, ollama  # noqa: F401

from federated._commands import run as fed
from federated._site.consent.dry_run import DryRunTask
from federated.recipes import Examples, recipe_of

FIRST = [{"role": "user", "content": "Where is my parcel?"}]
LATER = [*FIRST, {"role": "assistant", "content": "Yes it left."}, {"role": "user", "content": "today?"}]
ANSWERS = ((FIRST, "Yes it left."), (LATER, "No, no, no"))


def taught(server, name, folder, **training):
    """A version that has learned both answers. `training` replaces what a new workload stores."""
    stored = {**server.create(name, "chat", base=str(folder)).training, **training}
    server._coordinator.call("set_training", workload_id=server._coordinator.workload_id(name), training=stored)
    recipe = recipe_of(stored)
    torch.manual_seed(0)
    net = recipe.build()
    data = Examples([[*LATER, {"role": "assistant", "content": ANSWERS[1][1]}]], [], {})
    trial = DryRunTask(data, {"local_epochs": 80, "batch_size": 1, "learning_rate": 0.005, "seed": 0})
    recipe.train(net, trial)
    assert token_loss(recipe, net, data.trained) < 0.1
    return server.publish(name, net), recipe


def generated(net, tokenizer, messages, **options):
    prompt = tokenizer.apply_chat_template(messages, add_generation_prompt=True, return_tensors="pt", return_dict=True)
    tokens = net.generate(**prompt, max_new_tokens=30, **options)[0, prompt["input_ids"].shape[1] :]
    return prompt["input_ids"].shape[1], tokens.tolist()


@pytest.mark.parametrize("kind", TEMPLATES)
def test_the_same_answer_and_the_same_end(server, cluster, ollama, kind, tmp_path, monkeypatch, capsys):  # noqa: F811
    template, end = TEMPLATES[kind]
    monkeypatch.setenv("FEDERATED_BASE", str(write_base(tmp_path / "base", template)))
    version, _ = taught(server, f"exports {kind}", tmp_path / "base")
    folder = version.save(tmp_path / "out", "ollama")
    create(ollama, "taught", folder)
    for model in ([str(folder)], [version.workload, "--dsn", cluster.dsn("alice")]):
        capsys.readouterr()
        assert fed(["ask", model[0], FIRST[0]["content"], *model[1:]]) == 0
        assert capsys.readouterr().out == f"{ANSWERS[0][1]}\n"
    net = transformers.AutoModelForCausalLM.from_pretrained(folder)
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
    for messages, answer in ANSWERS:
        length, tokens = generated(net, tokenizer, messages)
        assert tokenizer.decode(tokens).lstrip() == answer + end
        said = ask(
            f"http://{ollama}/api/chat", model="taught", messages=messages, stream=False, options={"num_predict": 30}
        )
        assert (said["message"]["content"].lstrip(), said["done_reason"]) == (answer, "stop")
        assert (said["prompt_eval_count"], said["eval_count"]) == (length, len(tokens))
    if kind != "strict":
        messages = [{"role": "system", "content": "Be brief."}, *LATER]
        shown = ask(f"http://{ollama}/api/chat", model="taught", messages=messages, _debug_render_only=True)
        text = tokenizer.apply_chat_template(messages, add_generation_prompt=True, tokenize=False)
        assert shown["_debug_info"]["rendered_template"] == text.removeprefix("<s>")


@pytest.mark.parametrize(
    ("kind", "training", "prompt"),
    [
        ("missing", {"recipe_revision": 1}, "parcel?\nassistant: "),
        ("rewrites", {"recipe_revision": 1}, "<|turn|>assistant\n"),
        ("rewrites", {"options": {"reasoning": True}}, "<|turn|>assistant\n"),
        ("rewrites", {}, "</think>\n\n"),
    ],
)
def test_an_adapter_is_prompted_as_it_was_trained(server, kind, training, prompt, tmp_path, monkeypatch):
    template, end = TEMPLATES[kind]
    monkeypatch.setenv("FEDERATED_BASE", str(write_base(tmp_path / "base", template)))
    version, recipe = taught(server, f"adapter {kind} {list(training)}", tmp_path / "base", **training)
    folder = version.save(tmp_path / "out", "peft")
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
    assert tokenizer.chat_template == recipe.tokenizer.chat_template == version.open()[1].chat_template
    assert tokenizer.apply_chat_template(FIRST, add_generation_prompt=True, tokenize=False).endswith(prompt)
    net = peft.AutoPeftModelForCausalLM.from_pretrained(folder)
    _, tokens = generated(
        net, tokenizer, FIRST, generation_config=transformers.GenerationConfig.from_pretrained(folder)
    )
    assert tokenizer.decode(tokens).endswith(ANSWERS[0][1] + end)
