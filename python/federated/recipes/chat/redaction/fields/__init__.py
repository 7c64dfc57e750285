"""Redacts the JSON answers and labels of a declared task by field. Begin with rule.py."""
