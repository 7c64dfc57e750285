"""A site that trains in batch jobs: the job, and the process on a login node that submits it."""
