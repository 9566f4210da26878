"""Every test that needs steps but no streams or held sockets."""
