"""Runs bench/prepare on small files in the publishers' layouts."""

import importlib
import json
import lzma
from pathlib import Path

import numpy as np
import pandas as pd
import rdata
from PIL import Image
from support.coordinator import TREE


def write_downloads(folder):
    (folder / "adult.test").write_text("|1x3 Cross validator\n25, Private, <=50K.\n")
    (folder / "concrete.csv").write_text("Cement,…\n540.0,0.0,0.0,162.0,2.5,1040.0,676.0,28,79.99\n")
    (folder / "taiwan.csv").write_text("\n".join(["ID", *map(str, range(1, 30_001))]))
    rdata.write_rda(folder / "gusto.rda", {"gusto": pd.DataFrame({"regl": [1.0, 2.0, 3.0], "age": [1.5, 2.5, 3.5]})})
    questions = [{"id": f"A__{number}", "answers": ["x"] * (number % 2)} for number in range(10)]
    contracts = [{"title": "A", "paragraphs": [{"context": "x" * size, "qas": questions}]} for size in (2, 60_001)]
    (folder / "CUADv1.json").write_text(json.dumps({"data": contracts}))
    (folder / "3_GHR_QA").mkdir()
    pairs = (f'<QAPair><Question qtype="t">Why?</Question><Answer>{text}</Answer></QAPair>' for text in ("So.", ""))
    (folder / "3_GHR_QA/1.xml").write_text(f"<Document><QAPairs>{''.join(pairs)}</QAPairs></Document>")
    (cells := folder / "PBC_dataset_normal_DIB/ig").mkdir(parents=True)
    for number in range(152):
        pixels = np.random.default_rng(number % 151).integers(0, 255, (8, 8), np.uint8)
        Image.fromarray(pixels).save(cells / f"{number}.jpg")


def test_downloads_become_inputs(tmp_path, monkeypatch, capsys):
    monkeypatch.syspath_prepend(TREE / "bench")
    prepare = importlib.import_module("quality.prepare").prepare
    (downloads := tmp_path / "downloads").mkdir()
    assert not prepare(downloads, tmp_path / "data")
    write_downloads(downloads)
    assert prepare(downloads, tmp_path / "data") and capsys.readouterr().out.count("differs") == 7
    monkeypatch.chdir(tmp_path / "data")
    assert Path("adult/adult-test.csv").read_text() == "25, Private, <=50K.\n"
    assert pd.read_csv("concrete/concrete.csv").strength.tolist() == [79.99]
    assert pd.read_csv("tables/gusto.csv.gz").age.tolist() == [1.5, 3.5]
    assert pd.read_csv("medquad/medquad_ghr.csv").values.tolist() == [["Why?", "So.", "t"]]
    # This is the sum of the IDs behind the published figures.
    assert pd.read_csv("tables/taiwan.csv.gz").ID.sum() == 299536512
    contract = json.loads(lzma.decompress(Path("cuad/cuad.jsonl.xz").read_bytes()))
    assert contract == {"name": "A", "text": "xx", "8": "No", "9": "Yes"}
    images = {int(path.stem): path.parts[1] for path in Path().glob("blood-cells/*/immature_granulocyte/*")}
    assert sorted(images) == [*range(1, 151)] and [*images.values()].count("test") == 50
    (downloads / "CUADv1.json").write_text("<html>")
    assert not prepare(downloads, Path()) and "failed     cuad" in capsys.readouterr().out
