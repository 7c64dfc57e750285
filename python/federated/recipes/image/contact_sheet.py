"""A contact sheet: small pictures of what the model will see, in a row for each label."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import chain, zip_longest
from typing import Any

from PIL import Image, ImageDraw, ImageOps

from ..._read.images.sheet import Picture

MAX_ROWS, MAX_COLUMNS = 40, 8
# In pixels.
TILE, GAP, HEADING, CAPTION = 128, 6, 24, 16
CAPTION_LENGTH = 20


def varied(pictures: Sequence[Picture]) -> list[Picture]:
    """A row's worth, with every type of file, because a rare type is the likeliest to look wrong."""
    by_type: dict[str, list[Picture]] = {}
    for picture in dict.fromkeys(pictures):
        by_type.setdefault(picture.path.suffix.lower(), []).append(picture)
    return list(filter(None, chain.from_iterable(zip_longest(*by_type.values()))))[:MAX_COLUMNS]


def as_seen(processor: Any, image: Image.Image) -> Image.Image:
    """Resized and cropped as for the encoder, with its own colours."""
    pixels = processor(image, do_rescale=False, do_normalize=False, return_tensors="pt")["pixel_values"][0]
    return Image.fromarray(pixels.permute(1, 2, 0).byte().numpy())


def contact_sheet(by_label: Mapping[str, Sequence[Picture]], view: Callable[[Picture], Image.Image]) -> Image.Image:
    rows = {label: varied(pictures) for label, pictures in list(by_label.items())[:MAX_ROWS]}
    step, height = TILE + GAP, HEADING + TILE + CAPTION
    sheet = Image.new("RGB", (GAP + step * max(3, *map(len, rows.values())), height * len(rows) + GAP), "#eeeeee")
    draw = ImageDraw.Draw(sheet)
    for row, (label, pictures) in enumerate(rows.items()):
        top = row * height + HEADING
        draw.text((GAP, top - 19), f"{label} ({len(by_label[label]):,})", "black", font_size=14)
        for column, picture in enumerate(pictures):
            left = GAP + column * step
            sheet.paste(ImageOps.contain(view(picture), (TILE, TILE)), (left, top))
            caption = picture.path.name[-CAPTION_LENGTH:].encode("ascii", "replace").decode()
            draw.text((left, top + TILE + 1), caption, "#555555", font_size=10)
    return sheet
