"""The health of the app, seeds, and the addresses of members."""
