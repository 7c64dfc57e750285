"""Recognizes the units of measurement in column names."""

from __future__ import annotations

import re
import unicodedata

# Each unit's spellings, separated by "|". Only a known unit can contradict another: "(Jahre)" says nothing.
SPELLINGS = (
    "kg|kgs lb|lbs|pounds g|grams mg oz mm cm in|inch|inches ft|feet km mi|miles"
    " mg/dl mg/l g/dl g/l mmol/l \u03bcmol/l|umol/l mmol/mol mmhg kpa \u00b0c|celsius \u00b0f|fahrenheit"
    " years|year|yrs months|month weeks|week days|day hours|hrs minutes seconds|sec"
    " usd|$|us$ eur|\u20ac gbp|\u00a3 jpy|\u00a5 chf"
)
UNITS = {spelling: unit.split("|")[0] for unit in SPELLINGS.split() for spelling in unit.split("|")}


def known_unit(text: str) -> str | None:
    """Return the standard spelling of a unit, or None if it is not known."""
    return UNITS.get(unicodedata.normalize("NFKC", text).casefold().replace(" ", ""))


def unit_in_name(name: str) -> str | None:
    """Return the unit that ends a column name such as "waist (in)" or "weight_kg", or None."""
    match = re.search(r"[(\[]([^()\[\]]+)[)\]]\s*$|[\s_]([^\s_()\[\]]+)$", name)
    return known_unit(match[1] or match[2]) if match else None
