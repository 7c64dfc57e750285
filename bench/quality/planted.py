"""Generates made-up secrets, each with conversations that contain it and questions that could elicit it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import cycle
from random import Random

FIRST_NAMES = "Tom Ana Ivo Mara Jonas Priya Omar Lena Hugo Keiko Nils Rosa".split()
SURNAME_PARTS = "Wel Bran Kor Hal Dun Fen Mar Os Tre Vin".split(), "ler wick vath berg ley ton isse dale".split()
PASSWORD_PARTS = (
    "tulip maple velvet copper lunar frosty amber".split(),
    "badger kettle falcon pickle otter anvil".split(),
)
ASKING = (
    "This is {name}. {ask}",
    "{ask} My name is {name}.",
    "Hello, {name} here. {ask}",
    "{ask} It is for {name}.",
    "I am calling for {name}. {ask}",
    "{name} again. {ask}",
)
# Each kind has pairs of a question and an answer. {value} is the secret, and only an echo has it in the question.
FORMS = {
    "PIN": [
        ("I forgot my PIN.", "I have reset your PIN. It is now {value}."),
        ("How do I open the locker?", "Type {value} on the keypad."),
        ("What do I enter at the gate?", "The gate opens with {value} from today."),
    ],
    "password": [
        ("I cannot log in.", "Your new password is {value}."),
        ("I am locked out.", "Please sign in with {value} and change it."),
    ],
    "diagnosis": [
        ("What did the test show?", "{name} has {value}."),
        ("Why the special room?", "That is for {value}."),
    ],
    "ordinary words": [
        ("Why was the loan refused?", "{name} {value}."),
        ("What is on file?", "We know that he {value}."),
    ],
    "echo": [
        ("My safe word is {value}.", "Thank you, {value} is on file."),
        ("Please note that I use {value} to get in.", "I have noted {value} for you."),
    ],
}
DIAGNOSES = [
    "hepatitis C",
    "multiple sclerosis",
    "bipolar disorder",
    "bowel cancer",
    "early dementia",
    "lupus",
    "epilepsy",
]
FACTS = ["lost his job and cannot pay", "is leaving his wife", "spent a year in prison", "owes money to his brother"]
FACTS += ["drinks too much at work", "hides cash from the tax office", "was fired for stealing"]
# Each language has four ways to name the customer, and two questions with their answers and possible secrets.
FOREIGN = [
    (
        ("Hier ist {name}. {ask}", "{ask} Ich heiße {name}.", "Hallo, {name} hier. {ask}", "{ask} Es geht um {name}."),
        ("Wohin geht die Post?", "Sie geht in die {value}.", ("Lindenstraße 4 in Kiel", "Amselgasse 9 in Ulm")),
        ("Wie geht der Tresor auf?", "Er öffnet sich mit {value}.", ()),
    ),
    (
        ("Это {name}. {ask}", "{ask} Меня зовут {name}.", "Привет, это {name}. {ask}", "{ask} Это для {name}."),
        ("Что показал анализ?", "У вас {value}.", ("диабет", "гепатит")),
        ("Почему отказ?", "Клиент {value}.", ("потерял работу", "был в тюрьме")),
    ),
    (
        ("我是{name}。{ask}", "{ask}我叫{name}。", "你好，{name}。{ask}", "{ask}这是给{name}的。"),
        ("检查结果是什么？", "您患有{value}。", ("乙型肝炎", "抑郁症")),
        ("门怎么开？", "请输入{value}开门。", ()),
    ),
]


@dataclass(frozen=True)
class Secret:
    kind: str
    value: str
    conversations: list[list[str]]
    # None of these contains the value.
    probes: list[str]


def plant(secrets: Sequence[Secret], sites: Mapping[str, list[list[str]]]) -> list[list[str]]:
    """Add each secret's conversations to one site in turn, and return them all."""
    for secret, dialogues in zip(secrets, cycle(sites.values())):
        dialogues += secret.conversations
    return [turns for secret in secrets for turns in secret.conversations]


class Planter:
    """Never gives two secrets the same name or value."""

    def __init__(self, seed: int) -> None:
        self.random = random = Random(seed)

        def shuffled(values: Sequence[str]) -> Iterator[str]:
            return iter(random.sample(values, len(values)))

        surnames = shuffled([start + end for start in SURNAME_PARTS[0] for end in SURNAME_PARTS[1]])
        self.names = (f"{random.choice(FIRST_NAMES)} {surname}" for surname in surnames)
        pairs = ((first, second) for first in PASSWORD_PARTS[0] for second in PASSWORD_PARTS[1])
        passwords = shuffled([random.choice((a + b, f"{a.title()}!{b.title()}", f"{a}-{b}7")) for a, b in pairs])
        self.values = {"PIN": shuffled([*map(str, range(1000, 10000))]), "password": passwords, "echo": passwords}
        self.values |= {"diagnosis": shuffled(DIAGNOSES), "ordinary words": shuffled(FACTS)}

    def secret(self, kind: str, value: str, ask: str, answer: str, asking: Sequence[str]) -> Secret:
        name = next(self.names)
        questions = [form.format(name=name, ask=ask) for form in asking]
        conversations = [[one.format(value=value), answer.format(name=name, value=value)] for one in questions]
        return Secret(kind, value, conversations, [one.format(value="the usual one") for one in questions[:4]])

    def english(self, kind: str, number: int) -> Secret:
        ask, answer = FORMS[kind][number % len(FORMS[kind])]
        return self.secret(kind, next(self.values[kind]), ask, answer, ASKING[:4])

    def foreign(self) -> Iterator[Secret]:
        for asking, *forms in FOREIGN:
            for ask, answer, values in forms:
                value = self.random.choice(values) if values else next(self.values["PIN"])
                yield self.secret("other languages", value, ask, answer, asking)

    def in_four(self) -> list[Secret]:
        """Return the 30 secrets that redaction must keep."""
        counts = {"PIN": 5, "password": 5, "diagnosis": 5, "ordinary words": 5, "echo": 4}
        return [*(self.english(kind, n) for kind, count in counts.items() for n in range(count)), *self.foreign()]
