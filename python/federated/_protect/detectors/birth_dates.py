"""Finds the dates that a text calls a date of birth, and those that are old enough to be an adult's."""

from __future__ import annotations

import re

from .ordinary import DAY, YEAR

MONTH_NAME = (
    r"(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?"
    r"|(?:nov|dec)(?:ember)?)\b"
)
NTH = rf"{DAY}(?:st|nd|rd|th|er|\.)?"
DAY_AND_MONTH = rf"{NTH}(?: of)?[ -]?{MONTH_NAME}|{MONTH_NAME}\.? (?:the )?{NTH}"
# Between a day and a year, a word of any language is a month.
FULL_DATE = (
    rf"(?:(?:{DAY_AND_MONTH})\.?,?|{NTH} (?:de )?[^\W\d]{{3,12}}\.?(?: de)?)[ -]{YEAR}|{DAY}-{MONTH_NAME}-\d\d"
    rf"|{DAY}[-/.] ?{DAY}[-/.] ?{YEAR}|{YEAR}[-/.年년] ?{DAY}[-/.月월] ?{DAY}|{DAY}[-/]{DAY}[-/]\d\d"
    r"|[0-3]\d\.[01]\d\.\d\d"
)
ANY_DATE = rf"{FULL_DATE}|{DAY}\.{DAY}\.\d\d|(?:{MONTH_NAME} |{DAY}/)?{YEAR}|{DAY_AND_MONTH}|{DAY}/{DAY}"
BORN = (
    r"(?:(?<![a-z])(?:born|d\.?o\.?b|b-?day|née?|nat[oa] il|född|født)(?![a-z])|birth|geb(?:\.|oren|urts|oorte)"
    r"|(?<![a-z])(?:naissance|nac(?:í|id|imi)|nasci|urodz)|рожден|родил|出生|生日|生年月日|생년월일)"
)
NAMED_BIRTH_DATES = [
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        rf"{BORN}\D{{0,80}}?({FULL_DATE})(?!\d)",
        rf"{BORN}\.?[^\d.]{{0,20}}?({ANY_DATE})(?!\d)",
        rf"\b({ANY_DATE})(?: is \w+(?: date of)?)? \(?{BORN}",
    )
]
FULL_DATES = re.compile(rf"(?i)(?<![a-z\d])(?:{FULL_DATE})(?!\d)")
# The year is fixed, so that a site's examples do not change with the clock.
FIRST_RECENT_YEAR = 2015


def year_of(date: str) -> int:
    if year := re.search(YEAR, date):
        return int(year[0])
    short = int(date[-2:])
    return short + (2000 if short < 35 else 1900)
