#!/usr/bin/env bash
# openai 3.76.1 (Python 3.11): the automatic retry of a file upload sends other bytes than the first try, under the same Idempotency-Key.
# The SDK encodes the multipart body anew with a new random boundary, so Content-Type differs too. The retry of a JSON request has the
# same bytes.
#
# A server that recognises a repeat by a checksum of the body, as draft-ietf-httpapi-idempotency-key-header suggests, takes the retry
# for a different request with a used key, and refuses it.
#
# Installs the SDK in a temporary folder, answers each first try with 503 over the loopback and compares. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check openai==3.76.1

no_proxy='*' "$folder/python/bin/python" - <<'PYTHON'
import collections
import http.server
import sys
import threading
import openai

EXPECTED = {"/completions": (2, 1, 1), "/files": (2, 1, 2)}  # tries, different keys, different bodies
tries = collections.defaultdict(list)


class Server(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        tries[self.path].append((self.headers["Idempotency-Key"], self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(503 if len(tries[self.path]) == 1 else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_):
        pass


server = http.server.HTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()
client = openai.OpenAI(api_key="none", base_url=f"http://127.0.0.1:{server.server_port}", default_headers={"Idempotency-Key": "7"})
client.completions.create(model="any", prompt="hello")
client.files.create(file=("notes.txt", b"hello"), purpose="batch")
server.shutdown()
seen = {path: (len(each), len({key for key, _ in each}), len({body for _, body in each})) for path, each in tries.items()}
for path, counts in seen.items():
    print("%s: %d tries, %d different keys, %d different bodies" % (path, *counts))
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
