"""One request for many apps (POST /v1/scatter, `ringside ask`): partial answers, their coverage, and bounded memory."""
import http.client
import http.server
import json
import pathlib
import threading

import pytest

from support import ClusterTest, run, sanitized, serve, wait_until

pytestmark = pytest.mark.data_plane
WAIT_SECONDS = 30  # seconds: a bound, not an expectation
LARGE = 10 * 1024 * 1024


class App:
    """An app in this process. /hang answers only after the test; /half stands still within its body."""

    def __init__(self, test, name):
        self.name = name
        self.hangs, self.asked, self.lost, self.over = (threading.Event() for _ in range(4))
        app = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def answer(self, body, kind="text/plain", status=200, length=None):
                self.send_response(status)
                self.send_header("Content-Length", str(length or len(body)))
                self.send_header("Content-Type", kind)
                self.end_headers()
                self.wfile.write(body)

            def do_GET(self):
                if self.path == "/large":
                    self.answer(b"x" * LARGE)
                elif self.path == "/binary":
                    self.answer(b"\xff\x00\x01\x02", "image/png")
                elif self.path == "/half":
                    self.answer(b"x" * 300_000, length=LARGE)
                    app.over.wait(WAIT_SECONDS)
                elif self.path == "/hang" and app.hangs.is_set():
                    app.asked.set()
                    self.connection.settimeout(WAIT_SECONDS)
                    if not self.connection.recv(1):  # the daemon has given the request up
                        app.lost.set()
                    self.close_connection = True
                else:
                    text = f"{app.name} {self.headers.get('Ringside-Key', '')}".strip()
                    self.answer(text.encode(), status=404 if self.path == "/none" else 200)

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.answer(body, self.headers["Content-Type"])

            def log_message(self, *_):
                pass

        self.address = serve(test, Handler)
        test.addCleanup(self.over.set)


def peak_bytes(process):
    for line in pathlib.Path(f"/proc/{process.pid}/status").read_text(encoding="ascii").splitlines():
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) * 1024
    raise KeyError("VmHWM")


class Scatter(ClusterTest):
    def start(self, hosts):
        self.apps = {name: App(self, name) for name in "abcde"[:hosts]}
        for name, app in self.apps.items():
            self.cluster.add(name, app_address=app.address, flags=["--node-labels", "zone=" + ("eu" if name < "c" else "us")])
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts[0]

    def ask(self, host, path="/", **fields):
        answer = host.get("/v1/scatter", method="POST", body=json.dumps({"path": path, **fields}).encode(), timeout=WAIT_SECONDS)
        if answer.status != 200:
            return answer
        *lines, last = [json.loads(line) for line in answer.body.splitlines()]
        self.assertEqual(last["coverage"], f"{last['answered']}/{last['asked']}")
        return {line.get("key", line.get("member")): line for line in lines}, last["coverage"]

    def test_all_apps_answer_or_are_named(self):
        host = self.start(5)
        lines, coverage = self.ask(host)
        self.assertEqual(coverage, "5/5")
        self.assertEqual(lines, {name: {"member": name, "status": 200, "type": "text/plain", "body": name} for name in self.apps})
        lines, coverage = self.ask(host, label="zone=eu")
        self.assertEqual((sorted(lines), coverage), (["a", "b"], "2/2"))
        lines, coverage = self.ask(host, "/none")
        self.assertEqual((lines["b"]["status"], coverage), (404, "5/5"))
        self.assertEqual(self.ask(host, "/binary")[0]["c"]["body_base64"], "/wABAg==")
        text = "é" * 100_000  # in JSON 600 kB
        lines, _ = self.ask(host, method="POST", body=text, headers={"Content-Type": "text/plain"})
        self.assertEqual({line["body"] for line in lines.values()}, {text})

        keys = [f"user:{number}" for number in range(200)]
        lines, coverage = self.ask(host, keys=keys)
        self.assertEqual(coverage, "200/200")
        for key in keys:
            self.assertEqual(lines[key]["member"], host.owner(key))
            self.assertEqual(lines[key]["body"], f"{host.owner(key)} {key}")

        code, out, _ = run("ask", "/", "--key", "a b", "--addr", host.api_address)
        self.assertEqual((code, out), (0, f"a b at {host.owner('a b')}: {host.owner('a b')} a%20b\n"))
        code, out, err = run("ask", "/", "--addr", host.api_address)
        self.assertEqual((code, sorted(out.splitlines()), err), (0, [f"{name}: {name}" for name in self.apps], "5/5 apps responded\n"))

    def test_apps_that_stand_still_do_not_hold_the_others_back(self):
        host = self.start(5)
        self.apps["d"].hangs.set()
        lines, coverage = self.ask(host, "/hang", timeout="1s")
        self.assertEqual((lines["d"]["error"], coverage), ("timeout", "4/5"))
        self.assertEqual(self.ask(host, "/hang", timeout="60s", min_coverage=4, label="zone=eu").json()["code"], "low_coverage")
        few = self.ask(host, "/hang", timeout="1s", min_coverage=5)
        self.assertEqual((few.status, few.json()["detail"]), (504, "4 of 5 apps responded, but min_coverage is 5"))
        self.assertEqual(self.ask(host, "/hang", timeout="1s", min_coverage=4)[1], "4/5")
        lines, coverage = self.ask(host, "/half", timeout="1s")
        self.assertEqual(coverage, "0/5")
        [cut] = [line for line in lines.values() if "error" not in line]
        self.assertEqual((cut["cut"], set(cut["body"])), (True, {"x"}))
        code, out, err = run("ask", "/hang", "--timeout", "1s", "--addr", host.api_address)
        self.assertEqual((code, len(out.splitlines())), (1, 4))
        self.assertIn("d: timeout", err)
        self.assertIn("4/5 apps responded\n", err)

    def test_large_answers_are_not_collected(self):
        host = self.start(5)
        self.ask(host)
        before = peak_bytes(host.daemon)
        lines, coverage = self.ask(host, "/large", min_coverage=5, keys=[f"k{number}" for number in range(20)], timeout="60s")
        self.assertEqual(coverage, "20/20")
        self.assertEqual({len(line["body"]) for line in lines.values()}, {LARGE})
        if not sanitized():
            self.assertLess(peak_bytes(host.daemon) - before, 5 * LARGE)

    def test_a_client_that_leaves_ends_all_requests(self):
        host = self.start(2)
        for app in self.apps.values():
            app.hangs.set()
        client = http.client.HTTPConnection(host.api_address, timeout=WAIT_SECONDS)
        client.request("POST", "/v1/scatter", json.dumps({"path": "/hang", "timeout": "10m"}))
        self.assertEqual(client.getresponse().getheader("Ringside-Asked"), "2")
        wait_until(lambda: all(app.asked.is_set() for app in self.apps.values()), WAIT_SECONDS, "the apps are asked")
        client.close()
        wait_until(lambda: all(app.lost.is_set() for app in self.apps.values()), WAIT_SECONDS, "the apps lose their requests")

    def test_the_coverage_is_in_the_trailer(self):
        host = self.start(1)
        client = http.client.HTTPConnection(host.api_address, timeout=WAIT_SECONDS)
        for fields, trailer in (({}, b""), ({"TE": "trailers"}, b"Ringside-Coverage: 1/1\r\n")):
            client.request("POST", "/v1/scatter", json.dumps({"path": "/"}), {"Connection": "close", **fields})
            answer = client.getresponse()
            answer.chunked = False  # what follows is read as it is on the wire
            answer.length = None
            self.assertTrue(answer.read().endswith(b"\r\n0\r\n" + trailer + b"\r\n"))
            client.close()

    def test_what_is_wrong_is_named(self):
        host = self.start(1)
        for fields, named in (({"path": "x"}, "path must be"), ({"timeout": 5}, "timeout must be"), ({"who": 1}, "'who' is unknown")):
            refused = self.ask(host, **{"path": "/", **fields})
            self.assertEqual((refused.status, refused.json()["code"]), (400, "bad_request"))
            self.assertIn(named, refused.json()["detail"])
