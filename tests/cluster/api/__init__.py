"""The HTTP API: its document, its reads and its events."""
