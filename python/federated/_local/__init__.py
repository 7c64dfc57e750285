"""Runs a private coordinator on this machine, for fed serve, fed simulate and the function simulate()."""
