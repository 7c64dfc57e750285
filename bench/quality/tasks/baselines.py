"""Answers the test rows without a language model."""

import json
import re
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any

from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.pipeline import make_pipeline
from sklearn.svm import LinearSVC

from quality.tasks.copies import values_of
from quality.tasks.data import SEED, SERVICES, Row, Task
from quality.tasks.drugs import TERMS

TOKEN = re.compile(r"\w+|\S")
WINDOW = 3
# The name of a field, and the start and end of its value.
Span = tuple[str, int, int]


def shape(word: str) -> str:
    kinds = ("9" if char.isdigit() else "X" if char.isupper() else "x" if char.isalpha() else char for char in word)
    return "".join(kind for kind, _ in groupby(kinds))


def token_features(text: str) -> list[list[str]]:
    """Describe each token by its neighbours, their shapes, its suffix and the two words before it."""
    padded, features = ["^"] * WINDOW + TOKEN.findall(text) + ["$"] * WINDOW, []
    for start in range(len(padded) - 2 * WINDOW):
        window = padded[start : start + 2 * WINDOW + 1]
        words, shapes = [word.lower() for word in window], [shape(word) for word in window]
        pairs = [words[WINDOW - 2 : WINDOW], (words[WINDOW - 1], shapes[WINDOW])]
        values = [*words, *shapes[1:-1], words[WINDOW][-2:], *pairs]
        features.append([f"{place}:{value}" for place, value in enumerate(values)])
    return features


def token_labels(text: str, spans: Sequence[Span]) -> list[str]:
    names = {at: name for name, start, end in spans for at in range(start, end)}
    return [names.get(token.start(), "") for token in TOKEN.finditer(text)]


def categorical_slots(row: Row) -> dict[str, str]:
    spanned = {span["slot"] for span in row["spans"]}
    return {slot: value for slot, value in json.loads(row["slots"]).items() if slot not in spanned}


def classify(model: Any, inputs: Sequence[Any], labels: list[str], tests: Sequence[Any]) -> list[str]:
    if len(set(labels)) == 1:
        return labels[:1] * len(tests)
    return list(model.fit(inputs, labels).predict(tests))


def tag_texts(examples: Sequence[tuple[str, list[Span]]], texts: list[str]) -> Iterator[list[tuple[str, str]]]:
    """Yield the fields and values that one linear SVM over tokens finds in each text."""
    tagger = make_pipeline(TfidfVectorizer(analyzer=list, use_idf=False, norm=None), LinearSVC(random_state=SEED))
    inputs = [token for text, _ in examples for token in token_features(text)]
    labels = [label for example in examples for label in token_labels(*example)]
    tags = iter(classify(tagger, inputs, labels, [token for text in texts for token in token_features(text)]))
    for text in texts:
        runs = [(name, list(run)) for name, run in groupby(TOKEN.finditer(text), key=lambda _: next(tags))]
        yield [(name, text[run[0].start() : run[-1].end()]) for name, run in runs if name]


def slot_spans(row: Row) -> list[Span]:
    return [(span["slot"], span["start"], span["exclusive_end"]) for span in row["spans"]]


def tag_service(rows: list[Row], texts: list[str]) -> list[dict[str, str]]:
    """Find spans with the tagger, and each categorical slot with a linear SVM over the whole utterance."""
    answers: list[dict[str, str]] = [{} for _ in texts]
    for slot in sorted({slot for row in rows for slot in categorical_slots(row)}):
        words = TfidfVectorizer(token_pattern=r"\w+", ngram_range=(1, 2))
        model = make_pipeline(words, LinearSVC(C=10, class_weight="balanced", random_state=SEED))
        labels = [categorical_slots(row).get(slot, "") for row in rows]
        values = classify(model, [row["utterance"] for row in rows], labels, texts)
        for answer, value in zip(answers, values, strict=True):
            if value:
                answer[slot] = value
    found = tag_texts([(row["utterance"], slot_spans(row)) for row in rows], texts)
    return [answer | dict(values) for answer, values in zip(answers, found, strict=True)]


def tagged(task: Task) -> list[str]:
    """Answer with a tagger for each service. It learns from span labels, which the language models do not get."""
    answers = {}
    for service in SERVICES:
        texts = [row["utterance"] for row in task.tests if row["service"] == service]
        answers[service] = iter(tag_service([row for row in task.pooled if row["service"] == service], texts))
    return [json.dumps(next(answers[row["service"]])) for row in task.tests]


def finding_spans(row: Row) -> list[Span]:
    values = values_of(row["findings"], (*TERMS, "patient"))
    return [(name, *at.span()) for name, value in values for at in re.finditer(re.escape(value), row["sentence"])]


def tagged_findings(task: Task) -> list[str]:
    """Answer PHEE with the tagger. It learns from the places at which a sentence has the values of its answer."""
    examples, answers = [(row["sentence"], finding_spans(row)) for row in task.pooled], []
    for found in tag_texts(examples, [row["sentence"] for row in task.tests]):
        terms = {term: [value for name, value in dict.fromkeys(found) if name == term] for term in TERMS}
        answers.append(json.dumps({**terms, "patient": dict(found).get("patient")}))
    return answers


def retrieved(task: Task) -> list[str]:
    """Answer with the note of the most similar training dialogue, from the same section if there is one."""
    rows, words, answers = task.pooled, TfidfVectorizer(sublinear_tf=True), []
    known = words.fit_transform([row["dialogue"] for row in rows])
    for test in task.tests:
        similarity = (known @ words.transform([test["dialogue"]]).T).toarray()[:, 0]
        same_section = [row["section_header"] == test["section_header"] for row in rows]
        answers.append(rows[(similarity + same_section).argmax()]["section_text"])
    return answers
