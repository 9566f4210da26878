#!/usr/bin/env bash
# durable-streams 0.1.0 (Python 3.11): with live="sse", iteration ends without an error when the response ends, although the stream is
# open. The client does not reconnect. With live="long-poll" it goes on. Seen when three messages are asked for and each response has
# one: [1] by SSE, and [1, 2, 3] by long polls.
#
# This matters because the protocol advises servers to end each SSE response after about 60 s. A reader then stops after a minute.
#
# Installs the client in a temporary folder, and reads over the loopback. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check durable-streams==0.1.0 httpx==0.29.0

timeout 60 "$folder/python/bin/python" - <<'PYTHON'
import http.server
import itertools
import json
import sys
import threading
from urllib.parse import parse_qs, urlsplit
from durable_streams import stream

EXPECTED = {"sse": [1], "long-poll": [1, 2, 3]}


class Server(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        number = max(0, int(parse_qs(urlsplit(self.path).query)["offset"][0])) + 1
        body, kind = f"[{number}]", "application/json"
        if "live=sse" in self.path:
            control = json.dumps({"streamNextOffset": str(number), "streamCursor": str(number), "upToDate": True})
            body, kind = f"event: data\ndata: {body}\n\nevent: control\ndata: {control}\n\n", "text/event-stream"
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Stream-Next-Offset", str(number))
        self.send_header("Stream-Cursor", str(number))
        self.send_header("Stream-Up-To-Date", "true")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


server = http.server.HTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()
url, seen = f"http://127.0.0.1:{server.server_port}/log", {}
for live in EXPECTED:
    with stream(url, offset="-1", live=live) as response:
        seen[live] = list(itertools.islice(response.iter_json(), 3))
print(seen)
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
