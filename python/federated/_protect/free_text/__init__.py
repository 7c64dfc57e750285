"""Redacts free text by the number of sources that share each phrase. Begin with rule.py."""
