#!/usr/bin/env bash
# Waitress 3.0.2 (Python 3.11): it keeps an HTTP/1.1 connection open after a 200, and closes it after each 304 and 204, with
# `Connection: close`. Neither can have a body (RFC 9110 sections 15.3.5 and 15.4.5), so the client would know where the answer ends.
#
# A 304 is meant to be the cheap answer. Behind a proxy that keeps connections, each one costs a new connection here, and a full 200
# with a small body is cheaper.
#
# Installs Waitress in a temporary folder, sends a request for each status over the loopback, and compares. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check --no-deps waitress==3.0.2

"$folder/python/bin/python" - <<'PYTHON'
import http.client
import sys
import threading
import waitress

ANSWERS = {"/200": ("200 OK", [("Content-Length", "0")]), "/304": ("304 Not Modified", [("ETag", '"1"')]), "/204": ("204 No Content", [])}
EXPECTED = {"/200": None, "/304": "close", "/204": "close"}


def app(environ, start_response):
    start_response(*ANSWERS[environ["PATH_INFO"]])
    return []


server = waitress.create_server(app, host="127.0.0.1", port=0)
threading.Thread(target=server.run, daemon=True).start()
seen = {}
for path in ANSWERS:
    client = http.client.HTTPConnection("127.0.0.1", int(server.effective_port))
    client.request("GET", path)
    response = client.getresponse()
    response.read()
    seen[path] = response.getheader("Connection")
    print(f"{response.status}: Connection: {seen[path]}; the connection is {'closed' if client.sock is None else 'open'}")
    client.close()
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
