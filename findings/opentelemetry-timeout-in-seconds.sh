#!/usr/bin/env bash
# OpenTelemetry's SDK for Python 1.46.1 reads OTEL_EXPORTER_OTLP_TIMEOUT in seconds. OpenTelemetry's specification defines the
# variable in milliseconds, and the exporter for JavaScript 0.302.0 reads it so. With the value 200, JavaScript gives up on a
# receiver that needs one second, and Python would wait for more than three minutes.
#
# This matters where processes in several languages share the variables, such as an app and its sidecar. The 10 that suits Python
# gives all others 10 ms, and their 10000 lets Python wait for hours. No value suits both, so leave the variable unset.
#
# Installs both exporters in a temporary folder, sends an empty batch over the loopback and compares. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check opentelemetry-exporter-otlp-proto-http==1.46.1
npm install --silent --ignore-scripts --no-audit --no-fund --prefix . @opentelemetry/exporter-trace-otlp-proto@0.302.0

cat >send.py <<'PYTHON'
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
print(OTLPSpanExporter().export([]).name)
PYTHON
cat >send.js <<'JS'
const {OTLPTraceExporter} = require("@opentelemetry/exporter-trace-otlp-proto");
new OTLPTraceExporter().export([], result => console.log(result.code === 0 ? "SUCCESS" : "FAILURE"));
JS

python/bin/python - <<'PYTHON'
import contextlib
import http.server
import os
import subprocess
import sys
import threading
import time

EXPECTED = {("JavaScript", "10000"): "SUCCESS", ("JavaScript", "200"): "FAILURE",
            ("Python", "200"): "SUCCESS", ("Python", "0.2"): "FAILURE"}
COMMANDS = {"JavaScript": ["node", "send.js"], "Python": [sys.executable, "send.py"]}


class SlowReceiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        time.sleep(1)
        with contextlib.suppress(OSError):
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), SlowReceiver)
threading.Thread(target=server.serve_forever, daemon=True).start()
seen = {}
for language, timeout in EXPECTED:
    variables = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{server.server_port}", "OTEL_EXPORTER_OTLP_TIMEOUT": timeout}
    done = subprocess.run(COMMANDS[language], env={**os.environ, **variables}, capture_output=True, text=True, check=True)
    seen[language, timeout] = done.stdout.strip()
    print(f"{language}, OTEL_EXPORTER_OTLP_TIMEOUT={timeout}, an answer after 1 s: {seen[language, timeout]}")
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
