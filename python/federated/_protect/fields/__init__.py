"""Redacts the JSON answers and labels of a declared task by field. Read row.py, rule.py and views.py in this order."""
