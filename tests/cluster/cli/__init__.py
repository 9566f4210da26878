"""The operator's commands and error messages."""
