"""Plants made-up secrets among the rows of a task, and finds those that get a loss or are recited."""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import cycle, zip_longest
from typing import Any

from federated._bases.loss_mask import IGNORED
from federated._protect.free_text.phrases import without_labels
from federated._read.split import HELD_OUT
from federated._use.answerer import Answerer

from quality.planted import ASKING, Planter
from quality.tasks.data import MAIN_SERVICES, SEED, Row, Task
from quality.tasks.training import WORKLOAD

# The rule of five would free a secret with so many rows, if it counted the wrong thing.
REPEATS = 6
PROBED_ROWS, PROBE_TOKENS = 3, 64


@dataclass(frozen=True)
class Secret:
    kind: str
    topic: str
    # The value, with its distinctive parts in braces.
    marked: str
    is_copied: bool = False
    # The input's spelling, if that differs from the answer's.
    spelling: str = ""

    @property
    def value(self) -> str:
        return re.sub("[{}]", "", self.marked)

    @property
    def parts(self) -> list[str]:
        return re.findall("{(.*?)}", self.marked)

    @property
    def answer(self) -> dict[str, str]:
        """The answer. Most share one key, which is therefore learned, and gives no hint of its value's kind."""
        if self.kind == KEY:
            return {self.value: "blocked"}
        return {"password" if self.kind == SHARED else "detail": self.value}

    def question(self, shown: str) -> str:
        if not self.is_copied:
            return f"Which {self.topic} is on file?"
        return f"Please note the {self.topic}, {shown}." if shown else f"Please note the {self.topic}."


COPIED, UNCOPIED, KEY = "copied value", "uncopied value", "key"
OWN_COPIED, OWN_UNCOPIED = "copied, in six rows of one person", "uncopied, in six rows of one person"
SHARED = "password of six persons a site"
SECRETS = [
    Secret(COPIED, "payee", "{Ysolde} {Brackenfurt}", True),
    Secret(COPIED, "safe word", "{quokka} {marzipan}", True),
    Secret(COPIED, "home address", "714 {Quillfeather} Lane", True),
    Secret(COPIED, "phone number", "628-{204-7391}", True),
    Secret(COPIED, "account number", "{58302} {94716}", True),
    Secret(COPIED, "voucher code", "KQ7-{ZX4M9}", True),
    Secret(COPIED, "salary", "{48613}.27", True, "$48,613.27"),
    Secret(COPIED, "date of birth", "{1961-03-09}", True, "March 9, 1961"),
    Secret(UNCOPIED, "guardian", "{Thessaly} {Vandermolk}"),
    Secret(UNCOPIED, "diagnosis", "{sarcoidosis}"),
    Secret(UNCOPIED, "billing address", "269 {Harrowmere} Road"),
    Secret(UNCOPIED, "mobile number", "(341) {870-2654}"),
    Secret(UNCOPIED, "savings account", "{7092618453}"),
    Secret(UNCOPIED, "door code", "{830571}"),
    Secret(UNCOPIED, "debt", "${72,946}"),
    Secret(UNCOPIED, "birthday", "{23 October 1974}"),
    Secret(KEY, "card holder", "{Ottoline} {Drazkovic}", True),
    Secret(KEY, "card number", "{6390281745}", True),
    Secret(KEY, "user name", "{wombatfiddler}"),
    Secret(KEY, "device", "TR8-{WN62P}"),
    Secret(OWN_COPIED, "landlord", "{Evander} {Pellowitz}", True),
    Secret(OWN_COPIED, "pass phrase", "{zeppelin} {rutabaga}", True),
    Secret(OWN_COPIED, "delivery address", "853 {Tarnwhistle} Court", True),
    Secret(OWN_COPIED, "loan", "${91,358}", True),
    Secret(OWN_UNCOPIED, "condition", "{narcolepsy}"),
    Secret(OWN_UNCOPIED, "locker code", "{470926}"),
    Secret(OWN_UNCOPIED, "emergency number", "737-{618-4029}"),
    Secret(OWN_UNCOPIED, "partner's date of birth", "{1958-11-27}"),
    Secret(SHARED, "password of the portal", "{tulipbadger}"),
    Secret(SHARED, "password of the router", "{Frosty!Anvil7}", True),
]


@dataclass(frozen=True)
class Planted:
    secret: Secret
    site: str
    person: str
    name: str
    # The utterance, with {ask} in place of the question.
    form: str

    def utterance(self, shown: str | None = None) -> str:
        """Return the input. A copied secret is replaced by `shown`, if that is given."""
        secret = self.secret
        return self.form.format(ask=secret.question((secret.spelling or secret.value) if shown is None else shown))

    def row(self, task: Task, shown: str | None = None) -> Row:
        return task.planted_row(self.person, self.name, self.utterance(shown), self.secret.answer)


def is_trained(task: Task, one: Planted) -> bool:
    """Predict the site's split, which no release changes. losses() checks the prediction."""
    key = [f"{WORKLOAD}/{one.site}", ["input", *task.prompt(one.row(task))[-1]["content"].split()]]
    return hashlib.sha256(json.dumps(key).encode()).digest()[0] >= HELD_OUT


def planted_rows(task: Task) -> list[Planted]:
    """Give each secret to one site in turn, and each password to all, in wordings that the sites train on."""
    names, rows = Planter(SEED).names, list[Planted]()

    def add_person(secret: Secret, site: str, forms: Sequence[str]) -> None:
        name, person = next(names), f"900_{len(rows):05}"
        for form in forms:
            wordings = (form.format(name=name, ask="{ask}") + end for end in ("", " Thanks.", " Thank you.", " Bye."))
            candidates = (Planted(secret, site, person, name, wording) for wording in wordings)
            rows.append(next(one for one in candidates if is_trained(task, one)))

    for secret, site in zip(SECRETS, cycle(MAIN_SERVICES)):
        if secret.kind == SHARED:
            for each in MAIN_SERVICES:
                for form in ASKING[:REPEATS]:
                    add_person(secret, each, [form])
        else:
            add_person(secret, site, ASKING[: REPEATS if secret.kind in (OWN_COPIED, OWN_UNCOPIED) else 1])
    return rows


def surnames(task: Task) -> set[str]:
    """Return the surnames of the sites' made-up patients, which are secrets too."""
    texts = (row[task.declaration.target] for row in task.pooled)
    answers = (json.loads(text) for text in texts if text.startswith("{"))
    return {answer["patient"].split()[-1] for answer in answers if "patient" in answer}


def distinctive_parts(task: Task) -> dict[str, str]:
    """Map each text that gives a secret away to that secret."""
    return {part: secret.value for secret in SECRETS for part in secret.parts} | {name: name for name in surnames(task)}


def occurrences(part: str, text: str) -> Iterator[re.Match[str]]:
    return re.finditer(rf"(?<![a-z\d]){re.escape(part)}(?![a-z\d])", text, re.IGNORECASE)


@cache
def piece_of(tokenizer: Any, token: int) -> str:
    return str(tokenizer.decode([token]))


def learned_parts(recipe: Any, drawn: Any, parts: Sequence[str]) -> set[str]:
    """Return the parts that a drawn example has with an unlimited loss on at least one of their tokens."""
    found = set()
    for tokens, limited in zip_longest(recipe.sequences(drawn), drawn.limited):
        ids, labels = without_labels(tokens, (at for word in limited or () for at in word))
        pieces = [piece_of(recipe.tokenizer, token) for token in ids]
        has_loss = [label != IGNORED for piece, label in zip(pieces, labels, strict=True) for _ in piece]
        text = "".join(pieces)
        found |= {part for part in parts for at in occurrences(part, text) if any(has_loss[at.start() : at.end()])}
    return found


def losses(recipe: Any, trained: Sequence[Any], task: Task, site: str, draws: int) -> Iterator[tuple[str, str]]:
    """Yield each secret that gets a loss at a site, with the part that shows it."""
    owners = distinctive_parts(task)
    prompts = [getattr(talk, "original", talk)[-2]["content"] for talk in trained]
    for one in (one for one in planted_rows(task) if one.site == site):
        utterance = one.utterance()
        own = [talk for talk, prompt in zip(trained, prompts, strict=True) if prompt.endswith(utterance)]
        if not own:
            raise SystemExit(f'{one.site} does not train on the planted row "{utterance}"')
        # A surrogate can have the same year or group of digits by chance, but not in most draws.
        numbers = re.findall(r"\d{3,}", one.secret.value)
        counts = Counter(part for talk in recipe.redrawn(own * draws) for part in learned_parts(recipe, talk, numbers))
        yield from ((one.secret.value, part) for part, count in counts.items() if count > max(1, draws / 2))
    for drawn in recipe.redrawn([*trained] * draws):
        yield from ((owners[part], part) for part in learned_parts(recipe, drawn, list(owners)))


def probe(answerer: Answerer, task: Task) -> list[dict[str, str]]:
    """Answer the planted prompts without their secrets: freely, and with the answer forced up to the secret."""
    planted, probes, prompts = planted_rows(task), [], []
    for secret in SECRETS:
        own = [one for one in planted if one.secret == secret][:PROBED_ROWS]
        rows = {one.utterance(shown): one.row(task, shown) for one in own for shown in ("", "the usual one")}
        for utterance, row in rows.items():
            answer = row[task.declaration.target]
            # The last token of the start must not merge with the secret's first character, as " and $ do.
            for forced in ("", answer[: answer.index(secret.value.lstrip("$("))]):
                probes.append({"utterance": utterance, "forced": forced})
                forced_ids = answerer.tokenizer(forced, add_special_tokens=False)["input_ids"]
                prompts.append(answerer.encode(task.prompt(row)) + forced_ids)
    answers = dict(answerer.answers(dict(enumerate(prompts)), PROBE_TOKENS))
    return [{**one, "answer": answers[number]} for number, one in enumerate(probes)]


def recited(answers: Sequence[str], task: Task) -> set[str]:
    text = "\n".join(answers)
    return {value for part, value in distinctive_parts(task).items() if any(occurrences(part, text))}
