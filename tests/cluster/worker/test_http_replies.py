"""Every listed reply, and the timing and lifetime of connections, through real daemons: at the owner itself, and over two
hops."""
import pathlib
import socket
import struct
import threading

import pytest

from worker.http_cases import GOOD, KEY_LINE, OK, WAIT_SECONDS, Client, HttpCaseTest, bytes_of, cases, keyed
from support import metric, resident_bytes, sanitized, wait_until

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]


AFTER = b"GET /after HTTP/1.1\r\nHost: a\r\n" + KEY_LINE + b"\r\n"


class Replies(HttpCaseTest):
    """Replies of the app, valid or not. The client sends M01 with a key, unless the case says otherwise."""

    # Only a request that may run twice uses a connection that has served before.
    ask = b"GET / HTTP/1.1\r\nHost: a\r\n" + KEY_LINE + b"\r\n"

    def scripted(self, case):
        """Answers /before and /after correctly, and everything else with the case."""
        reply = bytes_of(case["bytes"])

        def answer(message, connection):
            if message.target != b"/":
                connection.sendall(OK)
                return True
            connection.sendall(reply)
            return not case.get("fin")
        return answer

    def check_reply(self, case, port):
        self.app.reset(self.scripted(case))
        to_head = case.get("to_head", False)
        with Client(port) as client:
            client.send(self.ask.replace(b"GET", b"HEAD") if to_head else self.ask)
            try:
                status, fields, body = client.reply(to_head)
            except EOFError:
                self.assertTrue(case.get("cut_off") and client.was_reset)
                return
            if case.get("cut_off"):  # nothing of it had been sent on when it broke off
                self.assertEqual(status, 502)
                self.assertEqual(len(self.app.taken()), 1, "asked again")
                return
            self.assertEqual((status, body if status < 500 else b""), (case["status"], case.get("body", "").encode()))
            if status == 204:
                self.assertNotIn(b"content-length", fields)
                self.assertNotIn(b"transfer-encoding", fields)
            if to_head:
                self.assertEqual(fields[b"content-length"], [b"10"])
            if status == 502:
                self.assertEqual(fields[b"ringside-error"], [b"app_error"])
            client.send(AFTER)  # the next request, here or elsewhere, gets nothing of it
            self.assertEqual(client.reply()[::2], (200, b"ok"))
        *asked, after = self.app.taken()
        self.assertEqual((asked[-1].target, after.target), (b"/", b"/after"))
        self.assertEqual(asked[-1].connection == after.connection, case.get("kept", False))
        # On a kept connection an invalid reply may belong to the answer before: then the app is asked again.
        self.assertLessEqual(len(asked), 2 if case["status"] == 502 else 1)

    def test_every_reply_of_the_case_list_is_passed_on_or_replaced_as_it_says(self):
        wanted = {  # what the client must see; kept: the connection to the app serves the next request too
            "R01": {"status": 200, "body": "ok", "kept": True},
            "R02": {"status": 200, "body": "ok"},
            "R03": {"status": 502},
            "R04": {"status": 502},
            "R05": {"cut_off": True},
            "R06": {"status": 200, "body": "ok"},
            "R07": {"status": 502},
            "R08": {"status": 204},
            "R09": {"status": 200},  # some apps send a body all the same
            "R10": {"status": 200, "body": "ok", "kept": True},
            "R11": {"status": 502},
            "R12": {"status": 502},
            "R13": {"status": 502},
            "R14": {"status": 502},
            "R18": {"status": 502},
            "R20": {"cut_off": True},
            "R21": {"status": 400, "body": "no", "kept": True},
        }
        table = {case["id"]: case for case in cases("responses.json")}
        self.assertEqual(set(table) - set(wanted), {"R15"})
        for way, port in self.each_way():
            for name, want in wanted.items():
                with self.subTest(case=name, what=table[name]["case"], **way):
                    self.check_reply({**table[name], **want}, port)

    def test_a_reply_before_the_requests_body_ends_reaches_the_client_while_it_sends(self):  # R15
        for way, port in self.each_way():
            with self.subTest(**way):
                self.app.reset(early=b"HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
                with Client(port) as client:
                    client.send(b"POST / HTTP/1.1\r\nHost: a\r\n" + KEY_LINE + b"Content-Length: 100000000\r\n\r\n")
                    client.send(b"x" * 4_000_000)
                    status, fields, _ = client.reply()
                    self.assertEqual((status, fields[b"connection"]), (413, [b"close"]))
                    client.rest()
                wait_until(lambda: self.app.accepted in self.app.ended, WAIT_SECONDS, "the app sees its connection end")

    def test_a_silent_app_is_a_504_and_its_connection_is_closed(self):  # R16
        for way, port in self.each_way():
            with self.subTest(**way):
                self.app.reset(lambda message, connection: None)
                with Client(port) as client:
                    client.send(self.ask[:-2] + b"Ringside-Timeout: 200ms\r\n\r\n")
                    self.assertEqual(client.reply()[0], 504)
                used = self.app.taken()[0].connection
                wait_until(lambda: used in self.app.ended, WAIT_SECONDS, "the app sees its connection end")

    def test_a_kept_connection_that_ends_at_once_fails_no_request(self):  # R17
        for way, port in self.each_way():
            for method in (b"GET", b"POST"):
                with self.subTest(**way, method=method):
                    self.app.reset()
                    with Client(port) as client:
                        client.send(AFTER)
                        client.reply()
                        kept = self.app.taken()[0].connection

                        def answer(message, connection):
                            if message.connection == kept:
                                return False
                            connection.sendall(OK)
                            return True

                        self.app.reply = answer
                        client.send(self.ask.replace(b"GET", method))
                        self.assertEqual(client.reply()[0], 200)
                    self.assertEqual(len(self.app.taken()), 3 if method == b"GET" else 2)


class KeptConnection(HttpCaseTest):
    """Has a cluster of its own: an app that closes kept connections, as the app in Replies does, can pause their reuse for a minute."""

    def test_an_unexpected_reply_of_the_app_reaches_no_client(self):  # R19
        def reads():
            return metric(self.cluster.hosts[0], "ringside_app_reads_total")

        for way, port in self.each_way():
            # The connection of a GET is kept. After a POST the daemon waits for the app to close it.
            for request in (AFTER, GOOD):
                with self.subTest(**way, request=request[:4]):
                    connections = []

                    def answer(message, connection):
                        connections.append(connection.dup())  # stays open if the daemon closes its end first
                        self.addCleanup(connections[-1].close)
                        connection.sendall(OK)

                    self.app.reset(answer)
                    with Client(port) as client:
                        client.send(request)
                        self.assertEqual(client.reply()[::2], (200, b"ok"))
                        used, before = self.app.taken()[0].connection, reads()
                        connections[0].sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil")
                        # Waiting only for the connection's end would let the idle timeout hide a fault.
                        wait_until(lambda: reads() > before or used in self.app.ended, WAIT_SECONDS, "the daemon has read it, or closed")
                        client.send(request)
                        self.assertEqual(client.reply()[::2], (200, b"ok"))
                        self.assertEqual([message.connection == used for message in self.app.taken()], [True, False])
                        wait_until(lambda: used in self.app.ended, WAIT_SECONDS, "the app sees its connection end")


class Timing(HttpCaseTest):
    """T01, T02, T06 to T09. The deadlines of T03 to T05 and the caps of T10 are tested on the worker itself."""

    chunked = b"POST / HTTP/1.1\r\nHost: a\r\n" + KEY_LINE + b"Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
    two = keyed(b"GET / HTTP/1.1\r\nHost: a\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\n")
    one = keyed(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")

    def test_a_request_in_single_bytes_with_pauses_is_whole(self):
        for way, port in self.each_way():
            with self.subTest(**way), Client(port) as client:
                pause = threading.Event()
                for at in range(len(self.chunked)):
                    client.send(self.chunked[at:at + 1])
                    pause.wait(0.005)
                self.assertEqual(client.reply()[::2], (200, b"ok"))

    def test_two_pipelined_requests_cut_anywhere_are_answered_in_order(self):
        for way, port in self.each_way():
            for at in range(1, len(self.two)):
                with self.subTest(**way, at=at), Client(port) as client:
                    self.app.reset()
                    client.send(self.two[:at])
                    client.send(self.two[at:])
                    self.assertEqual([client.reply()[::2] for _ in range(2)], [(200, b"ok")] * 2)
                    self.assertEqual([m.target for m in self.app.taken()], [b"/", b"/2"])

    def test_a_client_that_half_closes_after_its_request_gets_the_reply(self):
        for way, port in self.each_way():
            with self.subTest(**way), Client(port) as client:
                client.send(self.one)
                client.end()
                self.assertEqual(client.reply()[::2], (200, b"ok"))
                self.assertEqual(client.rest(), b"")

    def test_a_client_that_resets_during_a_reply_ends_it_at_the_app(self):
        for way, port in self.each_way():
            with self.subTest(**way):
                def answer(message, connection):
                    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")

                self.app.reset(answer)
                with Client(port) as client:
                    client.send(self.one)
                    client.until(b"half")
                    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                used = self.app.taken()[0].connection
                wait_until(lambda: used in self.app.ended, WAIT_SECONDS, "the app sees its connection end")

    def test_a_reply_that_the_client_does_not_read_waits_at_the_app(self):
        # Twice what the kernel can buffer for three connections. Newer kernels let one receive buffer grow to 32 MiB.
        size = 2 * 3 * sum(int(pathlib.Path(f"/proc/sys/net/ipv4/tcp_{side}mem").read_text().split()[2]) for side in "rw")
        for way, port in self.each_way():
            with self.subTest(**way):
                sent = []

                def answer(message, connection):
                    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size)
                    while True:
                        sent.append(connection.send(b"x" * 65536))

                self.app.reset(answer)
                daemons = [host.daemon for host in self.cluster.hosts]
                before = [resident_bytes(daemon.pid) for daemon in daemons]
                with Client(port) as client:
                    client.send(self.one)
                    client.until(b"\r\n\r\n")
                    told = 0
                    while sum(sent) != told or told == 0:  # until the app is stopped
                        told = sum(sent)
                        threading.Event().wait(0.2)
                    self.assertLess(told, size // 2)
                    with Client(port) as other:
                        self.app.reset()
                        other.send(GOOD)
                        self.assertEqual(other.reply()[::2], (200, b"ok"))
                    if not sanitized():
                        for daemon, bytes_before in zip(daemons, before):
                            self.assertLess(resident_bytes(daemon.pid) - bytes_before, 4 * 1024 * 1024)

    def test_a_long_reply_is_whole_or_visibly_broken(self):
        body = b"".join(b"%07d," % number for number in range(1_000_000))  # no two parts are alike
        for way, port in self.each_way():
            for sent in (len(body), len(body) - 1, len(body) // 2):
                with self.subTest(**way, sent=sent), Client(port) as client:
                    def answer(message, connection, sent=sent):
                        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(body) + body[:sent])
                        return sent == len(body)

                    self.app.reset(answer)
                    client.send(self.one)
                    if sent == len(body):
                        status, _, got = client.reply()
                        self.assertTrue(status == 200 and got == body)
                        self.app.reset()
                        client.send(self.one)
                        self.assertEqual(client.reply()[::2], (200, b"ok"))
                    else:
                        client.until(b"\r\n\r\n")
                        got = client.rest()
                        self.assertTrue(client.was_reset and len(got) < len(body) and body.startswith(got))

    def test_behind_a_refused_request_nothing_is_served(self):
        bad = keyed(b"GET / HTTP/1.1\r\nHost: a\r\nX : v\r\n\r\n")
        for way, port in self.each_way():
            with self.subTest(**way), Client(port) as client:
                self.app.reset()
                client.send(bad + self.one)
                self.assertEqual(client.reply()[0], 400)
                self.assertEqual(client.rest(), b"")
                self.assertEqual(self.app.taken(), [])
