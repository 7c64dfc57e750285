"""The steps from the options of `fed join` to a consent: terms, proposal, review and questions."""
