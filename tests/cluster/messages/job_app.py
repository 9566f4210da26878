"""The app of job_hosts.py: job_app.py PORT API_PORT [PID]. Each message appends a short body to the value of its key; `+` counts instead.

/pass/KEY/PATH sends the body on. /poison, an alarm and a reminder kill the app, and first the process PID. /broken/... gets 400
and /long waits, until the app has got /mend.
"""
import os
import signal
import socket
import socketserver
import sys
import threading

PORT, API_PORT, *VICTIMS = map(int, sys.argv[1:])
mended = threading.Event()


def respond(path, fields, body):
    """Returns the status."""
    if path == "/slow-poison":
        mended.wait(9)
    if path in ("/poison", "/slow-poison", "/alarm") or "/method/remind/" in path:
        for pid in (*VICTIMS, os.getpid()):
            os.kill(pid, signal.SIGKILL)
    if path == "/long":
        mended.wait()
    if path == "/mend":
        mended.set()
    if path.startswith("/pass/"):
        with socket.create_connection(("127.0.0.1", API_PORT)) as api:
            api.sendall(f"POST /v1/send{path.removeprefix('/pass')} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n"
                        f"Ringside-Call-Chain: {fields['ringside-call-chain']}\r\n\r\n{body}".encode())
            return 200 if api.recv(4096).startswith(b"HTTP/1.1 202") else 500
    return 400 if path.startswith("/broken/") and not mended.is_set() else 200


class Handler(socketserver.StreamRequestHandler):
    """http.server would take most of the time of a large run."""

    def handle(self):
        while head := list(iter(lambda: self.rfile.readline().decode().strip(), "")):
            path, fields = head[0].split()[1], {name.lower(): value for name, _, value in (line.partition(": ") for line in head[1:])}
            body = self.rfile.read(int(fields.get("content-length", 0))).decode()
            value = fields.get("ringside-state", "")
            change = f"Ringside-State: {int(value or 0) + 1 if body == '+' else value + body}\r\n" if 0 < len(body) < 100 else ""
            text = '{"entities": ["T"]}' if path == "/dapr/config" else ""
            self.wfile.write(f"HTTP/1.1 {respond(path, fields, body)} -\r\n{change}Content-Length: {len(text)}\r\n\r\n{text}".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 1024


Server(("127.0.0.1", PORT), Handler).serve_forever()
