"""Uses of a trained model outside the federation: export formats, model cards and prediction."""
