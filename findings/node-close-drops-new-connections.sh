#!/usr/bin/env bash
# Node.js 26.10.0: `server.close()`, the usual graceful shutdown of an HTTP server, resets a connection that the server has accepted but
# not yet read, even if a complete request is waiting on it. Node.js 26.1.0 serves that request, so this changed within a major version.
# Seen: "HTTP/1.1 200 OK" from 26.1.0, and "connection reset" from 26.10.0.
#
# This matters to a client or proxy that opens a new connection for each POST, so that a server that is shutting down can't mistake the
# connection for an idle one. With Node.js, that no longer protects the request.
#
# Installs both versions in a temporary folder (needs micromamba). Exit code 1: the behaviour has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
for version in 26.1.0 26.10.0; do
  micromamba create --quiet --yes --root-prefix root --prefix "$folder/$version" --channel conda-forge "nodejs=$version" >/dev/null
done

timeout 60 python3 - <<'PY'
import socket
import subprocess
import sys

EXPECTED = {"26.1.0": "HTTP/1.1 200 OK", "26.10.0": "connection reset"}
SERVER = """
const server = require("node:http").createServer((request, response) => response.end());
server.once("connection", () => server.close()).listen({ fd: Number(process.argv[1]) });
"""


def outcome(version):
    """Sends the request before the server starts, so that it has arrived by the time the server accepts the connection."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\r\n")
        subprocess.run([f"{version}/bin/node", "-e", SERVER, str(listener.fileno())], pass_fds=[listener.fileno()], check=True)
        try:
            return client.recv(4096).decode().partition("\r\n")[0]
        except ConnectionResetError:
            return "connection reset"


seen = {version: outcome(version) for version in EXPECTED}
print(seen)
sys.exit(0 if seen == EXPECTED else f"changed; it was {EXPECTED}")
PY
