"""Describes what a workload trains: its recipe and options, its declared task, and the schema of its answers."""
