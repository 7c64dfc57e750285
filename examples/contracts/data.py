#!/usr/bin/env python3
"""Deal CUAD's contracts out to three simulated law firms, for docs/examples/documents.md."""

import argparse
import ctypes
import json
import lzma
import textwrap
from collections.abc import Iterator
from pathlib import Path

import docx
import pypdfium2 as pdfium

FIRMS = ("ash", "birch", "cedar")
CLAUSES = ("Audit Rights", "Cap On Liability", "Insurance")
NEW_CONTRACTS, PAGE_LINES = 10, 60


def read_contracts(path: Path) -> Iterator[tuple[str, list[bool]]]:
    """Yield each contract's text, and whether it has each clause."""
    if path.suffix == ".xz":
        for row in map(json.loads, lzma.decompress(path.read_bytes()).splitlines()):
            yield row["text"], [row[clause] == "Yes" for clause in CLAUSES]
        return
    for contract in json.loads(path.read_bytes())["data"]:
        (body,) = contract["paragraphs"]
        passages = {question["id"].rpartition("__")[2]: question["answers"] for question in body["qas"]}
        yield body["context"], [bool(passages[clause]) for clause in CLAUSES]


def write_word(path: Path, text: str) -> None:
    document = docx.Document()
    for line in filter(str.strip, text.splitlines()):
        document.add_paragraph("".join(filter(str.isprintable, " ".join(line.split()))))
    document.save(str(path))


def write_pdf(path: Path, text: str) -> None:
    document, lines = pdfium.PdfDocument.new(), [one for line in text.splitlines() for one in textwrap.wrap(line, 90)]
    for start in range(0, len(lines), PAGE_LINES):
        page = document.new_page(595, 842)
        for number, line in enumerate(lines[start : start + PAGE_LINES]):
            item = pdfium.raw.FPDFPageObj_NewTextObj(document, b"Times-Roman", 9)
            characters = f"{line}\0".encode("utf-16-le")
            pdfium.raw.FPDFText_SetText(item, ctypes.cast(ctypes.c_char_p(characters), pdfium.raw.FPDF_WIDESTRING))
            pdfium.raw.FPDFPageObj_Transform(item, 1, 0, 0, 1, 60, 780 - 12 * number)
            pdfium.raw.FPDFPage_InsertObject(page, item)
        page.gen_content()
    document.save(path)


def write_contracts(table: Path, folder: str, contracts: list[tuple[int, tuple[str, list[bool]]]]) -> None:
    """Write PDF and Word files in turn to a folder beside the table of their paths and labels."""
    rows = [["path", *CLAUSES]]
    (table.parent / folder).mkdir(parents=True, exist_ok=True)
    for number, (text, labels) in contracts:
        suffix, write = ("docx", write_word) if number % 2 else ("pdf", write_pdf)
        write(table.parent / folder / f"{number}.{suffix}", text)
        rows.append([f"{folder}/{number}.{suffix}", *("yes" if label else "no" for label in labels)])
    table.write_text("".join(",".join(row) + "\n" for row in rows), encoding="utf-8")
    print(f"{table}: {len(contracts)} contracts")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="CUADv1.json, or the benchmarks' cuad.jsonl.xz")
    path = parser.parse_args().file
    try:
        contracts = list(enumerate(read_contracts(path)))
    except (OSError, KeyError, ValueError, lzma.LZMAError) as error:
        parser.error(f"cannot read {path} as CUADv1.json or cuad.jsonl.xz: {error}")

    write_contracts(Path("new-labels.csv"), "new", contracts[:NEW_CONTRACTS])
    for start, firm in enumerate(FIRMS, NEW_CONTRACTS):
        write_contracts(Path(firm, "contracts.csv"), "files", contracts[start :: len(FIRMS)])


if __name__ == "__main__":
    main()
