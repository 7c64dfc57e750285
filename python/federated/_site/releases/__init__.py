"""Remembers the rows behind a member's results, so that two results never isolate a person or test a trained row."""
