"""Writes a tiny base model of each kind, and a folder of labelled images, into the current directory."""

import json
from pathlib import Path

import transformers
from chat_bases import TEMPLATES, tokenizer_with, write_base
from PIL import Image

SHAPE = {"hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
PREPROCESSING = {
    "image_processor_type": "BitImageProcessor",
    "size": {"shortest_edge": 16},
    "crop_size": {"height": 16, "width": 16},
}

write_base(Path("chat-base"), TEMPLATES["turns"][0])

tokenizer = tokenizer_with(None)
tokenizer.save_pretrained("text-base")
config = transformers.BertConfig(vocab_size=len(tokenizer), intermediate_size=16, **SHAPE)
transformers.BertModel(config).save_pretrained("text-base")

transformers.Dinov2Model(transformers.Dinov2Config(image_size=16, patch_size=8, **SHAPE)).save_pretrained("image-base")
Path("image-base/preprocessor_config.json").write_text(json.dumps(PREPROCESSING))

for folder in ("samples/red", "samples/blue", "new"):
    Path(folder).mkdir(parents=True)
    for number in range(3):
        Image.new("RGB", (20 + number, 20), "blue" if "blue" in folder else "red").save(f"{folder}/{number}.png")
