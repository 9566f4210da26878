#!/usr/bin/env bash
# Gunicorn 27.0.1 (Python 3.15): the head of its own error pages ends with CR LF LF instead of CR LF CR LF. It builds them with
# textwrap.dedent, which now takes a line with only a CR for a blank one, and empties it. Python 3.11 left that line alone.
#
# This matters behind a proxy that accepts only CRLF: the client gets the proxy's 502 instead of Gunicorn's 400 or 500.
#
# Installs Gunicorn in a temporary folder, and has it write an error page to a pair of sockets. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check --no-deps gunicorn==27.0.1

"$folder/python/bin/python" - <<'PYTHON'
import socket
import sys
from gunicorn import util

server, client = socket.socketpair()
util.write_error(server, 500, "Internal Server Error", "")
head = client.recv(1000).partition(b"<html>")[0]
print(head)
if not head.endswith(b"\r\n\n"):
    sys.exit("changed; it ended with CR LF LF")
PYTHON
