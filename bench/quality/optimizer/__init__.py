"""Searches the optimizer settings of the recipe chat on development rows, without a coordinator."""
