"""The cache of rows: what a change of the ring leaves of it, and how much memory a member keeps beside it."""
import contextlib
import http.client
import os
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor

import pytest

from keyed import WAIT_SECONDS, state
from store_case import FileTest, ServerTest
from support import metric, sanitized
from processes import anonymous_bytes
from keys.test_state import count

pytestmark = pytest.mark.keyed
MIB = 2**20
CLIENTS = 128
FILE_BUFFERS_MIB = 7  # SQLite's pages, and the idle connections
POSTGRES_BUFFERS_MIB = 12  # libpq keeps the buffer of its largest transaction


class RingChanges(FileTest):
    def test_only_the_keys_that_were_at_another_member_are_read_again(self):
        a = self.start_alone()
        keys = [f"k{number}" for number in range(60)]
        self.assertEqual({count(a, key) for key in keys}, {1})
        self.wait(lambda: int(self.select("SELECT beat FROM ringside_members")) > 15, "a is older than limits::member_young_time")

        def reads_to_count(number):
            before = metric(a, "ringside_state_reads_total")
            self.assertEqual({state(a, key).body for key in keys}, {b"%d" % (number - 1)})
            self.assertEqual({count(a, key) for key in keys}, {number})
            return metric(a, "ringside_state_reads_total") - before

        reads_to_count(2)
        b = self.add("b")
        for number in 3, 5:  # b joins, and then returns as in a rollout
            self.start([b])
            moved = sum(a.owner(key) == "b" for key in keys)
            self.assertTrue(0 < moved < len(keys))
            self.assertEqual(reads_to_count(number), 0)
            b.daemon.kill(signal.SIGTERM)
            b.daemon.wait(WAIT_SECONDS)
            b.app.stop()
            a.version_of_ring(1)
            self.assertEqual(reads_to_count(number + 1), moved)


class MemorySteps:
    """state.memory is 8 MiB. The clients keep their connections."""

    def assert_memory_returns(self, path, size, keys, methods, headers=None):
        if sanitized():
            raise unittest.SkipTest("a sanitizer's memory")
        host = self.add("a", None, "--state-memory", "8MiB")
        self.start()
        before, body = anonymous_bytes(host.daemon.pid), os.urandom(size)
        clients = [self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", host.api_port, timeout=WAIT_SECONDS)))
                   for _ in range(CLIENTS)]

        def call(method, number):
            for key in range(number, keys, CLIENTS):
                clients[number].request(method, path.format(key), None if method == "GET" else body, headers or {})
                response = clients[number].getresponse()
                content = response.read()
                self.assertLess(response.status, 300, content)
                self.assertTrue(method != "GET" or content == body)

        with ThreadPoolExecutor(16) as pool:
            for method in methods:
                list(pool.map(call, [method] * CLIENTS, range(CLIENTS)))
        self.wait(lambda: anonymous_bytes(host.daemon.pid) - before < (8 + self.BUFFERS_MIB) * MIB, "the memory returns")
        call(methods[-1], 0)  # the connection is still open


class Memory(MemorySteps):
    def test_memory_returns_after_large_values(self):
        self.assert_memory_returns("/v1/state/k{}", 200_000, 256, ["PUT", "GET"])


class InFile(Memory, FileTest):
    BUFFERS_MIB = FILE_BUFFERS_MIB

    def test_memory_returns_after_large_messages(self):
        self.assert_memory_returns("/v1/send/k{}/later", 60_000, 384, ["POST"], {"Ringside-Delay": "1h"})


class InPostgres(Memory, ServerTest):
    BUFFERS_MIB = POSTGRES_BUFFERS_MIB
