"""The commands for development."""
