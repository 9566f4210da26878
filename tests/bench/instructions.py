#!/usr/bin/env python3
"""The instructions of a request in this build and in another ringside: `scripts/dev bench instructions PROGRAM`.

A request enters at one member and is served by a second one. Both run under callgrind, which counts the instructions of all their
threads outside the kernel. Unlike a time, the count does not depend on what else the machine does. It does depend on how many requests
share an iteration of the event loop, so the row with 64 clients differs by about 1 % between runs, and the row `get` by 0.1 %.
The row `message` counts the send, the delivery and the removal of a message that does not fail. It and `state` have so few requests
that the work of each second counts, so that of an idle member is subtracted. They can still differ by 2 %. Repeat them: `--only state,state`.
The row `append` counts an append of 100 bytes to a stream, with one client and 64 keys.
The row `echo` counts a message on a held WebSocket and its reply, which change no state.
The row `state` needs a quiet machine. On a busy one the work of the store for each request differs, and the row by up to 15 %.
"""
import argparse
import contextlib
import http.client
import math
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
import measure  # noqa: E402
from cluster import Cluster, clean_environment, fetch  # noqa: E402
from processes import Process, accepts, free_port, wait_until  # noqa: E402
from proxies import Scenario  # noqa: E402
from writes import go_app  # noqa: E402

KEYS = [f"key-{n}" for n in range(200)]
ROWS = {"get": ("GET", 1, False), "get-64": ("GET", 64, False), "state": ("POST", 1, True),  # method, clients, with a store
        "message": ("POST", 1, True), "append": ("POST", 1, True), "echo": ("POST", 1, True)}
SOCKET_ROUTES = '[{match: "/echo/{room}", key: "{room}", socket: true}]'
# Under callgrind a member is slow, and it would run its periodic work more often for each request.
FLAGS = ["--workers", "1", "--net-io", "epoll", "--gossip-period", "5s"]


def dumped(folder, host):
    """The instructions since the last dump."""
    subprocess.run(["callgrind_control", "--dump", str(host.daemon.pid)], check=True, capture_output=True)
    newest = max(folder.glob(f"{host.name}.out.*"), key=lambda file: int(file.suffix[1:]))
    return int(re.search(r"^totals: (\d+)", newest.read_text(), re.MULTILINE)[1])


def send_messages(entry, app_port, keys):
    """Returns their number. Each waits for the delivery of the former, because a backlog would share its writes."""
    def delivered():
        return int(fetch(app_port, "/deposits").body)

    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", entry.api_port, timeout=60)) as connection:
        for number, key in enumerate(keys, delivered() + 1):
            connection.request("POST", f"/v1/send/{key}/deposit", b"5")
            answer = connection.getresponse()
            body = answer.read()
            if answer.status != 202:
                sys.exit(f"a send got {answer.status}: {body.decode()}")
            wait_until(lambda: delivered() == number, 60, "the message arrives once", pause=0.002)
    return len(keys)


def send_appends(entry, number):
    """Returns their number. Creates the streams unless they exist."""
    paths = [f"/v1/stream/{key}/log" for key in KEYS[:64]]
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", entry.api_port, timeout=60)) as connection:
        def call(method, path, body):
            connection.request(method, path, body, {"Content-Type": "text/plain"})
            answer = connection.getresponse()
            answer.read()
            return answer.status

        for index in range(number):
            path = paths[index % len(paths)]
            status = call("POST", path, b"x" * 100)
            if status == 404:
                status = call("PUT", path, b"")
            if status not in (201, 204):
                sys.exit(f"an append got {status}")
    return number


def open_socket(port):
    client = socket.create_connection(("127.0.0.1", port), timeout=60)
    client.sendall(b"GET /echo/tea HTTP/1.1\r\nHost: rooms.example\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                   b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
    if not client.recv(4096).startswith(b"HTTP/1.1 101"):
        sys.exit("the socket was refused")
    return client


def send_echoes(client, number):
    """Returns their number. The frames have a mask of zeros."""
    for _ in range(number):
        client.sendall(b"\x81\x85\0\0\0\0hello")
        received = b""
        while not received.endswith(b"hello"):  # a ping may come in between
            received = client.recv(4096) or sys.exit("the socket was closed")
    return number


def count(program, row, app_port, options):
    """The instructions of a request at its entry and at its owner."""
    method, clients, has_store = ROWS[row]
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as name, Cluster(program, name) as cluster:
        folder = pathlib.Path(name)
        flags = FLAGS + (["--state-store", f"file:{folder}/state.db"] if has_store else [])
        entry, owner = cluster.add("a", flags=flags), cluster.add("b", app_address=f"127.0.0.1:{app_port}", flags=flags)
        ingress = free_port()
        if row == "echo":
            entry.flags = [*entry.flags, "--listen-ingress", f"127.0.0.1:{ingress}", "--routes", SOCKET_ROUTES]
        for host in (owner, entry):
            host.seeds = [owner.peer]
            callgrind = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={folder}/{host.name}.out"]
            host.daemon = Process(f"ringside {host.name}", callgrind + host.agent_command(), folder / f"{host.name}.log", env=clean_environment())
            cluster.wait_ready(host, 120)
        cluster.wait_agreed(60)

        client = open_socket(ingress) if row == "echo" else None

        def load(seconds):
            if client:
                return send_echoes(client, 2 * len(KEYS) * math.ceil(seconds))
            if row == "append":
                return send_appends(entry, len(KEYS) * math.ceil(seconds))
            if row == "message":  # both programs get the same number, because each receipt makes the store larger
                return send_messages(entry, app_port, KEYS * math.ceil(seconds))
            result = measure.measure(Scenario(row, entry.api_port, KEYS), [options.build / "bench_load", entry.api_port, clients, 0, seconds, method])
            if result["errors"]:
                sys.exit(f"{result['errors']} requests were not answered well: these figures mean nothing")
            return result["total"]

        warm = 0
        while warm < 2 * len(KEYS):
            warm += load(1)
        for host in cluster.hosts:
            dumped(folder, host)
        began = time.monotonic()
        requests = load(options.seconds)
        took = time.monotonic() - began
        totals = [dumped(folder, host) for host in cluster.hosts]
        if has_store:
            time.sleep(took)
            totals = [total - dumped(folder, host) for total, host in zip(totals, cluster.hosts)]
        return [total / requests for total in totals]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=pathlib.Path, help="the other ringside")
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build" / "release")
    parser.add_argument("--seconds", type=float, default=8, help="of each measurement")
    parser.add_argument("--only", default=",".join(ROWS), help="the rows")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder:
        port = free_port()
        app = Process("app", [*go_app(folder), port], pathlib.Path(folder) / "app.log")
        try:
            wait_until(lambda: accepts(port), 60, "the app listens", [app])
            print(f"{'row':8}{'this: entry':>13}{'owner':>9}{'other: entry':>14}{'owner':>9}{'this / other':>14}")
            for row in options.only.split(","):
                this, other = (count(program.resolve(), row, port, options) for program in (options.build / "ringside", options.program))
                print(f"{row:8}{this[0]:13,.0f}{this[1]:9,.0f}{other[0]:14,.0f}{other[1]:9,.0f}{sum(this) / sum(other):14.4f}", flush=True)
        finally:
            app.kill()


if __name__ == "__main__":
    main()
