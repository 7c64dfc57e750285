"""Reads the subject and the decoded body of an e-mail."""

from __future__ import annotations

import email.errors
import email.policy
import re
from collections import Counter
from typing import Any

from ...errors import FederatedError
from .formats import DAMAGED, ENCRYPTED, ISO_2022, UNREADABLE_ISO_2022
from .html import decoded, visible_text

JIS_WORD = re.compile(r"(?i)=\?iso-2022-jp\?[bq]\?[^?\s]+\?=")


def extract(content: bytes, omitted: Counter[str], encoding: str | None) -> str:
    message = email.message_from_bytes(content.removeprefix(b"\xef\xbb\xbf").lstrip(), policy=email.policy.default)
    if not message.keys():
        raise FederatedError(DAMAGED)
    body = body_of(message, omitted, encoding)
    if not body.strip() and omitted["attachments"]:
        raise FederatedError("an e-mail with only attachments; save them as files")
    subject = message.get("subject", "")
    # The library leaves a word encoded if it has one of the characters that Windows adds.
    if JIS_WORD.search(subject) or ISO_2022 in subject:
        raise FederatedError(UNREADABLE_ISO_2022)
    return f"{subject}\n\n{body}"


def body_of(part: Any, omitted: Counter[str], encoding: str | None) -> str:
    kind = part.get_content_type()
    if kind == "multipart/encrypted" or kind.endswith("pkcs7-mime"):
        raise FederatedError(ENCRYPTED)
    if kind.startswith("multipart/"):
        if part.defects:
            raise FederatedError(DAMAGED)
        texts = [body_of(child, omitted, encoding) for child in part.iter_parts()]
        # Mail programs show the last alternative. A much shorter one is a stub or a picture.
        whole = (text for text in reversed(texts) if 2 * len(text) >= max(map(len, texts)))
        return next(whole, "") if kind == "multipart/alternative" else "\n".join(texts)
    if part.is_attachment() or part.get_filename() or kind not in ("text/plain", "text/html"):
        omitted["attachments"] += 1
        return ""
    text = decoded(part.get_payload(decode=True), part.get_content_charset(), encoding)
    # The library returns base64 that it cannot decode as it is.
    if any(isinstance(defect, email.errors.InvalidBase64LengthDefect) for defect in part.defects):
        raise FederatedError(DAMAGED)
    if "-----BEGIN PGP MESSAGE-----" in text:
        raise FederatedError(ENCRYPTED)
    if str(part.get_param("delsp")).lower() == "yes":
        text = re.sub(r" \r?\n", "", text)
    return visible_text(text, omitted) if kind == "text/html" else text
