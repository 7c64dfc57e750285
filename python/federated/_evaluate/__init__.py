"""Judges models: scores them, trains their baselines, and decides whether federation pays."""
