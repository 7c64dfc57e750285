"""Exports a model for other programs, with its model card. Begin with formats.py."""
