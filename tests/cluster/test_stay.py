"""Keys with `stay: true` stay at the host that serves them, and have one host at a time, while others come and go."""
import collections
import http.client
import http.server
import signal
import threading
import unittest

from support import ClusterTest, fetch, free_port, serve, wait_until

ROUTES = 'routes: [{match: "/{room}", key: "{room}", stay: true}]'
ROOMS = [f"room-{number}" for number in range(60)]
PATIENCE = 20  # seconds: a bound, not an expectation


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
        self.rooms, self.homes, self.failed, self.rounds = rooms, collections.defaultdict(list), [], collections.Counter()
        self.threads, self.stopping = [], False

    def enter(self, host):
        def visit():
            while not self.stopping:
                for room in self.rooms:
                    try:
                        answer = fetch(host.ingress_port, f"/{room}", timeout=PATIENCE)
                    except (OSError, http.client.HTTPException):
                        return  # the host has gone
                    home = answer.body.decode()
                    if answer.status != 200:
                        self.failed.append((host.name, room, home))
                    elif self.homes[room][-1:] != [home]:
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
            thread.join(PATIENCE)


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
        host.flags += ["-c", self.settings, "--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--workers", "2"]
        return host

    def test_rooms_in_use_have_one_host_while_others_join_drain_and_return(self):
        visitors = Visitors(ROOMS)
        for host in self.hosts:
            visitors.enter(host)
        visitors.go_round(self.hosts)
        self.assertEqual({home for homes in visitors.homes.values() for home in homes}, {"a", "b", "c"})
        late = [self.add("d"), self.add("e")]  # two at once: neither can learn everything from the other
        for host in late:
            host.seeds = [self.hosts[0].peer]
            host.start_daemon()
        for host in late:
            self.cluster.wait_ready(host)
            visitors.enter(host)
        everybody = [*self.hosts, *late]
        visitors.go_round(everybody)
        leaving = self.hosts[1]
        self.assertEqual(leaving.get("/v1/drain", method="POST").status, 202)
        visitors.go_round(everybody)
        new = {room: {fetch(host.ingress_port, f"/{room}").body.decode() for host in everybody}
               for room in (f"new-{number}" for number in range(40))}
        self.assertEqual({len(homes) for homes in new.values()}, {1}, "each new room has one host")
        self.assertNotIn({"b"}, new.values())
        self.assertEqual(leaving.get("/v1/drain", method="DELETE").status, 204)
        visitors.go_round(everybody)
        visitors.stop()
        self.assertEqual(visitors.failed, [])
        self.assertEqual({room: homes for room, homes in visitors.homes.items() if len(homes) > 1}, {}, "a room had two hosts")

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


if __name__ == "__main__":
    unittest.main()
