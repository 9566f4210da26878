"""Held sockets together with other features: the settings, TLS, traces, backups, and members that leave or crash."""
import signal
import ssl
import sys
import time

import pytest

from followers import JSON, MIB
from keyed import WAIT_SECONDS
from senders import Hold, append, respond, stop_daemon
from socket_case import OwnRooms, WebSocket, broadcast, close_frame, read_event
from stores import store_of
from support import ROOT, free_port, metric, run
from obs.test_traces import new_trace, traceparent

sys.path.insert(0, str(ROOT / "tests" / "support"))
from otlp import Receiver  # noqa: E402

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
SEARCH_SECONDS = 2  # the period in which a member looks for the sockets of dead processes


class Features(OwnRooms):
    def test_a_route_needs_a_store_and_excludes_other_options(self):
        def validate(options, *flags):
            file = self.folder / "routes.yaml"
            file.write_text(f'routes: [{{match: "/{{room}}", key: "{{room}}", {options}}}]')
            code, out, said = run("validate", "-c", file, "--listen-ingress", f"127.0.0.1:{free_port()}", *flags)
            return (out + said).replace(options, "") if code else ""

        store = ["--state-store", store_of(self.folder)]
        self.assertEqual(validate("socket: true, on_missing_key: reject, timeout: 5s", *store), "")
        self.assertIn("state.store", validate("socket: true"))
        for option in ("pin: true", "turn: none", "upgrade: true", "on_missing_key: local", "long_poll: true", "abort: true", "spill: true"):
            with self.subTest(option):
                self.assertIn("socket", validate(f"socket: true, {option}", *store))

    def test_a_socket_works_over_tls(self):
        for words in (["ca"], ["node", "localhost"]):
            self.assertEqual(run("cert", *words, "--folder", self.folder)[0], 0)
        self.start()
        self.entry.kill()
        port, key = free_port(), self.room()
        self.entry.flags += ["--listen-ingress", f"https://127.0.0.1:{port}", "--listen-tls-cert", self.folder / "localhost.pem",
                             "--listen-tls-key", self.folder / "localhost-key.pem"]
        self.restart(self.entry)
        client = WebSocket(self, port, f"/rooms/{key}/ws", tls=ssl.create_default_context(cafile=self.folder / "ca.pem"))
        self.assertEqual((client.response(), self.events(key, "open")[0].headers["X-Forwarded-Proto"]), ((101, None), "https"))
        client.send(*"in one record")
        client.expect(*"in one record")
        client.echo(bytes(MIB))
        client.write(close_frame(1000))
        self.assert_closed(self.identified(client, key), 1000)

    def test_each_event_has_spans_while_the_socket_is_open(self):
        spans, trace = self.enterContext(Receiver()).start(), new_trace()
        self.start(environment={"OTEL_EXPORTER_OTLP_ENDPOINT": spans.url, "OTEL_TRACES_SAMPLER": "parentbased_always_on"})
        client = self.connect(self.room(), **traceparent(trace))

        def members(event):
            """Those with a request in the trace that the app got."""
            _, own, parent, _ = self.events(client.key, event)[0].headers["traceparent"].split("-")
            found = spans.of_trace(own)
            return parent in [each.id for each in found] and {each.member for each in found if each.is_request}

        client.echo()
        self.assertIn(trace, self.events(client.key, "open")[0].headers["traceparent"])
        self.wait(lambda: members("open") == members("message") == {"a", "gateway"}, "the spans of the open and the message")
        client.vanish()
        self.close_of(client)
        self.wait(lambda: members("close"), "the spans of the close")
        self.assertEqual(spans.flaws(), [])

    def copy(self, *words):
        code, _, said = run("state", "copy", *words, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, said)

    def test_the_restore_of_a_key_keeps_its_sockets(self):
        self.start()
        key, backup = self.room(open=respond(Ringside_State="v"), close=append), f"file:{self.folder}/backup.db"
        former = self.connect(key)
        self.copy(store_of(self.folder), backup)
        client = self.connect(key)
        former.write(close_frame(1000, b"changed"))
        self.assert_closed(former, 1000)
        self.ringside("state", "restore", backup, key)
        client.echo()
        self.assertEqual((self.value(key), self.sockets(key)), (b"v", [client.id]))

    def test_the_sockets_of_a_restored_store_get_their_closes(self):
        self.start()
        key, backup = self.room(open=respond(Ringside_Socket_State="ann")), f"file:{self.folder}/backup.db"
        client = self.connect(key)
        self.copy(store_of(self.folder), backup)
        self.connect(key)
        self.cluster.stop()
        self.wait(lambda: run("state", "copy", backup, store_of(self.folder), "--replace", timeout=WAIT_SECONDS)[0] == 0, "the store is free")
        self.restart()
        self.assertEqual((self.close_of(client).code, self.sockets(key)), (1006, []))
        self.assertEqual([each.headers["Ringside-Socket-State"] for each in self.events(key, "close")], ["ann"])


class Changes(OwnRooms):
    def test_output_takes_a_detour_if_the_link_between_owner_and_gateway_is_broken(self):
        _, b = self.start("ab", "--dev", "--forward-breaker-failures", "2")  # five take 7 s, and output is given up after 10 s
        self.on(key := self.key(b))
        client = self.connect(key)
        for sender, receiver in ((b, self.entry), (self.entry, b)):
            self.assertEqual(sender.get(f"/v1/faults/{receiver.peer}", method="PUT", body=b'{"drop": true}').status, 200)
        client.echo()

    def test_the_crash_of_an_owner_causes_one_resume_and_a_planned_move_none(self):
        a, b, c = self.start("abc")
        clients = [self.connect(self.key(owner)) for owner in (b, c)]
        moved, crashed = (client.key for client in clients)
        clients.append(self.connect(crashed, a))
        for key in (moved, crashed):
            self.on(key, resume=respond(broadcast("snapshot"), body=b"dropped"))
            self.turn(key, respond(broadcast("before"), Ringside_State="v"))
        for client in clients:
            client.expect("before")
        self.assertEqual(run("drain", "--addr", b.api_address, timeout=WAIT_SECONDS)[0], 0)
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(WAIT_SECONDS), 0)
        c.kill()
        for client in clients[1:]:
            client.expect("snapshot")
        time.sleep(2 * SEARCH_SECONDS)  # no further resume may come
        for client in clients:
            client.echo()
        self.assertEqual([(each.method, each.path, each.value, each.headers["Ringside-Socket"])
                          for key in (moved, crashed) for each in self.events(key, "resume")], [("POST", f"/rooms/{crashed}/ws", "v", None)])

    def test_a_message_and_a_stream_go_on_at_the_next_owner(self):
        _, b = self.start("ab")
        key, hold = self.key(b), Hold(self)
        self.on(key, open=respond(Ringside_Stream="/", Ringside_Socket_State="ann"), message=hold)
        self.create(key, b"1", Content_Type=JSON)
        client = self.connect(key)
        client.expect("1")
        client.send("2", "3")
        hold.arrived()
        self.on(key, message=lambda request: respond({"append": "", "json": int(request.body)})(request))
        b.kill()
        client.expect("2", "3")
        self.assertEqual([(each.host.name, each.body, each.headers["Ringside-Socket-State"]) for each in self.events(key, "message")],
                         [("b", b"2", "ann"), ("a", b"2", "ann"), ("a", b"3", "ann")])

    def test_a_message_waits_for_an_owner_until_the_timeout_of_its_route(self):
        self.start()
        key = self.room()
        patient, brief = self.connect(key), self.connect(key, end="brief")
        self.a.kill()
        patient.send("kept")
        brief.send("dropped")
        self.assertEqual(brief.next().code, 1013)
        self.restart(self.a)
        patient.expect("kept")
        self.assertEqual((self.close_of(brief).code, [each.body for each in self.events(key, "message")]), (1013, [b"kept"]))

    def test_an_entry_keeps_its_sockets_in_a_drain_and_closes_them_one_by_one_when_it_leaves(self):
        _, self.entry = self.start("ab")
        key = self.key(self.entry)
        self.on(key)
        clients, reader = [self.connect(key) for _ in range(20)], self.listen(key)
        self.assertEqual(run("drain", "--addr", self.entry.api_address, timeout=WAIT_SECONDS)[0], 0)
        for client in clients:
            client.echo()
        began = time.monotonic()
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual({client.next().code for client in clients}, {1012})
        self.assertGreater(time.monotonic() - began, 9 * 0.02, "one of the two workers has ten sockets, and closes them 20 ms apart")
        self.assertIn("1012", read_event(reader)[1])
        self.assertEqual(self.entry.daemon.wait(WAIT_SECONDS), 0)
        self.assertEqual({self.close_of(client).code for client in (*clients, reader)}, {1012})

    def test_a_short_drain_closes_all_sockets_in_time(self):
        self.start("a", "--drain-timeout", "3s")
        key = self.room()
        clients = [self.connect(key) for _ in range(300)]
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual({client.next().code for client in clients}, {1012})

    def test_an_entry_that_was_declared_dead_closes_its_clients_and_their_messages_are_refused(self):
        self.start("ab")
        key = self.room()
        talker, idle, other = self.connect(key), self.connect(key), self.connect(key, self.a)
        stop_daemon(self.entry)
        self.push(key, b"all")
        other.expect("all")
        self.assertEqual([self.close_of(each).code for each in (talker, idle)], [1006, 1006])
        self.wait(lambda: metric(self.a, "ringside_socket_outputs_lost_total"), "the owner gives the output up")
        talker.send("late")
        self.entry.daemon.kill(signal.SIGCONT)
        self.assertEqual([each.rest()[-1].code for each in (talker, idle)], [1012, 1012])
        self.assertEqual(([self.close_of(each).code for each in (talker, idle)], self.events(key, "message")), ([1006, 1006], []))
