"""`ringside run`."""
