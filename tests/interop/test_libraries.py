"""The libraries of proto/clients in real frameworks: the vectors against a played API, and whole turns against the daemon.

Each library is installed from a copy of its folder, by the command of its README.
"""
import contextlib
import gzip
import http.client
import http.server
import json
import os
import pathlib
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import mixed  # noqa: F401 (finds `support`)
import peers
from support import ROOT, ClusterTest, clean_environment, fetch, free_port, route, serve, wait_until
from processes import Process, accepts
from worker.test_upgrade import WebSocket

WAIT_SECONDS = 60  # a bound, not an expectation
APPS, CLIENTS = peers.HERE / "libraries", ROOT / "proto" / "clients"
VECTORS = [json.loads(re.sub(r"<(\d+) (.)>", lambda match: match[2] * int(match[1]), line))
           for line in (ROOT / "proto" / "vectors" / "clients" / "turns.jsonl").read_text(encoding="utf-8").splitlines()]
KEY = "ж/é ?%"
BY_API = [["append", "large", "x" * 40_000, {}]]  # with this step, a turn's effects do not fit into the header


def present(headers):
    return {name.lower(): text for name, text in headers.items() if text is not None}


def of_ringside(headers):
    return {name: text.encode("latin-1").decode() for name, text in present(headers).items() if name.startswith(("ringside-", "stream-"))}


class Installed:
    """A folder with the library and the scripted apps of one language."""

    @classmethod
    def setUpClass(cls):
        cls.home = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        shutil.copytree(CLIENTS / cls.language, cls.home / "clone")
        cls.environment = clean_environment()
        cls.install()

    @classmethod
    def shell(cls, command):
        done = subprocess.run(command, shell=True, cwd=cls.home, env=cls.environment, capture_output=True, text=True, check=False)
        if done.returncode:
            raise AssertionError(f"{command}\n{done.stdout}{done.stderr}")

    def save_readme(self):
        """Saves the blocks that name a file."""
        for name, text in re.findall(r"^```\w+ (\S+)\n(.*?)^```", (self.home / "clone" / "README.md").read_text(encoding="utf-8"), re.M | re.S):
            (self.home / name).write_text(text, encoding="utf-8")


class Python(Installed):
    language = "python"

    @classmethod
    def install(cls):
        cls.environment["PYTHONPATH"] = os.pathsep.join(map(str, [cls.home / "site", peers.need("libraries/python"), APPS]))
        cls.shell(f"{sys.executable} -m pip install --no-index --no-build-isolation --target site ./clone")


class JavaScript(Installed):
    language = "javascript"

    @classmethod
    def install(cls):
        packages = peers.need("libraries/js") / "node_modules"
        cls.shell("npm init -y && npm install --offline --no-audit ./$(npm pack --silent ./clone)")
        for package in packages.glob("[!.]*"):
            (cls.home / "node_modules" / package.name).symlink_to(package)
        shutil.copy(APPS / "scripted.mjs", cls.home)


class Go(Installed):
    language = "go"

    @classmethod
    def install(cls):
        if not shutil.which("go"):
            raise unittest.SkipTest("there is no Go compiler")
        cls.shell("go mod init app && go mod edit -require ringside@v0.0.0 -replace ringside=./clone")
        cls.shell(f"go build -o scripted '{APPS}/scripted.go'")


class Turns:
    """The tests of each framework. `command` starts its app."""

    def start_app(self, address, **environment):
        self.port, proxy = free_port(), f"http://127.0.0.1:{free_port()}"
        app = Process("app", ["sh", "-c", f"exec {self.command}"], self.folder / "app.log", cwd=self.home, env={
            **self.environment, "PORT": str(self.port), "RINGSIDE_ADDR": address, **environment,
            "http_proxy": proxy, "HTTP_PROXY": proxy, "no_proxy": "", "NO_PROXY": "", "NODE_USE_ENV_PROXY": "1"})
        self.addCleanup(app.stop)
        self.addCleanup(os.killpg, app.pid, signal.SIGKILL)  # Gunicorn has a worker
        wait_until(lambda: accepts(self.port), WAIT_SECONDS, "the app listens", [app])
        return app

    def play_api(self):
        """Notes each call in `self.calls`, and replies as `self.replies` says."""
        test = self

        class Api(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                kind = self.headers.get("Content-Type", "application/json")
                content = json.loads(body or "null") if kind == "application/json" else [kind, body.hex()]
                test.calls.append((f"{self.command} {self.path}", of_ringside(self.headers), content))
                fetch(test.port, "/", timeout=WAIT_SECONDS)  # gets no response if the call blocks the app's event loop
                reply = test.replies[len(test.calls) - 1]
                status, code = reply.get("error", (200, None))
                self.send_response(status)
                if code:
                    self.send_header("Ringside-Error", code)
                self.end_headers()
                self.wfile.write(json.dumps(reply.get("reply")).encode())

            do_POST = do_PUT = do_DELETE = do_GET

            def log_message(self, *_):
                pass

        return serve(self, Api)

    def test_the_vectors_hold(self):
        (self.folder / "tokens").write_text("# tokens\nops other\napp secret\n")
        self.start_app(f"http://{self.play_api()}", RINGSIDE_API_TOKEN_FILE=str(self.folder / "tokens"))
        for vector in VECTORS:
            name, chain = vector["name"], {"Ringside-Call-Chain": "c"}
            self.calls, self.replies = [], vector.get("calls", [])
            request = present({"Ringside-Key": "k", "Accept-Encoding": "gzip", **chain, **vector.get("request", {})})
            answer = fetch(self.port, "/run", "POST", request, json.dumps(vector), WAIT_SECONDS)
            self.assertEqual(answer.status, vector.get("status", 200), name)
            self.assertEqual(self.calls, [(call["call"], present({"Ringside-Token": "secret", **chain, **call.get("headers", {})}),
                                           call.get("raw", call.get("json"))) for call in self.replies], name)
            body = gzip.decompress(answer.body) if answer["Content-Encoding"] else answer.body
            if answer.status == 200:
                self.assertEqual(body if "late" in vector else json.loads(body), b"head refused" if "late" in vector else vector.get("results", []), name)
            headers = of_ringside(answer.headers)
            self.assertEqual(json.loads(headers.pop("ringside-effects", "null")), vector.get("effects"), name)
            self.assertEqual(headers, present(vector.get("response", {})), name)

    def test_a_change_in_place_after_the_head_is_logged(self):
        app, log = self.start_app(""), self.folder / "app.log"
        stored = {"Ringside-State": "[1]", "Ringside-Socket-State": "[1]"}
        for key, late, status in (("early", [["get"]], 200), ("failed", [], 503), ("attached", [["push_attachment", 3]], 200), ("late", [["push", 3]], 200)):
            script = json.dumps({"steps": [["push", 2]], "late": late, "respond": status})
            answer = fetch(self.port, "/run", "POST", {"Ringside-Key": key, **stored}, script, WAIT_SECONDS)
            self.assertEqual(answer.status, status)
        for key in ("attached", "late"):
            wait_until(lambda: re.search(f"key .{key}. was changed after the response headers", log.read_text()), WAIT_SECONDS, "the change is logged", [app])
        self.assertEqual(log.read_text().count("is not stored"), 2)

    def test_a_change_in_place_after_the_head_fails_a_job_an_alarm_or_a_socket_event(self):
        app = self.start_app("")
        message = {"Ringside-Socket-Event": "message", "Ringside-Socket": "1", "Ringside-Socket-State": "[1]"}

        def outcome(event, late):
            script = json.dumps({"steps": [["push", 2]], "late": [late]})
            answer = fetch(self.port, "/run", "POST", {"Ringside-Key": "k", "Ringside-State": "[1]", **event}, script, WAIT_SECONDS)
            return answer.status, of_ringside(answer.headers)

        for event in ({"Ringside-Message-Id": "1"}, {"Ringside-Alarm": "2040-01-01T00:00:00Z"}, message):
            self.assertEqual(outcome(event, ["get"]), (200, {"ringside-state": "[1,2]"}), event)
            self.assertEqual(outcome(event, ["push", 3]), (500, {}), event)
        self.assertEqual(outcome(message, ["push_attachment", 3]), (500, {}))
        wait_until(lambda: re.search("key .k. was changed after the response headers", (self.folder / "app.log").read_text()), WAIT_SECONDS, "the cause is logged", [app])

    def turn(self, *steps, key=KEY, status=200):
        answer = self.host.get(route(key, "/run"), method="POST", body=json.dumps({"steps": steps}, ensure_ascii=False).encode(), timeout=WAIT_SECONDS)
        self.assertEqual(answer.status, status, answer.body)
        return answer.json() if status == 200 else None

    def value(self, key=KEY):
        return self.turn(["get"], key=key)[0]["value"]

    def row(self):
        return self.host.get(f"/v1/state?prefix={quote(KEY)}").json()["keys"][0]

    def test_the_daemon_stores_what_turns_do(self):
        ingress = free_port()
        self.host = self.cluster.add("a", flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1",
                                                 "--listen-ingress", f"127.0.0.1:{ingress}",
                                                 "--routes", '[{match: /run, key: "{query:key}", socket: true}]'])
        self.host.app = self.start_app(f"http://{self.host.api_address}")
        self.host.app_address = f"127.0.0.1:{self.port}"
        self.cluster.start()
        self.check_values()
        self.check_streams()
        self.check_messages()
        self.check_sockets(ingress)
        self.check_socket_ends_and_named_events(ingress)

    def check_values(self):
        for value in (["é"], ["ж" * 500_000], ["small"], ["x" * 5000], None, "x" * (2 ** 20 - 2)):
            self.turn(["value", value])
            self.assertEqual(self.value(), value)
        for value in (["small"], ["x" * 5000]):
            self.turn(["value", value], ["ttl", "1h"], ["alarm", "2h"])
            row = self.row()
            self.assertLessEqual({"expires", "alarm"}, row.keys())
            self.turn(["value", value])
            self.turn(["push", 1], ["fail"], status=500)
            self.turn(["push", "x" * 2 ** 20], status=500)
            self.turn(["push", 1], ["send", "b", "/run", "x" * 300_000, {}], status=500)
            self.assertEqual(self.row(), row)
            self.turn(["push", 1], ["alarm", "off"])
            self.assertEqual((self.value(), self.row().keys() & {"expires", "alarm"}), ([*value, 1], set()))
            self.turn(["ttl", "1h"])
            self.assertIn("expires", self.row())

    def check_streams(self):
        self.assertEqual(self.turn(["read", KEY, "s", 0]), [[]])
        entries = [f"{number}{'é' * 1000}" for number in range(20)]
        self.turn(*(["append", "s", entry, {"retention": "1MiB"}] for entry in entries), ["close", "s"])
        self.assertEqual(self.turn(["read", KEY, "s", 0], ["read", KEY, "s", 2]), [entries, entries[-2:]])
        followed = self.host.get(route(KEY, "/run"))
        self.assertEqual((followed.json(), followed["Stream-Closed"]), (entries, "true"))
        self.turn(["append", "", "x" * (32768 - len('[{"append":"","json":""}]')), {}])
        self.turn(["close", ""], ["append", "large", "x" * 40_000, {}])
        self.turn(["live", "b", "é/s", 1, {}], ["append", "lost", 1, {}], ["fail"], status=500)
        self.assertEqual(self.turn(["read", "b", "é/s", 0], ["read", KEY, "lost", 0]), [[1], []])
        for name, filler in (("closed by the header", []), ("closed by the API", BY_API)):
            self.turn(["close", name], *filler)
            self.assertEqual(self.host.get(f"/v1/stream/{quote(KEY, safe='')}/{quote(name)}")["Content-Type"], "application/json", name)
        entries = [f"{number}{'x' * 200_000}" for number in range(25)]
        for entry in entries:
            self.turn(["live", "b", "long", entry, {}])
        self.assertTrue(self.turn(["read", "b", "long", 0], ["read", "b", "long", 24]) == [entries, entries[1:]])

    def check_messages(self):
        def names():
            return [message.get("name") for message in self.host.get("/v1/messages").json()["messages"]]

        self.turn(["value", []], key="ü")
        self.turn(*(["send", "ü", "/run", {"steps": [["push", number]], "filler": "x" * 5000}, {}] for number in range(12)))
        wait_until(lambda: not names(), WAIT_SECONDS, "the messages are delivered")
        self.assertEqual(self.value("ü"), list(range(12)))
        for sending, cancelling in (([], BY_API), (BY_API, [])):
            self.turn(["send", "ü", "/run", None, {"name": "ж, é", "delay": "1h"}], *sending)
            self.turn(["cancel", "ж, é", {}], ["cancel", "missing", {"if_exists": False}], *cancelling, status=500 if cancelling else 502)
            self.assertEqual(names(), ["ж, é"])
            self.turn(["cancel", "missing", {}], ["cancel", "ж, é", {"receiver": "ü", "if_exists": False}], *cancelling)
            self.assertEqual(names(), [])

    def check_sockets(self, ingress):
        def connect():
            client = self.enterContext(WebSocket(ingress, "unused", f"/run?key={quote(KEY, safe='')}"))
            (event, socket, attachment, _), = json.loads(client.next()[1])
            self.assertEqual((event, attachment), ("open", None))
            return client, socket

        def say(*steps):
            eve.say(json.dumps({"steps": steps}).encode())
            return json.loads(eve.next()[1])

        text, binary, close = 1, 2, 8
        reason = '{"steps": [], "é": "&+"}'  # the app runs it as the body of the close
        eve, eve_id = connect()
        for attachment in (["é"], None, "eve"):
            say(["attachment", attachment])
            self.assertEqual(say(["event"], ["sockets"]), [["message", eve_id, attachment, 0], {eve_id: attachment}])
        for filler in ([], BY_API):
            bob, bob_id = connect()
            self.turn(["broadcast", "lost", {}], ["cancel", "missing", {"if_exists": False}], *filler, status=500 if filler else 502)
            self.turn(["broadcast", "é", {"except": eve_id}], ["emit", bob_id, {"hex": "41"}], ["emit", bob_id, ""], ["emit", "0" * 32, "gone"],
                      ["disconnect", "0" * 32, 1000, ""], ["disconnect", bob_id, 4000, reason], *filler, ["broadcast", [1], {}])
            self.assertEqual([bob.next() for _ in range(4)],
                             [(text, "é".encode()), (binary, b"A"), (text, b""), (close, (4000).to_bytes(2) + reason.encode())])
            self.assertEqual(eve.next(), (text, b"[1]"))

    def check_socket_ends_and_named_events(self, ingress):
        def connect():
            client = self.enterContext(WebSocket(ingress, "unused", "/run?key=room"))
            return client, json.loads(client.next()[1])[0][1]

        close = 8
        for filler in ([], BY_API):
            (eve, eve_id), (bob, _) = connect(), connect()
            self.turn(["disconnect_all", 4001, "", {"except": eve_id}], *filler, key="room")
            self.assertEqual(bob.next(), (close, (4001).to_bytes(2)))
            eve.say(json.dumps({"steps": [["socket_ttl", "100ms"]]}).encode())
            self.assertEqual((json.loads(eve.next()[1]), eve.next()[1][:2]), ([], (1012).to_bytes(2)))

            source = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", ingress, timeout=WAIT_SECONDS)))
            source.request("GET", "/run?key=room", headers={"Accept": "text/event-stream"})
            events = source.getresponse()
            self.turn(["broadcast", "a\nb", {"event": "patch"}], ["disconnect_all", 1000, "", {}], *filler, key="room")
            self.assertIn(b"\n\nevent: patch\ndata: a\ndata: b\n\n", events.read())

    def test_a_send_waits_for_a_daemon_that_starts_on_a_unix_socket(self):
        self.start_app(f"unix://{self.folder}/api")
        script = json.dumps({"steps": [["outside", "job", "/run", None, {"name": "nightly", "cron": "0 2 * * *"}]]})
        with ThreadPoolExecutor() as pool:
            answer = pool.submit(fetch, self.port, "/run", "POST", body=script, timeout=WAIT_SECONDS)
            host = self.cluster.add("a", app_address=f"127.0.0.1:{self.port}", flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1"])
            command = [f"unix:{self.folder}/api" if word == host.api_address else word for word in host.agent_command()]
            host.daemon = Process("ringside", command, self.folder / "ringside.log", env=clean_environment())
            self.assertEqual(answer.result().status, 200)


class FanOut:
    """For one framework of each language."""

    def test_a_turn_sends_1000_messages_atomically(self):
        self.host = self.cluster.add("a", flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1"])
        self.host.app = self.start_app(f"http://{self.host.api_address}")
        self.host.app_address = f"127.0.0.1:{self.port}"
        self.cluster.start()

        def stored():
            with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as file:
                return file.execute("SELECT count(DISTINCT receiver) FROM ringside_messages").fetchone()[0]

        fan_out = ["fan_out", 1000, "x" * 2500, {"delay": "1h"}]  # too much for the header
        self.turn(fan_out, ["cancel", "missing", {"if_exists": False}], status=500)
        self.assertEqual(stored(), 0)
        self.turn(fan_out)
        self.assertEqual(stored(), 1000)


UVICORN = f"{sys.executable} -m uvicorn --port $PORT --factory"
GUNICORN = f"{sys.executable} -m gunicorn --bind 127.0.0.1:$PORT --threads 4"


class FastApi(Python, Turns, FanOut, ClusterTest):
    command = f"{UVICORN} scripted:with_fastapi"

    def test_the_types_and_the_readme_are_right(self):
        self.save_readme()
        self.shell(f"{sys.executable} -m mypy --strict clone/ringside && {sys.executable} -m mypy shop.py board.py checkout.py")
        self.shell(f"{sys.executable} -m pytest test_shop.py test_retry.py")

    def test_what_only_python_has(self):
        self.shell(f"{sys.executable} -B -m unittest only_python")

    def test_a_job_whose_dependency_fails_after_its_yield_is_retried(self):
        host = self.cluster.add("a", flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1"])
        host.app = self.start_app(f"http://{host.api_address}")
        host.app_address = f"127.0.0.1:{self.port}"
        self.cluster.start()
        host.get("/v1/send/order/invoice", method="POST")
        wait_until(lambda: not host.get("/v1/messages").json()["messages"], WAIT_SECONDS, "the job is done")
        self.assertEqual(host.get("/v1/state/order").json(), ["attempt 2"])


class Flask(Python, Turns, ClusterTest):
    command = f"{GUNICORN} 'scripted:with_flask()'"


class Django(Python, Turns, ClusterTest):
    command = f"{GUNICORN} 'scripted:with_django()'"


class DjangoAsgi(Python, Turns, ClusterTest):
    command = f"{UVICORN} scripted:with_django_asgi"


class Express(JavaScript, Turns, FanOut, ClusterTest):
    command = "node scripted.mjs express"

    def test_the_types_and_the_readme_are_right(self):
        self.save_readme()
        self.shell("node node_modules/typescript/bin/tsc --noEmit --strict false --checkJs --module nodenext --maxNodeModuleJsDepth 0 *.mjs")
        self.shell("node --test cart.test.mjs order.test.mjs")

    def test_what_only_javascript_has(self):
        shutil.copy(APPS / "library.test.mjs", self.home)
        self.shell("node --test library.test.mjs")


class NodeHttp(JavaScript, Turns, ClusterTest):
    command = "node scripted.mjs listener"


class FetchApi(JavaScript, Turns, ClusterTest):
    command = "node scripted.mjs fetch"


class NetHttp(Go, Turns, FanOut, ClusterTest):
    command = "./scripted"

    def test_the_types_and_the_readme_are_right(self):
        self.save_readme()
        self.shell('test -z "$(gofmt -l .)" && go mod tidy && go vet . ringside && go test .')

    def test_what_only_go_has(self):
        self.shell(f"go test '{APPS}/library_test.go'")
