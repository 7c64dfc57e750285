"""Infers from a column's name whether it holds identifiers, codes, counts or categories."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any

from .sheet import plain_name

# These are the persons whom a row is about. Staff, such as a doctor or an agent, serve many of them.
SUBJECT = "patient|customer|client|person|participant|member|employee|student|applicant|borrower|kunde|cliente"
PERSON = (
    f"{SUBJECT}|pat|cust|subject|user|holder|cardholder|policyholder|insured|claimant|owner|payee|beneficiary"
    "|recipient|sender|contact|account|acct|doctor|physician|surgeon|nurse|clinician|attending|agent|advisor|adviser"
    "|manager|officer|author|arzt|\u00e4rztin|m\u00e9decin|m\u00e9dico|medico"
)
KEY = "id|name|number|num|no|nr|code|key"
PATTERNS = {
    "identifier": (
        r"(.* )?(id|uuid|mrn|ssn|iban|e ?mail( address)?|phone( number| no)?"
        r"|(first|last|full|given|family|middle|maiden|sur|vor|nach) ?name"
        r"|(created|changed|edited|entered|modified|updated) by)"
        rf"|name|nom|nombre|(.* )?({PERSON}|card|passport)( s)? ?({KEY})"
    ),
    # A column that may name people, although "owner" may also be yes or no.
    "person": rf"(.* )?({PERSON}|address|street)|.*(ed|seen) by",
    # Numbers identify people under "insured", but not under "sum insured".
    "only person": PERSON,
    # The identifier of the person whom a row is about, unlike that of a visit or a hospital.
    "person id": rf"(record )?id|(.* )?(mrn|ssn|iban|e ?mail|\w*name|({PERSON}) ?({KEY})?)",
    "code": (
        r"(.* )?(icd( \d+)?( cm| pcs)?|diagnosis|diag|dx|drg|cpt|hcpcs|atc|snomed|loinc|mcc|naics|nace"
        r"|zip|plz|(zip|post|postal)?code)"
    ),
    "count": (
        r"(n|nb|num|number|no of|count|cnt|total) .+|.+ (count|cnt)|count|(.* )?(children|kids|dependents|siblings"
        r"|people|persons|visits|admissions|claims|payments|loans|cards|accounts|calls|pregnancies|rooms|bedrooms)"
    ),
    "quantity": (
        r"(.* )?(age|years?|months?|weeks?|days?|hours?|time|count|number|num|n|lines|amount|income|salary|price|cost"
        r"|balance|weight|score)( .*)?"
    ),
    "category": (
        r"(.* )?(type|category|class|group|status|condition|disease|procedure|drug|medication|product|brand|model"
        r"|occupation|job|industry|sector|department|specialty|ward|hospital|branch|purpose|reason|language"
        r"|city|town|county|district|state|province|region|country|nationality|neighbou?rhood)( name)?"
    ),
    "region": r"(.* )?(region|continent|country|market|territory|area|zone|geo)( code)?",
    "date": r"(.* )?(date|dt|dob)( .*)?",
}
AUTHOR = re.compile(
    r"(?:author|agent|assignee|assigned(?: to| agent)?|sender|speaker|from|operator|staff|admin|responder|brand"
    r"|(?:answered|handled|replied|sent) by)(?: (?:first |last |full |display |user ?)?name| e ?mail)?"
)
# Beside a single message, these name its writer. Beside a question and its answer, they may name the customer.
WRITER = re.compile(r"(?:(?:first|last|full|display|user) ?)?name|user|created by")


def hints_of(name: str) -> set[str]:
    """Return the keys of PATTERNS that the name suggests. A final number, as in diag_2, does not matter."""
    words = plain_name(re.sub(r"(?<=[a-z])(?=[A-Z])|(?<=[a-zA-Z])(?=\d)", " ", name))
    hints = {hint for hint, pattern in PATTERNS.items() if re.fullmatch(rf"({pattern})( \d+)?", words)}
    # "Age at diagnosis" is not a code, and "income of applicant" is not a person.
    return hints - {"code", "person", "category"} if hints & {"quantity", "count"} else hints


def bookkeeping_columns(names: Collection[str]) -> set[str]:
    """Return the columns that pandas, R, SPSS, Stata or REDCap have added for their own use."""
    pattern = r"__index_level_\d+__|__null_dask_index__|Unnamed: 0(\.\d)?|level_0|\.\.\.1|filter_\$|_merge|redcap_\w+"
    found, known = {name for name in names if re.fullmatch(pattern, name)}, set(names)
    # Elsewhere, "treatment_complete" is a finding.
    is_redcap = "record_id" in known or any(name.startswith("redcap_") for name in found)
    for form in (name.removesuffix("_complete") for name in names if name.endswith("_complete")):
        if is_redcap or f"{form}_timestamp" in known:
            found |= {f"{form}_complete", f"{form}_timestamp"} & known
    return found


def field_name(field: Any) -> str:
    """Return a field's name as words, also from camel case."""
    return plain_name(re.sub(r"(?<=[a-z])(?=[A-Z])", " ", str(field)))


def is_author_field(field: str, is_message: bool) -> bool:
    name = field_name(field)
    return bool(AUTHOR.fullmatch(name) or (is_message and WRITER.fullmatch(name)))
