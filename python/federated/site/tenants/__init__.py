"""A site that joins with `--by`: one process, and an Island for each tenant.

`choices` are its options, and `homes` the tenants' folders. `provider` finds the tenants and runs their Islands, and
`report` describes them.
"""
