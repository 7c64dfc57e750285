"""Implements fed simulate: a study on one machine, with a real coordinator and real sites."""
