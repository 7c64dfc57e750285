"""Keeps identifiers and rare phrases out of the training. Begin with redactor.py."""
