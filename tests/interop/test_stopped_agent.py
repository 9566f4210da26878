"""A stop reaches the model of a Pydantic AI agent. The fake model has OpenAI's protocol, and never ends a stream itself.

Times are printed beside their target, and fail no test.
"""
import contextlib
import http.client
import http.server
import json
import queue
import select
import sys
import time

import mixed  # noqa: F401 (finds `support`)
import peers
from support import ROOT, ClusterTest, free_port, serve, wait_until

WAIT_SECONDS = 60  # seconds: a bound, not an expectation
TOKEN_SECONDS = 0.05
TOKEN = {"id": "1", "object": "chat.completion.chunk", "created": 1, "model": "fake",
         "choices": [{"index": 0, "delta": {"role": "assistant", "content": "tea "}, "finish_reason": None}]}
ROUTES = json.dumps([{"match": "/chats/{id}/run", "key": "{id}", "turn": "body", "abort": True}])


def model(ends):
    """A handler that puts into `ends` the time at which its client has left."""
    class Model(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(200)
            self.send_header("Content-Type", "text/event-stream")
            self.end_headers()
            with contextlib.suppress(ConnectionError):
                while not select.select([self.connection], [], [], TOKEN_SECONDS)[0]:
                    self.wfile.write(f"data: {json.dumps(TOKEN)}\n\n".encode())
            ends.put(time.monotonic())

        def log_message(self, *_):
            pass

    return Model


class StoppedAgent(ClusterTest):
    """Only the member `owner` has an app. Each stop comes in at both members, one after the other, for the same key."""

    def setUp(self):
        packages = peers.need("frameworks/pydantic_ai")
        super().setUp()
        self.ends = queue.Queue()
        self.ingress = {name: free_port() for name in ("owner", "other")}
        for name, port in self.ingress.items():
            # No time limit may end a stream in place of the stop.
            self.cluster.add(name, app_command=["env"] if name == "owner" else None,
                             flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1", "--forward-timeout", "10m",
                                    "--listen-ingress", f"127.0.0.1:{port}", "--routes", ROUTES])
        owner = self.cluster.hosts[0]
        owner.app_command += [f"PYTHONPATH={packages}", "no_proxy=*", f"RINGSIDE_ADDR=http://{owner.api_address}", "OPENAI_API_KEY=none",
                              f"OPENAI_BASE_URL=http://{serve(self, model(self.ends))}",
                              sys.executable, ROOT / "tests" / "apps" / "pydantic_agent.py"]
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)

    def wait(self, condition, what):
        wait_until(condition, WAIT_SECONDS, what, self.cluster.processes())

    @contextlib.contextmanager
    def ends_the_stream(self, what):
        self.assertTrue(self.ends.empty(), "a stream has ended without a stop")
        began = time.monotonic()
        yield
        self.wait(self.ends.qsize, "the model's stream ends")
        print(f"\n{what}: the model's stream has ended after {(self.ends.get() - began) * 1000:.0f} ms; the target is 1,000 ms")

    def test_the_cancellation_of_a_running_message_ends_the_stream(self):
        for host in self.cluster.hosts:
            def call(method, path, **headers):
                return host.get(path, method=method, headers=headers, timeout=WAIT_SECONDS)

            self.assertEqual(call("PUT", "/v1/stream/tokens:7", **{"Content-Type": "text/plain"}).status, 201)
            sent = call("POST", "/v1/send/7/job")
            self.assertEqual(sent.status, 202)
            self.wait(lambda: call("GET", "/v1/stream/tokens:7").body.startswith(b"tea tea "), "the agent appends tokens")
            with self.ends_the_stream(f"a cancellation at the member '{host.name}'"):
                self.assertEqual(call("DELETE", f"/v1/messages/7/{sent.json()['id']}").status, 204)
            self.assertEqual(call("GET", "/v1/messages").json()["messages"], [])
            self.assertEqual(call("GET", "/v1/state/7")["Ringside-Error"], "no_state")
            self.assertEqual(call("DELETE", "/v1/stream/tokens:7").status, 204)

    def test_a_client_that_leaves_a_route_with_abort_ends_the_stream(self):
        for name, port in self.ingress.items():
            client = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)))
            client.request("POST", "/chats/7/run")
            answer = client.getresponse()
            self.assertEqual((answer.status, answer.read(8)), (200, b"tea tea "))
            with self.ends_the_stream(f"a client leaves the member '{name}'"):
                client.close()
