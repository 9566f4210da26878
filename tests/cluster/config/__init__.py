"""Validating and reloading settings."""
