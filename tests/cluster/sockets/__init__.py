"""Every test that needs held sockets. Nothing outside this folder imports from it."""
