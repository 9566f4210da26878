"""Routes with `socket: true` in Chromium: the planning poker of config/examples, and the browser's side of the protocol."""
import contextlib
import http.server
import itertools
import json
import os
import shutil
import signal
import sys
import unittest
from urllib.parse import quote

from test_example_pages import Tab
from test_page import MISSING
from example_apps import CLIENTS, EXAMPLES, WAIT_SECONDS, ExampleApp
import peers
from support import ClusterTest, fetch, free_port, serve, wait_until

POKER = EXAMPLES / "poker"
MIB = 1 << 20


def setUpModule():
    if MISSING:
        raise unittest.SkipTest(f"not installed: {', '.join(MISSING)}")


class Player:
    """A further tab of a browser, with the page of a room."""

    def __init__(self, first_tab, host, room, name):
        first_tab.browser.switch_to.new_window("tab")
        self.page, self.handle = first_tab, first_tab.browser.current_window_handle
        self.page.visit(f"http://127.0.0.1:{host.ingress_port}/rooms/{room}?name={quote(name)}")
        wait_until(lambda: name in self.page.text("ul"), WAIT_SECONDS, f"{name} has a seat")

    @property
    def tab(self):
        self.page.browser.switch_to.window(self.handle)
        return self.page

    def press(self, label):
        self.tab.run("[...document.querySelectorAll('button')].find(each => each.textContent === arguments[0]).click()", label)


class Poker(ExampleApp):
    def test_on_the_default_workers_of_gunicorn(self):
        path = os.pathsep.join(map(str, [peers.need("libraries/python"), CLIENTS / "python", POKER]))
        self.check_game(f"PYTHONPATH='{path}' {sys.executable} -B -m gunicorn app:app --bind 127.0.0.1:$1")

    @unittest.skipUnless(shutil.which("php"), "php is missing here")
    def test_in_php(self):
        self.check_game(f"php -S 127.0.0.1:$1 '{POKER}/app.php'")

    def kill_apps(self, *hosts):
        for host in hosts:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(host.app.pid, signal.SIGKILL)  # Gunicorn has a worker
            host.app.stop()
            self.wait(lambda: not host.app_listens(), "the app has ended")

    def check_game(self, command):
        def sockets():
            return {each["id"] for each in self.api(f"/v1/sockets/room:{room}").json()["sockets"]}

        self.start_example("poker", command)
        self.addCleanup(self.kill_apps, *self.hosts)
        a, b, c = self.hosts
        room = next(n for n in itertools.count() if a.owner(f"room:{n}") == "c")
        first = Tab(self, "about:blank")
        eve, bob, zoe = (Player(first, host, room, name) for host, name in ((a, "eve"), (b, "<i>bob"), (c, "Zoë")))
        eve.press("5")
        bob.tab.has("eve: ready", "<i>bob: thinking", "Zoë: thinking")

        # A vote waits while there is no app. The page would hide a reconnection, but the ids would change.
        before = sockets()
        self.kill_apps(*self.hosts)
        bob.press("8")
        for host in self.hosts:
            host.start_app()
        zoe.tab.has("eve: ready", "<i>bob: ready", "Zoë: thinking")
        self.assertEqual((len(before), sockets()), (3, before))

        # The host of the room and of Zoë dies. Nobody waits for her vote.
        self.wait(self.cluster.agree, "all apps are back")
        c.daemon.stop()
        for player in (eve, bob):
            player.tab.has("eve: 5", "<i>bob: 8")
        eve.press("again")
        bob.tab.has("eve: thinking", "<i>bob: thinking")
        self.assertLess(sockets(), before)

        # Her close has also sent a view, so the game does not show that a resume sends one.
        resume = {"Ringside-Key": "k", "Ringside-Socket-Event": "resume", "Ringside-State": '{"a": {"name": "eve", "vote": "5"}}'}
        self.assertEqual(json.loads(fetch(a.app_port, "/rooms/k/ws", "POST", resume, timeout=WAIT_SECONDS)["Ringside-Effects"]),
                         [{"broadcast": True, "json": [{"name": "eve", "vote": "5"}]}])

        # A forged card costs the seat, and the page takes a new one.
        eve.tab.run("socket.send('100')")
        eve.tab.has("<i>bob: thinking", "eve: thinking")
        for name in ("", "x" * 25):
            self.assertEqual(self.ask("GET", f"/rooms/{room}/ws?name={name}", headers={"Accept": "text/event-stream"}).status, 403)

        bob.tab.browser.close()
        eve.tab.has("eve: thinking")
        eve.tab.browser.close()
        self.wait(lambda: self.api(f"/v1/state/room:{room}").status == 404, "the empty room is deleted")


# `next()` gives the next message, or the close.
CONNECT = """
function connect(url, protocols) {
  const socket = Object.assign(new WebSocket(url, protocols), {binaryType: "arraybuffer"});
  const events = new ReadableStream({start(queue) {
    socket.onmessage = ({data}) => queue.enqueue(data);
    socket.onclose = ({code, reason, wasClean}) => queue.enqueue([code, reason, wasClean]);
  }}).getReader();
  return Object.assign(socket, {next: async () => (await events.read()).value});
}
"""


class Echo(http.server.BaseHTTPRequestHandler):
    """Greets a socket with its id, and echoes messages. A message of digits is the status of its response."""
    closes = None  # id -> the code and the reason

    def do_GET(self):
        chosen = {"Sec-WebSocket-Protocol": "second", "Set-Cookie": "seat=7; Path=/"} if "Sec-WebSocket-Protocol" in self.headers else {}
        self.respond(200, self.headers.get("Ringside-Socket", "page").encode(), {"Content-Type": "text/html", **chosen})

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers["Ringside-Socket-Event"] == "close":
            self.closes[self.headers["Ringside-Socket"]] = int(self.headers["Ringside-Socket-Code"]), body.decode()
        self.respond(int(body) if body.isdigit() else 200, body, {"Content-Type": self.headers.get("Content-Type", "text/plain")})

    def respond(self, status, body, headers):
        self.send_response(status)
        for name, text in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, text)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Protocol(ClusterTest):
    """The sockets enter at a gateway."""

    def setUp(self):
        super().setUp()
        self.closes, port = {}, free_port()
        self.app = serve(self, type("App", (Echo,), {"closes": self.closes}))
        routes = [{"match": "/ws", "key": "k", "socket": True},
                  {"match": "/brief", "key": "k", "socket": True, "timeout": "1s"},
                  {"match": "/plain", "key": "k", "timeout": "1s"},
                  {"match": "/shared", "key": "k", "socket": True, "origins": [f"http://{self.app}"]}]
        flags = ["--state-store", f"file:{self.folder}/state.db", "--workers", "1", "--routes", json.dumps(routes), "--drain-notice", "0s"]
        self.owner = self.cluster.add("a", app_address=self.app, flags=flags)
        self.gateway = self.cluster.add("gateway", flags=[*flags, "--listen-ingress", f"127.0.0.1:{port}"])
        self.cluster.start()
        self.cluster.wait_agreed()
        self.address = f"127.0.0.1:{port}"
        self.tab = Tab(self, f"http://{self.address}/ws")
        self.tab.browser.set_script_timeout(WAIT_SECONDS)

    def script(self, text):
        return self.tab.run(f"{CONNECT} return (async () => {{ {text} }})()")

    def open(self, path="/ws", protocols=()):
        """Sets the page's `socket`. Returns its id, or its close."""
        return self.script(f"window.socket = connect('ws://{self.address}{path}', {list(protocols)}); return socket.next()")

    def close_of(self, socket):
        return wait_until(lambda: self.closes.get(socket), WAIT_SECONDS, "the app gets the close", self.cluster.processes())

    def api(self, method, path, body=None, kind="text/plain"):
        self.assertEqual(self.owner.get(f"/v1/sockets/k{path}", method=method, body=body, headers={"Content-Type": kind}).status, 204)

    def test_text_and_bytes_of_up_to_1_mib_return_unchanged(self):
        socket = self.open()
        # Chromium cuts a message of more than about 128 KiB into fragments, also inside a character.
        for size in (1, 125, 126, 65535, 65536, 300_000, MIB):
            self.assertEqual(self.script(f"""
                const text = "€".repeat({size // 3}) + "x".repeat({size % 3}), bytes = new Uint8Array({size}).map((_, n) => n % 251);
                socket.send(text);
                socket.send(new Blob([bytes]));
                return [await socket.next() === text, new Uint8Array(await socket.next()).join() === bytes.join()]"""), [True, True], size)
        self.assertEqual(self.script(f"socket.send(new Uint8Array({MIB + 1})); return socket.next()")[0], 1009)
        self.assertEqual(self.close_of(socket)[0], 1009)

    def test_both_sides_get_the_code_of_a_close(self):
        for action, code, reason in (("close(4001, 'adiós')", 4001, "adiós"), ("close()", 1005, ""), ("send('403')", 1008, "403")):
            socket = self.open()
            seen, _, is_clean = self.script(f"socket.{action}; return socket.next()")
            self.assertEqual((seen, is_clean, self.close_of(socket)), (code, True, (code, reason)))
        self.open()
        self.assertEqual(self.script("socket.send('500'); return socket.next()")[0], 1011)
        self.api("DELETE", f"/{self.open()}?code=4002&reason={quote('adiós')}")
        self.assertEqual(self.script("return socket.next()"), [4002, "adiós", True])
        socket = self.open()
        self.tab.browser.refresh()
        self.assertEqual(self.close_of(socket)[0], 1001)
        socket = self.open()
        self.gateway.daemon.kill(signal.SIGTERM)
        self.assertEqual((self.script("return socket.next()")[0], self.close_of(socket)[0]), (1012, 1012))

    def test_the_app_chooses_a_subprotocol_and_sets_a_cookie(self):
        self.open(protocols=["first", "second"])
        self.assertEqual(self.script("return [socket.protocol, socket.extensions, document.cookie]"), ["second", "", "seat=7"])

    def test_a_foreign_origin_needs_to_be_listed(self):
        self.tab.visit(f"http://{self.app}/")
        self.assertEqual(self.open(), [1006, "", False])
        self.assertIn("response code: 403", str(self.tab.browser.get_log("browser")))
        socket = self.open("/shared")
        self.assertEqual([each["id"] for each in self.owner.get("/v1/sockets/k").json()["sockets"]], [socket])

    def test_a_page_is_invited_back_while_its_key_has_no_owner(self):
        self.owner.kill()
        self.assertEqual(self.open("/brief", ["first", "second"])[0], 1013)
        self.assertEqual(self.script("""
            window.sources = ["/brief", "/plain"].map(path => new EventSource(path));
            return Promise.all(sources.map(source => new Promise(done => source.onerror = () => done(source.readyState))))"""), [0, 0])
        self.script("sources[1].close(); window.greeting = new Promise(done => sources[0].onmessage = ({data}) => done(data))")
        self.cluster.start([self.owner])
        self.assertRegex(self.script("return greeting"), "^[0-9a-f]{32}$")

    def test_an_event_source_gets_text_bytes_and_the_close(self):
        def listen():
            self.script("""
                Object.assign(window, {source: new EventSource("/ws"), seen: []});
                for (const type of ["message", "binary", "close"]) source.addEventListener(type, ({data}) => seen.push([type, data]));
                source.addEventListener("close", () => source.close()); // it would connect again by itself
            """)
            return events(1)[0][1]

        def events(count):
            return wait_until(lambda: len(seen := self.script("return seen")) >= count and seen, WAIT_SECONDS, f"the page has {count} events")

        socket = listen()
        self.api("POST", "", " é\n\nevent: close\n".encode())
        self.api("POST", f"/{socket}", b"\x00\xff", "application/octet-stream")
        self.api("DELETE", f"/{socket}?code=4000&reason=over")
        _, text, binary, (kind, close) = events(4)
        self.assertEqual([text, binary, kind, json.loads(close)],
                         [["message", " é\n\nevent: close\n"], ["binary", "AP8="], "close", {"code": 4000, "reason": "over"}])
        self.assertEqual(self.close_of(socket), (4000, "over"))
        socket = listen()
        self.script("source.close()")
        self.assertEqual(self.close_of(socket)[0], 1006)
