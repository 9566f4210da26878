"""A client of listen.ingress that is idle or slow does not close a host, an app or a key for others (decisions/0098)."""
import contextlib
import http.server
import itertools
import pathlib
import resource
import select
import socket
import struct
import threading
import time
import unittest

import pytest

from support import ClusterTest, fetch, free_port, metric, sanitized, serve, wait_until

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]
WAIT_SECONDS = 10  # a bound, not an expectation; below the 20 s after which any slow body gets 408
KIB, MIB = 1024, 1024 * 1024
ROUTES = """[{match: "/limited/{key}/**", key: "{key}", concurrency: 2}, {match: "/whole/{key}/**", key: "{key}", turn: body},
             {match: "/json", key: "{json:/id}"}, {match: "/any/**", on_missing_key: random, upgrade: true}, {match: "/k/{key}/**", key: "{key}"}]"""
SMALL = "Content-Length: 100\r\n\r\nx"
LARGE = "Content-Length: 1000000\r\n\r\n" + "x" * 70_000
CHUNKED = "Transfer-Encoding: chunked\r\n\r\nfffff\r\n" + "x" * 70_000
ANNOUNCED = "Content-Length: 1000000\r\nExpect: 100-continue\r\n\r\n"
GRPC = [("content-type", "application/grpc")]
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS, WINDOW_UPDATE, END_STREAM, END_HEADERS, INITIAL_WINDOW_SIZE = 0, 1, 4, 8, 1, 4, 4  # RFC 9113


def frame(kind, flags=0, stream=0, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def http2_head(stream, method, path, end, fields=()):
    fields = ((":method", method), (":scheme", "http"), (":authority", "a"), (":path", path), *fields)
    block = b"".join(b"\0%c%s%c%s" % (len(name), name.encode(), len(value), value.encode()) for name, value in fields)
    return frame(HEADERS, END_HEADERS | (END_STREAM if end else 0), stream, block)


def http2_start(window):
    """The preface, with that window for each stream."""
    return PREFACE + frame(SETTINGS, payload=struct.pack(">HI", INITIAL_WINDOW_SIZE, window)) + window_update(0, 1024 * MIB)


def window_update(stream, more):
    return frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", more))


def status_of(client):
    """The status of the final response, of which nothing more is read."""
    with client.makefile("rb", buffering=0) as reader:
        while not (line := reader.readline()).startswith(b"HTTP/1.1 ") or b" 100 " in line:
            assert line, "the connection has ended without a response"
    return int(line.split()[1])


def with_input(clients):
    poll = select.poll()
    for client in clients:
        poll.register(client, select.POLLIN)
    return len(poll.poll(0))


class SlowClients(ClusterTest):
    def start(self, *flags, names="a", routes=ROUTES):
        """The app reads the whole body. It answers /bytes/N with N bytes, /events with a head and then nothing, and /hold never.
        It answers /late when ringside has ended its half. After /block it answers no health check."""
        self.heads, self.checks = heads, checks = [], []
        self.over = over = threading.Event()
        self.addCleanup(over.set)

        class App(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                (checks if self.path == "/" else heads).append(self.path)
                length = MIB if "Transfer-Encoding" in self.headers else int(self.headers.get("Content-Length", 0))
                is_cut = len(self.rfile.read(length)) < length
                if self.path.endswith(("/hold", "/block")) or (self.path == "/" and "/any/block" in heads):
                    over.wait()
                    self.close_connection = True
                elif is_cut:
                    self.close_connection = True
                elif "/stream?" in self.path:
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nRingside-Stream: log\r\nContent-Length: 0\r\n\r\n")
                elif self.path.endswith("/late"):
                    self.rfile.read()
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                    over.wait()
                elif self.path.endswith("/socket"):
                    self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
                    over.wait()
                elif self.path.endswith("/events"):
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
                    over.wait()
                else:
                    size = int(self.path.partition("/bytes/")[2] or 0)
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size)
                    for sent in range(0, size, MIB):
                        self.wfile.write(bytes(min(MIB, size - sent)))

            do_POST = do_GET

            def log_message(self, *_):
                pass

        address = serve(self, App)
        for name in names:
            port = free_port()
            host = self.cluster.add(name, app_address=address, flags=["--workers", "1", "--routes", routes,
                                                                      "--listen-ingress", f"127.0.0.1:{port}", *flags])
            host.ingress_port = port
        self.cluster.start()
        self.cluster.wait_agreed()
        self.entry, self.owner = self.cluster.hosts[0], self.cluster.hosts[-1]
        self.keys = (key for key in map(str, itertools.count()) if self.entry.owner(key) == self.owner.name)

    def start_with_turns(self, *flags, **options):
        self.start("--app-key-concurrency", "1", *flags, **options)

    def start_without_turns(self, *flags, **options):
        self.start(*flags, routes=ROUTES.replace(", turn: body", ""), **options)

    def connect(self, data=b"", buffer=None):
        """With a small receive `buffer`, TCP acknowledges what is read in small steps."""
        client = self.enterContext(socket.socket())
        if buffer:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
        client.settimeout(WAIT_SECONDS)
        client.connect(("127.0.0.1", self.entry.ingress_port))
        with contextlib.suppress(ConnectionError):  # it has been refused
            client.sendall(data)
        return client

    def send(self, path, rest="\r\n", method="POST"):
        return self.connect(f"{method} {path} HTTP/1.1\r\nHost: a\r\n{rest}".encode())

    def new_path(self, route="k"):
        return f"/{route}/{next(self.keys)}/x"

    def wait(self, condition, what):
        wait_until(condition, WAIT_SECONDS, what, [host.daemon for host in self.cluster.hosts])

    def wait_for_heads(self, count):
        self.wait(lambda: len(self.heads) >= count, f"the app has {count} requests")

    def wait_for_streams(self, *counts):
        for count in counts:
            self.wait(lambda count=count: metric(self.entry, "ringside_request_streams") == count, f"{count} streams are open")

    def status(self, path, method="GET", body=None):
        return fetch(self.entry.ingress_port, path, method, body=body, timeout=WAIT_SECONDS).status

    @contextlib.contextmanager
    def moving(self, clients):
        """The clients send 40 KB a second, which is slow but no stall. At the end they send the rest of LARGE."""
        done, left = threading.Event(), [930_000]

        def send():
            while not done.wait(0.1):
                left[0] -= 4000
                for client in clients:
                    client.sendall(bytes(4000))

        thread = threading.Thread(target=send)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
        for client in clients:
            client.sendall(bytes(left[0]))


@unittest.skipIf(sanitized(), "a sanitizer needs descriptors of its own")
class Connections(SlowClients):
    FILES = 256

    def setUp(self):
        super().setUp()
        self.start_without_turns()
        resource.prlimit(self.entry.daemon.pid, resource.RLIMIT_NOFILE, (self.FILES, self.FILES))

    def test_idle_connections_give_way_to_new_ones_and_a_stream_does_not(self):
        events = self.send("/any/events", method="GET")
        self.assertIn(b" 200 ", events.recv(4096))
        for name, data in {"silent": b"", "in a head": b"GET / HT", "HTTP/2": PREFACE + frame(SETTINGS)}.items():
            with self.subTest(name):
                for _ in range(self.FILES + 50):
                    self.connect(data)
                self.assertEqual(fetch(self.entry.ingress_port, "/any/x", timeout=WAIT_SECONDS / 2).status, 200)
                self.assertEqual(self.entry.answers("/v1/readyz"), 204)
        self.assertEqual(with_input([events]), 0)
        self.assertNotIn("accept_paused", self.entry.daemon.log())

    def test_stalled_uploads_leave_descriptors_for_the_api_and_give_way(self):
        for _ in range(self.FILES):
            self.send("/any/x", SMALL)
        self.wait(lambda: self.entry.answers("/v1/readyz") == 204, "the API answers")
        self.wait(lambda: self.status("/any/x") == 200, "another client is served")

    def test_more_requests_keep_no_connection_whose_responses_are_unread(self):
        clients, streams = [], itertools.count(1, 2)

        def another_is_served():
            request = http2_head(next(streams), "GET", "/nothing", True)
            clients.extend(self.connect(http2_start(0)) for _ in range(self.FILES - len(clients)))
            for client in clients:
                with contextlib.suppress(ConnectionError):
                    client.sendall(request)
            time.sleep(0.3)
            return self.status("/any/x") == 200

        self.wait(another_is_served, "another client is served")

    def test_idle_connections_give_way_before_one_that_reads_a_complete_response(self):
        reader = self.connect(http2_start(0) + http2_head(1, "GET", f"/any/bytes/{230 * KIB}", True))
        for _ in range(25):
            time.sleep(0.2)
            for _ in range(20):
                self.connect()
            reader.sendall(window_update(1, 8 * KIB))
            self.assertTrue(reader.recv(MIB))


class Places(SlowClients):
    def test_a_reader_that_needs_long_for_a_window_is_not_idle(self):
        self.start_without_turns("--forward-idle-timeout", "4s", names="ab")
        reader = self.connect(http2_start(0) + http2_head(1, "GET", f"{self.new_path()}/bytes/{64 * MIB}", True))
        for _ in range(30):
            time.sleep(0.2)
            reader.sendall(window_update(1, 4 * KIB))
            reader.recv(MIB)
        self.assertEqual([metric(host, "ringside_request_streams") for host in self.cluster.hosts], [1, 1])

    def test_slow_uploads_count_as_streams_at_the_entry_and_the_owner_and_go_on(self):
        self.start_without_turns("--forward-in-flight", "4", "--forward-in-flight-per-owner", "4", "--forward-queue-per-key", "4",
                                 names="ab")
        path, uploads = self.new_path(), {}
        for rest in SMALL, LARGE, CHUNKED, ANNOUNCED:
            uploads[rest] = [self.send(path, rest) for _ in range(4)]
            self.wait(lambda: all(metric(host, "ringside_request_streams") == 4 * len(uploads) for host in self.cluster.hosts),
                      "the uploads count as streams")
            self.assertEqual(self.status(path), 200)
        for client in uploads[LARGE]:
            client.sendall(bytes(930_000))
            self.assertEqual(status_of(client), 200)

    def test_an_upload_that_has_paused_is_in_flight_again_when_it_is_complete(self):
        self.start_without_turns()
        upload = self.send("/any/hold", SMALL)
        self.wait(lambda: metric(self.entry, "ringside_request_streams") == 1, "the upload counts as a stream")
        upload.sendall(bytes(99))
        self.wait(lambda: (metric(self.entry, "ringside_request_streams"), metric(self.entry, "ringside_requests_in_flight")) == (0, 1),
                  "it is in flight")

    def test_unread_responses_give_their_places_to_new_streams(self):
        self.start_without_turns("--forward-in-flight", "4", "--forward-long-lived", "2")
        asked = "Accept: text/event-stream\r\n\r\n"
        for _ in range(3):
            self.send(f"/any/bytes/{64 * MIB}", method="GET")
        self.wait(lambda: metric(self.entry, "ringside_request_streams") == 2, "the responses count as streams")
        for _ in range(3):
            self.wait(lambda: status_of(self.send("/any/events", asked, "GET")) == 200, "another stream begins")

    def test_a_reader_that_moves_keeps_its_place_of_a_route(self):
        self.start_without_turns()
        readers = [self.send(f"/limited/k/bytes/{64 * MIB}", method="GET").makefile("rb") for _ in range(2)]
        self.wait_for_heads(2)
        for _ in range(20):
            time.sleep(0.2)  # 320 KB a second, at which the socket takes nothing for longer than a stall
            for reader in readers:
                reader.read(64 * KIB)
            self.assertEqual(self.status("/limited/k/x"), 503)

    def test_idle_event_streams_beyond_forward_long_lived_leave_room_for_short_requests(self):
        self.start_without_turns("--forward-in-flight", "4", "--forward-long-lived", "2", "--app-max-concurrency", "2")
        asked = "Accept: text/event-stream\r\n\r\n"
        self.assertEqual([status_of(self.send("/any/events", asked, "GET")) for _ in range(6)], [200] * 4 + [503] * 2)
        self.assertEqual(self.status("/any/x"), 200)
        # A stream that is not announced is admitted, and ends when it finds no room.
        for client in [self.send("/any/events", method="GET") for _ in range(2)]:
            with self.assertRaises(ConnectionResetError):
                client.makefile("rb").read()
        self.assertEqual(self.status("/any/x"), 200)

    def test_silent_http2_streams_that_claim_to_be_grpc_leave_room_for_other_requests(self):
        self.start_without_turns("--forward-in-flight", "8", "--forward-long-lived", "2")
        self.connect(PREFACE + frame(SETTINGS) + b"".join(http2_head(2 * i + 1, "POST", "/any/x", False, GRPC) for i in range(8)))
        self.wait_for_heads(1)
        self.wait(lambda: self.status("/any/x") == 200, "another client is served")

    def test_stalled_clients_give_their_places_of_a_route_to_others(self):
        self.start_without_turns()
        upload = self.send(self.new_path("limited"), LARGE)
        self.send(f"/limited/k/bytes/{64 * MIB}", method="GET")
        self.wait_for_heads(2)
        for _ in range(2):
            self.wait(lambda: status_of(self.send("/limited/k/events", method="GET")) == 200, "another client is served")
        self.assertEqual(status_of(upload), 408)


class Fields(SlowClients):
    def test_a_key_is_not_taken_from_a_field_that_ringside_replaces(self):
        self.start(routes='[{match: "/**", key: "{header:X-Forwarded-Host}"}]')
        answer = fetch(self.entry.ingress_port, "/", headers={"X-Forwarded-Host": "other"})
        self.assertEqual((answer.status, answer["Ringside-Error"]), (400, "bad_key"))


class Slots(SlowClients):
    def test_a_small_body_takes_its_slot_when_it_is_complete(self):
        self.start_without_turns("--app-max-concurrency", "1")
        upload = self.send("/any/x", SMALL)
        self.wait(lambda: metric(self.entry, "ringside_app_requests_open") == 1, "the upload has arrived")
        self.assertEqual(self.status("/any/x"), 200)
        upload.sendall(bytes(99))
        self.assertEqual(status_of(upload), 200)

    def test_uploads_leave_a_slot_to_other_requests_and_those_that_move_go_on(self):
        self.start_without_turns("--app-max-concurrency", "4", "--forward-queue-wait", "3s")
        uploads = [self.send("/any/x", LARGE) for _ in range(3)]
        self.wait_for_heads(3)
        with self.moving(uploads):
            refused = self.send("/any/x", LARGE)
            self.assertEqual([self.status("/any/x"), self.status("/any/x", "POST", b"small")], [200, 200])
            self.assertEqual(status_of(refused), 503)
            waiting = self.send("/any/x", LARGE)
        waiting.sendall(bytes(930_000))
        self.assertEqual([status_of(client) for client in (*uploads, waiting)], [200] * 4)

    def test_neither_asking_for_events_nor_leaving_gets_a_request_past_the_slots(self):
        self.start_without_turns("--app-max-concurrency", "1", "--forward-queue-wait", "100ms")
        asked = "Accept: text/event-stream\r\n"
        self.send("/any/x", asked + SMALL, "GET")
        self.assertEqual([self.status("/any/x"), status_of(self.send("/any/events", asked + "\r\n", "GET")), self.status("/any/x")], [200] * 3)
        leaving = self.send("/any/hold", method="GET")
        self.wait_for_heads(4)
        leaving.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        leaving.close()
        waiting = self.send("/any/x", asked + "\r\n", "GET")
        self.assertEqual([self.status("/any/x") for _ in range(2)], [503, 503])
        self.assertEqual(len(self.heads), 4)
        self.over.set()
        self.assertEqual(status_of(waiting), 200)
        self.wait(lambda: self.status("/any/x") == 200, "the slot is free when the app has ended")

    def test_a_request_keeps_its_slot_beyond_its_own_timeout(self):
        self.start_without_turns("--app-max-concurrency", "1", "--forward-queue-wait", "100ms")
        self.assertEqual(status_of(self.send("/any/hold", "Ringside-Timeout: 500ms\r\n\r\n", "GET")), 504)
        self.assertEqual(self.status("/any/x"), 503)
        self.over.set()
        self.wait(lambda: self.status("/any/x") == 200, "the slot is free when the app has ended")

    def test_a_request_keeps_its_slot_if_its_client_leaves_during_the_upload(self):
        self.start_without_turns("--app-max-concurrency", "1", "--forward-queue-wait", "100ms")
        leaving = self.send("/any/hold", LARGE)
        self.wait_for_heads(1)
        leaving.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        leaving.close()
        self.assertEqual([self.status("/any/x") for _ in range(3)], [503] * 3)
        self.over.set()
        self.wait(lambda: self.status("/any/x") == 200, "the slot is free when the app has ended")

    def test_the_connection_of_a_request_whose_client_has_left_is_not_used_again(self):
        self.start_without_turns("--app-max-concurrency", "1")
        leaving = self.send("/any/late", method="GET")
        self.wait_for_heads(1)
        leaving.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        leaving.close()
        self.wait(lambda: metric(self.entry, "ringside_app_requests_open") == 0, "the app has answered")
        self.assertEqual(metric(self.entry, "ringside_app_connections"), 0)

    def test_unread_responses_keep_no_upload_out_of_the_share(self):
        self.start_without_turns("--app-max-concurrency", "2")
        for _ in range(2):
            self.send(f"/any/bytes/{64 * MIB}", method="GET")
        self.wait_for_streams(2, 1)
        upload = self.send("/any/x", LARGE)
        self.wait_for_heads(3)
        upload.sendall(bytes(930_000))
        self.assertEqual(status_of(upload), 200)

    def test_a_response_that_is_read_in_part_does_not_keep_the_only_thread(self):
        self.start_without_turns("--app-max-concurrency", "1")
        client = self.connect(http2_start(0) + http2_head(1, "GET", f"/any/bytes/{64 * MIB}", True))
        self.wait_for_streams(1)
        client.sendall(window_update(1, 30_000))
        self.wait_for_streams(0)

    def test_a_websocket_needs_no_slot_once_it_is_accepted(self):
        self.start_without_turns("--app-max-concurrency", "1", "--forward-queue-wait", "100ms")
        asked = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\n\r\n"
        self.assertEqual([status_of(self.send("/any/socket", asked, "GET")) for _ in range(4)], [101] * 4)

    def test_unread_responses_leave_a_thread_of_the_app_to_others(self):
        self.check_unread_responses("\r\n")

    def test_a_response_that_is_no_event_stream_keeps_its_slot_although_events_were_asked_for(self):
        self.start_without_turns("--app-max-concurrency", "1")
        started = time.monotonic()
        self.assertEqual(status_of(self.send(f"/any/bytes/{64 * MIB}", "Accept: text/event-stream\r\n\r\n", "GET")), 200)
        self.wait(lambda: self.status("/any/x") == 200, "the response counts as a stream")
        self.assertGreaterEqual(time.monotonic() - started, 0.9)  # limits::stream_grace; a slow machine only adds to it

    def test_unread_responses_leave_a_thread_also_if_their_clients_asked_for_events(self):
        self.check_unread_responses("Accept: text/event-stream\r\n\r\n")

    def test_steady_readers_beyond_the_share_give_way_only_if_the_app_answers_nothing(self):
        self.start_without_turns("--app-max-concurrency", "2", "--app-health-path", "/", "--app-health-interval", "30s")
        readers = [self.send(f"/any/bytes/{1024 * MIB}", method="GET") for _ in range(2)]

        def streams_are(count):
            for client in readers:
                with contextlib.suppress(ConnectionError):
                    client.recv(64 * KIB)
            return metric(self.entry, "ringside_request_streams") == count

        self.wait(lambda: streams_are(2), "the responses count as streams")
        self.assertEqual(self.status("/any/x"), 200)
        self.assertTrue(streams_are(2))
        self.send("/any/hold", method="GET")
        checks = len(self.checks)
        self.wait(lambda: streams_are(2) and len(self.checks) >= checks + 3, "the downloads go on beside a slow request")
        self.send("/any/block", method="GET")
        self.wait(lambda: streams_are(1), "one is broken off")

    def check_unread_responses(self, rest):
        self.start_without_turns("--app-max-concurrency", "4")
        for _ in range(4):
            self.send(f"/any/bytes/{64 * MIB}", rest, "GET")
        self.wait(lambda: metric(self.entry, "ringside_request_streams") == 4, "the responses count as streams")
        self.wait(lambda: metric(self.entry, "ringside_request_streams") == 3, "one is broken off")

    def test_a_stalled_upload_gives_its_slot_to_a_request_that_waits(self):
        self.start_without_turns("--app-max-concurrency", "1", "--forward-queue-wait", "8s", names="ab")
        upload = self.send(self.new_path(), CHUNKED)
        self.wait_for_heads(1)
        self.assertEqual(self.status(self.new_path()), 200)
        response = upload.makefile("rb").read().lower()
        self.assertTrue(response.startswith(b"http/1.1 408 ") and b"ringside-executed: maybe" in response, response)


class Turns(SlowClients):
    def test_a_stalled_upload_of_any_size_gives_its_turn_to_a_request_that_waits(self):
        self.start_with_turns(names="ab")
        paths = {self.new_path(): rest for rest in (LARGE, CHUNKED, ANNOUNCED)}
        uploads = [self.send(path, rest) for path, rest in paths.items()]
        alone = self.send(self.new_path(), LARGE)
        self.wait_for_heads(4)
        self.assertEqual([self.status(path) for path in paths], [200] * 3)
        self.assertEqual([status_of(client) for client in uploads], [504] * 3)
        alone.sendall(bytes(930_000))
        self.assertEqual(status_of(alone), 200)

    def test_a_stalled_reader_gives_the_turn_of_its_response_to_a_request_that_waits(self):
        self.start_with_turns(names="ab")
        path = self.new_path("whole")
        readers = [self.send(f"{each}/bytes/{32 * MIB}", "Connection: close\r\n\r\n", "GET") for each in (path, self.new_path("whole"))]
        self.wait_for_heads(2)
        self.assertEqual(self.status(path), 200)
        with self.assertRaises(ConnectionResetError):
            readers[0].makefile("rb").read()
        self.assertGreater(len(readers[1].makefile("rb").read()), 32 * MIB)

    def test_steady_readers_keep_their_turns_at_any_member(self):
        """The window sets the pace of one, and the socket that of the other."""
        self.start_with_turns(names="ab")
        own_key = next(key for key in map(str, itertools.count()) if self.entry.owner(key) == self.entry.name)
        paths = self.new_path("whole"), f"/whole/{own_key}/x"
        by_window, by_socket = (self.connect(http2_start(window) + http2_head(1, "GET", f"{path}/bytes/{64 * MIB}", True), 32 * KIB)
                                for path, window in zip(paths, (0, 64 * MIB)))
        self.wait_for_heads(2)
        waiting, reader = [self.send(path, method="GET") for path in paths], by_socket.makefile("rb")
        for _ in range(25):
            time.sleep(0.2)
            by_window.sendall(window_update(1, 8 * KIB))
            by_window.recv(MIB)
            reader.read(48 * KIB)
        self.assertEqual(with_input(waiting), 0)
        self.assertEqual([status_of(client) for client in waiting], [200, 200])

    @unittest.skipIf(sanitized(), "a sanitizer needs descriptors of its own")
    def test_silent_calls_that_claim_to_be_grpc_give_their_connections_to_others(self):
        """They wait for their body before the turn, so they cost no connection to the app."""
        self.start_with_turns()
        resource.prlimit(self.entry.daemon.pid, resource.RLIMIT_NOFILE, (Connections.FILES, Connections.FILES))
        for _ in range(Connections.FILES):
            self.connect(PREFACE + frame(SETTINGS) + http2_head(1, "POST", "/k/a/x", False, GRPC))
        self.wait(lambda: self.status("/any/x") == 200, "another client is served")


class Memory(SlowClients):
    def test_stalled_bodies_give_the_memory_for_keys_in_json_to_new_ones(self):
        self.start_without_turns()
        stalled = []
        for size, count in (1000 * KIB, 70), (30 * KIB, 40):
            stalled += [self.send("/json", f'Content-Type: application/json\r\nContent-Length: {MIB}\r\n\r\n{{"x": "' + "x" * size)
                        for _ in range(count)]
        self.wait(lambda: with_input(stalled) > 5, "the memory is used up")
        body = '{"x": "' + "x" * (1010 * KIB) + '", "id": "k"}'
        self.wait(lambda: status_of(self.send("/json", f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}")) == 200,
                  "another body is served")

    def test_large_bodies_give_that_memory_to_a_small_one_at_once(self):
        self.start_without_turns()
        for size, count in (1000 * KIB, 70), (30 * KIB, 40):
            for _ in range(count):
                self.send("/json", f'Content-Type: application/json\r\nContent-Length: {MIB}\r\n\r\n{{"x": "' + "x" * size)
        self.assertEqual(self.status("/json", "POST", b'{"x": "' + b"x" * 50 * KIB + b'", "id": "k"}'), 200)

    def test_small_bodies_in_front_of_the_large_ones_keep_no_other_small_one_out(self):
        self.start_without_turns()
        for size, count in (1, 64), (1000 * KIB, 70), (30 * KIB, 40):
            for _ in range(count):
                self.send("/json", f'Content-Type: application/json\r\nContent-Length: {MIB}\r\n\r\n{{"x": "' + "x" * size)
        self.assertEqual(self.status("/json", "POST", b'{"x": "' + b"x" * 50 * KIB + b'", "id": "k"}'), 200)

    def test_a_call_that_claims_to_be_grpc_has_the_timeouts_of_a_body_if_the_app_speaks_http1(self):
        self.start_without_turns("--forward-idle-timeout", "2s")
        self.connect(http2_start(MIB) + http2_head(1, "POST", "/any/x", False, GRPC) + frame(DATA, 0, 1, b"x"))
        self.wait_for_streams(1, 0)

    @pytest.mark.release_only
    def test_idle_http2_connections_keep_no_memory_of_their_large_heads(self):
        def resident_mib():
            return int(pathlib.Path(f"/proc/{self.entry.daemon.pid}/statm").read_text(encoding="ascii").split()[1]) * resource.getpagesize() / MIB

        self.start_without_turns()
        fields = [(f"x-{number}", "x" * 120) for number in range(90)]
        requests = PREFACE + frame(SETTINGS) + b"".join(http2_head(2 * i + 1, "GET", "/any/x", True, fields) for i in range(60))
        for count in range(1, 31):
            if count == 6:
                before = resident_mib()
            self.connect(requests)
            self.wait(lambda: len(self.heads) == 60 * count and metric(self.entry, "ringside_requests_in_flight") == 0, "the requests are over")
        self.assertLess(resident_mib() - before, 12)  # the heads alone have 16 MiB

    @pytest.mark.release_only
    def test_http2_clients_that_read_no_response_are_closed_at_256_mib(self):
        self.start_without_turns()
        requests = b"".join(http2_head(2 * i + 1, "GET", f"/any/bytes/{230 * KIB}", True) for i in range(128))
        for count in range(1, 11):  # each holds 29 MiB
            if count == 9:
                self.assertEqual(metric(self.entry, "ringside_client_connections_refused_total"), 0)
            self.connect(http2_start(0) + requests)
            self.wait(lambda: len(self.heads) == 128 * count, "the app has the requests")
        self.wait(lambda: metric(self.entry, "ringside_client_connections_refused_total") > 0, "a connection is closed")
        self.assertEqual(self.status("/any/x"), 200)
