"""Whether joining paid: the joint model beside one that a site trains alone, on the site's held-out examples.

`training` trains the models and `scores` evaluates them. `statistics` has the tests, and `report` the result.
"""
