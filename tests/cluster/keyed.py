"""Shared by the tests of keyed state: an app that the test plays, two hosts in front of it, and calls of /v1/state."""
import contextlib
import http.server
import itertools
import socket
from urllib.parse import quote

from stores import store_of
from support import ClusterTest, has_thread_sanitizer, route, serve

# A bound, not an expectation. Under ThreadSanitizer, a large request that otherwise takes half a second can take 25 s.
WAIT_SECONDS = 80 if has_thread_sanitizer() else 20


def state(host, key, method="GET", body=None, **headers):
    return host.get(f"/v1/state/{quote(key, safe='')}", method=method, body=body, timeout=WAIT_SECONDS,
                    headers={name.replace("_", "-"): value for name, value in headers.items()})


class App:
    """An app in this process: `answer(method, headers, body)` returns the headers, the body and perhaps the status of its
    answer. A body that is no bytes gives the chunks of one. `answer` may also return all bytes of a response, which
    ends its connection. The body of a request with X-Unread is not read."""

    def __init__(self, test, answer):
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                answered = answer(self.command, self.headers, self.rfile.read(int(self.headers.get("Content-Length", 0)))
                                  if "X-Unread" not in self.headers else b"")
                if isinstance(answered, bytes):
                    self.close_connection = True
                    self.wfile.write(answered)
                    # Closing with unread bytes would send a reset, which ringside passes on to the client.
                    with contextlib.suppress(OSError):
                        self.connection.shutdown(socket.SHUT_WR)
                        self.rfile.read()
                    return
                headers, body, *status = answered
                self.send_response(*status or [200])
                is_whole = isinstance(body, bytes)
                for name, value in (headers | ({"Content-Length": len(body)} if is_whole else {"Transfer-Encoding": "chunked"})).items():
                    self.send_header(name, str(value))
                self.end_headers()
                for piece in [body] if is_whole else (b"%x\r\n%s\r\n" % (len(chunk), chunk) for chunk in itertools.chain(body, [b""])):
                    self.wfile.write(piece)

            do_HEAD = do_POST = do_PUT = do_GET

            def log_message(self, *_):
                pass

        self.address = serve(test, Handler)


class TwoHosts(ClusterTest):
    """Two hosts, and an app for both that the test plays."""

    def start(self, answer, *flags, names="ab", store=None):
        address = App(self, answer).address
        for name in names:
            self.cluster.add(name, app_address=address, flags=["--state-store", store or store_of(self.folder),
                                                               "--workers", "1", *flags])
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def start_alone(self, answer, *flags):
        return self.start(answer, *flags, names="a")[0]

    def owner(self, key):
        name = self.cluster.hosts[0].owner(key)
        return next(host for host in self.cluster.hosts if host.name == name)

    def keys_of(self, owner, count):
        return list(itertools.islice((key for key in map(str, itertools.count()) if self.owner(key) is owner), count))

    def send_raw(self, host, key, rest="Content-Length: 0\r\n\r\n", method="POST"):
        """Sends a request whose head goes on with `rest`; returns its connection."""
        client = self.enterContext(socket.create_connection(("127.0.0.1", host.api_port), timeout=WAIT_SECONDS))
        client.sendall(f"{method} {route(key)} HTTP/1.1\r\nHost: localhost\r\n{rest}".encode())
        return client
