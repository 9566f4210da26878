"""TLS, cluster keys, certificates and roles."""
