"""Finds the conversation and the person behind each row, for the split, for clipping and for redaction's counts."""
