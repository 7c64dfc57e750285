"""Serves a model to applications over HTTP, as a thin layer over the predictors."""
