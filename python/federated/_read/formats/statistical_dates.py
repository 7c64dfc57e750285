"""Converts the dates and times of SPSS, Stata and SAS files.

pyreadstat would fail on a whole file for one impossible date, and would drop the days of a duration.
"""

from __future__ import annotations

from datetime import date, datetime, time

import numpy as np
import pyarrow as pa

from .archives import SPSS, STATA

DAY = 86_400 * 10**6
# This is far beyond the year 9999, and fits 64 bits.
MAX_MICROSECONDS = 4e18


def converted(column: pa.ChunkedArray, kind: str, meaning: type, is_duration: bool) -> pa.Array:
    """Return raw numbers as the type that their format stands for."""
    raw = column.to_numpy().astype(float)
    unit = DAY if meaning is date and kind != SPSS else 10**3 if kind == STATA else 10**6
    microseconds = (np.nan_to_num(raw).clip(-1e19, 1e19) * unit).clip(-MAX_MICROSECONDS, MAX_MICROSECONDS)
    values, is_null = microseconds.round().astype(np.int64), np.isnan(raw)
    if meaning is time and kind != STATA and (is_duration or (values // DAY).any()):
        return pa.array(values, pa.duration("us"), mask=is_null)
    if meaning is time:
        return pa.array(values % DAY, pa.time64("us"), mask=is_null)
    values += ((date(1582, 10, 14) if kind == SPSS else date(1960, 1, 1)) - date(1970, 1, 1)).days * DAY
    if meaning is datetime:
        return pa.array(values, pa.timestamp("us"), mask=is_null)
    return pa.array((values // DAY).astype(np.int32), pa.date32(), mask=is_null)
