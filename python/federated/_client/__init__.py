"""The creator's client: workloads, sessions and model versions on a coordinator."""
