"""Answers the test rows without a language model."""

import json
import re
from collections.abc import Sequence
from itertools import groupby
from typing import Any

from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.pipeline import make_pipeline
from sklearn.svm import LinearSVC

from quality.tasks.data import SEED, SERVICES, Row, Task

TOKEN = re.compile(r"\w+|\S")
WINDOW = 3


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


def token_labels(row: Row) -> list[str]:
    slots = {at: span["slot"] for span in row["spans"] for at in range(span["start"], span["exclusive_end"])}
    return [slots.get(token.start(), "") for token in TOKEN.finditer(row["utterance"])]


def categorical_slots(row: Row) -> dict[str, str]:
    spanned = {span["slot"] for span in row["spans"]}
    return {slot: value for slot, value in json.loads(row["slots"]).items() if slot not in spanned}


def classify(model: Any, inputs: Sequence[Any], labels: list[str], tests: Sequence[Any]) -> list[str]:
    if len(set(labels)) == 1:
        return labels[:1] * len(tests)
    return list(model.fit(inputs, labels).predict(tests))


def tag_service(rows: list[Row], texts: list[str]) -> list[dict[str, str]]:
    """Find spans with one linear SVM over tokens, and each categorical slot with one over the whole utterance."""
    tagger = make_pipeline(TfidfVectorizer(analyzer=list, use_idf=False, norm=None), LinearSVC(random_state=SEED))
    inputs = [token for row in rows for token in token_features(row["utterance"])]
    labels = [label for row in rows for label in token_labels(row)]
    tags = iter(classify(tagger, inputs, labels, [token for text in texts for token in token_features(text)]))
    answers: list[dict[str, str]] = [{} for _ in texts]
    for slot in sorted({slot for row in rows for slot in categorical_slots(row)}):
        words = TfidfVectorizer(token_pattern=r"\w+", ngram_range=(1, 2))
        model = make_pipeline(words, LinearSVC(C=10, class_weight="balanced", random_state=SEED))
        labels = [categorical_slots(row).get(slot, "") for row in rows]
        values = classify(model, [row["utterance"] for row in rows], labels, texts)
        for answer, value in zip(answers, values, strict=True):
            if value:
                answer[slot] = value
    for answer, text in zip(answers, texts, strict=True):
        for slot, run in groupby(TOKEN.finditer(text), key=lambda _: next(tags)):
            tokens = list(run)
            if slot:
                answer[slot] = text[tokens[0].start() : tokens[-1].end()]
    return answers


def tagged(task: Task) -> list[str]:
    """Answer with a tagger for each service. It learns from span labels, which the language models do not get."""
    answers = {}
    for service in SERVICES:
        texts = [row["utterance"] for row in task.tests if row["service"] == service]
        answers[service] = iter(tag_service([row for row in task.pooled if row["service"] == service], texts))
    return [json.dumps(next(answers[row["service"]])) for row in task.tests]


def retrieved(task: Task) -> list[str]:
    """Answer with the note of the most similar training dialogue, from the same section if there is one."""
    rows, words, answers = task.pooled, TfidfVectorizer(sublinear_tf=True), []
    known = words.fit_transform([row["dialogue"] for row in rows])
    for test in task.tests:
        similarity = (known @ words.transform([test["dialogue"]]).T).toarray()[:, 0]
        same_section = [row["section_header"] == test["section_header"] for row in rows]
        answers.append(rows[(similarity + same_section).argmax()]["section_text"])
    return answers
