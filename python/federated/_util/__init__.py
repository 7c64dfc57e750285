"""Helpers that know nothing about federated learning: messages, files, processes and statistics."""
