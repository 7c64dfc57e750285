"""The two connections to a coordinator: the database protocol and HTTPS."""
