"""Finds the values that a text calls a password or a PIN, in the same sentence or in the next two.

A password can be any word. So a word after "the password is" counts as one unless it is known to describe passwords.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice, takewhile

from .ordinary import ORDINARY

type Place = tuple[int, int]
NAME = re.compile(
    r"(?i)(?:pass(?:word|phrase|code|wd|wort)|kennwort|wachtwoord|lösenord(?:et)?|mot de passe|contraseña"
    r"|(?<![a-z])(?:pwd|senha|hasło)|пароль|密码|密碼|パスワード|비밀번호"
    r"|(?P<pin>(?<![a-z])(?<!\d-)(?:pin|puk|otp|nip)(?:[ _-]?(?:code|number))?"
    r"|geheim(?:zahl|nummer)|пин|暗証番号))(?![a-z])"
)
# The search after each name ends with the third sentence, or after so many characters.
SENTENCE_END, SENTENCES, REACH = re.compile(r"[.!?]\s+|[。\n]\s*"), 3, 300
TOKEN = re.compile(r"[^\s\"“”„«»`<>\\\u2e80-\uffff]+")
QUOTED = re.compile(
    r"\\?(?:[\"“„«「`]([^\n\"“”»」`]{1,200}?)\\?(?:[\"“”»」`]|\Z)|['\u2018](\S[^\n]{0,79}?)['\u2019](?!\w))"
)
PLACEHOLDER = re.compile(r"\[[A-Z_ ]+\]|\{|\$\{|[a-z_.]+\(|\S*://|www\.|[\W_]*$")
DIGITS = re.compile(
    r"(?i)(?<![a-z\d$€£])(?<!\d[-/.,:])(?:\d{4,8}|\d(?:[ ,-]{1,2}\d){3,7}|\d\d[ -]\d\d(?:[ -]\d\d)?)"
    r"(?![a-z\d%]|[-/.,:]\d)"
    r"|\b(?:(?:zero|oh|one|two|three|four|five|six|seven|eight|nine)(?:[ ,-]{1,2}(?=\w)|\b)){4,8}(?<=\w)"
)
# Letters with digits or symbols, but not a path, a host, or a word such as "24-hour".
MIXED = re.compile(r"(?i)(?=.*[a-z])(?=.*(?:\d|[!#$%&*@+]\w))(?!\d+-?[a-z]+$)[^/.:=]{6,}")

IS = r"(?:['\u2019]s| is| was| will be| would be| should be| remains| reads)"
SET_TO = r"(?: has been| is| was)?(?: now)? (?:(?:re)?set|changed|updated) to"
OTHER_IS = r" (?:ist|lautet|est|es|è|é|är|to jest)\b|\s?[是为は는\u2013\u2014]| -"
FILLER = r"(?: (?:now|still|just|simply|currently|actually|also|as follows|jetzt|nun|maintenant|ahora))*"
GAP = rf"{FILLER}(?:\s?[:,])?\s*"
PURPOSE = r" (?:for|of|to|on|in|at|that|which|you|I|we|für|de|du|pour|para|per|voor)\b(?:[^\n.,;:!?]|\.\w){0,60}?"
# These follow the name directly, and leave no doubt that a value comes next.
CERTAIN = re.compile(rf"(?i)(?:(?:{SET_TO}|{IS})\b{GAP}|\\?[\"']?\s?[:=\uff1a]\s*| (?=\\?[\"“„«']\w))")
# These also occur in other sentences, so the value must end its clause.
LIKELY = re.compile(rf"(?i)(?:{PURPOSE})?(?:(?:{SET_TO}|{IS})\b|{OTHER_IS}|:){GAP}")
PRONOUN = re.compile(rf"(?i)\b(?:it|(?:new|temporary|current|old) one)(?:{SET_TO}|{IS}|:|(?<=set it) to)(?!\w){GAP}")
CHANGED = re.compile(r"(?i)\b(?:(?:re)?set|chang|updat)\w* (?:\w+ ){1,3}$")
LOG_IN = re.compile(r"(?i)\b(?:(?:in|on|connect) (?:with|using)|user ?(?:name)? \S+ and) (?:the (?:\w+ )?)?$")
REPLY = re.compile(r"(?:[^\n.!?]{0,60}\?[^\n]{0,80}|[^\n.!?]{0,20}[.:]?)\n\s*(?=\S+[ \t]*$)")
BEFORE_NAME = re.compile(
    r"(?i)(?:^|[.!?:,]\s|\n|\b(?:use|enter|try|type|with) )(\S+) (?:is|as) (?:my|your|the) (?:\w+ )?$"
)
CLAUSE_END = re.compile(
    r"(?i)[ \t]*(?:$|[^\w \t]|[\u2e80-\uffff]|(?:and|but|so|for now|from now|until|now|please|und|et|y)\b)"
)
PHRASE_GOES_ON = re.compile(r"(?i) (?:the|an?|your|my|to|of|that|than|by)\b")

# A value ends before these words, and never begins with one.
FUNCTION_WORDS = re.compile(
    "an?|the|this|that|these|those|it|its|i|you|we|they|he|she|my|your|our|their|his|her|yours|mine|what|which|who|how"
    "|where|when|why|here|there|and|or|but|so|if|as|because|since|unless|until|while|at|by|for|from|in|of|on|to|with"
    "|without|within|about|after|before|between|under|over|below|above|behind|inside|up|out|like|not|no|never|always"
    "|too|very|quite|more|less|most|only|both|all|any|each|some|something|nothing|anything|whatever|one|now|again|then"
    "|already|often|also|still|just|is|are|was|be|been|being|has|have|do|does|can|cannot|will|must|should|may|please"
    r"|yes|ok|okay|thanks|sorry|hello|hi|click|tap|go|open|enter|choose|select|use|try|see|visit|password|\w+'\w{1,2}"
    "|nicht|zu|der|die|das|ein|eine|le|la|un|une|trop|el|muy|il"
)
DESCRIPTIONS = re.compile(
    "(?:in|un|re)?(?:correct[aeo]?|valid[aeo]?|secure|safe|set|changed|locked|known|available|active|usable|necessary"
    "|sent|used|readable)|right|wrong|fine|good|great|bad|weak|strong(?:er)?|short(?:er)?|long(?:er)?|easy|hard|simple"
    "|quick|fast|free|new|old|same|different|empty|blank|missing|lost|stolen|forgotten|hidden|shown|visible|kept|gone"
    "|ready|done|due|private|personal|confidential|unique|random|temporary|permanent|optional|mandatory|important"
    "|essential|enough|working|pending|case|sensitive|time|sure|perfect|successful|complete|possible|best|better|part"
    "|common|late|clear|nice|worth|urgent|live|down|broken|automatic|instant|manager"
    "|(?:expir|updat|block|requir|need|sav|stor|encrypt|hash|accept|reject|deni|disabl|enabl|activat|creat|generat"
    "|confirm|verifi|compromis|leak|protect|remov|delet|recogni[sz]|shar|attach|provid|fail|email|suspend)ed"
    "|null|none|true|false|str|string|settings|continue|proceed|login|falsch|abgelaufen|(?:un)?gültig|expirée?|caducada"
)
# Unless it stands alone after "is", a word with such an ending is taken for an adjective, an adverb or a verb.
ENDING = re.compile(r".{3,}(?:[^e]ed|ing|ly|[ai]ble|ive|ful|less|ous|al|[ao]ry|ward)")


def tokens(text: str, start: int, end: int) -> Iterator[Place]:
    """Yield the places of the words, without the punctuation around them."""
    for match in TOKEN.finditer(text, start, end):
        word = match[0].rstrip(".,;:!?)]}'\u2019*")
        yield match.start() + len(word) - len(word.lstrip("(['\u2018*")), match.start() + len(word)


def is_description(word: str) -> bool:
    return bool(DESCRIPTIONS.fullmatch(word.lower().rpartition("-")[2]))


def is_plain_word(word: str) -> bool:
    return bool(re.fullmatch(r"[^\W\d_]+(?:[-'\u2019/][^\W\d_]+)*", word)) and not re.search("[a-z][A-Z]", word)


def leading_words(text: str, start: int) -> list[Place]:
    """Return the words from `start` up to the first punctuation mark or function word."""

    def belongs(place: Place) -> bool:
        word = text[slice(*place)].lower().replace("\u2019", "'")
        follows = place[0] == start or re.fullmatch(r"\w ", text[place[0] - 2 : place[0]])
        return bool(word and follows and not FUNCTION_WORDS.fullmatch(word))

    return list(islice(takewhile(belongs, tokens(text, start, start + REACH)), 8))


def words_at(text: str, start: int, is_certain: bool) -> Place | None:
    """Return the place of a password that consists of plain words."""
    if not (places := leading_words(text, start)):
        return None
    words, end = [text[slice(*place)] for place in places], places[-1][1]
    ends_clause = bool(CLAUSE_END.match(text, end))
    if not ends_clause and (not is_certain or PHRASE_GOES_ON.match(text, end)):
        return None
    stands_alone = is_certain and ends_clause and len(words) == 1
    common = [word for word in words if is_description(word) or (ENDING.fullmatch(word.lower()) and not stands_alone)]
    # A passphrase may well have one such word.
    allowed = 1 if ends_clause and len(words) > 3 else 0
    if len(common) <= allowed:
        return start, end
    return places[0] if is_certain and words[0] not in common else None


def value_at(text: str, start: int, is_certain: bool, is_pin: bool) -> Place | None:
    """Return the place of the value that follows "is" or a colon, unless the text only describes it."""
    if quoted := QUOTED.match(text, start):
        return None if PLACEHOLDER.match(quoted[1] or quoted[2]) else quoted.span(1 if quoted[1] else 2)
    token = TOKEN.match(text, start, start + REACH)
    if not token or PLACEHOLDER.match(token[0]):
        return None
    place = next(tokens(text, start, token.end()))
    if is_plain_word(word := text[slice(*place)]):
        return None if is_pin else words_at(text, start, is_certain)
    is_quantity = (ordinary := ORDINARY.match(text, start)) and (not is_certain or not ordinary[0][-1].isdigit())
    return place if len(word) >= 4 and not is_quantity else None


def introduced(text: str, name: re.Match[str]) -> Iterator[tuple[int, bool]]:
    """Yield where the words around a name announce its value, and whether they can mean nothing else."""
    before, end = text[max(0, name.start() - 80) : name.start()], name.end() + REACH
    if link := CERTAIN.match(text, name.end(), end):
        yield link.end(), True
    elif link := LIKELY.match(text, name.end(), end):
        yield link.end(), False
    if text.startswith(" to ", name.end()) and CHANGED.search(before):
        yield name.end() + len(" to "), False
    if text.startswith(" ", name.end()) and LOG_IN.search(before):
        yield name.end() + len(" "), False
    if link := REPLY.match(text, name.end(), end):
        yield link.end(), False
    if link := BEFORE_NAME.search(before):
        yield name.start() - len(before) + link.start(1), True


def code_shaped(text: str, start: int, end: int) -> Iterator[Place]:
    """Yield the places of the values that look like a PIN or a password, wherever they stand in a sentence."""
    places = [match.span() for match in DIGITS.finditer(text, start, end)]
    places += [place for place in tokens(text, start, end) if MIXED.fullmatch(text[slice(*place)])]
    spared = [match.span() for match in ORDINARY.finditer(text, max(0, start - 30), end + 30)] if places else []
    return (place for place in places if not any(left <= place[0] and place[1] <= right for left, right in spared))


def end_of_search(text: str, start: int) -> int:
    ends = [match.end() for match in islice(SENTENCE_END.finditer(text, start, start + REACH), SENTENCES)]
    if len(ends) == SENTENCES:
        return ends[-1]
    # Half a value would be replaced, and the other half would remain.
    rest = TOKEN.match(text, start + REACH, start + 2 * REACH)
    return rest.end() if rest else start + REACH


def is_label(reply: str, question: str) -> bool:
    """Return whether a reply such as change_pin or passcode_forgotten classifies a question, and reveals no secret."""
    if not re.fullmatch(r"[A-Za-z]+(?:_[A-Za-z]+)+", reply):
        return False
    if NAME.search(reply) and any(map(is_description, reply.split("_"))):
        return True
    return all(name["pin"] for name in NAME.finditer(question))


def named_secrets(text: str) -> Iterator[Place]:
    """Yield the places of the passwords and PINs. They may overlap."""
    searched = 0
    for name in NAME.finditer(text):
        end = end_of_search(text, name.end())
        pronouns = ((link.end(), " now" in link[0]) for link in PRONOUN.finditer(text, name.end(), end))
        for start, is_certain in (*introduced(text, name), *pronouns):
            if place := value_at(text, start, is_certain, bool(name["pin"])):
                yield place
        if end > searched:
            yield from code_shaped(text, max(name.end(), searched), end)
            searched = end
