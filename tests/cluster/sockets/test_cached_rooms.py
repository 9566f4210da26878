"""While a member is cut off, the others check each key against the store before its turn. That must be cheap for a large room."""
import pytest

from postgres import Postgres
from senders import call, respond
from socket_case import OwnRooms, broadcast, with_ingress
from store_case import needs_postgres
from support import metric

pytestmark = [pytest.mark.keyed]


@needs_postgres
class CachedRooms(OwnRooms):
    def test_an_unchanged_room_is_not_loaded_again_during_a_partition(self):
        server = self.enterContext(Postgres(fsync=False, settings={"shared_preload_libraries": "pg_stat_statements"}))
        server.sql("CREATE EXTENSION pg_stat_statements")
        a, b, c = (with_ingress(self.add(name, "--dev", store=server.store()), self.routes) for name in "abc")
        self.a = self.entry = a
        self.restart(a, b, c)
        key = next(key for key in iter(self.room, None) if a.owner(key) == "a")
        clients = [self.connect(key, a) for _ in range(10)]

        def reads_of_a_turn():
            before = metric(a, "ringside_state_reads_total")
            self.assertEqual(self.turn(key, respond(broadcast("hi"))).status, 200)
            for client in clients:
                client.expect("hi")
            return metric(a, "ringside_state_reads_total") - before

        def loaded_sockets():
            return int(server.sql("SELECT coalesce(sum(rows), 0) FROM pg_stat_statements WHERE query LIKE '%FROM ringside_sockets WHERE key%'"))

        self.assertEqual(call(c, "PUT", "/v1/faults/*", b'{"drop": true}').status, 200)
        self.wait(lambda: c.get("/v1/readyz").status == 503, "c is outvoted")
        before, reads = loaded_sockets(), []
        self.wait(lambda: reads.append(reads_of_a_turn()) or sum(map(bool, reads)) >= 10, "ten turns have checked the key")
        self.assertEqual(loaded_sockets(), before)
