"""Scores a predictor's answers to a test file. Begin with scorecard.py."""
