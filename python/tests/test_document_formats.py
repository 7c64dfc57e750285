"""Reads PDF, Word, HTML and mail files, whole, unusual and damaged."""

import base64
import json
import lzma
import os
import random
import runpy
import socket
import subprocess
import unicodedata
from collections import Counter
from email.message import EmailMessage
from pathlib import Path

import docx
import numpy as np
import pytest
from chat_bases import TEMPLATES, write_base
from PIL import Image
from support.coordinator import TREE

import federated
from federated._commands import run
from federated._read.documents import extractor
from federated._read.formats.archives import OLE
from federated._read.text_files import CONTENT, read_texts, without_copies
from federated._site import dataset
from federated.recipes import new_training, recipe_of
from federated.recipes.text.ngrams import hashed_ngrams

EXAMPLE = runpy.run_path(str(TREE / "examples/contracts/data.py"))
write_pdf, write_word = EXAMPLE["write_pdf"], EXAMPLE["write_word"]
TEXT = "Der Mieter zahlt für confidential premises"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def contents(path=".", cache=None, **answers):
    """Return each file's words or the reason for leaving it out, and the notes."""
    sheet = read_texts(Path(path), (), answers, cache)
    found = {row["path"]: " ".join(row[CONTENT].split()) for _, row in sheet.rows}
    return found | {row.values["path"]: why for row, why in sheet.rejected}, " ".join(sheet.notes)


def write_mail(path, text, **options):
    (mail := EmailMessage()).set_content(text, **options)
    mail.add_attachment("a secret", filename="note.txt")
    Path(path).write_bytes(bytes(mail))


def write_formats():
    write_pdf(Path("a.pdf"), TEXT.replace("confi", "confi-\n"))
    write_word(Path("a.docx"), TEXT)
    page = f"<meta charset=latin1><title>x</title><p>{TEXT}".replace("confi", "<b>con</b>fi&shy;")
    Path("a.html").write_text(page, "latin1")
    write_mail("a.eml", TEXT, cte="base64")
    write_mail("b", page, subtype="html", charset="latin1", cte="quoted-printable")


def test_every_format_gives_the_same_words():
    write_formats()
    Path("a.txt").write_text(TEXT)
    found, notes = contents()
    assert list(found.values()) == [TEXT] * 6 and "attachments: 2" in notes
    assert [row["path"] for _, row in without_copies(read_texts(Path(), (), {})).rows] == ["a.txt", "b"]
    assert "documents=yes" in contents(documents="no")[0]["a.pdf"]
    assert np.array_equal(hashed_ngrams("confi\xaddential"), hashed_ngrams("confidential"))


def test_a_compound_keeps_its_hyphen_at_the_end_of_a_line():
    write_pdf(Path("a.pdf"), "a third-party or third-\nparty agree-\nment in Baden-\nBaden")
    assert contents("a.pdf")[0] == {"a.pdf": "a third-party or third-party agreement in Baden-Baden"}


def test_tracked_changes_are_accepted_and_nothing_is_fetched():
    document = docx.Document()
    paragraph = document.add_paragraph("pay ")
    for tag, text in (("del", "ten"), ("ins", "five")):
        (change := docx.oxml.OxmlElement(f"w:{tag}")).append(paragraph.add_run(text)._r)
        paragraph._p.append(change)
    paragraph.add_run("secret").font.hidden = True
    document.add_comment(paragraph.runs[0], "too low")
    document.add_table(1, 1).cell(0, 0).text = "euros"
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/"
        document.part.relate_to(url, docx.opc.constants.RELATIONSHIP_TYPE.FOOTNOTES, is_external=True)
        document.save("a.docx")
        Path("a.html").write_text(f'<!DOCTYPE html SYSTEM "{url}"><script>x</script>pay <del>ten</del>five euros')
        found, notes = contents()
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
    assert set(found.values()) == {"pay five euros"}
    assert "deleted changes: 2, comments: 1, hidden passages: 1" in notes


def test_unreadable_files_are_named_with_a_remedy():
    write_formats()
    for name in ("scan.pdf", "scan.tif"):
        Image.new("L", (99, 99)).save(name)
    for name in ("a.pdf", "a.docx", "a.eml"):
        Path(name).write_bytes(Path(name).read_bytes()[:-80])
    Path("a.msg").write_bytes(OLE + bytes(600))
    Path("locked.docx").write_bytes(OLE + "EncryptedPackage".encode("utf-16-le"))
    Path("locked.eml").write_text("Content-Type: application/pkcs7-mime\n\nAAAA")
    Path("a.rtf").write_text(r"{\rtf1 text}")
    found = contents()[0]
    with pytest.raises(federated.FederatedError, match="OCR"):
        contents("scan.pdf")
    remedies = {"OCR": "scan.pdf scan.tif", "damaged": "a.pdf a.docx a.eml", "encrypted": "locked.docx locked.eml"}
    for remedy, names in (remedies | {"as .eml": "a.msg", "as PDF": "a.rtf"}).items():
        assert all(remedy in found[name] for name in names.split()), found


def write_drawing(path, drawing):
    """Write a PDF of one page. /I is a picture, /G a form that holds it, and the font /F shows a to e as Arabic."""

    def stream(head, data):
        return f"<<{head}/Length {len(data)}>>stream\n{data}\nendstream"

    resources = "/Resources<</Font<</F 5 0 R/L 9 0 R>>/XObject<</I 6 0 R/G 7 0 R>>>>"
    objects = [
        "<</Type/Catalog/Pages 2 0 R>>",
        "<</Type/Pages/Count 1/Kids[3 0 R]>>",
        f"<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents 4 0 R{resources}>>",
        stream("", drawing),
        "<</Type/Font/Subtype/Type1/BaseFont/Courier/ToUnicode 8 0 R>>",
        stream("/Subtype/Image/Width 1/Height 1/ColorSpace/DeviceGray/BitsPerComponent 8", "z"),
        stream("/Subtype/Form/BBox[0 0 1 1]/Resources<</XObject<</I 6 0 R>>>>", "/I Do"),
        stream("", "1 beginbfrange <61> <65> <0641> endbfrange"),
        "<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>",
    ]
    body = "".join(f"{number} 0 obj\n{one}\nendobj\n" for number, one in enumerate(objects, 1))
    Path(path).write_text(f"%PDF-1.4\n{body}trailer<</Root 1 0 R>>\n%%EOF")


def test_a_scan_is_recognized_by_the_area_of_its_pictures():
    def typed(text, height, size=9, mode=0):
        return f"BT /L {size} Tf {mode} Tr 70 {height} Td ({text}) Tj ET "

    page, stamp = "q 600 0 0 800 0 0 cm /I Do Q ", "Case 3:21-cv-01234-ABC Document 14-2 Filed 03/15/2022 Page 1 of 1"
    scans = {
        "header": page + typed(stamp, 780),
        "box": page + typed(stamp, 780) + typed(stamp, 650),
        "watermark": page + typed(stamp, 780) + typed("CONFIDENTIAL", 400, size=60),
        "form": page.replace("/I", "/G") + typed(stamp, 780),
        "strips": "".join(f"q 600 0 0 40 0 {y} cm /I Do Q " for y in range(0, 800, 40)) + typed(stamp, 780),
        "receipt": "q 200 0 0 400 99 99 cm /I Do Q " + typed(stamp, 780),
    }
    texts = {
        "logo": "q 60 0 0 60 70 700 cm /I Do Q " + typed("Rent", 400),
        "ocr": page + typed(stamp, 780) + typed("Rent", 400, mode=3),
        "slide": page + "".join(typed("Rent is due on the first day", y, size=28) for y in (300, 400, 500)),
    }
    for name, drawing in (scans | texts).items():
        write_drawing(f"{name}.pdf", drawing)
    found = contents()[0]
    assert [name for name in scans if "OCR" not in found[f"{name}.pdf"]] == []
    assert [name for name in texts if "Rent" not in found[f"{name}.pdf"]] == []


def test_arabic_is_read_from_right_to_left_however_it_is_drawn():
    # Chromium marks the line as reversed, and gives each joined letter its own text.
    spans = "".join(f"/Span<</ActualText<FEFF{0x5E0 + ord(one):04X}>>>BDC ({one}) Tj EMC " for one in "cba")
    lines = {"plain": "(ed cba) Tj", "chromium": f"/ReversedChars BMC (ed ) Tj {spans} EMC"}
    for name, line in lines.items():
        write_drawing(f"{name}.pdf", f"BT /F 12 Tf 99 400 Td {line} ET")
        write_drawing(f"{name}-turned.pdf", f"BT /F 12 Tf 0 1 -1 0 99 400 Tm {line} ET")
    assert set(contents()[0].values()) == {"\u0641\u0642\u0643 \u0644\u0645"}


def test_japanese_is_never_read_as_escape_sequences():
    def write(name, subject, charset, body):
        Path(name).write_bytes(b"Subject: %s\nContent-Type: text/plain; charset=%s\n\n%s\n" % (subject, charset, body))

    # Windows writes half-width kana, and adds a circled digit that Python's codec lacks.
    text, digit = "注文 12".encode("iso2022_jp"), b"\x1b$B-!\x1b(B"
    word, odd_word = (b"=?ISO-2022-JP?B?%s?=" % base64.b64encode(one) for one in (text, digit))
    write("declared.eml", word, b"iso-2022-jp", b"\x1b(I1" + text)
    write("undeclared.eml", word, b"", text)
    write("digit.eml", word, b"iso-2022-jp", digit)
    write("subject.eml", odd_word, b"iso-2022-jp", text)
    write("raw-subject.eml", text, b"iso-2022-jp", text)
    Path("korean.eml").write_bytes(b"Subject: x\n\n" + "주문".encode("iso2022_kr"))
    Path("a.html").write_bytes(b"<meta charset=shift_jis><p>" + "①髙ｱ注文".encode("cp932"))
    found = contents()[0]
    assert (found.pop("declared.eml"), found.pop("a.html")) == ("注文 12 ｱ注文 12", "①髙ｱ注文")
    assert len(found) == 5 and all("save it as UTF-8" in reason for reason in found.values())
    Path("a.txt").write_bytes(text)
    with pytest.raises(federated.FederatedError, match=r'a\.txt", where line 1 is not valid UTF-8'):
        contents()
    assert contents("undeclared.eml", encoding="iso2022_jp")[0] == {"undeclared.eml": "注文 12 注文 12"}
    for path in Path().glob("*.eml"):
        path.unlink()
    assert contents(encoding="iso2022_jp")[0]["a.txt"] == "注文 12"


def test_the_text_that_a_generator_embeds_in_a_word_file_is_read():
    write_formats()
    chunks = {
        "text/html": Path("a.html").read_bytes(),
        "message/rfc822": Path("b").read_bytes(),
        "text/plain": TEXT.encode(),
        "application/zip": Path("a.docx").read_bytes(),
        "application/rtf": rb"{\rtf1 text}",
    }
    Path("made").mkdir()
    for kind, content in chunks.items():
        (document := docx.Document()).add_paragraph("Title")
        part = docx.opc.part.Part(docx.opc.packuri.PackURI("/word/chunk.dat"), kind, content)
        link = document.part.relate_to(part, docx.opc.constants.RELATIONSHIP_TYPE.A_F_CHUNK)
        document.element.body.append(docx.oxml.OxmlElement("w:altChunk", {docx.oxml.ns.qn("r:id"): link}))
        document.save(f"made/{Path(kind).name}.docx")
    found = contents("made")[0]
    assert "open it in Word" in found.pop("rtf.docx")
    assert list(found.values()) == [f"Title {TEXT}"] * 4


def test_mutated_documents_are_read_or_refused():
    write_formats()
    choose = random.Random(0)
    for original in sorted(Path().glob("a.*")):
        for number in range(40):
            content = bytearray(original.read_bytes())
            content[(place := choose.randrange(len(content))) : place + 3] = choose.randbytes(choose.randrange(6))
            original.with_stem(str(number)).write_bytes(content)
    found = contents(encoding="latin-1")[0]
    assert len(found) == 165 and not any("try again" in text for text in found.values())


def test_a_slow_document_costs_only_itself(monkeypatch):
    with extractor.Extractor() as reader:
        with monkeypatch.context() as patch, pytest.raises(federated.FederatedError, match="too complex"):
            patch.setattr(extractor, "MAX_CPU_SECONDS", 0.001)
            reader.text("html", b"<p>x" * 10**6, None)
        assert reader.text("html", b"<p>next", None) == "next"


def test_documents_are_extracted_once_and_forgotten_with_their_files(monkeypatch, tmp_path_factory):
    write_formats()
    first = contents(cache=(cache := tmp_path_factory.mktemp("site") / "cache"))
    monkeypatch.setattr(extractor, "start_child", None)
    monkeypatch.setattr(extractor.Extractor, "recent", {})
    assert contents(cache=cache) == first and b"Mieter" in cache.read_bytes()
    for path in Path().iterdir():
        path.write_text("") if path.name == "b" else path.unlink()
    contents(cache=cache)
    assert b"Mieter" not in cache.read_bytes()


def test_paths_are_found_whatever_the_encoding_of_their_accents():
    (folder := Path(unicodedata.normalize("NFD", "Verträge"))).mkdir()
    write_word(folder / os.fsdecode("Müller.docx".encode("cp1252")), TEXT)
    Path("list.csv").write_text("document,label\nVerträge/Müller.docx,Audit Rights\n")
    assert read_texts(Path("list.csv"), (), {}).rows[0].values[CONTENT] == TEXT


def test_chat_learns_whole_documents_in_passages_that_stay_together(tmp_path_factory):
    base = write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])
    recipe = recipe_of(new_training("chat", max_length=64) | {"base": {"name": str(base)}}, "salt")
    for number in range(12):
        write_pdf(Path(f"{number}.pdf"), f"parcel{number} " * 200)
    data = dataset.load(recipe, Path(), {})[1]
    for side in (data.trained, data.held_out):
        assert set(Counter(word for (part,) in side for word in part["content"].split()).values()) == {200}
        assert not any(map(recipe.encoding.length_problem, side))
    assert len({*data.groups, *data.held_out_groups}) == 12 and len(data.groups) == len(data) > 24


@pytest.mark.slow
def test_converted_contracts_get_the_predictions_of_their_plain_text(tmp_path):
    source = Path(os.environ["FEDERATED_DATA"], "cuad/cuad.jsonl.xz")
    rows = list(map(json.loads, lzma.decompress(source.read_bytes()).splitlines()))
    records = ({key: row[key] for key in ("text", *EXAMPLE["CLAUSES"])} for row in rows[40:])
    Path("train.jsonl").write_text("\n".join(map(json.dumps, records)))
    assert run(["simulate", "train.jsonl", "--recipe=text", "--sites=2", "--compare=no", "--out=model"]) == 0
    Path("txt").mkdir(), Path("eml").mkdir()
    for number, row in enumerate(rows[:40]):
        Path(f"txt/{number}.txt").write_text(row["text"], "utf-8-sig")
        write_mail(f"eml/{number}.eml", row["text"], cte="base64")
    office = ["soffice", f"-env:UserInstallation={tmp_path.as_uri()}/profile", "--headless"]
    for kind in ("pdf", "docx", "html"):
        command = [*office, "--convert-to", kind, "--outdir", kind, *Path("txt").iterdir()]
        subprocess.run(command, check=True, capture_output=True)
    model = federated.load("model")
    plain, *others = (
        np.array([[row[f"p({name})"] for name in model.class_names] for row in model.predict(f"{kind}/")])
        for kind in ("txt", "pdf", "docx", "html", "eml")
    )
    print("largest differences of PDF, DOCX, HTML and mail:", gaps := np.abs(others - plain).max((1, 2)))
    assert gaps.max() < 0.02 and plain.std(0).min() > 0.1
