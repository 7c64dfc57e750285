"""LoRA on a sentence transformer: predict a Debian package's section from its description."""

import argparse
import time
from typing import Any

import federated
import torch
from packages import SECTIONS, Rows, deal
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForSequenceClassification, AutoTokenizer

BASE = "sentence-transformers/all-MiniLM-L6-v2"
tokenizer = AutoTokenizer.from_pretrained(BASE)


def build(seed: int, adapter: bool) -> Any:
    """MiniLM with a new classifier. With an adapter little is trained, and little travels."""
    torch.manual_seed(seed)
    net = AutoModelForSequenceClassification.from_pretrained(BASE, num_labels=len(SECTIONS))
    if not adapter:
        return net
    lora = LoraConfig(task_type="SEQ_CLS", r=8, target_modules=["query", "value"], layers_to_transform=[3, 4, 5])
    return get_peft_model(net, lora)


def batch(rows: Rows) -> dict[str, torch.Tensor]:
    texts, labels = zip(*rows, strict=True)
    tokens = tokenizer(list(texts), padding=True, truncation=True, max_length=32, return_tensors="pt")
    return {**tokens, "labels": torch.tensor(labels)}


def train(net: Any, task: federated.Task) -> dict[str, float]:
    optimizer = torch.optim.AdamW([p for p in net.parameters() if p.requires_grad], lr=task.learning_rate)
    for _ in range(task.local_epochs):
        for chosen in torch.randperm(len(task.data)).split(task.batch_size):
            loss = net(**batch([task.data[i] for i in chosen])).loss + task.proximal(net)
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
    return {"loss": loss}


def accuracy(net: Any, rows: Rows) -> float:
    right = 0
    with torch.no_grad():
        net.eval()
        for start in range(0, len(rows), 64):
            tokens = batch(rows[start : start + 64])
            right += int((net(**tokens).logits.argmax(1) == tokens["labels"]).sum())
    return right / len(rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--each", type=int, default=60, help="training examples per section")
    parser.add_argument("--test", type=int, default=40, help="test examples per section")
    parser.add_argument("--rounds", type=int, default=8)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--ways", default="federated central north south west", help="the runs to compare; also full, prox and secure")
    options = parser.parse_args()
    torch.set_num_threads(1)
    sites, held = deal(options.each, options.test, options.seed)
    everything: Rows = [row for rows in sites.values() for row in rows]
    ways: dict[str, tuple[dict[str, Rows], dict[str, Any]]] = {
        "federated": (sites, {}),
        "central": ({"all": everything}, {}),
        **{site: ({site: rows}, {}) for site, rows in sites.items()},
        "full": (sites, {"learning_rate": 5e-5}),
        "prox": (sites, {"algorithm": "fed_prox", "proximal_mu": 0.01}),
        "secure": (sites, {"secure_aggregation": True}),
    }
    for way in options.ways.split():
        data, config = ways[way]
        net = build(options.seed, adapter=way != "full")
        began = time.monotonic()
        run = federated.simulate(
            "sections", net, train, sites=data, rounds=options.rounds, seed=options.seed, show=False,
            **{"local_epochs": 1, "learning_rate": 2e-3, "batch_size": 16, **config},
        )  # fmt: skip
        run.server.version("sections").load(net)
        run.best().save(f"sections-{way}")
        seconds = (time.monotonic() - began) / options.rounds
        print(f"{way:<10} accuracy={accuracy(net, held):.3f} seconds_a_round={seconds:.1f}", flush=True)


if __name__ == "__main__":
    main()
