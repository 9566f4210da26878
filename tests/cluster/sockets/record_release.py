"""Writes the fixtures of the program's version: `pytest tests/cluster/sockets/record_release.py`. It replaces no file.

proto/vectors/releases/README.md describes them. No test run includes this file.
"""
import contextlib
import json
import re
import sqlite3
import subprocess
import time

from keyed import state
from sockets.member_wire import subject, tap
from sockets.releases import CONTEXT, ITEMS, JSON, RELEASES, VALUES, ReleaseTest, item, pay, produce, public_names
from senders import Hold, call, respond, send, stop_daemon
from socket_case import close_frame
from support import run
from postgres import Postgres


def version():
    return re.search(r"\d+\.\d+\.\d+", run("--version")[1])[0]


def write(name, lines):
    folder = RELEASES / version()
    folder.mkdir(exist_ok=True)
    with open(folder / name, "x", encoding="ascii") as file:
        file.writelines(f"{line}\n" for line in lines)


class Names(ReleaseTest):
    def test_record(self):
        self.restart(self.member("a"))
        write("names.txt", sorted(public_names(self.a)))


class Stores(ReleaseTest):
    def done(self, answer):
        self.assertLess(answer.status, 300, answer.body)

    def add_values(self):
        for key, (kind, value) in VALUES.items():
            self.done(state(self.a, key, "PUT", value, Content_Type=kind))
        self.done(state(self.a, "expiring", "PUT", b"v", Ringside_State_TTL="24h"))
        self.done(state(self.a, "expired", "PUT", b"v", Ringside_State_TTL="1s"))
        self.wait_value("expired", None)
        self.done(state(self.a, "deleted", "PUT", b"v"))
        self.done(state(self.a, "deleted", "DELETE"))
        self.apps.handlers["paid"] = respond(status=201, body=b"invoice 7", Location="/invoices/7", Ringside_State="12")
        self.done(pay(self.a, "paid"))

    def add_items(self):
        """A commit deletes only the first 1,000 rows of a range, and a tombstone hides the other three. One of those is written again."""
        self.done(call(self.a, "POST", "/v1/items/board", json.dumps([{"put": f"old/{n:04}", "json": n} for n in range(1003)])))
        self.done(call(self.a, "DELETE", "/v1/items/board?prefix=old/"))
        for name, (kind, content) in ITEMS.items():
            self.done(item(self.a, name, "PUT", content, Content_Type=kind))

    def add_step(self):
        self.apps.handlers["order"] = respond(status=400)
        self.sent(send(self.a, "order", b"shipped"))
        self.wait_states("order", "dead")
        self.done(call(self.a, "PUT", f"/v1/steps/order/{self.listed('order', 'id')[0]}/charge", b'{"receipt":7}', Content_Type=JSON))

    def add_streams(self):
        self.done(call(self.a, "PUT", "/v1/stream/log/closed", VALUES["large"][1], Content_Type="text/plain"))
        self.done(call(self.a, "POST", "/v1/stream/log/closed", b"end", Content_Type="text/plain", Stream_Closed="true"))
        self.done(call(self.a, "PUT", "/v1/stream/log/retained", Content_Type="text/plain", Ringside_Retention="1KiB"))
        for letter in b"a", b"b":
            self.done(call(self.a, "POST", "/v1/stream/log/retained", letter * 1024, Content_Type="text/plain"))
        self.done(call(self.a, "PUT", "/v1/stream/log/produced", Content_Type=JSON, Stream_TTL="86400"))
        for number in range(2):
            self.done(produce(self.a, number))

    def add_messages(self):
        self.done(call(self.a, "PUT", "/v1/pauses/held"))
        self.send_from("sender", "receiver", b"1", b"2", path="/held?n=1", Content_Type="text/plain", **CONTEXT)
        self.sent(send(self.a, "periodic", Ringside_Name="rent", Ringside_Delay="24h", Ringside_Every="48h"))
        self.sent(send(self.a, "job", Ringside_Cron="0 9 1 1 * Europe/Berlin", Ringside_Delay="24h", Ringside_Max_Attempts="5",
                       Ringside_Timeout="10m", Ringside_On_Dead="/refund"))
        self.apps.handlers |= {"dead": respond(status=400, body=b"100% wrong\npostcode"), "failing": respond(status=503), "alarmed": respond(status=503)}
        self.sent(send(self.a, "dead", b"again"))
        self.wait_states("dead", "dead")
        self.done(state(self.a, "alarmed", "PUT", b"wake", Ringside_Alarm="0s"))
        self.sent(send(self.a, "failing", b"at last"))
        self.wait_failures("failing")

    def fill(self, store):
        """Leaves the store as a crash of both members does."""
        b, a = self.member("b", store), self.member("a", store)
        self.restart(a, b)
        self.began = time.time_ns() // 1_000_000
        self.add_values()
        self.add_items()
        self.add_step()
        self.add_streams()
        self.on("room", open=respond(Ringside_Socket_State='{"user":"eve"}'))
        self.connect("room").echo()
        self.add_messages()

        # The sender's member stops during the delivery. So the store has both the message and its receipt.
        hold = self.apps.handlers["credited"] = Hold(self)
        self.a, stopped = (a, b) if a.owner("credited") == "a" else (b, a)
        self.send_from(self.key(stopped), "credited", b"once")
        hold.arrived()
        stop_daemon(stopped)
        hold.release()
        self.wait_value("credited", b"once")
        self.a.kill()
        stopped.kill()

    def write_sql(self, name, lines):
        has_tombstone = any(re.match(r"INSERT INTO \S*ringside_deleted_ranges", line) for line in lines)
        self.assertEqual(has_tombstone, name != "backup.sql", "only a backup leaves out deleted ranges")
        write(name, [f"-- Written by ringside {version()} from {self.began} on, in milliseconds since 1970.", *lines])

    def test_record_a_file_and_its_backup(self):
        self.fill(None)
        self.assertEqual(run("state", "copy", f"file:{self.folder}/state.db", f"file:{self.folder}/backup.db")[0], 0)
        for name, file in ("file.sql", "state.db"), ("backup.sql", "backup.db"):
            with contextlib.closing(sqlite3.connect(self.folder / file)) as store:
                pragmas = [f"PRAGMA {each} = {store.execute(f'PRAGMA {each}').fetchone()[0]};"
                           for each in ("page_size", "auto_vacuum", "journal_mode")]
                self.write_sql(name, [*pragmas, *store.iterdump()])

    def test_record_a_server(self):
        server = self.enterContext(Postgres(fsync=False))
        self.fill(server.store())
        dump = subprocess.check_output([server.programs / "pg_dump", "--inserts", "--no-owner", server.url], text=True)
        # The settings and the commands for psql depend on the version of PostgreSQL.
        self.write_sql("postgres.sql", [line for line in dump.splitlines() if line and not line.startswith(("--", "\\", "SET ", "SELECT "))])


class Wire(ReleaseTest):
    def keep(self, name, sender, beginning):
        """Names the sender's first exchange whose subject begins with these segments, and which has no name yet."""
        def found():
            return [each for each in list(self.exchanges) if len(each) == 3 and each["from"] == sender
                    and each["request"] != each["response"]  # a member also dials its own address
                    and re.match(f"{beginning}(/|$)", subject(each["request"]))]

        exchange = self.wait(found, f"{sender} has sent {beginning}")[0]
        self.exchanges.remove(exchange)
        self.kept[f"{name} from {sender}"] = {part: exchange[part] for part in ("request", "response")}

    def join_during_a_turn(self, old, new):
        new.start_daemon()
        self.cluster.wait_ready(new)
        hold = self.apps.handlers["a"] = Hold(self)
        self.in_background(self.post, "a", b"1")
        hold.arrived()
        old.start_daemon()
        self.keep("held keys", "old", "/held-keys")
        hold.release()
        self.keep("release", "old", "/released-keys")
        self.keep("end of releases", "old", "/released-keys")
        self.keep("held keys", "new", "/held-keys")
        self.cluster.wait_ready(old)

    def converse(self, entry, owner):
        def keep(name, beginning):
            self.keep(name, entry.name, beginning)

        self.a = entry
        key, receiver, log, room = (self.key(owner) for _ in range(4))
        for name in "request", "repeat":
            pay(entry, key)
            keep(name, "POST /pay")
        call(entry, "GET", f"/v1/keys/{key}")
        keep("key", "/key")
        call(entry, "GET", "/v1/cluster")
        keep("report", "/report")

        value = self.key(owner)
        for name, method, body, headers in (("write", "PUT", b"[1]", {"Content_Type": JSON}), ("read", "GET", None, {}),
                                            ("refused change", "DELETE", None, {"If_Match": '"9-000000"'})):
            state(entry, value, method, body, **headers)
            keep(name, f"{method} /v1/state")
        self.send_from(self.key(entry), receiver, b"m")
        keep("delivery", "POST /in")
        call(entry, "PUT", f"/v1/stream/{log}/s", b"[1,2]", Content_Type=JSON)
        keep("new stream", "PUT /v1/stream")
        call(entry, "GET", f"/v1/stream/{log}/s")
        keep("stream read", "GET /v1/stream")

        self.on(room)
        client = self.connect(room, entry)
        keep("socket open", "GET /rooms")
        client.echo()
        keep("socket message", "POST /rooms")
        self.keep("socket push", owner.name, "POST /v1/rosters/push")
        client.write(close_frame(4000, b"bye"))
        keep("socket close", "POST /v1/rosters/report")
        for name in "init", "settings", "/protocol/join", "/protocol/ping-req", "/protocol/ping":
            keep(name.removeprefix("/protocol/"), name)

    def test_record(self):
        self.exchanges, self.kept = [], {}
        old, new = self.member("old"), self.member("new")
        addresses = {host: tap(self, host, other.name, self.exchanges) for host, other in ((old, new), (new, old))}
        for host, address in addresses.items():
            host.flags += ["--advertise", address]
        old.seeds = [addresses[new]]
        self.join_during_a_turn(old, new)
        self.converse(old, new)
        self.converse(new, old)
        write("wire.json", [json.dumps(self.kept, indent=1)])
