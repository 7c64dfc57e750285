"""Unpacks compressed data files, and recognizes binary formats."""

from __future__ import annotations

import gzip
import io
import re
import zipfile
import zlib
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from ...errors import FederatedError
from ..memory import BYTES_PER_BYTE, require_memory, require_memory_to_read, size_text

# Formats are detected by signature, not by name, because many programs export text as .xls.
GZIP, ZIP, OLE = b"\x1f\x8b\x08", b"PK\x03\x04", b"\xd0\xcf\x11\xe0"
# The members that mark a zip file as a workbook of Excel or OpenDocument.
WORKBOOK_MEMBERS = {"[Content_Types].xml", "xl/workbook.xml", "xl/workbook.bin", "content.xml"}
PARQUET, SPSS, STATA = "a Parquet file", "an SPSS file", "a Stata file"
SAS, SAS_TRANSPORT = "a SAS file", "a SAS transport file"
TYPED_FORMATS = {
    PARQUET: rb"PAR1\x15",
    SPSS: rb"\$FL[23]@",
    STATA: rb"<stata_dta>|[\x69-\x73][\x01\x02]\x01\0",
    SAS: rb"\0{12}\xc2\xea\x81\x60",
    SAS_TRANSPORT: rb"HEADER RECORD\*{7}",
}
TABLE_FORMATS = {
    "an Arrow or Feather file": rb"ARROW1\0\0|FEA1\0",
    "an Avro file": rb"Obj\x01",
    "a SAS catalog of value labels": rb"\0{12}\xc2\xea\x81\x63",
    "an SPSS portable file": rb".{40,42}ASCII SPSS PORT FILE",
    "a SAS CPORT file": rb"\*\*COMPRESSED\*\* ",
    "an R data file": rb"RD[XA][23]\n[XA]\n|X\n\0\0\0[\x02\x03]",
    "an SQLite database": rb"SQLite format 3\0",
    "an Access database": rb"\0\x01\0\0Standard (Jet|ACE) DB",
    "an HDF5 file": rb"\x89HDF\r\n",
    "a NumPy file": rb"\x93NUMPY",
    "a Python pickle": rb"\x80[\x04\x05]\x95",
    "a PDF document": rb"%PDF-\d",
}
ARCHIVE_FORMATS = {
    "a tar archive": rb".{257}ustar(\0|  \0)",
    "a 7z archive": rb"7z\xbc\xaf\x27\x1c",
    "a RAR archive": rb"Rar!\x1a\x07",
    "compressed with bzip2": rb"BZh[1-9]1AY&SY",
    "compressed with xz": rb"\xfd7zXZ\0",
    "compressed with Zstandard": rb"\x28\xb5\x2f\xfd",
    "compressed twice": GZIP,
}


def unpacked(path: Path) -> tuple[bytes, str]:
    """Return a file's content and suffix, or those of the one file inside it. Refuse a format that cannot be read."""
    require_memory_to_read(path, path.stat().st_size)
    content, name = path.read_bytes(), path.name
    try:
        if content.startswith(GZIP):
            content, name = gunzipped(content, path), re.sub(r"(?i)\.gz$", "", name)
        elif content.startswith(ZIP) and (path.suffix.lower() == ".zip" or zipfile.is_zipfile(path)):
            content, name = zip_member(content, path)
    # zipfile raises RuntimeError for an unknown compression method.
    except (OSError, EOFError, RuntimeError, ValueError, zlib.error, zipfile.BadZipFile) as error:
        raise FederatedError(f'"{path}" cannot be unpacked: {error}') from None
    for formats, advice in ((TABLE_FORMATS, "export the table as CSV"), (ARCHIVE_FORMATS, "unpack it first")):
        if kind := detected_format(content, formats):
            raise FederatedError(f'"{path}" is {kind}, which fed cannot read; {advice}')
    return content, PurePosixPath(name).suffix.lower()


def detected_format(content: bytes, formats: Mapping[str, bytes]) -> str | None:
    return next((kind for kind, signature in formats.items() if re.match(signature, content, re.DOTALL)), None)


def gunzipped(content: bytes, path: Path) -> bytes:
    """Unpack in parts, because gzip does not store a size above 4 GB."""
    source, result = gzip.GzipFile(fileobj=io.BytesIO(content)), io.BytesIO()
    while part := source.read(2**26):
        result.write(part)
        require_memory((BYTES_PER_BYTE - 1) * result.tell(), f'"{path}" with over {size_text(result.tell())} of data')
    return result.getvalue()


def zip_member(content: bytes, path: Path) -> tuple[bytes, str]:
    """Return the content and name of an archive's only file. A workbook is returned as it is."""
    archive = zipfile.ZipFile(io.BytesIO(content))
    if WORKBOOK_MEMBERS.intersection(archive.namelist()):
        return content, path.name
    # macOS adds hidden files to every archive.
    names = [name for name in archive.namelist() if not name.endswith("/") and PurePosixPath(name).name[:1] != "."]
    if len(names) != 1:
        raise FederatedError(f'"{path}" is a zip archive of {len(names):,} files instead of one table; unpack it first')
    if archive.getinfo(names[0]).flag_bits & 1:
        raise FederatedError(f'"{path}" is protected by a password; unpack it first')
    require_memory_to_read(path, archive.getinfo(names[0]).file_size)
    return archive.read(names[0]), names[0]
