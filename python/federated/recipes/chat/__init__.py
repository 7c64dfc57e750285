"""The recipe `chat`: teaches a language model to answer as in the conversations of the sites."""

from .recipe import Chat

__all__ = ["Chat"]
