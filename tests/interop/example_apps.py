"""Three hosts with an example that uses a library, and a model for the agent."""
import collections
import contextlib
import http.server
import json
import os
import signal
import sys
import threading
import types

import mixed  # noqa: F401 (finds `support`)
import peers
from support import ROOT, ClusterTest, fetch, free_port, serve, wait_until

WAIT_SECONDS = 90  # a bound, not an expectation
TOKEN_SECONDS = 0.1
EXAMPLES, CLIENTS = ROOT / "config" / "examples", ROOT / "proto" / "clients"


class Model:
    """Has OpenAI's protocol. It goes on with an answer until the test calls `finish` with its question."""

    def __init__(self, test):
        self.calls, self.finished = collections.defaultdict(list), set()
        self.order = []  # ("begin" or "end", question)
        self.changed = threading.Condition()
        model = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                messages = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["messages"]
                self.send_response(200)
                self.send_header("Content-Type", "text/event-stream")
                self.end_headers()
                model.answer(messages, self.wfile)

            def log_message(self, *_):
                pass

        self.address = serve(test, Handler)

    def finish(self, *questions):
        with self.changed:
            self.finished.update(questions)
            self.changed.notify_all()

    def is_finished(self, question):
        with self.changed:
            return self.changed.wait_for(lambda: question in self.finished, TOKEN_SECONDS)

    def answer(self, messages, output):
        def write(token, reason=None):
            call.text += token
            choice = {"index": 0, "delta": {"role": "assistant", "content": token}, "finish_reason": reason}
            chunk = {"id": "1", "object": "chat.completion.chunk", "created": 1, "model": "fake", "choices": [choice]}
            output.write(f"data: {json.dumps(chunk)}\n\n".encode())

        question, call = messages[-1]["content"], types.SimpleNamespace(messages=len(messages), text="", has_ended=False)
        self.order.append(("begin", question))
        self.calls[question].append(call)
        with contextlib.suppress(ConnectionError):
            while not self.is_finished(question):
                write(f"w{len(call.text)} ")
            self.order.append(("end", question))
            write("finé", "stop")
            output.write(b"data: [DONE]\n\n")
        call.has_ended = True


class ExampleApp(ClusterTest):
    def start_example(self, example, command):
        """`example` is the folder with app.yaml, absolute or in config/examples. `command` is a shell's, and can be replaced in
        `self.command` before a deploy."""
        self.command, self.store, self.hosts = command, f"file:{self.folder}/state.db", self.cluster.hosts
        for name in "abc":
            port = free_port()
            host = self.cluster.add(name, app_command=["env"], flags=[
                "-c", EXAMPLES / example / "app.yaml", "--state-store", self.store, "--listen-ingress", f"127.0.0.1:{port}", "--workers", "1",
                "--drain-notice", "0s", "--drain-timeout", f"{WAIT_SECONDS}s", "--gossip-damping-enabled", "false"])
            host.ingress_port = port
        self.launch(*self.hosts)

    def start_agent(self):
        path = os.pathsep.join(map(str, [peers.need("frameworks/pydantic_ai"), CLIENTS / "python", EXAMPLES / "agent"]))
        self.model = Model(self)
        self.start_example("agent", f"PYTHONPATH='{path}' no_proxy='*' MODEL=openai-chat:fake OPENAI_API_KEY=none "
                                    f"OPENAI_BASE_URL=http://{self.model.address} {sys.executable} -B -m uvicorn app:app --port $1")

    def node_command(self, file):
        """Returns a command that runs the file where it can require the library."""
        (self.folder / "ringside-sdk").symlink_to(CLIENTS / "javascript")
        return f"NODE_PATH={self.folder} node '{file}'"

    def launch(self, *hosts):
        for host in hosts:
            host.seeds = [other.peer for other in self.hosts]
            host.start_daemon()
        for host in hosts:
            if not (host.app and host.app.running()):
                host.app_command = ["sh", "-c", f"exec env PORT=$1 RINGSIDE_ADDR=http://{host.api_address} {self.command}"]
                host.start_app()
        self.wait(lambda: all(host.ready() for host in hosts) and self.cluster.agree(), "the hosts are ready")

    def drain(self, host):
        host.daemon.kill(signal.SIGTERM)
        self.assertEqual(host.daemon.wait(WAIT_SECONDS), 0)
        host.app.stop()

    def roll(self):
        for host in self.hosts:
            self.drain(host)
            self.launch(host)

    def wait(self, condition, what):
        return wait_until(condition, WAIT_SECONDS, what, pause=0.05)

    @property
    def entry(self):
        return next(host for host in self.hosts if not host.daemon.is_told_to_end and host.ready())

    def owner(self, key):
        name = self.entry.owner(key)
        return next(host for host in self.hosts if host.name == name)

    def api(self, path, method="GET", body=None):
        return self.entry.get(path, method=method, body=body, timeout=WAIT_SECONDS)

    def messages(self):
        return self.api("/v1/messages").json()["messages"]

    def ask(self, method, path, text="", headers=None):
        return fetch(self.entry.ingress_port, path, method, {"Content-Type": "text/plain", **(headers or {})}, text.encode(), WAIT_SECONDS)
