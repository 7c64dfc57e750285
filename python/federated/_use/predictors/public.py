"""The predictors that `load()` returns. They have only the documented members, and the package uses none of them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ..._util.tables import Table
from .base import BasePredictor
from .chat import GenerativePredictor
from .loading import AnyPredictor
from .table import TablePredictor


class RowPredictor:
    """A trained model that predicts a target for each row. `load()` returns one for the recipes `text` and `image`."""

    def __init__(self, inner: BasePredictor) -> None:
        self._inner = inner
        self.target = inner.target
        self.class_names = inner.class_names

    @property
    def net(self) -> Any:
        """The PyTorch module. It is built on first use, and predictions then follow changes to its weights."""
        return self._inner.net

    @net.setter
    def net(self, net: Any) -> None:
        self._inner.net = net

    def predict(
        self,
        rows: Any,
        threshold: float | None = None,
        answers: Mapping[str, str] | None = None,
        allow: Collection[str] = (),
    ) -> Any:
        """Predict the target for each row.

        Args:
            rows: The path of a data file, a list of dicts or a pandas DataFrame. A text model also accepts a list of
                strings or a folder. An image model also accepts a folder, an image file or a list of paths. For files,
                each row of the result has the `path`.
            threshold: With two classes, predict the positive one if its probability is at least this value. A
                multi-label model predicts a list of all labels that reach it, by default those above 0.5.
            answers: Answers to questions about the file's format, as for `fed ask --answer`.
            allow: Faults of a table that give a warning instead of an error. With "absent-columns", such a column
                counts as missing. "wrong-units" has no effect here, because each row's values are judged alone.

        Returns:
            A row for each input row, with the prediction, the probability `p(CLASS)` of each class and a `note`. For
            a DataFrame the result is a DataFrame with the same index, whose columns never depend on the rows.
            Otherwise it is a list of dicts.
        """
        return self._inner.predict(rows, threshold, answers, allow)


class Predictor(RowPredictor):
    """A trained model of the recipe `table`, as returned by `load()`.

    Attributes:
        target: The name of the predicted column.
        class_names: The classes of the target. Empty for a regression.
    """

    _inner: TablePredictor

    @property
    def meaning(self) -> str:
        """The quantity that the terms of `coefficients()` add up to, such as the log odds of a class."""
        return self._inner.meaning

    def coefficients(self) -> Table:
        """List the coefficients of a linear model (option `hidden=0`), in the units of the input columns.

        A classifier's coefficients are log odds against its first class, or against the negative class if there are
        two. Each category of an input is compared with that column's first category. For a missing value, the
        column's "missing" term replaces its other terms.
        """
        return self._inner.coefficients()

    def summary(self) -> dict[str, Any]:
        """Return the `coefficients` of a linear model. The recipe `regression` adds its counts and notes."""
        return self._inner.summary()


class ChatPredictor:
    """Generates answers as `fed ask` does. `load()` returns one for a chat model.

    Attributes:
        target: The key of the answer in each result: the declared answer column, or else "answer".
        net: The transformers model.
        tokenizer: Its tokenizer.
        class_names: An empty list, as for every model that is no classifier.
    """

    def __init__(self, inner: GenerativePredictor) -> None:
        self._inner = inner
        self.target = inner.target
        self.net = inner.net
        self.tokenizer = inner.tokenizer
        self.class_names = inner.class_names

    def predict(
        self,
        rows: Any,
        *,
        answers: Mapping[str, str] | None = None,
        max_new_tokens: int | None = None,
        probability: bool = False,
        positions: bool = False,
    ) -> Any:
        """Answer each text or row.

        Args:
            rows: A list of texts, a list of dicts, a pandas DataFrame, or the path of a data file.
            answers: Answers to questions about the columns or the file's format, as for `fed ask --answer`.
            max_new_tokens: The longest answer. Defaults to the `max_length` of a declared task, and otherwise to 200.
                Without it, a text is also stopped when it loops, if no answer of the task's sample repeats itself.
            probability: Also return the probability of every answer, whatever its kind.
            positions: Also return `positions`, which locates each value that the schema marks as verbatim: a list of
                dicts with its `path` and `value`, the name of its `input`, and `start` and `end` in that text.

        Returns:
            A row for each input, with the answer and a `note` that says if it is unfinished, violates the task's
            schema, or why it is None. If the workload records that its answers are JSON or labels, they always have a
            `probability`, or a `model_probability` if the target has that name. It is 0 if the input lacks a verbatim
            value. For a DataFrame the result is a DataFrame with the same index, whose columns never depend on the
            rows. Otherwise it is a list of dicts. A model that reasons or calls tools adds `reasoning` or
            `tool_calls`, which is a list of dicts with `name` and `arguments`. Neither is part of the answer.
        """
        return self._inner.predict(
            rows, answers=answers, max_new_tokens=max_new_tokens, probability=probability, positions=positions
        )


def public_predictor(inner: AnyPredictor) -> RowPredictor | ChatPredictor:
    if isinstance(inner, GenerativePredictor):
        return ChatPredictor(inner)
    return Predictor(inner) if isinstance(inner, TablePredictor) else RowPredictor(inner)
