"""Generates tokens for many prompts at once, in continuous or padded batches."""
