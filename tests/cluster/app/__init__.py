"""The life of a daemon: starting, draining, stopping, and rolling restarts."""
