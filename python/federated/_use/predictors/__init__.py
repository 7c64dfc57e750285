"""Predicts with a saved model, with one predictor for each recipe. Begin with loading.py."""
