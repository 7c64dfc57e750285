"""Convert files of ../digits/data.py into the page's drawings: drawings.py FILE.npz... writes FILE.json."""

import json
import sys
from pathlib import Path

import numpy as np

for path in map(Path, sys.argv[1:]):
    data = np.load(path)
    drawings = [
        {"pixels": pixels.tolist(), "label": int(label)}
        for part in ("train", "validation")
        for pixels, label in zip(data[f"{part}_inputs"], data[f"{part}_labels"], strict=True)
    ]
    path.with_suffix(".json").write_text(json.dumps(drawings))
