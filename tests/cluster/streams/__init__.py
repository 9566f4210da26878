"""Every test that needs streams but no held sockets. Only the tests of sockets may import from here."""
