"""HTTP/1 clients that disconnect while an app has their request: the request ends at the app, and no longer counts. In clear
text and over TLS, at the owner and one hop away."""
import socket
import ssl
import sys

import pytest

from support import ROOT, free_port, metric, route, wait_until
from security.test_certificates import CertificateTest

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]
HOLDER = [sys.executable, ROOT / "tests" / "apps" / "holder.py"]
UPGRADE = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\n"


class LeavingClients(CertificateTest):
    def setUp(self):
        super().setUp()
        self.certificate("localhost")
        pki = self.folder / "pki"
        self.secured = free_port()
        self.a = self.cluster.add("a", app_command=HOLDER, flags=[
            "--workers", "1", "--listen-api", f"https://127.0.0.1:{self.secured}",
            "--listen-tls-cert", pki / "localhost.pem", "--listen-tls-key", pki / "localhost-key.pem"])
        self.b = self.cluster.add("b", app_command=HOLDER, flags=["--workers", "1"])
        self.cluster.start()
        self.cluster.wait_agreed()
        self.context = ssl.create_default_context(cafile=pki / "ca.pem")

    def key_of(self, owner):
        return next(key for key in (f"k{i}" for i in range(1000)) if self.a.owner(key) == owner.name)

    def held(self, owner):
        return owner.get("/v1/local/held").json()

    def open(self, path, secured=False):
        client = socket.create_connection(("127.0.0.1", self.secured if secured else self.a.api_port), timeout=10)
        if secured:
            client = self.context.wrap_socket(client, server_hostname="localhost")
        client.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n{UPGRADE if path.endswith('/ws') else ''}\r\n".encode())
        while not path.endswith("/poll") and b"hello" not in client.recv(4096):
            pass
        return client

    def test_requests_end_with_their_clients(self):
        for owner in (self.a, self.b):
            for secured in (False, True):
                with self.subTest(owner=owner.name, secured=secured):
                    clients = [self.open(route(self.key_of(owner), page), secured) for page in ("/poll", "/events", "/ws") * 5]
                    processes = [self.a.daemon, self.b.daemon]
                    wait_until(lambda: self.held(owner) == 15, 10, "all requests are at the app", processes)
                    for client in clients:
                        client.close()
                    wait_until(lambda: self.held(owner) == 0, 5, "all of them have ended", processes)
        for host in (self.a, self.b):
            wait_until(lambda: not metric(host, "ringside_requests_in_flight") and not metric(host, "ringside_request_streams"), 5,
                       "nothing counts any more", [host.daemon])

    def test_a_client_that_reloads_repeatedly_does_not_lock_its_key(self):
        key = self.key_of(self.a)
        for _ in range(89):
            self.open(route(key, "/poll")).close()
        self.assertEqual(self.a.get(route(key, "/page")).status, 200)

    def test_a_client_that_ends_only_its_half_gets_its_answer(self):
        for owner in (self.a, self.b):
            with socket.create_connection(("127.0.0.1", self.a.api_port), timeout=10) as client:
                client.sendall(f"GET {route(self.key_of(owner), '/page')} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                client.shutdown(socket.SHUT_WR)
                self.assertIn(b" 200 OK\r\n", client.makefile("rb").read())
