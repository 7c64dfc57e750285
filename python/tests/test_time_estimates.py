"""Checks the times on the consent screen, with a clock that counts tokens."""

# ruff: noqa: F811 - the tests take imported fixtures
import json
import time
from random import Random

import pytest
import torch
from sites import proposal_of, saved_site
from test_gpu import gpu, no_device_chosen, workload  # noqa: F401 - fixtures

from federated._site.consent import screen
from federated._site.consent.dry_run import DryRun, DryRunTask, dry_run
from federated._site.data import SiteData
from federated._site.gate import Gate
from federated.recipes import Examples


@pytest.mark.parametrize("config", [{}, {"local_steps": 20}])
@pytest.mark.parametrize("system", ["Hi", "Be brief. " * 10])
def test_a_round_with_skewed_lengths_takes_the_stated_time(config, system, workload, monkeypatch):
    recipe, random, ticks = workload("chat")[0], Random(0), []
    recipe.training["config"] = config = {**recipe.config, **config, "seed": 0}
    lengths = sorted((min(200, 1 + int(random.lognormvariate(2.5, 1.2))) for _ in range(240)), reverse=True)
    texts = ((system, "".join(random.choices("abcdef", k=length)), "ok") for length in lengths)
    roles = ("system", "user", "assistant")
    talks = [[{"role": role, "content": text} for role, text in zip(roles, one, strict=True)] for one in texts]
    data, net = Examples(talks[::2], talks[1::2], {}), recipe.build()
    embedding = net.get_input_embeddings()
    embedding.register_forward_pre_hook(lambda _, ids: ticks.append(ids[0].numel() * (1 + torch.is_grad_enabled())))
    monkeypatch.setattr(time, "monotonic", lambda: sum(ticks))
    stated = dry_run(recipe, data, net).seconds
    ticks.clear()
    with torch.no_grad():
        recipe.session_metrics(net, task := DryRunTask(data, config, 1, 10))
    recipe.train(net.train(), task)
    assert stated == pytest.approx(sum(ticks), rel=0.12)


@pytest.mark.parametrize("gpu", ["cuda"], indirect=True)
def test_the_time_of_a_gpu_counts_captures_once_and_checks_once_a_round(workload, gpu, monkeypatch):
    recipe, random, passes = workload("chat")[0], Random(0), []
    recipe.training["config"] = config = {**recipe.config, "seed": 0}
    questions = ("".join(random.choices("abcdef", k=random.randint(5, 15))) for _ in range(130))
    talks = [[{"role": "user", "content": text}, {"role": "assistant", "content": "ok"}] for text in questions]
    data, net = Examples(talks[:120], talks[120:], {}), recipe.build()
    # A pass through the model's Python code takes as long as ten replays.
    net.get_input_embeddings().register_forward_pre_hook(lambda *_: passes.append(0.3))
    monkeypatch.setattr(time, "monotonic", lambda: sum(passes) + 0.03 * sum(graph.replays for graph in gpu.graphs))
    stated = dry_run(recipe, data, net)
    for _ in range(2):
        start = time.monotonic()
        with torch.no_grad():
            recipe.session_metrics(net, task := DryRunTask(data, config, 1, 10))
        recipe.train(net.train(), task)
    assert stated.seconds == pytest.approx(time.monotonic() - start, rel=0.15) and stated.first_seconds > 0.5


@pytest.mark.parametrize(
    ("first_seconds", "rules", "sent"),
    [(18010, {}, 18000), (70, {}, 60), (50, {}, None), (18010, {"secagg_weights": "hidden"}, None)],
)
def test_the_time_of_a_first_round_is_sent_only_with_the_row_count(
    first_seconds, rules, sent, workload, tmp_path, monkeypatch, capsys
):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr(SiteData, "dry_run", lambda _: DryRun(100, 1, {}, [], first_seconds))
    recipe, _, file = workload("table")
    (policy := tmp_path / "policy.json").write_text(json.dumps(rules))
    site = saved_site("north", training=recipe.training, file=str(file), split_salt="a", policy=str(policy))
    screen.show(proposal := proposal_of(site))
    assert Gate(proposal.site.settings).summary().get("startup_seconds") == sent
    assert ("The first one after" in " ".join(capsys.readouterr().out.split())) == (first_seconds >= 60)


@pytest.mark.parametrize(
    ("is_declared", "seconds", "option", "is_new", "compares"),
    [
        (True, 9000, None, True, False),
        (True, 9000, True, True, True),
        (True, 9000, None, False, True),
        (True, 10, None, True, True),
        (False, 9000, None, True, False),
    ],
)
def test_only_a_new_chat_site_skips_a_long_comparison_unasked(
    is_declared, seconds, option, is_new, compares, workload, tmp_path, monkeypatch, capsys
):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setattr(SiteData, "dry_run", lambda _: DryRun(seconds, 1, {}, []))
    recipe, _, file = workload("chat", **({"inputs": ["question"], "target": "answer"} if is_declared else {}))
    site = saved_site("north", training=recipe.training, file=str(file), split_salt="a", compare=True)
    if is_new:
        site.folder.settings.unlink()
    screen.show(proposal := proposal_of(site, options={"--compare": option}))
    printed = capsys.readouterr().out
    assert (
        proposal.site.settings.compare == compares
        and ("--compare no skips it" if compares else "pass --compare yes.") in printed
    )
    assert ("A round takes about 2.5 hours" in printed) == (seconds == 9000) and "Disk space: up to" in printed
