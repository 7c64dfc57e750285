"""Changes a user's objects for the length of one task."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def overridden(target: object, **values: object) -> Iterator[None]:
    """Set attributes or methods of one object, and restore them afterwards."""
    attributes = vars(target)
    saved = {name: attributes[name] for name in values if name in attributes}
    try:
        attributes.update(values)
        yield
    finally:
        for name in values:
            attributes.pop(name, None)
        attributes.update(saved)
