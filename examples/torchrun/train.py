"""Trains a LoRA adapter with TRL's SFTTrainer as one Island, on one device or on several under torchrun."""

import argparse
import json

import federated
import torch
from datasets import Dataset
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForCausalLM, AutoTokenizer
from trl import SFTConfig, SFTTrainer

WORKLOAD = "assistant"
# The conversations in one step, over all processes.
BATCH_SIZE = 8

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--base", default="HuggingFaceTB/SmolLM2-135M-Instruct")
parser.add_argument("--publish", action="store_true", help="create the workload instead of training")
parser.add_argument("--host-id", default="north")
parser.add_argument("--conversations", default="conversations.jsonl")
arguments = parser.parse_args()

base = AutoModelForCausalLM.from_pretrained(arguments.base, dtype=torch.float32)
model = get_peft_model(base, LoraConfig(task_type="CAUSAL_LM", r=8, target_modules="all-linear"))
if arguments.publish:
    federated.connect().publish(WORKLOAD, model)
    raise SystemExit

config = SFTConfig(
    output_dir="trainer-output",
    learning_rate=2e-4,
    use_cpu=not torch.cuda.is_available(),
    bf16=False,
    # The coordinator keeps the model after each round.
    save_strategy="no",
    report_to=[],
)
config.per_device_train_batch_size = max(1, BATCH_SIZE // config.world_size)
with open(arguments.conversations) as file:
    conversations = Dataset.from_list([json.loads(line) for line in file])
trainer = SFTTrainer(
    model,
    config,
    train_dataset=conversations,
    processing_class=AutoTokenizer.from_pretrained(arguments.base),
)
island = federated.Island(arguments.host_id, state_dir="state", policy="policy.json", journal="journal")
island.run(WORKLOAD, trainer)
