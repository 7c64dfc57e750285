"""Holds the harnesses that several test files share."""
