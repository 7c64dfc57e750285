"""Scores a model's answers and predictions against expected ones, with intervals."""
