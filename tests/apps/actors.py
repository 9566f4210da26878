#!/usr/bin/env python3
"""An app for Dapr with one type of actors (ACTORS, or counter). Each call adds one to the state, as an SDK does: read, change, save.

usage: DAPR_HTTP_PORT=PORT|SOCKET_PATH actors.py NAME PORT|SOCKET_PATH
"""
import http.client
import http.server
import json
import os
import socket
import socketserver
import sys

SIDECAR, WHERE = os.environ["DAPR_HTTP_PORT"], sys.argv[2]


def ask(verb, path, body=None):
    if "/" in SIDECAR:
        connection = http.client.HTTPConnection("localhost")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(SIDECAR)
    else:
        connection = http.client.HTTPConnection("127.0.0.1", SIDECAR, timeout=20)
    connection.request(verb, path, body)
    answer = connection.getresponse()
    return answer.status, answer.read()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_PUT(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        actor, kind = self.path.split("/method/")
        key = "reminded" if kind.startswith("remind") else "count"
        count = int(ask("GET", f"/v1.0{actor}/state/{key}")[1] or 0) + 1
        save = [{"operation": "upsert", "request": {"key": key, "value": count}}]
        status = ask("POST", f"/v1.0{actor}/state", json.dumps(save))[0]
        self.answer(200 if status == 204 else 500, str(count).encode())

    def do_DELETE(self):
        self.answer(200, b"")

    def do_GET(self):
        self.answer(200, json.dumps({"entities": [os.environ.get("ACTORS", "counter")]}).encode())

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_UNIX if "/" in WHERE else socket.AF_INET
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 256


Server(WHERE if "/" in WHERE else ("127.0.0.1", int(WHERE)), Handler).serve_forever()
