"""The recipe `chat`: teaches a language model to answer as in the conversations of the sites."""

from ..._data.conversations.formats import ANSWERS, QUESTIONS, reader
from ..._data.conversations.messages import ROLES, message, problem, spoken
from .mask import IGNORED
from .recipe import Chat, ChatRevision2

__all__ = [
    "ANSWERS",
    "IGNORED",
    "QUESTIONS",
    "ROLES",
    "Chat",
    "ChatRevision2",
    "message",
    "problem",
    "reader",
    "spoken",
]
