"""Keys that the app makes stay where they were made: what config/guide/how-to/sticky-sessions.md promises. Also `pin` with a duration.

The class Many makes RINGSIDE_LEARNED_KEYS keys (2,000); `scripts/dev nightly learned-keys` has 100,000.
"""
import collections
import contextlib
import hashlib
import http.client
import json
import os
import time
import uuid

import pytest

from placed import WAIT_SECONDS, SharedHosts, add_host, ask, for_each, reply
from support import ClusterTest, metric, resident_bytes, route, sanitized, wait_until

pytestmark = pytest.mark.keyed
KEYS = int(os.environ.get("RINGSIDE_LEARNED_KEYS", "2000"))
IS_FULL_SIZE = KEYS >= 100_000  # with fewer keys the daemon's buffers outweigh them
MOST_BYTES, MOST_KEYS = 200, 250_000
EVENTS = {"Content-Type": "text/event-stream"}
ROUTES = r"""
dev: true
forward: {timeout: 60s}
drain: {notice: 100ms, timeout: 10m}
routes:
  - {match: "/files/**", key: "{path ~ ^/files/([^/]+)}", learn: "{header:Location ~ /files/([^/?]+)}"}
  - {match: "/shop/**", key: ["{cookie:sid}", "{param:sid}"], learn: "{cookie:sid}"}
  - {match: "/tasks", key: ["{json:/task}", "talk:{json:/talk}"], learn: ["{json:/result/id}", "talk:{json:/result/talk}"]}
  - {match: "/pages", key: "{query:id}", learn: '{body ~ \?id=([0-9a-f-]+)}'}
  - {match: "/streams", key: "{query:id}", learn: '{body ~ \?id=([0-9a-f-]+)}', pin: 0s, timeout: 0}
  - {match: "/rooms/{room}", key: "{room}", pin: 0s, timeout: 0}
  - {match: "/plain/{key}", key: "{key}"}
"""
EVENTS_WANTED = {"Accept": "text/event-stream"}


def location(key, status=200):
    return reply({"Location": f"http://files.example/files/{key}?new"}, status=status)


def placed(hosts):
    return sum(metric(host, "ringside_keys_placed") for host in hosts)


class ThreeHosts(SharedHosts):
    settings = ROUTES

    def named(self, name):
        return next(host for host in self.hosts if host.name == name)

    def make(self, send):
        """Calls `send(entry, key)`, which returns the name of the app, until an app other than the owner's has made a key.
        Returns that key and its holder."""
        for number in range(100):
            key = str(uuid.uuid4())
            owner = self.hosts[0].owner(key)
            holder = send([host for host in self.hosts if host.name != owner][number % 2], key)
            self.assertIsNotNone(holder, "no app has answered")
            if holder != owner:
                return key, holder
        raise AssertionError("each key was made at its owner")

    def make_file(self):
        return self.make(lambda entry, key: ask(entry, "/files/", location(key), b"")["X-App"])

    def apps_of(self, path, headers=None, body=None):
        """The apps that answer this request through the hosts."""
        return {ask(host, path, headers, body)["X-App"] for host in self.hosts}

    def open_stream(self, entry, path, pieces, until):
        """Reads an event stream that stays open until it has had the text `until`. `self.stream` is its connection."""
        self.stream = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", entry.ingress_port, timeout=WAIT_SECONDS)))
        self.stream.request("GET", path, headers={**EVENTS_WANTED, **reply(EVENTS, pieces=pieces, stays_open=True)})
        response, text = self.stream.getresponse(), b""
        while until.encode() not in text:
            piece = response.read1()
            self.assertTrue(piece, f"the stream has ended after {response.status} {text}")
            text += piece
        self.stream_hops = response.headers["Ringside-Hops"]
        return response.headers["X-App"]

    def make_stream(self, path):
        """A key that an open event stream has named, and its holder."""
        self.stream = None

        def send(entry, key):
            if self.stream:
                self.stream.close()
            return self.open_stream(entry, path, [": hello\n\n", f"event: endpoint\ndata: {path}?id={key}\n\n"], f"{key}\n\n")

        return self.make(send)


class Learning(ThreeHosts):
    """With a store, so that the state of a key is seen to follow its holder too."""

    flags = ("--workers", "2", "--state-store", "file:{folder}/state.db")

    def test_a_key_in_a_cookie_comes_back_as_a_cookie_or_as_a_path_parameter(self):
        def send(entry, key):
            answer = ask(entry, "/shop/", reply({"Set-Cookie": f"sid={key}; Path=/; HttpOnly"}))
            self.assertEqual(answer["Set-Cookie"], f"sid={key}; Path=/; HttpOnly")
            return answer["X-App"]

        key, holder = self.make(send)
        self.assertEqual(self.apps_of("/shop/cart", {"Cookie": f"a=b; sid={key}"}) | self.apps_of(f"/shop/cart;sid={key}"), {holder})

    def test_each_template_that_is_found_in_json_names_a_key(self):
        def send(entry, key):
            body = json.dumps({"id": 1, "result": {"id": key, "talk": key}})
            answer = ask(entry, "/tasks", reply(body=body), b"{}")
            self.assertEqual(answer.body.decode(), body)
            return answer["X-App"]

        key, holder = self.make(send)
        for field in ("task", "talk"):
            self.assertEqual(self.apps_of("/tasks", body=json.dumps({field: key})), {holder})

    def test_a_body_of_1_mib_reaches_the_holder_byte_for_byte(self):
        key, holder = self.make_file()
        body = json.dumps({"padding": "x" * ((1 << 20) - 100), "task": key}).encode()
        for host in self.hosts:
            answer = ask(host, "/tasks", body=body)
            self.assertEqual((answer["X-App"], answer["X-Sha256"]), (holder, hashlib.sha256(body).hexdigest()))

    def test_a_pattern_finds_a_key_in_a_page_that_is_longer_than_16_kib(self):
        def send(entry, key):
            page = f'<a href="/pages?id={key}">next</a>'
            answer = ask(entry, "/pages", reply(body=page, padding=200_000))
            self.assertEqual(answer.body.decode(), page + " " * 200_000)
            return answer["X-App"]

        key, holder = self.make(send)
        self.assertEqual(self.apps_of(f"/pages?id={key}"), {holder})

    def test_an_id_that_is_split_over_two_chunks_is_learned_whole(self):
        for path, text in (("/pages", '<a href="/pages?id=KEY">'), ("/pages", "/pages?id=KEY"), ("/tasks", '{"result": {"id": "KEY"}}')):
            def send(entry, key, path=path, text=text):
                before, after = text.split("KEY")
                answer = ask(entry, path, reply(pieces=[before + key[:10], key[10:] + after]))
                self.assertEqual(answer.body.decode(), before + key + after)
                return answer["X-App"]

            with self.subTest(text=text):
                key, holder = self.make(send)
                self.assertEqual(self.apps_of(f"/pages?id={key}"), {holder})

    def test_an_event_names_a_key_while_its_stream_stays_open(self):
        key, holder = self.make_stream("/pages")
        self.assertEqual(self.apps_of(f"/pages?id={key}", body=b"message"), {holder})

    def test_the_data_of_each_event_is_json_of_its_own(self):
        def send(entry, key):
            pieces = ['data: {"result": {}}\r\n\r\n', f'data: {{"result":\r\ndata: {{"id": "{key[:10]}', f'{key[10:]}"}}}}\r\n\r\n']
            return self.open_stream(entry, "/tasks", pieces, "".join(pieces))

        key, holder = self.make(send)
        self.assertEqual(self.apps_of("/tasks", body=json.dumps({"task": key})), {holder})

    def test_requests_lose_accept_encoding_only_if_learn_reads_bodies(self):
        for path, seen in (("/pages", "none"), ("/pages?id=1", "none"), ("/tasks", "none"), ("/files/", "gzip"), ("/plain/1", "gzip")):
            self.assertEqual({ask(host, path, {"Accept-Encoding": "gzip"})["X-Accept-Encoding"] for host in self.hosts}, {seen}, path)

    def test_accept_encoding_identity_remains(self):
        """rclone 1.73.3 signs it, and MinIO refuses a request that lacks a signed header."""
        self.assertEqual(ask(self.hosts[0], "/pages", {"Accept-Encoding": "identity"})["X-Accept-Encoding"], "identity")

    def test_a_compressed_response_passes_and_is_logged(self):
        key, holder = self.make(lambda entry, key: ask(entry, "/pages", reply({"Content-Encoding": "gzip"}, f"?id={key} "))["X-App"])
        self.assertEqual(self.apps_of(f"/pages?id={key}"), {self.hosts[0].owner(key)})
        self.assert_logs(self.named(holder).daemon, "key_not_learned")

    def test_a_response_names_a_key_only_if_the_app_has_served_the_request(self):
        for status in (201, 303, 307, 400, 404, 500):
            with self.subTest(status=status):
                key, maker = self.make(lambda entry, key, status=status: ask(entry, "/files/", location(key, status), b"")["X-App"])
                self.assertEqual(self.apps_of(f"/files/{key}"), {maker if status in (201, 303) else self.hosts[0].owner(key)})

    def test_another_route_and_the_api_lead_to_the_holder(self):
        key, holder = self.make_file()
        self.assertEqual(self.apps_of(f"/plain/{key}"), {holder})
        self.assertEqual({host.get(route(key))["X-App"] for host in self.hosts}, {holder})
        for host in self.hosts:
            self.assertLess(host.get(f"/v1/state/{key}", method="PUT", body=host.name).status, 300)
            self.assertEqual(ask(self.named(holder), f"/files/{key}")["X-State"], host.name)

    def test_a_response_that_names_the_key_of_another_holder_does_not_take_it_over(self):
        key, holder = self.make_file()
        for other in (host for host in self.hosts if host.name != holder):  # the owner, and the third host
            with self.subTest(is_owner=other.name == other.owner(key)):
                own = next(name for name in (f"unknown-{number}" for number in range(1000)) if other.owner(name) == other.name)
                answer = ask(other, f"/files/{own}", location(key))
                self.assertEqual((answer.status, answer["X-App"]), (200, other.name))
                self.assertEqual(self.apps_of(f"/files/{key}"), {holder})
                self.assert_logs(other.daemon, "key_not_learned")


class Streams(ThreeHosts):
    def test_a_stream_has_no_member_between_its_entry_and_its_holder(self):
        """It would end with that member."""
        key, holder = self.make_file()
        entry = next(host for host in self.hosts if host.name not in (holder, host.owner(key)))
        for path, headers, hops in ((f"/plain/{key}", {}, "2"), (f"/plain/{key}", EVENTS_WANTED, "1"), (f"/files/{key}", EVENTS_WANTED, "1")):
            answer = ask(entry, path, headers)
            self.assertEqual((answer["X-App"], answer["Ringside-Hops"]), (holder, hops), path)

    def test_the_stream_that_begins_a_room_at_a_host_with_room_is_direct_too(self):
        owner, entry, _ = self.hosts
        apps = collections.Counter()
        for room in [room for room in (f"room-{number}" for number in range(90)) if owner.owner(room) == owner.name]:
            app = self.open_stream(entry, f"/rooms/{room}", ["hello"], "hello")
            self.assertEqual(self.stream_hops, "0" if app == entry.name else "1")
            apps[app] += 1
        self.assertEqual(len(apps), 3, apps)
        self.assertEqual([metric(host, 'ringside_errors_total{executed="no"}') for host in self.hosts], [0, 0, 0])


class BrokenLink(ThreeHosts):
    def test_a_key_is_reached_although_its_owner_cannot_reach_its_holder(self):
        for enters_at_owner in (False, True):  # each has its own key, because an entry remembers the holder
            key, holder = self.make_file()
            owner = self.named(self.hosts[0].owner(key))
            entry = owner if enters_at_owner else next(host for host in self.hosts if host.name not in (holder, owner.name))
            fault = f"/v1/faults/{self.named(holder).peer}"
            self.assertLess(owner.get(fault, method="PUT", body=b'{"drop": true}').status, 300)
            self.assertEqual(ask(entry, f"/files/{key}", body=b"text")["X-App"], holder, entry.name)
            self.assertLess(owner.get(fault, method="DELETE").status, 300)


class Durations(ThreeHosts):
    """Each test ends with a cluster that holds no keys."""

    def wait_until_nothing_is_held(self):
        wait_until(lambda: not any(metric(host, "ringside_keys_pinned") for host in self.hosts), WAIT_SECONDS, "no key is held",
                   self.cluster.processes(), pause=0.05)

    def drain(self, host):
        self.assertEqual(host.get("/v1/drain", method="POST").status, 202)
        self.addCleanup(self.cluster.wait_agreed, WAIT_SECONDS)
        self.addCleanup(host.get, "/v1/drain", method="DELETE")
        for each in self.hosts:
            wait_until(lambda each=each: len(each.ring()["members"]) == 2, WAIT_SECONDS, f"{host.name} has left the ring", [each.daemon])

    def test_with_0s_a_learned_key_ends_with_its_event_stream(self):
        key, holder = self.make_stream("/streams")
        for _ in range(2):  # the end of these requests is not the end of the key
            self.assertEqual(self.apps_of(f"/streams?id={key}", body=b"message"), {holder})
        self.stream.close()
        self.wait_until_nothing_is_held()
        self.assertEqual(self.apps_of(f"/streams?id={key}"), {self.hosts[0].owner(key)})

    def test_a_drain_waits_for_a_learned_key_and_new_keys_begin_elsewhere(self):
        key, holder = self.make_stream("/streams")
        leaving = self.named(holder)
        self.drain(leaving)
        self.assertEqual(self.apps_of(f"/streams?id={key}", body=b"message"), {holder})
        self.assertNotIn(holder, self.apps_of("/streams"))
        self.assertNotEqual(leaving.get("/v1/drain").json()["state"], "drained")
        self.stream.close()
        wait_until(lambda: leaving.get("/v1/drain").json()["state"] == "drained", WAIT_SECONDS, "the drain ends", [leaving.daemon])
        self.wait_until_nothing_is_held()

    def test_a_draining_host_gives_up_a_room_with_0s_at_its_first_idle_moment(self):
        leaving = self.named(self.open_stream(self.hosts[0], "/rooms/lobby", ["data: hello\n\n"], "hello"))
        self.drain(leaving)
        self.assertEqual(self.apps_of("/rooms/lobby"), {leaving.name})
        self.stream.close()
        # The requests go on, so a key that stayed for any time after a request would never leave.
        wait_until(lambda: leaving.name not in self.apps_of("/rooms/lobby"), WAIT_SECONDS, "the room has left", [leaving.daemon])
        wait_until(lambda: leaving.get("/v1/drain").json()["state"] == "drained", WAIT_SECONDS, "the drain ends", [leaving.daemon])
        self.wait_until_nothing_is_held()


class Many(ClusterTest):
    def add(self, name, settings=ROUTES):
        return add_host(self.cluster, name, settings, self.addCleanup, "--workers", "2")

    def make_and_find(self, hosts, count):
        """Makes keys, and asks for each at once through a host that is neither its entry nor its holder. Returns their holders."""
        async def work(client, key):
            entry = hosts[hash(key) % len(hosts)]
            holder = (await client.send(entry, "/files/", location(key), "POST"))["x-app"]
            others = [host for host in hosts if host is not entry and host.name != holder]
            found = await client.send(others[hash(key) // 7 % len(others)], f"/files/{key}")
            self.assertEqual(found["x-app"], holder, f"the first request for {key}")
            return holder

        return for_each([str(uuid.uuid4()) for _ in range(count)], work)

    def find_again(self, hosts, holders, event):
        """Returns how many keys of each holder have reached another app."""
        async def work(client, key):
            others = [host for host in hosts if host.name != holders[key]]
            return (await client.send(others[hash(key) // 11 % len(others)], f"/files/{key}"))["x-app"]

        began = time.monotonic()
        apps = for_each(holders, work)
        lost = collections.Counter(holder for key, holder in holders.items() if apps[key] != holder)
        print(f"after {event}: {len(apps) - lost.total():,} of {len(apps):,} keys found in {time.monotonic() - began:.1f} s")
        return lost

    def test_each_key_is_found_at_once_and_after_a_join_and_after_a_death_unless_its_holder_died(self):
        hosts = [self.add(name) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed()
        holders = self.make_and_find(hosts, min(KEYS // 10, 2000))  # fills the buffers, and the tables that have a limit
        before = [(resident_bytes(host.daemon.pid), placed([host])) for host in hosts]
        began = time.monotonic()
        holders |= self.make_and_find(hosts, KEYS)
        print(f"\n{KEYS:,} keys made and found in {time.monotonic() - began:.1f} s")
        self.assertEqual(sum(metric(host, "ringside_keys_pinned") for host in hosts), len(holders))
        self.assertLessEqual(placed(hosts), 2 * len(holders))
        costs = []
        for host, (memory, roles) in zip(hosts, before):
            growth, roles = resident_bytes(host.daemon.pid) - memory, placed([host]) - roles
            costs.append(growth / roles)
            print(f"{host.name} grew by {growth / 1024:,.0f} KiB for {roles:,.0f} keys as holder or owner: {costs[-1]:.0f} bytes each")

        late = self.add("d")
        self.cluster.start([late])
        self.assertEqual(self.find_again([*hosts, late], holders, "a join"), {})
        self.cluster.wait_agreed(WAIT_SECONDS)
        dead = hosts.pop(1)
        dead.kill()
        self.assertEqual(self.find_again([*hosts, late], holders, "a death"), {dead.name: list(holders.values()).count(dead.name)})
        if IS_FULL_SIZE and not sanitized():
            self.assertLessEqual(max(costs), MOST_BYTES)

    def test_a_key_that_is_made_while_a_join_spreads_is_found_at_once(self):
        hosts = [self.add(name) for name in "abcd"]
        self.cluster.start()
        self.cluster.wait_agreed()
        for name in "ef":
            late = self.add(name)
            late.seeds = [hosts[0].peer]
            late.start_daemon()
            wait_until(lambda late=late: self.make_and_find(hosts, 100) and late.ready() and self.cluster.agree(), WAIT_SECONDS,
                       f"{name} has joined", [late.daemon], pause=0)

    def test_at_250000_keys_a_new_key_is_refused_and_the_others_are_served(self):
        """Below the full size, long keys fill most of the table: a response names eight, and each counts eight times."""
        templates = json.dumps([f"{number}{'-' * 980}{{header:X-Id}}" for number in range(8)])
        host = self.add("a", f'{ROUTES}  - {{match: "/long", key: "{{query:id}}", learn: {templates}}}\n')
        self.cluster.start()
        if not IS_FULL_SIZE:
            for_each(range(3900), lambda client, _: client.send(host, "/long", reply({"X-Id": str(uuid.uuid4())})))
            self.assertEqual(placed([host]), 3900 * 8 * 8)
        keys = [str(uuid.uuid4()) for _ in range(MOST_KEYS - int(placed([host])))]

        async def make(client, key):
            await client.send(host, "/files/", location(key), "POST")

        for_each(keys, make)
        self.assertEqual(placed([host]), MOST_KEYS)
        requests = host.own_app.requests
        refused = ask(host, "/files/", location("one-more"), b"")
        print(f"\nat the limit, with {resident_bytes(host.daemon.pid) >> 20} MiB: {refused.status} {refused.body.decode()}")
        self.assertEqual((refused.status, refused["Ringside-Error"], host.own_app.requests), (503, "overloaded", requests))
        self.assertRegex(refused.body, rb"250,?000")
        unkept = ask(host, f"/files/{keys[0]}", location("one-more"))
        self.assertEqual((unkept.status, unkept["Ringside-Error"]), (502, "app_error"))
        self.assertEqual([ask(host, f"/files/{key}", location(keys[0])).status for key in (keys[0], keys[-1], "unknown")], [200] * 3)
        self.assertEqual(placed([host]), MOST_KEYS)
