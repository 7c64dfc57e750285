"""Measures what a chat model has memorised of its examples, and what it has forgotten."""
