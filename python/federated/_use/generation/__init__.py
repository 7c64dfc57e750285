"""Generates tokens greedily, and records how probable the model finds them."""
