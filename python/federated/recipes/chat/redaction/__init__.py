"""Keeps identifiers and rare phrases out of the training. Begin with redactor.py."""

from .rule import LOW_SHARE, SAMPLE, Redaction, counted_words, label_count, readers_of, rule_notes

# Version 0.7.0 had these in a module of this name.
__all__ = ["LOW_SHARE", "SAMPLE", "Redaction", "counted_words", "label_count", "readers_of", "rule_notes"]
