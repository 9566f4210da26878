"""Request bodies that pause or break after the app has got the request."""
import http.client
import http.server
import socket
import subprocess
import threading

import pytest

from support import ClusterTest, free_port, route, serve

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]
PAUSE = 3  # seconds; far longer than forward.idle_timeout and the interval of its check


class Bodies(ClusterTest):
    def start(self, *flags):
        """One host. Its app sets `asked` when it has a request's head, and reads the body only after a pause."""
        self.asked = asked = threading.Event()

        class App(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                asked.set()
                threading.Event().wait(PAUSE)
                size = len(self.rfile.read(int(self.headers.get("Content-Length", 0))))
                self.send_response(200)
                self.end_headers()
                self.wfile.write(str(size).encode())

            def log_message(self, *_):
                pass

        host = self.cluster.add("a", flags=["--app-address", serve(self, App), "--app-health-check", "connection", *flags])
        self.cluster.start()
        return host

    def test_an_upload_that_the_app_pauses_is_not_idle(self):
        host = self.start("--forward-idle-timeout", "1s")
        body = self.folder / "body"
        body.write_bytes(bytes(24 << 20))  # more than the kernel's buffers take
        for protocol in "--http1.1", "--http2-prior-knowledge":
            with self.subTest(protocol):
                done = subprocess.run(["curl", "-sS", protocol, "-H", "Expect:", "--data-binary", f"@{body}",
                                       f"http://{host.api_address}{route('k')}"], capture_output=True, text=True, timeout=60, check=False)
                self.assertEqual((done.stdout, done.stderr), (str(24 << 20), ""))

    def break_body(self, port, path):
        """Sends a malformed chunk once the app has the request. Returns the status and Ringside-Executed."""
        with socket.create_connection(("127.0.0.1", port), timeout=30) as client:
            client.sendall(f"POST {path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
                           f"{100_000:x}\r\n{'x' * 100_000}\r\n".encode())
            self.assertTrue(self.asked.wait(30))
            client.sendall(b"no size\r\n")
            response = http.client.HTTPResponse(client)
            response.begin()
            return response.status, response.headers["Ringside-Executed"]

    def test_a_request_with_a_broken_body_may_have_run(self):
        self.assertEqual(self.break_body(self.start().api_port, route("k")), (400, "maybe"))

    @pytest.mark.dapr
    def test_an_invocation_with_a_broken_body_may_have_run(self):
        port = free_port()
        self.start("--listen-dapr", f"127.0.0.1:{port}", "--app-id", "shop", "--state-store", f"file:{self.folder}/state.db")
        self.assertEqual(self.break_body(port, "/v1.0/invoke/shop/method/upload"), (400, "maybe"))
