#!/usr/bin/env bash
# uWSGI 2.0.30 (pyuwsgi, Python 3.11; Debian's 2.0.21 does the same): a graceful reload lets a worker finish a request that it has begun
# to read, and keeps the connections in the accept queue. A connection between the two is reset: the worker has accepted it, does
# not count as busy yet, and exits. The client cannot tell whether its POST has run.
#
# The window is short unless the worker is preempted in it. On a busy machine we saw it in 3 of 160 reloads. Here strace makes
# accept() return late.
#
# Needs strace. Installs uWSGI in a temporary folder, reloads it during a request over the loopback, and compares. Output:
#   reloaded while the worker reads the request: 200
#   reloaded just after accept(): reset
# Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check --no-deps pyuwsgi==2.0.30
cd "$folder"
cat > app.py <<'PYTHON'
def application(environ, start_response):
    start_response("200 OK", [("Content-Length", "0")])
    return []
PYTHON

python/bin/python - <<'PYTHON'
import re
import signal
import socket
import subprocess
import sys
import time

CASES = {"while the worker reads the request": ("read", "200"), "just after accept()": ("accept,accept4", "reset")}


def reload_after(calls):
    server = subprocess.Popen(["python/bin/pyuwsgi", "--http-socket", "127.0.0.1:0", "--master", "--module", "app"],
                              stderr=subprocess.PIPE, text=True)
    log = ""
    while "spawned uWSGI worker" not in log:
        log += next(server.stderr)
    port, worker = int(re.search(r"127\.0\.0\.1:([1-9]\d*)", log)[1]), re.search(r"worker 1 \(pid: (\d+)", log)[1]
    tracer = subprocess.Popen(["strace", "-o", "/dev/null", "-p", worker, "-e", f"inject={calls}:delay_exit=2000000:when=1"],
                              stderr=subprocess.PIPE)
    tracer.stderr.readline()  # attached
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=20) as client:
            client.sendall(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n")
            time.sleep(1)
            server.send_signal(signal.SIGHUP)
            return client.recv(1000).split()[1].decode()
    except ConnectionResetError:
        return "reset"
    finally:
        server.kill()
        tracer.wait()


seen = {case: reload_after(calls) for case, (calls, _) in CASES.items()}
for case, outcome in seen.items():
    print(f"reloaded {case}: {outcome}")
if seen != {case: expected for case, (_, expected) in CASES.items()}:
    sys.exit("changed")
PYTHON
