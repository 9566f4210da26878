"""A host vanishes in the middle of a statement. PostgreSQL and PgBouncer have their default settings."""
import contextlib
import ctypes
import select
import socket
import socketserver
import struct
import threading

import pytest

from store_case import ServerTest, keys_of, needs_pgbouncer
from support import wait_until
from postgres import PgBouncer
from keys.test_state import count

pytestmark = pytest.mark.keyed
SO_ATTACH_FILTER = 26
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # the BPF program `ret #0`
FILLER = b"x" * 1000


class Cable(socketserver.ThreadingTCPServer):
    """Relays connections to a port. A connection stalls within the first statement that contains FILLER."""
    daemon_threads = True

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), None)
        self.target, self.port, self.stalled, self.ended = target, self.server_address[1], [], threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, member, _):
        with socket.create_connection(("127.0.0.1", self.target)) as server, contextlib.suppress(ConnectionError):
            while data := (source := select.select([member, server], [], [])[0][0]).recv(16384):
                (server if source is member else member).sendall(data)
                if FILLER in data:
                    self.stalled.append(server)
                    self.ended.wait()

    def cut(self):
        """The kernel no longer acknowledges what the server sends on the stalled connections."""
        for server in self.stalled:
            server.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(DROP_ALL)))

    def server_close(self):
        self.ended.set()
        self.shutdown()
        super().server_close()


class VanishedHost(ServerTest):
    def check_key_is_freed(self, port, store_of_survivor):
        cable = self.enterContext(Cable(port))
        vanishes, survives = self.add("a", self.server.store(cable.port)), self.add("b", store_of_survivor)
        self.start()
        key, text = keys_of(vanishes, 1)[0], {"Content-Type": "text/plain"}
        self.assertEqual(count(vanishes, key), 1)
        # The creation of a stream takes two round trips, so the row is locked while the bytes are sent.
        with self.assertRaises(TimeoutError):
            vanishes.get(f"/v1/stream/{key}/log", method="PUT", headers=text, body=FILLER * 300, timeout=1)
        self.wait(lambda: cable.stalled and self.sessions("backend_xid IS NOT NULL AND state = 'active' AND wait_event = 'ClientRead'"),
                  "the server holds a lock and waits for the rest of the statement")
        cable.cut()
        vanishes.kill()
        wait_until(lambda: count(survives, key) == 2, 25, "the key can be changed", [survives.daemon])

    def test_the_server_ends_its_transaction(self):
        """The survivor is another user, so it does not end the transaction itself."""
        self.check_key_is_freed(self.server.port, self.role(self.server, "survivor"))

    @needs_pgbouncer
    def test_behind_pgbouncer_the_next_owner_ends_its_transaction_but_not_that_of_an_operator(self):
        pool = self.enterContext(PgBouncer(self.server))
        with self.server.transaction("CREATE TABLE notes ()"):
            self.check_key_is_freed(pool.port, self.server.store(pool.port))
            self.assertEqual(self.select("SELECT state FROM pg_stat_activity WHERE application_name = 'psql' AND backend_xid IS NOT NULL"),
                             "idle in transaction")
