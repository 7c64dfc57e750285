"""Keeps identifiers and rare values out of training. Begin with protection.py, which defines the interface."""
