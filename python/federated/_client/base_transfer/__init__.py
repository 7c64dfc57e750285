"""Moves base models to and from a coordinator. `fed base` transfers the files."""
