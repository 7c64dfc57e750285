"""Reads conversations from chat datasets and helpdesk exports. Begin with formats.py."""
