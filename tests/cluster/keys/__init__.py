"""Values, turns, transactions, idempotency and effects."""
