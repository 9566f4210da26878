"""Keys with `pin: true` stay at the host that serves them, and have one host at a time, while others come and go."""
import collections
import contextlib
import http.client
import http.server
import json
import re
import signal
import threading

import pytest

from stores import sql, store_of
from support import ClusterTest, fetch, free_port, route, run, serve, wait_until

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
ROUTES = 'routes: [{match: "/{room}", key: "{room}", pin: true}]'
ROOMS = [f"room-{number}" for number in range(60)]
STATE_ROUTES = 'routes: [{match: "/plain/{room}", key: "{room}"}, {match: "/{room}", key: "{room}", pin: true}]'
WAIT_SECONDS = 20  # seconds: a bound, not an expectation


class App:
    def __init__(self, test, name):
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            wbufsize = 65536  # one write: a response whose host is killed between head and body cannot be repeated

            def do_GET(self):
                self.send_response(200)
                self.send_header("Content-Length", str(len(name)))
                self.end_headers()
                self.wfile.write(name.encode())

            def log_message(self, *_):
                pass

        self.address = serve(test, Handler)


class Visitors:
    """Go from room to room, each through one host, and note who has served them."""

    def __init__(self, rooms):
        self.rooms, self.homes, self.rounds = rooms, collections.defaultdict(list), collections.Counter()
        self.threads, self.stopping = [], False

    def enter(self, host):
        def visit():
            while not self.stopping:
                for room in self.rooms:
                    try:
                        answer = fetch(host.ingress_port, f"/{room}", timeout=WAIT_SECONDS)
                    except (OSError, http.client.HTTPException):
                        return  # the host has gone
                    home = answer.body.decode()
                    if answer.status == 200 and self.homes[room][-1:] != [home]:
                        self.homes[room].append(home)
                self.rounds[host.name] += 1
        self.threads.append(threading.Thread(target=visit, daemon=True))
        self.threads[-1].start()

    def go_round(self, hosts, times=2):
        """Until each of these has seen all rooms again."""
        wanted = {host.name: self.rounds[host.name] + times for host in hosts}
        wait_until(lambda: all(self.rounds[name] >= count for name, count in wanted.items()), 60, "visitors go round", [])

    def stop(self):
        self.stopping = True
        for thread in self.threads:
            thread.join(WAIT_SECONDS)


class Stay(ClusterTest):
    def setUp(self):
        super().setUp()
        self.settings = self.folder / "ringside.yaml"
        self.settings.write_text(ROUTES, encoding="utf-8")
        self.hosts = [self.add(name) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed()

    def add(self, name):
        host = self.cluster.add(name, app_address=App(self, name).address)
        host.ingress_port = free_port()
        host.flags += ["-c", self.settings, "--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--workers", "2", "--drain-notice", "1s"]
        return host

    def test_rooms_of_a_dead_host_get_one_new_host_and_do_not_return(self):
        visitors = Visitors(ROOMS)
        for host in self.hosts:
            visitors.enter(host)
        visitors.go_round(self.hosts)
        dead, left = self.hosts[1], [self.hosts[0], self.hosts[2]]
        homes = {room: homes[0] for room, homes in visitors.homes.items()}
        dead.daemon.kill(signal.SIGKILL)
        dead.daemon.wait()
        visitors.go_round(left)
        dead.start_daemon()
        self.cluster.wait_ready(dead)
        self.cluster.wait_agreed()
        visitors.enter(dead)
        visitors.go_round([*left, dead])
        visitors.stop()
        for room, home in homes.items():
            self.assertEqual(len(visitors.homes[room]), 2 if home == "b" else 1, (room, visitors.homes[room]))


class Counter:
    """An app that counts POST requests and alarms in the state. It answers with its name and the count."""

    def __init__(self, test, name, alarms):
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            wbufsize = 65536  # one write for each response

            def do_GET(self):
                if self.path.endswith("?events"):  # they end with the connection
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
                    self.wfile.flush()
                    self.close_connection = True
                    with contextlib.suppress(OSError):
                        self.rfile.read()
                    return
                count = int(self.headers.get("Ringside-State", 0)) + (self.command == "POST")
                if self.path == "/alarm":
                    alarms.append((name, self.headers["Ringside-Key"]))
                body = f"{name} {count}".encode()
                self.send_response(200)
                if self.command == "POST":
                    self.send_header("Ringside-State", str(count))
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_POST = do_GET

            def log_message(self, *_):
                pass

        self.address = serve(test, Handler)


class FirstStore(ClusterTest):
    def test_a_holder_without_a_store_gives_up_its_rooms_to_a_member_with_one(self):
        settings = self.folder / "ringside.yaml"
        settings.write_text(ROUTES, encoding="utf-8")
        port = free_port()
        a = self.cluster.add("a", app_address=Counter(self, "a", []).address,
                             flags=["-c", settings, "--listen-ingress", f"127.0.0.1:{port}", "--workers", "1"])
        self.cluster.start()
        stream = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)))
        stream.request("GET", "/room?events", headers={"Accept": "text/event-stream"})
        events = stream.getresponse()
        b = self.cluster.add("b", app_address=Counter(self, "b", []).address, flags=["--state-store", store_of(self.folder)])
        b.seeds = [a.peer]
        b.start_daemon()
        self.assertEqual(events.read(), b"")
        self.assertEqual([fetch(port, "/room", method="POST", timeout=WAIT_SECONDS).body for _ in range(2)], [b"b 1", b"b 2"])


class StayWithState(ClusterTest):
    """The host a holds a room that the ring gives to b. The host c is neither its holder nor its owner."""

    def setUp(self):
        super().setUp()
        self.settings, self.alarms = self.folder / "ringside.yaml", []
        self.settings.write_text(STATE_ROUTES, encoding="utf-8")
        self.a = self.add("a")
        self.cluster.start()
        self.cluster.wait_agreed()
        for room in ROOMS:
            self.assertEqual(self.ask(self.a, f"/{room}", "POST"), "a 1")
        self.b, self.c = self.add("b"), self.add("c")
        for host in (self.b, self.c):
            host.seeds = [self.a.peer]
            host.start_daemon()
            self.cluster.wait_ready(host)
        self.cluster.wait_agreed()
        self.hosts = [self.a, self.b, self.c]
        self.room = next(room for room in ROOMS if self.b.owner(room) == "b")

    def add(self, name):
        host = self.cluster.add(name, app_address=Counter(self, name, self.alarms).address)
        host.ingress_port = free_port()
        host.flags += ["-c", self.settings, "--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--workers", "2",
                       "--state-store", store_of(self.folder), "--drain-timeout", "1s", "--dev", "--drain-notice", "1s",
                       "--forward-timeout", "10s"]  # so long is a member awaited that does not report
        return host

    def ask(self, host, path, method="GET"):
        return fetch(host.ingress_port, path, method=method, timeout=WAIT_SECONDS).body.decode()

    def open_stream(self, room):
        connection = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.a.ingress_port, timeout=WAIT_SECONDS)))
        connection.request("GET", f"/{room}?events", headers={"Accept": "text/event-stream"})
        return connection.getresponse()

    def link_a_and_b(self, cut):
        for sender, receiver in (self.a, self.b), (self.b, self.a):
            order = {"method": "PUT", "body": b'{"drop": true}'} if cut else {"method": "DELETE"}
            self.assertLess(sender.get(f"/v1/faults/{receiver.peer}", **order).status, 300)

    def state(self, host):
        return host.get(f"/v1/state/{self.room}", timeout=WAIT_SECONDS).body.decode()

    def wait_for_alarm(self):
        """Asks nothing about the room, because that could tell the owner where the room is."""
        wait_until(lambda: self.alarms and not self.b.get("/v1/alarms").json()["alarms"], WAIT_SECONDS, "the alarm is over", [self.b.daemon])

    def end_stay(self):
        self.assertEqual(self.a.get("/v1/drain", method="POST").status, 202)
        wait_until(lambda: self.a.get("/v1/drain").json()["state"] == "drained", WAIT_SECONDS, "a is drained", [self.a.daemon])

    def test_lookup_says_where_the_room_stays(self):
        self.assertEqual(self.state(self.b), "1")  # it waits until b has asked the others
        for host in (self.a, self.b):
            self.assertIn("is pinned to a ", run("lookup", self.room, "--addr", host.api_address)[1])

    def test_a_route_without_stay_makes_no_key_stay(self):
        keys = [key for key in (f"plain-{number}" for number in range(60)) if self.b.owner(key) == "a"]
        for key in keys:
            self.assertEqual(self.ask(self.b, f"/plain/{key}", "POST"), "a 1")
        self.assertEqual(self.a.get("/v1/drain", method="POST").status, 202)
        wait_until(lambda: self.b.owner(keys[0]) != "a", WAIT_SECONDS, "a owns no keys", [self.b.daemon])
        self.assertNotIn("a 1", {self.ask(self.b, f"/{key}") for key in keys})

    def test_a_request_without_a_check_goes_to_the_holder_too(self):
        def unchecked():
            return self.c.get(route(self.room), headers={"Ringside-Check": "none"}, timeout=WAIT_SECONDS).body.decode()

        self.assertEqual(unchecked(), "a 1")
        self.assertEqual(self.ask(self.a, f"/{self.room}", "POST"), "a 2")
        self.assertEqual(unchecked(), "a 2")
        self.assertEqual(self.ask(self.a, f"/{self.room}", "POST"), "a 3")
        self.end_stay()
        self.assertEqual(self.state(self.b), "3")
        self.assertEqual(self.ask(self.c, f"/{self.room}", "POST"), "b 4")

    def test_a_holder_that_was_taken_for_dead_gives_up_the_rooms_that_have_moved_on(self):
        rooms = {self.b.owner(room): room for room in ROOMS}.values()  # one for each owner
        streams = [self.open_stream(room) for room in rooms]
        self.a.daemon.kill(signal.SIGSTOP)
        wait_until(lambda: all(member["status"] == "faulty" for host in (self.b, self.c) for member in host.members() if member["name"] == "a"),
                   3 * WAIT_SECONDS, "a counts as dead", [self.b.daemon])
        moved = {room: self.ask(self.b, f"/{room}", "POST") for room in rooms}
        self.assertLessEqual(set(moved.values()), {"b 2", "c 2"})
        self.a.daemon.kill(signal.SIGCONT)
        self.cluster.wait_agreed()
        wait_until(lambda: all(self.ask(host, f"/{room}") == answer for room, answer in moved.items() for host in self.hosts),
                   WAIT_SECONDS, "each room has its new host alone", [self.a.daemon])
        self.assertEqual([stream.read() for stream in streams], [b""] * len(streams))

    def test_the_streams_of_a_holder_whose_app_is_removed_end(self):
        rooms = {self.b.owner(room): room for room in ROOMS}.values()  # one for each owner
        streams = [self.open_stream(room) for room in rooms]
        self.assertEqual(self.a.get("/v1/app", method="DELETE").status, 204)
        self.assertEqual([stream.read() for stream in streams], [b""] * len(streams))
        self.assertLessEqual({self.ask(self.a, f"/{room}", "POST") for room in rooms}, {"b 2", "c 2"})

    def test_a_holder_whose_app_returns_does_not_resume_its_stays(self):
        """It cannot know whether another member has served the keys meanwhile."""
        app = json.dumps({"address": self.a.get("/v1/app").json()["address"]})
        room = next(room for room in ROOMS if self.b.owner(room) == "b")
        self.assertEqual(self.a.get("/v1/app", method="DELETE").status, 204)
        wait_until(lambda: "a" not in map(self.a.owner, ROOMS), WAIT_SECONDS, "a has left the ring", [self.a.daemon])
        self.assertEqual(self.a.get("/v1/app", method="PUT", body=app).status, 201)
        wait_until(lambda: "a" in map(self.a.owner, ROOMS), WAIT_SECONDS, "a is in the ring again", [self.a.daemon])
        self.assertEqual([self.ask(host, f"/{room}") for host in (self.a, self.b, self.c)], ["b 1"] * 3)

    def test_the_streams_of_a_draining_holder_whose_app_is_removed_end_before_the_drain(self):
        self.a.kill()
        self.a.flags[self.a.flags.index("--drain-timeout") + 1] = "10m"
        self.a.seeds = [self.b.peer]
        self.a.start_daemon()
        self.cluster.wait_ready(self.a)
        self.cluster.wait_agreed()
        room = next(room for room in map("new-{}".format, range(1000)) if self.a.owner(room) == "a")
        stream = self.open_stream(room)
        self.assertEqual(self.a.get("/v1/drain", method="POST").status, 202)
        wait_until(lambda: self.a.get("/v1/drain").json()["state"] == "finishing", WAIT_SECONDS, "a has left the ring", [self.a.daemon])
        self.assertEqual(self.a.get("/v1/app", method="DELETE").status, 204)
        self.assertEqual(stream.read(), b"")

    def move_room_behind_broken_link(self, order):
        """Returns a room that b has got from c, by order(c), while b cannot reach its holder."""
        rooms = [room for room in ROOMS if self.b.owner(room) == "c"]
        # b owned some of them before c joined. It keeps a's claims to those until a has reported for the new ring.
        wait_until(lambda: not any("pinned_to" in self.b.get(f"/v1/lookup/{room}").json() for room in rooms), WAIT_SECONDS,
                   "b knows no holder of c's rooms", [self.b.daemon])
        self.link_a_and_b(cut=True)
        order(self.c)
        return wait_until(lambda: next((room for room in rooms if self.b.owner(room) == "b"), None), WAIT_SECONDS, "b has keys of c")

    def test_an_owner_asks_for_holders_through_a_third_member(self):
        room = self.move_room_behind_broken_link(lambda host: host.get("/v1/drain", method="POST"))
        wait_until(lambda: "pinned_to" in self.b.get(f"/v1/lookup/{room}").json(), WAIT_SECONDS, "b knows the holder", [self.b.daemon])
        self.link_a_and_b(cut=False)
        self.assertEqual(self.ask(self.b, f"/{room}"), "a 1")

    def test_a_holder_that_its_owner_could_not_reach_for_a_time_is_the_only_one_afterwards(self):
        self.cluster.start([self.cluster.add("gateway")])  # it carries the gossip of a and b, but no handover
        room = self.move_room_behind_broken_link(lambda host: host.kill())  # b asks a in vain
        wait_until(lambda: self.ask(self.b, f"/{room}") == "b 1", WAIT_SECONDS, "b serves the room, too", [self.b.daemon])
        self.link_a_and_b(cut=False)
        wait_until(lambda: {self.ask(host, f"/{room}") for host in (self.a, self.b)} in ({"a 1"}, {"b 1"}), WAIT_SECONDS, "the room has one host")

    def test_a_request_that_cannot_reach_the_holder_takes_a_detour_and_makes_no_second_holder(self):
        room = next(room for room in ROOMS if self.b.owner(room) == "c")
        self.assertEqual(self.ask(self.b, f"/{room}"), "a 1")  # b learns the holder
        self.link_a_and_b(cut=True)
        answer = wait_until(lambda: re.fullmatch(r". 1", self.ask(self.b, f"/{room}")), WAIT_SECONDS, "the room answers", [self.b.daemon])
        self.assertEqual((answer[0], self.ask(self.c, f"/{room}")), ("a 1", "a 1"))

    def test_an_alarm_that_the_row_in_memory_lacks_comes(self):
        key = next(key for key in map(str, range(60)) if self.b.owner(key) == "b")
        self.assertEqual(self.ask(self.b, f"/plain/{key}", "POST"), "b 1")
        # As a former holder would.
        sql(self.folder, f"UPDATE ringside_state SET alarm = 1, version = version + 16777216 WHERE key = '{key}'")
        self.wait_for_alarm()
        self.assertEqual(self.alarms, [("b", key)])
