"""Interprets the text of a cell as a number, date, duration, list or class."""
