"""Runs a language model on tokens, and returns losses, gradients or new tokens. It knows no site and no recipe."""
