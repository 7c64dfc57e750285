"""The recipe `table`: predicts a class or a number from the other columns of a table."""
