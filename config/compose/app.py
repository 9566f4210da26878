"""The app of the Compose files: counts the requests for each key, on PORT (5000). It needs no library of ringside's.

  GET /anything    counts in memory
  POST /anything   counts in Ringside-State, which outlives the app if state.store is set
  POST /later      the same, and sets an alarm: ringside sends POST /alarm in a second, which counts again
  POST /rooms/NAME the same, and broadcasts the count. In scale.yaml the messages and closes of sockets are such POSTs
  GET /ask/KEY     asks the ringside beside it for another key, as an app calls another instance of itself
"""
import http.client
import json
import os
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

counts = {}
lock = threading.Lock()


class UnixConnection(http.client.HTTPConnection):
    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(self.host)


def ask(key, chain):
    """A GET for a key, wherever it lives: what changes is the base address, and one header."""
    address = os.environ.get("RINGSIDE_ADDR", "http://127.0.0.1:7600")
    if address.startswith("unix://"):
        connection = UnixConnection(address.removeprefix("unix://"), timeout=10)
    else:
        connection = http.client.HTTPConnection(address.removeprefix("http://"), timeout=10)
    headers = {"Ringside-Key": key}
    if chain:  # so that a call for the caller's own key does not wait for the caller
        headers["Ringside-Call-Chain"] = chain
    if token_file := os.environ.get("RINGSIDE_API_TOKEN_FILE"):
        with open(token_file, encoding="ascii") as file:
            headers["Authorization"] = f"Bearer {file.read().strip()}"
    if connection.host.startswith("/"):
        headers["Host"] = "localhost"
    connection.request("GET", "/count", headers=headers)
    response = connection.getresponse()
    return response.status, response.read()


def counted(key, count):
    return json.dumps({"app": socket.gethostname(), "key": key, "count": count}).encode() + b"\n"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # sends head and body together: after a crash between the two, no proxy can repeat the request

    def do_GET(self):
        if self.path.startswith("/ask/"):
            status, data = ask(self.path.removeprefix("/ask/"), self.headers.get("Ringside-Call-Chain"))
        else:
            key = self.headers.get("Ringside-Key", "")
            with lock:
                counts[key] = counts.get(key, 0) + 1
                status, data = 200, counted(key, counts[key])
        self.answer(status, data)

    def do_POST(self):
        self.wfile.flush()  # the client may wait for 100 Continue
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        count = int(self.headers.get("Ringside-State", 0)) + 1
        alarm = {"Ringside-Alarm": "1s"} if self.path == "/later" else {}
        effects = {"Ringside-Effects": json.dumps([{"broadcast": True, "json": count}])} if self.path.startswith("/rooms/") else {}
        self.answer(200, counted(self.headers.get("Ringside-Key", ""), count), {"Ringside-State": str(count), **alarm, **effects})

    def answer(self, status, data, headers=None):
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    ThreadingHTTPServer(("0.0.0.0", int(os.environ.get("PORT", "5000"))), Handler).serve_forever()
