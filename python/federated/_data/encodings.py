"""Keeps the importers of this module working until they use `decoding`."""

from .decoding import HALF_PAIR as HALF_PAIR
from .decoding import SURROGATE as SURROGATE
from .decoding import has_half_pair as has_half_pair
