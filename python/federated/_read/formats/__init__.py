"""Reads a table from each supported source: delimited text, workbooks, typed files and databases."""
