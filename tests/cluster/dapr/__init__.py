"""The adapter for Dapr's actors."""
