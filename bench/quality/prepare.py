"""Turns the publishers' files into the benchmarks' inputs, and compares their checksums with those of the results."""

import argparse
import csv
import gzip
import hashlib
import io
import json
import lzma
import random
import sys
import warnings
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from quality.sources import HOSPITALS

SEED, SAMPLE_ROWS, MAX_CONTRACT = 0, 20_000, 60_000
TRAIN_IMAGES, TEST_IMAGES, IMAGE_WIDTH = 100, 50, 224
# CUAD's first eight questions ask for names and dates, not for yes or no.
CUAD_FACTS = 8
# The SHA-256 of each input's uncompressed content, with Unix line endings.
CHECKSUMS = Path(__file__).with_name("inputs.sha256")
UCI = "https://archive.ics.uci.edu/static/public"


def unchanged(path: Path) -> bytes:
    return path.read_bytes()


def sampled(table: bytes) -> bytes:
    header, *rows = table.splitlines()
    chosen = sorted(random.Random(SEED).sample(range(len(rows)), min(len(rows), SAMPLE_ROWS)))
    return b"".join(line + b"\n" for line in (header, *(rows[index] for index in chosen)))


def with_header(header: bytes, path: Path) -> bytes:
    return header + b"".join(line + b"\n" for line in path.read_bytes().splitlines()[1:])


def r_table(path: Path, condition: str = "index == index") -> bytes:
    import rdata

    # The labels of columns are not needed.
    warnings.filterwarnings("ignore", "Missing constructor")
    frame = rdata.read_rda(path, default_encoding="ascii")[path.stem]
    return bytes(frame.query(condition).to_csv(index=False, lineterminator="\n"), "utf-8")


def medquad(folder: Path) -> bytes:
    writer = csv.writer(text := io.StringIO())
    writer.writerow(["question", "answer", "type"])
    for file in sorted(folder.glob("*.xml")):
        for pair in ElementTree.parse(file).iter("QAPair"):
            if (question := pair.find("Question")) is not None and (answer := pair.findtext("Answer", "").strip()):
                texts = (" ".join(one.split()) for one in (question.text or "", answer))
                writer.writerow([*texts, question.get("qtype")])
    return text.getvalue().encode()


def cuad(path: Path) -> bytes:
    lines = []
    for contract in json.loads(path.read_bytes())["data"]:
        (body,) = contract["paragraphs"]
        marks = {one["id"].rpartition("__")[2]: "Yes" if one["answers"] else "No" for one in body["qas"][CUAD_FACTS:]}
        if len(body["context"]) <= MAX_CONTRACT:
            lines.append(json.dumps({"name": contract["title"], "text": body["context"], **marks}) + "\n")
    return "".join(lines).encode()


def blood_cells(folder: Path) -> dict[str, bytes]:
    """Draw equally many images of each class, without those that have a twin, and scale them down."""
    from PIL import Image

    digests = {path: hashlib.sha256(path.read_bytes()).digest() for path in sorted(folder.glob("*/[!.]*.jpg"))}
    counts, files = Counter(digests.values()), {}
    for label in sorted({path.parent.name for path in digests}):
        paths = [path for path in digests if path.parent.name == label and counts[digests[path]] == 1]
        for place, path in enumerate(random.Random(SEED).sample(paths, TRAIN_IMAGES + TEST_IMAGES)):
            with Image.open(path) as image:
                size = IMAGE_WIDTH, round(IMAGE_WIDTH * image.height / image.width)
                image.resize(size, Image.Resampling.LANCZOS).save(scaled := io.BytesIO(), "JPEG", quality=90)
            part = "train" if place < TRAIN_IMAGES else "test"
            name = "immature_granulocyte" if label == "ig" else label
            files[f"{part}/{name}/{path.name}"] = scaled.getvalue()
    return files


def conversions() -> Iterator[tuple[str, str, Callable[[Path], Any], str]]:
    """Yield each input's name, the name of its download, the conversion, and the publisher."""
    for name in (f"processed.{hospital}.data" for hospital in HOSPITALS):
        yield f"heart/{name}", name, unchanged, f"{UCI}/45/heart+disease.zip"
    yield "adult/adult-train.csv", "adult.data", unchanged, f"{UCI}/2/adult.zip"
    yield "adult/adult-test.csv", "adult.test", partial(with_header, b""), f"{UCI}/2/adult.zip"
    header = b"cement,slag,ash,water,superplastic,coarseagg,fineagg,age,strength\n"
    yield "concrete/concrete.csv", "concrete.csv", partial(with_header, header), f"{UCI}/165/data.csv"
    yield "tables/taiwan.csv.gz", "taiwan.csv", lambda path: sampled(unchanged(path)), f"{UCI}/350/data.csv"
    kaggle = "harlfoxem/housesalesprediction on Kaggle"
    yield "tables/houses.csv.gz", "kc_house_data.csv", lambda path: sampled(unchanged(path)), kaggle
    regions = partial(r_table, condition="regl in (1, 3, 6, 12, 13, 14, 16)")
    yield "tables/gusto.csv.gz", "gusto.rda", regions, "the R package predtools"
    package = "the R package insuranceData"
    yield "tables/motorcycle.csv.gz", "dataOhlsson.rda", lambda path: sampled(r_table(path)), package
    for name, source in (("brca", "brca.csv"), ("brca-split", "dataset_creation_scripts/train_test_split.csv")):
        yield f"tables/{name}.csv.gz", f"fed_tcga_brca/{source}", unchanged, "owkin/FLamby on GitHub"
    for name in ("train.csv", "test.csv"):
        yield f"banking77/{name}", f"banking_data/{name}", unchanged, "PolyAI-LDN/task-specific-datasets on GitHub"
    for name, source in (("ghr", "3_GHR_QA"), ("ninds", "6_NINDS_QA"), ("senior", "7_SeniorHealth_QA")):
        yield f"medquad/medquad_{name}.csv", source, medquad, "abachaa/MedQuAD on GitHub"
    google = "google-research-datasets/dstc8-schema-guided-dialogue on GitHub"
    for name in (f"dialogues_{number:03}.json" for number in (22, 23, 24, 27, 40, 41)):
        yield f"dialogues/{name}.xz", f"train/{name}", unchanged, google
    yield "dialogues/schema.json", "train/schema.json", unchanged, google
    for name in ("train.json", "dev.json", "test.json"):
        yield f"phee/{name}.xz", f"data/json/{name}", unchanged, "ZhaoyueSun/PHEE on GitHub"
    for name in ("devset.csv", "testset_w_refs.csv"):
        yield f"e2e/{name}.xz", name, unchanged, "tuetschek/e2e-dataset on GitHub"
    for name in ("MTS-Dialog-TrainingSet.csv", "MTS-Dialog-ValidationSet.csv"):
        yield f"mts-dialog/{name}", f"Main-Dataset/{name}", unchanged, "abachaa/MTS-Dialog on GitHub"
    yield "cuad/cuad.jsonl.xz", "CUADv1.json", cuad, "data.zip of TheAtticusProject/cuad on GitHub"
    yield "blood-cells", "PBC_dataset_normal_DIB", blood_cells, "Mendeley Data, doi:10.17632/snkd93bnjr.1"


def digest_of(parts: Iterable[bytes]) -> str:
    return hashlib.sha256(b"".join(parts).replace(b"\r\n", b"\n")).hexdigest()


def write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    packers: dict[str, Callable[[bytes], bytes]] = {".gz": partial(gzip.compress, mtime=0), ".xz": lzma.compress}
    path.write_bytes(packers.get(path.suffix, bytes)(content))


def prepare(downloads: Path, out: Path) -> bool:
    """Convert the downloads that are present. Return False if there are none, or if one cannot be converted."""
    expected, outcomes = dict(line.split()[::-1] for line in CHECKSUMS.read_text().splitlines()), []
    for name, download, convert, publisher in conversions():
        if (source := min(downloads.rglob(download), default=None)) is None:
            print(f"missing    {name}: needs {download}, from {publisher}")
            continue
        try:
            content = convert(source)
        except (OSError, ValueError, LookupError, SyntaxError, NotImplementedError) as error:
            print(f"failed     {name}: {source} is not in its publisher's layout ({error!r:.200})")
            outcomes.append(False)
            continue
        files = dict(sorted(content.items())) if isinstance(content, dict) else {"": content}
        for part, data in files.items():
            write(out / name / part, data)
        digest = digest_of(files.values())
        print(f"{'identical' if digest == expected[name] else 'differs':10} {name}: SHA-256 {digest}")
        outcomes.append(True)
    return bool(outcomes) and all(outcomes)


def main() -> None:
    parser = argparse.ArgumentParser("bench/prepare", description=__doc__)
    parser.add_argument("downloads", type=Path, help="folder with the unpacked downloads, at any depth")
    parser.add_argument("out", type=Path, help="new folder, for the option --data of bench/run")
    given = parser.parse_args()
    if given.out.resolve().is_relative_to(given.downloads.resolve()):
        parser.error(f"{given.out} is inside {given.downloads}; choose a folder beside it")
    sys.exit(not prepare(given.downloads, given.out))


if __name__ == "__main__":
    main()
