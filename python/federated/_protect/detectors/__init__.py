"""Finds identifiers, passwords and dates of birth in a text. Begin with identifiers.py."""
