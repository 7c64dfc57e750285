"""A site's budgets of record-level privacy, for workloads with --epsilon and for sessions with dp_mode record."""
