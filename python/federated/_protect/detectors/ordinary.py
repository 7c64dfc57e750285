"""Recognises amounts, dates, versions and product names, which look like identifiers but identify nobody.

The lists of words only ever spare a value. With a unit that they lack, a number is still replaced.
"""

from __future__ import annotations

import re

CURRENCY = (
    r"[$¢£¥\u20a0-\u20bf฿円元원]|(?-i:USD|EUR|GBP|CHF|JPY|CNY|RMB|INR|KRW|CAD|AUD|NZD|SEK|NOK|DKK|PLN|CZK|HUF|RON|RUB|TRY"
    r"|BRL|MXN|ARS|CLP|COP|ZAR|NGN|KES|EGP|AED|SAR|ILS|HKD|SGD|TWD|THB|IDR|MYR|PHP|VND|PKR|UAH|Rs\.?|Rp|Ft|Kč)|kr\.?|zł"
)
MONEY = (
    r"(?:dollar|buck|euro|pound|cent|franc|rupee|peso|ro?uble|dirham|shilling|shekel|forint|zloty|dinar|riyal)s?"
    r"|yen|yuan|won|kron\w+|reais|rand|lira|baht|rupiah|dong|naira|ringgit|dólares"
)
UNITS = (
    r"(?:(?:milli)?second|sec|minute|min|hour|hr|day|night|week|month|year|time|character|char|letter|digit|word|token"
    r"|attempt|item|unit|piece|point|credit|mile|(?:kilo)?met(?:er|re)|(?:kilo)?gram|lit(?:er|re)|step|page|user|seat"
    r"|request|message|row|file|pixel|calorie|byte|bit|lb)s?|tries|people|feet|percent|%|sq"
    r"|(?-i:[kMGT]i?[Bb](?:ps|it)?|KB|[kMG]?Hz|[kM]?Wh?|mAh|[mkµ]g|mcg|m[lLms]|[ck]m|IU|rpm|dpi|px|kcal|BTU)"
)
DECIMALS = r"(?:[.,]\d\d?)?"
COUNT = rf"(?:[1-9]\d{{0,2}}(?:[,.']\d{{3}}){{1,3}}|[1-9]\d{{0,5}}|0){DECIMALS}"
# Only money may be grouped by spaces, as phone numbers are, or in the Indian way.
AMOUNT = rf"(?:[1-9]\d{{0,2}}(?:[ \u00a0\u202f]\d{{3}}|,\d\d\d?){{1,3}}{DECIMALS}|[1-9]\d{{6}}{DECIMALS}|{COUNT})"
UP_TO = r"(?: ?[-\u2013] ?| to | and | or )"
QUANTITY = (
    rf"(?:{AMOUNT}{UP_TO})?{AMOUNT}\s?(?:{CURRENCY}|{MONEY})|(?:{CURRENCY})\s?{AMOUNT}(?:{UP_TO}{AMOUNT})?"
    rf"|(?:{COUNT}{UP_TO})?{COUNT}[\s-]?(?:(?:business|working|calendar|bonus|loyalty|reward|square) )?(?:{UNITS})"
    r"|(?:price|costs?|fare|fee|total|balance|amount|limit|salary|rent|budget|quantity)"
    rf"(?: (?:is|was|of|comes to))?[\s\"':=]{{1,5}}{COUNT}"
    rf"|(?:our|over|than|around|nearly|up to) {COUNT} [a-z]{{3,}}s|\d{{1,6}}[.,]\d\d"
)
DAY, YEAR = r"(?:[0-2]?\d|3[01])", r"(?:19|20)\d\d"
MONTH = r"(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(?:[ruy]\w*|ch|il|e|t|tember|ober|ember)?\.?"
# With hyphens and a short year, a date has the shape of a bank's sort code.
DATE = (
    rf"{DAY}[-/.]{DAY}[-/.]{YEAR}|{DAY}[/.]{DAY}[/.]\d\d|{YEAR}[-/.]{DAY}[-/.]{DAY}(?:T[\d:.]+Z?)?|{DAY}/(?:{YEAR}|{DAY})"
    rf"|{YEAR}[-/\u2013]{YEAR}|{DAY}-{MONTH}-(?:19|20)?\d\d|{MONTH}(?: {DAY}(?:st|nd|rd|th)?,?)? {YEAR}"
    rf"|(?:(?<!ending )(?<!card ends )(?<!number ends )(?<!account ends )in|since|until|by|from|before|after) {YEAR}"
)
# Without its name, a version must differ from an IP address and from a phone number with dots.
VERSION = (
    r"(?:v|(?:version|firmware|release|build)(?: is)?[\s\"':=]{1,4}v?)\d{1,5}(?:\.\d{1,6}){0,3}(?:-[a-z]+\.?\d{0,2})?"
    r"|[1-9]\d{0,2}\.(?:0|[1-9]\d?)\.(?:\d{1,5}|\d{4,5}\.\d{1,4})"
)
PRODUCT = (
    r"(?:model|error|fault|status)(?: (?:code|number))?(?: is)?[\s\"':=#]{1,4}(?:[a-z]{1,4}-?)?\d{1,5}[a-z]{0,4}\d{0,2}"
    r"|0x[\da-f]{8}|(?:on|in|for|the|your|my) (?-i:[a-z]?[A-Z][a-z]+)\d{1,4}"
)
ARTICLE = r"/(?:articles?|kb|faq|answer)/\d+"
ORDINARY = re.compile(rf"(?i)(?<![a-z\d#])(?:{QUANTITY}|{DATE}|{VERSION}|{PRODUCT})(?![a-z\d]|[-/.,]\d)|{ARTICLE}")


def is_model_name(word: str) -> bool:
    """Return whether a word of letters and digits is as short as the 1000XM5 of a product, unlike a serial number."""
    return len(word) <= 12 and sum(map(str.isdigit, word)) <= 6 and not re.search(r"\d{5}", word)
