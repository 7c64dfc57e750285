"""The recipe `regression`: linear, logistic, Poisson and Cox regression, as if the sites had pooled their rows."""
