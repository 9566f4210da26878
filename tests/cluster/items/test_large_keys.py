"""Keys with very many items: a call reads few of their rows, an erasure fails no request for another key, and the daemon stays within
state.memory. With `-s`, the tests print their figures."""
import collections
import contextlib
import socket
import threading
import time

import pytest

from items.item_case import MIB, Items, OwnDatabase, OwnFile, delete_range, not_on_citus, numbered, put
from keyed import WAIT_SECONDS
from senders import outcome, respond
from support import sanitized
from processes import anonymous_bytes

pytestmark = pytest.mark.keyed
STATE_MEMORY_MIB = 32
CONTENT = "x" * 100  # a million items hold three times state.memory
ERASURE_SECONDS = 120  # the members' forward.timeout


class Erasure:
    def use_key(self, key, stop, requests):
        """Runs turns that read and change an item, and appends the start, duration and outcome of each to `requests`."""
        def count(request):
            number = int(Items(request.host, key, request.chain).get("count") or 0) + 1
            return respond(put("count", str(number)))(request)

        self.apps.handlers[key], turns = count, 0
        while not stop.wait(0.002):  # the pace of a client
            began = time.monotonic()
            result = outcome(self.post(key))
            requests.append((began, time.monotonic() - began, result))
            turns += 1
        return turns

    def erase_under_load(self, size):
        self.begin("--state-memory", f"{STATE_MEMORY_MIB}MiB")
        large, others, names = self.new_items(), [self.key() for _ in range(3)], numbered(size)
        stop, requests, memory = threading.Event(), [], [anonymous_bytes(self.a.daemon.pid)]
        self.addCleanup(stop.set)

        def watch_memory():
            while not stop.wait(0.01):
                memory.append(anonymous_bytes(self.a.daemon.pid))

        watcher = self.in_background(watch_memory)
        clients = [self.in_background(self.use_key, key, stop, requests) for key in others]
        began = time.monotonic()
        large.fill(names, CONTENT)
        filled = time.monotonic()
        self.assertEqual(large.count(), size)
        counted = time.monotonic()
        answer = self.a.get(f"/v1/state/{large.key}?erase=true", method="POST", timeout=ERASURE_SECONDS)
        erased = time.monotonic()
        self.assertEqual((answer.status, self.rows(large.key)), (204, (0, 0)), answer.body)
        stop.set()
        turns, _ = [client.result() for client in clients], watcher.result()

        print(f"\n{type(self).__name__}, {size:,} items: the daemon's memory grew by at most {(max(memory) - memory[0]) / MIB:.1f} MiB")
        for phase, start, end in ("fill", began, filled), ("count", filled, counted), ("erase", counted, erased):
            during = sorted(seconds for sent, seconds, _ in requests if sent < end and sent + seconds > start)
            if during:
                print(f"{phase}: {end - start:.2f} s, with {len(during)} turns of other keys: "
                      f"median {during[len(during) // 2] * 1000:.0f} ms, worst {during[-1] * 1000:.0f} ms")
        self.assertEqual(collections.Counter(result for *_, result in requests), {(200, None): sum(turns)})
        self.assertEqual([int(Items(self.a, key).get("count")) for key in others], turns)
        self.assertTrue(any(counted < sent and sent + seconds < erased for sent, seconds, _ in requests), "no turn ran during the erasure")
        if not sanitized():
            self.assertLess(max(memory) - memory[0], STATE_MEMORY_MIB * MIB)

    def test_erasing_40000_items_fails_no_request_for_another_key(self):
        self.erase_under_load(40_000)

    @pytest.mark.nightly
    @pytest.mark.release_only
    def test_erasing_a_million_items_fails_no_request_for_another_key(self):
        self.erase_under_load(1_000_000)


class SlowClients(OwnFile):
    def test_responses_that_nobody_reads_are_limited_and_small_reads_continue(self):
        self.begin()
        items = self.new_items(names := numbered(15), "x" * MIB)
        items.change(put("small"))
        request = f"GET {items.path}?{'&'.join(f'name={name}' for name in names)} HTTP/1.1\r\nHost: localhost\r\n\r\n"
        with contextlib.ExitStack() as open_sockets:
            statuses = []
            for _ in range(18):  # 17 responses of 15 MiB fit into 256 MiB
                client = open_sockets.enter_context(socket.create_connection(("127.0.0.1", self.a.api_port), WAIT_SECONDS))
                client.sendall(request.encode())
                statuses.append(int(client.recv(12, socket.MSG_WAITALL)[9:]))
            self.assertEqual((statuses, items.get("small")), ([200] * 17 + [503], b"x"))
        self.wait(lambda: items.all(name=names).status == 200, "the memory of the closed connections is free")


class File(Erasure, OwnFile):
    pass


class Server(Erasure, OwnDatabase):
    @not_on_citus  # whose rows are read on its workers
    def test_small_calls_read_few_rows_although_the_statistics_say_that_keys_are_small(self):
        """The planner then sees no harm in scanning all rows of a key."""
        self.begin()
        self.sql("ALTER TABLE ringside_items SET (autovacuum_enabled = off)")
        for _ in range(20):
            self.new_items("ab")
        self.sql("ANALYZE ringside_items")
        items = self.new_items(names := numbered(10_000))
        for _ in range(7):  # the sixth execution of a statement may switch to a generic plan
            self.assertEqual([len(items.read(**query)["items"]) for query in (
                {"name": names[5000]}, {"name": names[5000:5003]}, {"name": names[::100]}, {"start": names[5000], "limit": 5},
                {"reverse": True, "limit": 5})], [1, 3, 100, 5, 5])
            items.change(put(names[1]), {"delete": names[2]}, delete_range(start=names[10], end=names[20]))
        self.assertEqual(items.count(end=names[30]), 19)
        self.a.kill()  # a session reports its statistics when it ends
        self.wait(lambda: self.sql("SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'") == "1", "the sessions have ended")
        rows = self.sql("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'ringside_items'")
        self.assertIn(int(rows), range(7 * 114, 2000))
