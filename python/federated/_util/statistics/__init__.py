"""Holds the distributions, ranks and intervals behind every figure. It needs only NumPy, so recipes use it too."""

from typing import Any

from numpy.typing import NDArray

type Array = NDArray[Any]
