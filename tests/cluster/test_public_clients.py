"""What a client cannot make the app believe, and what the app never sees of ringside's own business."""
import socket
import sys

from support import ROOT, ClusterTest, fetch, free_port, route, run, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from recorder import Recorder  # noqa: E402

PATIENCE = 20  # seconds: a bound, not an expectation
ALL_PATHS = '[{match: "/**", key: "{header:X-User}"}]'
USER = {"X-User": "u"}


class PublicClients(ClusterTest):
    """The app of `owner` records what it gets. `entry` has listen.ingress too, but neither an app nor a store."""

    def start(self, *flags, routes=ALL_PATHS):
        self.app = Recorder()
        self.addCleanup(self.app.close)
        self.owner = self.cluster.add("owner", app_address=f"127.0.0.1:{self.app.port}", flags=flags)
        self.entry = self.cluster.add("entry")
        for host in self.cluster.hosts:
            host.ingress_port = free_port()
            host.flags += ["--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--routes", routes]
        self.cluster.start()
        wait_until(lambda: fetch(self.entry.api_port, route("k", "/ready")).status == 200, PATIENCE, "the entry reaches the app")
        self.app.reset()

    def raw(self, host, request):
        """The response to these bytes, which ask for the end of the connection."""
        with socket.create_connection(("127.0.0.1", host.ingress_port), PATIENCE) as connection:
            connection.sendall(request)
            return connection.makefile("rb").read()


class Headers(PublicClients):
    def test_no_spelling_of_a_header_of_ringside_reaches_the_app_in_a_head_or_in_trailers(self):
        self.start()
        for name in ("Ringside-State", "Ringside-App-Token", "X-Forwarded-For", "Dapr-Reentrancy-Id"):
            fields = "".join(f"{name.replace('-', sign)}: hello\r\n" for sign in "-!#$%&'*+.^_`|~") + "X.Mine: kept\r\n"
            for host in self.cluster.hosts:
                response = self.raw(host, ("POST / HTTP/1.1\r\nHost: a\r\nX-User: u\r\nConnection: close\r\n"
                                           f"Transfer-Encoding: chunked\r\n{fields}\r\n1\r\nx\r\n0\r\n{fields}\r\n").encode())
                self.assertIn(b" 200 ", response)
                message = self.app.taken()[-1]
                self.assertNotIn(b"hello", message.head + message.wire)
                self.assertEqual((message.head + message.wire).lower().count(b"x.mine: kept"), 2)
