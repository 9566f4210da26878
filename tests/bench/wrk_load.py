#!/usr/bin/env python3
"""wrk as a load generator for measure.py. Unlike bench_load it sends a body, and can give each request a new Idempotency-Key.
Prints one line of JSON.

It begins with a pause instead of a warm-up: wrk abandons its last requests, and those of the previous run may still wait for their key.
"""
import argparse
import json
import math
import pathlib
import secrets
import signal
import subprocess
import sys
import time

SCRIPT = pathlib.Path(__file__).resolve().with_suffix(".lua")


def run(options):
    """wrk takes whole seconds only, so a signal ends it. It handles that signal from its first line of output on."""
    command = ["stdbuf", "-oL", "wrk", "-t1", f"-c{options.connections}", f"-d{math.ceil(options.seconds) + 1}s", "-s", SCRIPT,
               f"http://127.0.0.1:{options.port}", "--", options.method, options.path, options.keys, options.text]
    if options.idempotency_key:
        command.append(secrets.token_hex(4))
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as wrk:
        if wrk.stdout.readline():
            time.sleep(options.seconds)
            wrk.send_signal(signal.SIGINT)
        output = wrk.stdout.read()
    if wrk.returncode != 0:
        sys.exit(f"wrk ended with exit code {wrk.returncode}")
    return json.loads(output.splitlines()[-1])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("port", "connections", "method", "path", "keys"):
        parser.add_argument(name)
    for name in ("pause", "seconds"):
        parser.add_argument(name, type=float)
    parser.add_argument("--idempotency-key", action="store_true")
    parser.add_argument("--text", default="", help="a body of the type text/plain")
    options = parser.parse_args()
    time.sleep(options.pause)
    result = run(options)
    print(json.dumps({"rps": result["good"] / result["seconds"], "total": result["good"], "errors": result["errors"],
                      "p50_ms": result["p50_us"] / 1000}))


if __name__ == "__main__":
    main()
