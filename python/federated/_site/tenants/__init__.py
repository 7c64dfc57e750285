"""The members of a site that joins with `--by`: an Island for each tenant, all in one process."""
