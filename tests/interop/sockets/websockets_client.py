"""A conversation of Python's websockets with the room of test_socket_clients.py. It fails at the first surprise.

usage: python3 websockets_client.py URL
"""
import contextlib
import os
import sys
import unittest

from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

MIB = 1024 * 1024
check = unittest.TestCase()


@contextlib.contextmanager
def join(**options):
    with connect(sys.argv[1], subprotocols=["old", "chat"], proxy=None, **options) as socket:
        check.assertEqual((socket.recv(), socket.subprotocol), ("welcome", "chat"))
        yield socket


def parts(socket):
    yield "in "
    socket.ping("between").wait()
    yield "parts"


def close_after(message):
    """Returns the close frame of the server."""
    with join() as socket, check.assertRaises(ConnectionClosed) as caught:
        socket.send(message)
        socket.recv()
    return caught.exception.rcvd


def main():
    with check.assertRaisesRegex(InvalidStatus, "403"), join(origin="https://evil.example"):
        pass
    with join() as socket:
        for message in ("é€😀", os.urandom(MIB)):
            socket.send(message)
            check.assertEqual(socket.recv(), message)
        socket.send(parts(socket))
        check.assertEqual(socket.recv(), "in parts")
        socket.close(4000, "done")
        check.assertEqual(socket.close_code, 4000)
    foul = close_after("foul")
    check.assertEqual((foul.code, foul.reason), (1008, "not allowed"))
    check.assertEqual(close_after(bytes(MIB + 1)).code, 1009)
    print("done")


main()
