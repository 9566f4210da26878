#!/usr/bin/env bash
# durable-streams 0.1.0 (Python 3.11): with live=False, read_json() returns only the first response of a read that the server splits,
# and reports no error. The option is documented to read until the client is up to date. Seen for a stream of three messages, one in
# each response: [1] with live=False, and [1, 2, 3] without the option.
#
# This matters because the protocol lets a server limit the size of a response. A history is then complete in tests, and cut short
# when it has grown. A server avoids it by sending all of a catch-up read in one response.
#
# Installs the client in a temporary folder, and reads over the loopback. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check durable-streams==0.1.0 httpx==0.29.0

timeout 60 "$folder/python/bin/python" - <<'PYTHON'
import http.server
import sys
import threading
from urllib.parse import parse_qs, urlsplit
from durable_streams import stream

EXPECTED = {"live=False": [1], "default": [1, 2, 3]}


class Server(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        number = max(0, int(parse_qs(urlsplit(self.path).query)["offset"][0])) + 1
        body = f"[{number}]"
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Stream-Next-Offset", str(number))
        if number == 3:
            self.send_header("Stream-Up-To-Date", "true")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


server = http.server.HTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()
url, seen = f"http://127.0.0.1:{server.server_port}/log", {}
for name, options in (("live=False", {"live": False}), ("default", {})):
    with stream(url, offset="-1", **options) as response:
        seen[name] = response.read_json()
print(seen)
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
