#!/usr/bin/env bash
# requests 2.34.2 and urllib3 2.8.1 (Python 3.11) take a 103 (Early Hints, RFC 8297) or 102 for the answer: status 103 and no body. The
# answer that follows is lost. They use Python's http.client, which reads on after a 100 only. httpx 0.29.0 and aiohttp 3.14.5 read on.
#
# This matters for every proxy and server that passes interim answers on to clients of HTTP/1.1, as RFC 9110 15.2 asks: an app that
# begins to send early hints for browsers breaks its clients in Python. Fastly and ringside send 103 to clients of HTTP/2 only.
#
# Installs them in a temporary folder, asks a server on the loopback and compares. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check requests==2.34.2 urllib3==2.8.1 httpx==0.29.0 aiohttp==3.14.5

"$folder/python/bin/python" - <<'PYTHON'
import asyncio
import http.server
import sys
import threading
import aiohttp
import httpx
import requests
import urllib3

EXPECTED = {"requests": (103, b""), "urllib3": (103, b""), "httpx": (200, b"hello"), "aiohttp": (200, b"hello")}


class Server(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 103 Early Hints\r\nLink: </style.css>; rel=preload; as=style\r\n\r\n"
                         b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello")
        self.close_connection = True

    def log_message(self, *_):
        pass


async def ask_aiohttp():
    async with aiohttp.ClientSession() as session, session.get(address) as response:
        return response.status, await response.read()


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()
address = f"http://127.0.0.1:{server.server_port}/"
one, two, three = requests.get(address), urllib3.request("GET", address), httpx.get(address)
seen = {"requests": (one.status_code, one.content), "urllib3": (two.status, two.data), "httpx": (three.status_code, three.content),
        "aiohttp": asyncio.run(ask_aiohttp())}
server.shutdown()
for name, answer in seen.items():
    print(f"{name}: status {answer[0]}, body {answer[1]}")
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
