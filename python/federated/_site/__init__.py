"""A site that joins with a file and needs no program. `lifecycle` is the entry point; ARCHITECTURE.md has the map."""
