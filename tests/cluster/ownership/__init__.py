"""Which member serves a key: placement, pins, load, handover and leases."""
