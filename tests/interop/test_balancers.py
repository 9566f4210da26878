"""The load balancer recipes of config/balancers, with three ringsides behind each: rooms over HTTP and WebSockets, and a rolling
restart under load."""
import http.server
import pathlib
import re
import shutil
import signal
import threading

from mixed import ClusterTest, free_port, wait_until
from processes import Process, accepts
from support import ROOT, fetch
from worker.test_upgrade import WebSocket, accept_of, frame

ROUTES = """
routes:
  - {match: "/rooms/{room}/**", key: "room:{room}", upgrade: true}
  - {match: "/**", on_missing_key: local}
"""
ROOMS = [f"/rooms/{number}/chat" for number in range(20)]
COMMANDS = {"haproxy.cfg": ["haproxy", "-db", "-f"], "nginx.conf": ["nginx", "-g", "daemon off; master_process off;", "-c"]}


def has_connections_to(port):
    """Whether a client still holds a connection to this loopback port, even one that the server has closed."""
    established, close_wait = "01", "08"
    rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text(encoding="ascii").splitlines())
    return any(row[2] == f"0100007F:{port:04X}" and row[3] in (established, close_wait) for row in rows)


class App:
    """Answers with its name, and sends it first in each WebSocket. It adds the body of a POST to `posted`, and then fails with 503,
    as it does for /busy."""

    def __init__(self, test, name, posted):
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                if self.path == "/busy":
                    self.send_error(503)
                    return
                if self.headers.get("Upgrade") != "websocket":
                    self.send_response(200)
                    self.send_header("Content-Length", str(len(name)))
                    self.end_headers()
                    self.wfile.write(name.encode())
                    return
                accept = accept_of(self.headers["Sec-WebSocket-Key"])
                self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                                 + f"Sec-WebSocket-Accept: {accept}\r\n\r\n".encode() + frame(1, name.encode(), masked=False))
                self.rfile.read()
                self.close_connection = True

            def do_POST(self):
                posted.append(self.rfile.read(int(self.headers["Content-Length"])))
                self.send_error(503)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.daemon_threads = True
        self.port = server.server_port
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)
        threading.Thread(target=server.serve_forever, daemon=True).start()


class Balancers(ClusterTest):
    def start(self, file):
        """The balancer's port. Only addresses and ports of the shipped file are changed."""
        command = COMMANDS[file]
        if not shutil.which(command[0]):
            self.skipTest(f"{command[0]} is missing here")
        settings = self.folder / "ringside.yaml"
        settings.write_text(ROUTES, encoding="utf-8")
        ports = self.ports = {}
        self.posted = []
        for number, name in enumerate("abc", 1):
            ports[f"10.0.0.{number}"] = port, health = free_port(), free_port()
            self.cluster.add(name, app_address=f"127.0.0.1:{App(self, name, self.posted).port}",
                             flags=["-c", settings, "--listen-ingress", f"127.0.0.1:{port}", "--listen-telemetry", f"127.0.0.1:{health}"])
        self.cluster.start()
        self.cluster.wait_agreed()
        port = free_port()
        text = (ROOT / "config" / "balancers" / file).read_text(encoding="utf-8")
        text = re.sub(r"(bind :|listen )80\b", rf"\g<1>{port}" if file == "haproxy.cfg" else f"listen 127.0.0.1:{port}", text)
        text = re.sub(r" port 7610", "", text)
        text = re.sub(r"(server [\w-]* ?)(10\.0\.0\.\d):8080",
                      lambda found: f"{found[1]}127.0.0.1:{ports[found[2]][0]}"
                      + (f" port {ports[found[2]][1]}" if file == "haproxy.cfg" else ""), text)
        if file == "nginx.conf":
            text = f"pid {self.folder}/nginx.pid; error_log stderr;\n" + text.replace("http {", "http { access_log off;", 1)
        config = self.folder / file
        config.write_text(text, encoding="utf-8")
        self.balancer = Process(command[0], [*command, config], self.folder / "balancer.log")
        self.addCleanup(self.balancer.stop)
        wait_until(lambda: accepts(port) and fetch(port, ROOMS[0]).status == 200, 15, "the balancer serves", [self.balancer])
        return port

    def check(self, file):
        port = self.start(file)
        owner = self.cluster.hosts[0].owner
        owners = {room: owner("room:" + room.split("/")[2]) for room in ROOMS}
        self.assertEqual(set(owners.values()), {"a", "b", "c"})
        for room in ROOMS:
            self.assertEqual({fetch(port, room).body.decode() for _ in range(4)}, {owners[room]})
            with WebSocket(port, "-", room) as client:
                self.assertEqual((client.status, client.next()), (101, (1, owners[room].encode())))
        over, answers = threading.Event(), []

        def visit():
            while not over.is_set():
                answers.extend(fetch(port, room).status for room in ROOMS)

        visitor = threading.Thread(target=visit)
        visitor.start()
        try:
            for host in self.cluster.hosts:
                host.daemon.kill(signal.SIGTERM)
                self.assertEqual(host.daemon.wait(), 0)
                host.start_daemon()
                self.cluster.wait_ready(host)
                self.cluster.wait_agreed()
        finally:
            over.set()
            visitor.join()
        self.assertGreater(len(answers), len(ROOMS))
        self.assertEqual(set(answers), {200})

        # Each host is tried, and responds with 503. That must not make the balancer refuse other requests.
        self.assertEqual([fetch(port, path).status for path in ("/busy", "/busy", "/busy", ROOMS[0])], [503, 503, 503, 200])

        # A POST goes to another host if its connection is refused, but never once an app may have run it.
        self.cluster.hosts[0].kill()
        # With io_uring, a killed process's connections outlive its listener by a few milliseconds. A POST that the balancer sends
        # on one of those may have run as far as it knows, so it would rightly fail with 502.
        dead_port = self.ports["10.0.0.1"][0]
        wait_until(lambda: not accepts(dead_port) and not has_connections_to(dead_port), 15, "the balancer has no connection to the host")
        bodies = [b"1", b"2", b"3"]
        self.assertEqual([fetch(port, "/form", "POST", body=body).status for body in bodies], [503] * 3)
        self.assertEqual(self.posted, bodies)

    def test_haproxy_serves_rooms_and_loses_nothing_in_a_rolling_restart(self):
        self.check("haproxy.cfg")

    def test_nginx_serves_rooms_and_loses_nothing_in_a_rolling_restart(self):
        self.check("nginx.conf")
