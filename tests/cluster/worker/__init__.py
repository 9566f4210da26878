"""Proxying: HTTP/1, HTTP/2, TChannel, tunnels and limits."""
