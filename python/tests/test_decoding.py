"""A file is decoded by its byte order mark, else as the user says, else as UTF-8. Nothing is guessed."""

import gzip
import json
from pathlib import Path

import pytest

from federated import FederatedError
from federated._local.fed_simulate.partition import write_part
from federated._local.fed_simulate.reading import read_rows
from federated._read import read
from federated._read.documents.extractor import Extractor
from federated._read.formats import separated
from federated._read.reader import sql_of
from federated._read.tenants import Source
from federated._read.text_files import CONTENT, document_text, read_texts
from federated._workload.training import Input

OPTION = "--answer encoding=NAME"
TEXTS = {
    "cp1252": "Il arrivera demain en été pour 5 €",
    "cp1250": "Przesyłka dotrze jutro",
    "cp1251": "Она придет завтра утром",
    "cp1255": "החבילה שלי הגיעה שבורה",
    "cp1256": "وصلت الشحنة مكسورة",
    "cp1257": "Siuntinys atėjo sugadintas ir norėčiau jį grąžinti",
    "cp874": "พัสดุมาถึงในสภาพเสียหาย",
    # The second byte of the last character is a backslash.
    "cp932": "注文の表",
    "cp949": "소포가 파손된 상태로 도착해서",
    "gbk": "我的包裹到的时候已经坏了",
    "mac_roman": "Für Österreich",
    "utf-16-le": "Она придет завтра утром",
    "utf-16-be": "Plain words",
}
FORMATS = {
    "a.csv": lambda texts: "text,n\r\n" + "".join(f"{text},1\r\n" for text in texts),
    "a.jsonl": lambda texts: "".join(json.dumps({"text": text}, ensure_ascii=False) + "\n" for text in texts),
    "a.json": lambda texts: json.dumps([{"text": text} for text in texts], ensure_ascii=False, indent=2),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(name, content):
    (path := Path(name)).parent.mkdir(exist_ok=True)
    path.write_bytes(content)
    return path


def texts_of(sheet, key="text"):
    return [row[key] for _, row in sheet.rows]


@pytest.mark.parametrize("name", FORMATS)
@pytest.mark.parametrize("encoding", TEXTS)
def test_another_encoding_is_refused_until_it_is_named(encoding, name):
    texts = [TEXTS[encoding]] * 2
    path = write(name, FORMATS[name](texts).encode(encoding))
    with pytest.raises(FederatedError, match=rf'"{name}" cannot be decoded; line \d is not valid UTF-8: ".*{OPTION}'):
        read(path, ["text"])
    sheet = read(path, ["text"], {"encoding": encoding})
    assert texts_of(sheet) == texts and not sheet.notes and not sheet.rejected


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("answers", [{}, {"encoding": "cp1252"}])
def test_a_byte_order_mark_decides(encoding, answers):
    sheet = read(write("a.csv.gz", gzip.compress("\ufefftext\nGrüße\0\0\n".encode(encoding))), ["text"], answers)
    assert texts_of(sheet) == ["Grüße"] and not sheet.notes


@pytest.mark.parametrize("name", FORMATS)
@pytest.mark.parametrize("rows", [100, 3000])
def test_up_to_one_percent_of_the_rows_are_left_out(name, rows, monkeypatch):
    # The larger CSV file takes several blocks through Arrow.
    monkeypatch.setattr(separated, "BLOCK", 4096)

    def with_bad_rows(count):
        text = FORMATS[name](["Grüße"] * (rows - count) + ["Caf\udce9"] * count)
        return read(write(name, text.encode(errors="surrogateescape")), ["text"])

    sheet = with_bad_rows(rows // 100)
    assert texts_of(sheet) == ["Grüße"] * (rows - rows // 100) and len(sheet.rejected) == rows // 100
    row, reason = sheet.rejected[-1]
    assert (row.line, row.values["text"]) == (rows + (name == "a.csv"), "Caf\ufffd") and OPTION in reason
    for count in (rows // 100 + 1, rows // 2):
        with pytest.raises(FederatedError, match=f"not valid UTF-8: .*Caf\ufffd.*{OPTION}"):
            with_bad_rows(count)


@pytest.mark.parametrize(("encoding", "bad"), [("cp1252", b"\x81"), ("utf-16-le", b"\x00\xd8"), ("cp932", b"\x81")])
def test_a_row_that_the_named_encoding_lacks_is_left_out_alone(encoding, bad):
    good = "\n§ 1" * 50
    path = write("a.csv", f"text{good}\nx".encode(encoding) + bad + good.encode(encoding))
    sheet = read(path, ["text"], {"encoding": encoding})
    assert texts_of(sheet) == ["§ 1"] * 100 and [row.line for row, _ in sheet.rejected] == [52]


def test_a_header_or_a_query_must_decode_whole():
    with pytest.raises(FederatedError, match='line 1 is not valid UTF-8: "text,Gr\ufffd\ufffde"'):
        read(write("a.csv", b"text,Gr\xf6\xdfe\n" + b"a,1\n" * 200), ["text"])
    path = write("a.sql", b"\n" * 200 + b"SELECT 'Caf\xe9'")
    with pytest.raises(FederatedError, match=f"line 201 is not valid UTF-8.*{OPTION}"):
        read(path)
    assert sql_of(path, {"encoding": "cp1252"}).strip() == "SELECT 'Café'"


def test_the_quoted_line_is_short_and_cannot_control_the_terminal():
    with pytest.raises(FederatedError, match=r'line 2 is not valid UTF-8: "a{36} \[2J\ufffdb{39}"'):
        read(write("a.csv", b"text\n" + b"a" * 500 + b"\x1b[2J\xe9" + b"b" * 500))


@pytest.mark.parametrize("name", ["klingon", "hex", "idna", "a\0b"])
def test_an_unknown_encoding_is_an_error(name):
    path = write("notes/a.txt", "text\na\n".encode("utf-8-sig"))
    for source in (path, path.parent):
        with pytest.raises(FederatedError, match=f'must be a name such as utf-8 or cp1252, but got "{name}"'):
            read_texts(source, (), {"encoding": name})


def test_an_answer_never_garbles_utf8():
    path, remedy = write("notes/a.txt", "text\nGrüße\n".encode()), "would garble; use --answer encoding=utf-8"
    with pytest.raises(FederatedError, match=remedy):
        read_texts(path, ["text"], {"encoding": "cp1252"})
    write("notes/b.txt", "Grüße".encode("cp1252"))
    sheet = read_texts(path.parent, (), {"encoding": "cp1252"})
    ((row, reason),) = sheet.rejected
    assert row.line.name == "a.txt" and remedy in reason and texts_of(sheet, CONTENT) == ["Grüße"]


@pytest.mark.parametrize(("name", "content"), [("a.txt", b"Caf\xe9"), ("a.html", b"<p>Caf\xe9")])
def test_documents_follow_the_same_rule(name, content):
    path, cache = write(f"notes/{name}", content), Path("cache")
    for number in range(98):
        write(f"notes/{number}.txt", b"Tea")
    with pytest.raises(FederatedError, match=f"1 of 99 documents cannot be decoded, .*{name}.*Caf\ufffd.*{OPTION}"):
        read_texts(path.parent, (), {}, cache)
    write("notes/98.txt", b"Tea")
    ((row, reason),) = read_texts(path.parent, (), {}, cache).rejected
    assert row.line.name == name and OPTION in reason
    # The cache must not return the text of an earlier answer.
    for encoding, text in (("cp1251", "Caf\u0439"), ("cp1252", "Café")):
        assert texts_of(read_texts(path.parent, (), {"encoding": encoding}, cache), CONTENT)[-1] == text
    with Extractor() as extractor:
        assert document_text(path, extractor, {"encoding": "cp1252"}) == "Café"
        with pytest.raises(FederatedError, match=f'{name}" cannot be decoded; line 1 .*{OPTION}'):
            document_text(path, extractor, {})


def test_a_document_keeps_the_encoding_that_it_declares():
    write("notes/a.html", "<meta charset=windows-1251><p>Она".encode("cp1251"))
    write("notes/b.eml", "Content-Type: text/plain; charset=iso-8859-2\n\nłódź".encode("iso-8859-2"))
    write("notes/c.html", b"<p>Tea")
    for answers in ({}, {"encoding": "cp1252"}, {"encoding": "utf-16-le"}):
        assert texts_of(read_texts(Path("notes"), (), answers), CONTENT) == ["Она", "łódź", "Tea"]


@pytest.mark.parametrize("list_encoding", ["utf-8", "cp1252"])
def test_a_list_of_tenants_may_be_in_utf8_or_in_the_encoding_of_the_data(list_encoding):
    data = write("a.csv", "tenant,text\nMüller,Café\n".encode("cp1252"))
    write("list.csv", "tenant\nMüller\n".encode(list_encoding))
    sheets = Source(data, ["text"], {"encoding": "cp1252"}, "tenant", "list.csv").divide(lambda _: False).sheets
    assert {name: texts_of(sheet) for name, sheet in sheets.items()} == {"Müller": ["Café"]}


def test_the_sites_of_a_simulation_read_the_same_text():
    answers = {"encoding": "cp1252"}
    table = write("a.csv", "text,label\nCafé,un café au lait et deux croissants\n".encode("cp1252"))
    write("notes/Grüße.txt", "Café".encode("cp1252"))
    for source, key in ((table, "text"), (Path("notes"), CONTENT)):
        part, known = write_part(read_rows(source, Input.CONVERSATIONS, ["text"], (), answers), Path(), "part")
        assert texts_of(read_texts(part, ["text"], known), key) == ["Café"]
