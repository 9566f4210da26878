"""Retries of socket messages: an app that says "not now", a proxy whose backend restarts, and poison messages."""
import time

import pytest

from senders import CRASH, append, call, respond
from socket_case import OwnRooms, SharedRooms, broadcast, close_frame, echo

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Script:
    """A message handler that plays these handlers in turn, and repeats the last. `times` has the time of each attempt."""

    def __init__(self, *handlers):
        self.handlers, self.times = handlers, []

    def __call__(self, request):
        self.times.append(time.monotonic())
        return self.handlers[min(len(self.times), len(self.handlers)) - 1](request)


def accept(request):
    return *append(request), request.body


class Statuses(SharedRooms):
    def test_429_and_503_store_nothing_and_the_messages_keep_their_order(self):
        for host in (self.gateway, self.a):
            for status in (429, 503):
                with self.subTest(host.name, status=status):
                    receiver = self.key()
                    refuse = respond(broadcast("never"), {"send": receiver, "path": "/in"}, {"append": "log", "json": 1}, status=status,
                                     body=b"busy", Ringside_State="never", Ringside_Socket_State="never")
                    key = self.room(message=Script(refuse, refuse, accept))
                    client, other = self.connect(key, host), self.connect(key)
                    client.send("a", "b")
                    client.expect("a", "b")
                    self.assertEqual((self.messages(key), self.value(key)), ([b"a", b"a", b"a", b"b"], b"ab"))
                    self.assertEqual((self.sockets(key, "state"), call(self.a, "GET", f"/v1/stream/{key}/log").status), ([None, None], 404))
                    self.assert_nothing_sent(key, receiver)
                    other.echo()

    def test_a_429_also_rolls_back_the_calls_of_its_handler(self):
        def refuse(request):
            self.assertLess(request.state("PUT", b"never").status, 300)
            self.assertEqual(call(request.host, "POST", f"/v1/sockets/{request.key}", b"never", **request.chain).status, 202)
            return 429

        client = self.connect(self.room(message=Script(refuse, accept)))
        client.echo("a")
        self.assertEqual(self.value(client.key), b"a")

    def test_429_and_503_are_not_counted_as_attempts(self):
        client = self.connect(self.room(message=Script(*[respond(status=429), respond(status=503)] * 3, lambda _: CRASH, respond(status=502), echo)))
        client.echo()

    def test_a_message_waits_for_retry_after(self):
        scripts = [Script(respond(status=status, Retry_After="3"), echo) for status in (429, 503)]
        clients = [self.connect(self.room(message=script), host) for script, host in zip(scripts, (self.gateway, self.a))]
        for client in clients:
            client.send("m")
        for client, script in zip(clients, scripts):
            client.expect("m")
            first, second = script.times
            self.assertGreater(second - first, 2.9)

    def test_a_malformed_or_past_retry_after_is_like_none(self):
        for value in ("soon", "-1", "0", "", "Thu, 01 Jan 2015 00:00:00 GMT"):
            with self.subTest(value):
                self.connect(self.room(message=Script(respond(status=503, Retry_After=value), echo))).echo()

    def test_a_message_that_is_refused_until_its_deadline_closes_with_1013(self):
        refusals = [respond(status=429), respond(status=503), respond(status=429, Retry_After="3600"), respond(status=503, Retry_After="9" * 30),
                    respond(status=503, Retry_After="0")]
        clients = [self.connect(self.room(message=refuse), end="brief") for refuse in refusals]
        for client in clients:
            client.send("m")
        for client in clients:
            self.assert_closed(client, 1013)
        attempts = [len(self.messages(client.key)) for client in clients]
        self.assertEqual(attempts[2], 1)
        self.assertLess(max(attempts), 50, "retries back off")

    def test_a_socket_survives_the_restart_of_an_app_behind_a_proxy(self):
        """nginx answers 502 while PHP-FPM restarts."""
        client = self.connect(self.room(message=lambda request: accept(request) if time.monotonic() > back_at else 502))
        back_at = time.monotonic() + 2
        client.send("a", "b")
        client.expect("a", "b")
        self.assertEqual(self.value(client.key), b"ab")

    def test_each_message_has_five_attempts_that_end_with_502_or_504(self):
        bad, late = (respond(broadcast("never"), status=status, Ringside_State="never") for status in (502, 504))
        doomed = {self.connect(self.room(message=script), host): script
                  for script, host in ((Script(bad), self.gateway), (Script(late), self.a), (Script(bad, late, bad, late), self.b))}
        lucky = self.connect(self.room(message=Script(bad, late, bad, late, accept, bad, accept)))
        for client in (*doomed, lucky):
            client.send("a", "b")
        for client, script in doomed.items():
            self.assert_closed(client, 1013)
            self.assertEqual((self.messages(client.key), self.value(client.key)), ([b"a"] * 5, None))
            self.assertGreater(script.times[-1] - script.times[0], 3.5, "the backoff is about 8 s in all, less its jitter")
        lucky.expect("a", "b")

    def test_a_message_is_still_retried_after_its_client_has_said_goodbye(self):
        client = self.connect(self.room(message=Script(respond(status=429, Retry_After="3"), respond(status=502), append), close=append))
        client.send("a")
        client.write(close_frame(1000, b"."))
        client.vanish()
        self.assertEqual((self.close_of(client).code, self.value(client.key)), (1000, b"a."))


def kill_host(request):
    """As when the container runs out of memory."""
    request.host.kill()
    return CRASH


class Poison(OwnRooms):
    def check(self, script, hosts_lost):
        """The message has three attempts, and the cluster then serves its key again."""
        def is_safe(key):
            return self.a.name not in [each["name"] for each in self.a.get(f"/v1/lookup/{key}?n={hosts_lost + 1}").json()["owners"]]

        key = next(key for key in iter(self.key, None) if is_safe(key))
        self.on(key, message=lambda request: script(request) if request.body == b"poison" else echo(request))
        client, bystander = self.connect(key), self.connect(key)
        client.send("poison", "never")
        last = client.next()
        self.assertEqual((self.messages(key), last.code), ([b"poison"] * 3, 1013))
        self.assertEqual(self.close_of(client).code, 1013)
        bystander.echo()
        self.assertEqual((len(script.times), sum(not host.daemon.running() for host in self.cluster.hosts)), (3, hosts_lost))

    def test_a_message_that_kills_its_host_stops_after_three_hosts(self):
        self.start("abcde")
        self.check(Script(kill_host), hosts_lost=3)

    def test_a_member_with_an_app_counts_the_attempts_as_a_gateway_does(self):
        self.entry, *_ = self.start("abcde")
        self.check(Script(kill_host), hosts_lost=3)

    def test_crashes_of_the_app_and_of_hosts_count_together(self):
        self.start("abc")
        self.check(Script(lambda _: CRASH, kill_host, lambda _: CRASH), hosts_lost=1)
