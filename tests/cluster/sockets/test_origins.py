"""Origins: what the events of a socket tell the app (decisions/0118), which pages may open a socket, and how Accept is read."""
import http.client
import re
import signal


from followers import JSON
from keyed import WAIT_SECONDS
from senders import call, respond, send
from socket_case import ROUTES, Closed, OwnRooms, close_frame
from support import fetch, route, run
from worker.test_origins import site, site_of

TRUSTED = ("--ingress-trusted", "127.0.0.1")


class OwnRequests(OwnRooms):
    def test_the_log_names_the_likely_cause_of_a_refusal(self):
        for status, words in ((400, ["Host", "app.origin"]), (403, ["app.origin", "Ringside-Internal"]), (422, ["CSRF", "Ringside-Internal"])):
            with self.subTest(status):
                self.cluster.stop()
                self.setUp()
                self.start()
                self.sent(send(self.a, self.key(handler=respond(status=status))))
                client = self.connect(self.room(message=respond(status=status)))
                client.send("m")
                client.expect(Closed(1008))
                for event in ("message_dead", "socket_message_refused"):
                    (line,) = self.wait(lambda event=event: [each for each in self.a.daemon.log().splitlines() if f" {event} " in each], event)
                    self.assertEqual([word for word in words if word not in line], [], line)

    def test_a_clients_request_gains_none_of_these_headers(self):
        self.start()
        key = self.room()
        forged = {"Ringside-Internal": "1", "Ringside_Internal": "1", "Ringside-Message-Id": "ab" * 16}
        for sent in ({}, {"Origin": "https://evil.example", "Sec-Fetch-Site": "cross-site"}):
            for host in (self.a, self.entry):
                self.assertEqual(fetch(host.ingress, f"/rooms/{key}/ws", "POST", forged | sent).status, 200)
                self.assertEqual(fetch(host.api_port, route(key), "POST", forged).status, 200)
            self.connect(key, end="public", **forged, **sent)
            for request, expected in zip(self.apps.requests.pop(key), (sent, {}, sent, {}, sent), strict=True):
                self.assertEqual({name.title(): value for name, value in request.headers.items()
                                  if re.search("origin|sec-fetch|internal", name, re.IGNORECASE)}, expected)


class SocketEvents(OwnRooms):
    def test_a_message_has_the_forwarded_port_that_its_origin_names(self):
        self.start("a", *TRUSTED)
        client = self.connect(self.room(), Origin="https://shop.example:8443", X_Forwarded_Host="shop.example", X_Forwarded_Port="8443")
        client.echo()
        headers = self.events(client.key, "message")[0].headers
        self.assertEqual((headers["Origin"], headers["X-Forwarded-Port"]), ("https://shop.example:8443", "8443"))

    def test_messages_and_closes_name_the_site_that_the_client_has_connected_to(self):
        self.start("a", *TRUSTED, "--app-origin", "https://shop.example")
        tls = {"X_Forwarded_Proto": "https"}
        for headers, expected in (
                ({"Origin": "http://rooms.example"}, site("http://rooms.example")),
                ({"Origin": "https://rooms.example"}, site("https://rooms.example")),  # TLS has ended at a proxy that doesn't say so
                ({"Origin": "https://app.example", **tls}, site("https://rooms.example")),  # another page that the route allows
                ({}, site("http://rooms.example")),
                ({"Host": "shop.example"}, site("https://shop.example")),
                ({"Host": "Rooms.example:443", **tls}, site("https://rooms.example", Host="Rooms.example:443", X_Forwarded_Host="Rooms.example:443")),
                ({"Host": "inner", "Forwarded": "host=rooms.example", **tls}, site("https://rooms.example", Host="inner", X_Forwarded_Host="inner")),
                ({"Host": "inner:8080", "X_Forwarded_Host": "rooms.example", **tls}, site("https://rooms.example", Host="inner:8080"))):
            with self.subTest(headers):
                client = self.connect(self.room(), **headers)
                client.echo()
                client.write(close_frame(1000))
                self.close_of(client)
                self.assertEqual([site_of(each.headers) for each in self.apps.requests[client.key][1:]], [expected] * 2)

    def test_a_resume_names_it_too(self):
        _, b = self.start("ab")
        self.on(key := self.key(b))
        self.connect(key, Origin="https://rooms.example").echo()
        b.kill()
        self.assertEqual(site_of(self.wait(lambda: self.events(key, "resume"), "the resume has come")[0].headers), site("https://rooms.example"))


class Handshakes(OwnRooms):
    def assert_statuses(self, *rows, end="ws"):
        key = self.room()
        for status, origin, headers in rows:
            with self.subTest(origin=origin, **headers):
                self.assertEqual(self.dial(key, end=end, Origin=origin, **headers).response()[0], status)

    def test_a_default_port_may_be_written_or_left_out(self):
        self.start()
        self.assert_statuses(
            (101, "https://rooms.example", {"Host": "rooms.example:443"}),
            (101, "http://rooms.example", {"Host": "rooms.example:80"}),
            (101, "https://rooms.example:443", {}),
            (101, "https://app.example:443", {}),
            (101, "http://[::1]", {"Host": "[::1]:80"}),
            (403, "http://rooms.example", {"Host": "rooms.example:443"}),
            (403, "https://rooms.example", {"Host": "rooms.example:8443"}),
            (403, "https://rooms.example:80", {}),
            (403, "ftp://rooms.example", {}))

    def test_a_trusted_proxy_can_tell_the_sites_name(self):
        self.start("a", *TRUSTED)
        self.assert_statuses(
            (101, "https://shop.example", {"X_Forwarded_Host": "shop.example"}),
            (101, "https://shop.example", {"X_Forwarded_Host": "shop.example:443, inner.example"}),
            (101, "https://shop.example:8443", {"Forwarded": 'for=192.0.2.7;Host="shop.example:8443";proto=https, host=inner.example'}),
            (101, "https://shop.example:8443", {"X_Forwarded_Host": "shop.example", "X_Forwarded_Port": "8443"}),
            (101, "https://shop.example:8443", {"X_Forwarded_Host": "shop.example", "Host": "shop.example:8443"}),
            (403, "https://shop.example:8443", {"X_Forwarded_Host": "shop.example"}),
            (403, "https://evil.example", {"X_Forwarded_Host": "shop.example"}),
            (403, "http://127.0.0.1:8080", {"X_Forwarded_Host": "shop.example", "Host": "127.0.0.1:8080"}),
            (403, "http://rooms.example", {"X_Forwarded_Proto": "https"}))

    def test_nobody_else_can(self):
        for mode in ("replace", "append", "off"):
            self.cluster.stop()
            self.setUp()
            self.start("a", "--ingress-trusted", "10.0.0.0/8", "--ingress-forwarded", mode)
            self.assert_statuses((403, "https://evil.example", {"X_Forwarded_Host": "evil.example"}),
                                 (403, "https://evil.example", {"Forwarded": "host=evil.example"}),
                                 (403, "https://rooms.example:81", {"X_Forwarded_Port": "81"}))

    def test_a_wildcard_covers_subdomains_and_nothing_else(self):
        self.start()
        (self.folder / "gateway.yaml").write_text(ROUTES.replace('"https://app.example"', '"https://*.app.example", "http://*.dev.example:3000"'))
        answer = call(self.entry, "POST", "/v1/reload")
        self.assertEqual(answer.status, 200, answer.body)
        self.assert_statuses(*((101, origin, {}) for origin in ("https://a.app.example", "https://a.b.APP.example", "http://a.dev.example:3000")),
                             *((403, origin, {}) for origin in (
                                 "https://app.example", "https://evilapp.example", "https://a.app.example.evil.example", "http://a.app.example",
                                 "https://a.app.example:8443", "http://a.dev.example", "https://evil.example/.app.example")))

    def test_a_wildcard_in_another_place_is_an_error(self):
        for pattern in ("https://*", "https://a*.example", "https://*.*.example", "*.example", "https://*.example/"):
            (file := self.folder / "routes.yaml").write_text(ROUTES.replace("https://app.example", pattern))
            code, _, error = run("validate", "-c", file, "--state-store", "file", "--listen-ingress", "127.0.0.1:8080")
            self.assertEqual((code != 0, "https://*.shop.example" in error), (True, True), error)

    def test_refusals_are_logged_but_not_each_of_them(self):
        self.start()
        self.assert_statuses(*[(403, "https://evil.example", {})] * 5, end="ws?token=secret")
        self.entry.daemon.kill(signal.SIGTERM)
        self.entry.daemon.wait(WAIT_SECONDS)
        (line,) = [each for each in self.entry.daemon.log().splitlines() if "socket_origin_refused" in each]
        self.assertRegex(line, "https://evil.example.*rooms.example.*ingress.trusted")
        self.assertNotIn("secret", line)


class Accept(OwnRooms):
    ASKING = (["text/html, text/event-stream"], ["text/html", "Text/Event-Stream;q=0.1"], ["*/*;q=0,text/event-stream ; charset=utf-8"])
    NOT_ASKING = (["text/event-stream;q=0"], ["text/html, text/event-stream; Q=0.000"], ["text/event-streams"], ["text/*, */*"],
                  ['text/html;a="b, text/event-stream,"'])

    def assert_read_as_a_list(self, port, path, is_event_stream, asking=ASKING):
        for values in self.ASKING + self.NOT_ASKING:
            with self.subTest(values):
                connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)
                self.addCleanup(connection.close)
                connection.putrequest("GET", path)
                for value in values:
                    connection.putheader("Accept", value)
                connection.endheaders()
                with connection.getresponse() as response:
                    self.assertEqual((response.status, is_event_stream(response)), (200, values in asking))

    def test_sockets_streams_and_other_routes_read_it_as_a_list(self):
        self.start()
        key = self.room()
        self.create(key, b"1", Content_Type=JSON)
        for port, path in ((self.entry.ingress, f"/rooms/{key}/ws"), (self.a.api_port, f"/v1/stream/{key}")):
            self.assert_read_as_a_list(port, path, lambda response: response.headers["Content-Type"] == "text/event-stream")
        # A request for an event stream has no time limit, but one that also accepts HTML is probably for a page.
        self.assert_read_as_a_list(self.a.api_port, route(plain := self.key()),
                                   lambda _: "Ringside-Deadline" not in self.apps.requests[plain][-1].headers, self.ASKING[-1:])
