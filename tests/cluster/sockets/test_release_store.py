"""A member continues with the stores that ringside 1.0.0 has left (proto/vectors/releases)."""
import contextlib
import datetime
import re
import sqlite3
import time

import pytest

from keyed import WAIT_SECONDS, state
from sockets.releases import CONTEXT, FIXTURES, ITEMS, JSON, TRACE_ID, VALUES, ReleaseTest, item, pay, produce
from senders import call, outcome, retry
from socket_case import LOSS_SECONDS
from store_case import needs_postgres
from support import free_port, run, wait_until
from postgres import Postgres

pytestmark = pytest.mark.keyed

TIMES = {"state": ("expires", "changed", "alarm", "next_message"), "answers": ("expires",), "messages": ("due", "failing_since"),
         "streams": ("expires",), "sockets": ("opened",), "steps": ("expires",)}
NEVER = 2**63 - 1


class Continues:
    def statements(self, name):
        """Returns the SQL of a fixture whose recording has begun a minute ago. Otherwise its rows would expire as the fixture ages."""
        self.text = (FIXTURES / name).read_text(encoding="ascii")
        self.began = int(time.time()) - 60
        age = self.began * 1000 - int(re.search(r"from (\d+) on", self.text)[1])
        updates = [f"UPDATE ringside_{table} SET {column} = {column} + {age} WHERE {column} > 1 AND {column} < {NEVER};"
                   for table, columns in TIMES.items() for column in columns]
        # Another test may have the ports of the recording.
        return "\n".join([self.text, *updates, f"UPDATE ringside_members SET address = '127.0.0.1:{free_port()}';"])

    def file_from(self, name):
        with contextlib.closing(sqlite3.connect(self.folder / "recorded.db")) as file:
            file.executescript(self.statements(name))
        return f"file:{self.folder}/recorded.db"

    def assert_after_a_day(self, at):
        self.assertEqual((datetime.datetime.fromisoformat(at).timestamp() - self.began) // 60, 24 * 60)

    def check_values(self):
        for key, expected in VALUES.items():
            answer = state(self.a, key)
            self.assertEqual((answer["Content-Type"], answer.body), expected)
        self.assertEqual([self.value(key) for key in ("expiring", "expired", "deleted")], [b"v", None, None])
        self.assert_after_a_day(call(self.a, "GET", "/v1/state?prefix=expiring").json()["keys"][0]["expires"])

    def check_versions(self):
        """A client may have kept an ETag."""
        count, chance = divmod(int(re.search(r"'small', ?\d+, ?(\d+)", self.text)[1]), 2**24)
        self.assertEqual(state(self.a, "small", "PUT", b"new", If_Match=f'"{count}-{chance:06x}"').status, 204)

    def check_items(self):
        def names():
            return [each["name"] for each in call(self.a, "GET", "/v1/items/board").json()["items"]]

        self.assertEqual(names(), list(ITEMS))  # without those in the deleted range
        for name, expected in ITEMS.items():
            answer = item(self.a, name)
            self.assertEqual((answer["Content-Type"], answer.body), expected)
        self.assertEqual(item(self.a, "old/1002", "PUT", b"new").status, 204)
        self.assertEqual(names(), [*ITEMS, "old/1002"])
        self.assertEqual(call(self.a, "POST", "/v1/state/board?erase=true").status, 204)
        self.assertEqual(names(), [])

    def check_step(self):
        job, = self.listed("order", "id")
        step = f"/v1/steps/order/{job}/charge"
        answer = call(self.a, "GET", step)
        self.assertEqual((answer["Content-Type"], answer.body), (JSON, b'{"receipt":7}'))
        retry(self.a, "order", job)
        self.wait_value("order", b"shipped")
        self.assertEqual(outcome(call(self.a, "GET", step)), (404, "not_found"))

    def check_stored_response(self):
        answer = pay(self.a, "paid")
        self.assertEqual((answer.status, answer["Ringside-Repeat"], answer["Location"], answer.body),
                         (201, "replayed", "/v1/route/paid/invoices/7", b"invoice 7"))
        self.assertEqual((pay(self.a, "paid", b"13").status, self.apps.requests["paid"]), (422, []))

    def check_alarm(self):
        request = self.wait(lambda: self.apps.requests["alarmed"], "the alarm comes")[0]
        self.assertEqual((request.path, request.value), ("/alarm", "wake"))

    def check_failed_messages(self):
        self.wait_value("failing", b"at last")
        self.assertEqual(self.apps.requests["failing"][0].headers["Ringside-Attempt"], "2")
        dead, = self.listed("dead")
        self.assertEqual((dead["state"], dead["cause"], dead["response"]), ("dead", "status 400", "100% wrong\npostcode"))
        retry(self.a, "dead", dead["id"])
        self.wait_value("dead", b"again")

    def check_schedules(self):
        periodic, = self.listed("periodic")
        self.assertEqual((periodic["name"], periodic["every"]), ("rent", "48h"))
        self.assert_after_a_day(periodic["due"])
        job = call(self.a, "GET", f"/v1/messages/job/{self.listed('job', 'id')[0]}").json()
        self.assertEqual([job[name] for name in ("cron", "max_attempts", "timeout", "on_dead")],
                         ["0 9 1 1 * Europe/Berlin", 5, "10m", "/refund"])

    def check_receipt(self):
        self.wait(lambda: not call(self.a, "GET", "/v1/messages?receiver=credited").json()["messages"], "the message is settled")
        self.assertEqual((self.value("credited"), self.bodies("credited")), (b"once", []))

    def check_paused_messages(self):
        self.assertEqual((call(self.a, "GET", "/v1/pauses").json()["paths"], self.bodies("receiver")), (["/held"], []))
        self.send_from("sender", "receiver", b"3")
        call(self.a, "DELETE", "/v1/pauses/held")
        self.wait_value("receiver", b"123")
        first = self.apps.requests["receiver"][0]
        self.assertEqual([first.path, *map(first.headers.get, ("Ringside-Sender", "Content-Type", "baggage"))],
                         ["/held?n=1", "sender", "text/plain", CONTEXT["baggage"]])
        self.assertIn(TRACE_ID, first.headers["traceparent"])

    def check_streams(self):
        stream = int(re.search(r"'closed', ?(\d+)", self.text)[1])  # a client may have kept an offset
        for offset, expected in ("-1", VALUES["large"][1] + b"end"), (f"{stream:016x}-{len(VALUES['large'][1]):012x}", b"end"):
            answer = call(self.a, "GET", f"/v1/stream/log/closed?offset={offset}")
            self.assertEqual((answer.body, answer["Stream-Closed"]), (expected, "true"))

        self.assertEqual(call(self.a, "GET", "/v1/stream/log/retained").body, b"b" * 1024)
        call(self.a, "POST", "/v1/stream/log/retained", b"c" * 1024, Content_Type="text/plain")
        self.assertEqual(call(self.a, "GET", "/v1/stream/log/retained").body, b"c" * 1024)

        self.assertEqual([outcome(produce(self.a, number)) for number in (1, 2)], [(204, None), (200, None)])
        self.assertEqual(call(self.a, "GET", "/v1/stream/log/produced").json(), [0, 1, 2])
        self.assertEqual(call(self.a, "HEAD", "/v1/stream/log/produced")["Stream-TTL"], "86400")

    def check_socket(self):
        close = wait_until(lambda: self.events("room", "close"), WAIT_SECONDS + LOSS_SECONDS, "the app has the close")[0]
        self.assertEqual([close.path, *map(close.headers.get, ("Host", "Ringside-Socket-Code", "Ringside-Socket-State"))],
                         ["/rooms/room/ws", "rooms.example", "1006", '{"user":"eve"}'])

    def test_a_member_serves_all_that_it_contains(self):
        self.restart(self.member("a", self.load()))
        for check in (self.check_values, self.check_versions, self.check_stored_response, self.check_alarm, self.check_failed_messages,
                      self.check_schedules, self.check_receipt, self.check_paused_messages, self.check_streams, self.check_socket,
                      self.check_items, self.check_step):
            with self.subTest(check.__name__):
                check()


class File(Continues, ReleaseTest):
    def load(self):
        return self.file_from("file.sql")


class RestoredBackup(Continues, ReleaseTest):
    def load(self):
        store = f"file:{self.folder}/state.db"
        code, out, err = run("state", "copy", self.file_from("backup.sql"), store, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, out + err)
        return store


@needs_postgres
class Server(Continues, ReleaseTest):
    def load(self):
        server = self.enterContext(Postgres(fsync=False))
        server.sql(self.statements("postgres.sql"))
        return server.store()
