"""`fed serve`: a coordinator in a folder, which invited sites reach over the network."""
