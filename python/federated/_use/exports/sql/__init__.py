"""Exports a table model as a function for stock PostgreSQL."""
