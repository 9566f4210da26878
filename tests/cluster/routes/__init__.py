"""The ingress: finding the key of a request, and sessions."""
