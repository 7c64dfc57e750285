"""The Island: runs `fed` as a child process and performs its tasks with the user's functions."""
