#!/usr/bin/env python3
"""Requests beside a backlog of jobs: `scripts/dev bench fairness`.

Three members have apps with eight slots each (app.max_concurrency). Clients send 60 requests a second in an open loop with Poisson
arrivals, and each request takes the app 100 ms. The same requests are sent twice: to an idle cluster, and beside a backlog of jobs
that also take 100 ms each. Half of the jobs are in the outbox of their own key, and the others were sent by turns, 250 at a time.

Once a second, a job in another queue, an alarm and the close of a socket are timed from when they were due until the app has them.
A missed target doesn't fail the benchmark.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import http.client
import http.server
import json
import pathlib
import random
import socket
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "scripts" / "lib"))
from cluster import Cluster, fetch  # noqa: E402
from postgres import Postgres  # noqa: E402
from processes import free_port  # noqa: E402
from state import verdict  # noqa: E402

MEMBERS, SLOTS, WORK, RATE, FAN_OUT = 3, 8, 0.1, 60, 250
ROUTES = '[{match: "/rooms/{room}", key: "{room}", socket: true}]'
HAS_SOCKETS = (ROOT / "daemon" / "sockets").exists()


class App(http.server.ThreadingHTTPServer):
    """Serves all members, and notes when its handlers work."""
    request_queue_size = 256

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.work, self.arrivals = [], {}  # (path, start) of each request and job that took time; the start of a probe by (kind, key)

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], ConnectionError):  # the members are killed at the end
            super().handle_error(request, client_address)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        key, fields = self.headers["Ringside-Key"], ""
        self.server.arrivals.setdefault((self.headers["Ringside-Socket-Event"] or self.path, key), time.monotonic())
        if self.path in ("/page", "/export"):
            self.server.work.append((self.path, time.monotonic()))
            time.sleep(WORK)
        elif self.path == "/fan-out":
            fields = f"Ringside-Effects: {json.dumps([{'send': f'{key}-{n}', 'path': '/export'} for n in range(FAN_OUT)])}\r\n"
        elif self.path == "/set-alarm":
            fields = "Ringside-Alarm: 1ms\r\n"
        self.wfile.write(f"HTTP/1.1 200 OK\r\n{fields}Content-Length: 0\r\n\r\n".encode())

    do_GET = do_POST


def post(host, path):
    return fetch(host.api_port, path, "POST", timeout=60).status


def enqueue(hosts, jobs):
    """The path is paused meanwhile, so that the whole backlog exists when the measurement begins."""
    paths = [f"/v1/route/tenant{n}/fan-out" for n in range(jobs // 2 // FAN_OUT)]
    paths += [f"/v1/send/row{n}/export" for n in range(jobs - FAN_OUT * len(paths))]

    def send(part):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", hosts[part % MEMBERS].api_port, timeout=60)) as connection:
            for path in paths[part::12]:
                connection.request("POST", path)
                answer = connection.getresponse()
                body = answer.read()
                if answer.status not in (200, 202):
                    sys.exit(f"{path} got {answer.status}: {body.decode()}")

    fetch(hosts[0].api_port, "/v1/pauses/export", "PUT")
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        list(pool.map(send, range(12)))
    fetch(hosts[0].api_port, "/v1/pauses/export", "DELETE")


def probe(host, ingress, key):
    """Returns when each of the three was due, by the name under which the app notes it."""
    due = {("/code", f"{key}-job"): time.monotonic()}
    post(host, f"/v1/send/{key}-job/code")
    post(host, f"/v1/route/{key}-alarm/set-alarm")
    due["/alarm", f"{key}-alarm"] = time.monotonic()
    if HAS_SOCKETS:
        with socket.create_connection(("127.0.0.1", ingress), timeout=60) as client:
            client.sendall(f"GET /rooms/{key} HTTP/1.1\r\nHost: rooms.example\r\nAccept: text/event-stream\r\n\r\n".encode())
            client.recv(4096)
        due["close", key] = time.monotonic()
    return due


def measure(name, hosts, ingress, app, seconds):
    def request(number, due):
        return post(hosts[number % MEMBERS], f"/v1/route/user{number}/page"), time.monotonic() - due

    chance, requests, probes = random.Random(1), [], []
    began = due = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(128) as pool:
        while (due := due + chance.expovariate(RATE)) < began + seconds:
            time.sleep(max(0, due - time.monotonic()))
            requests.append(pool.submit(request, len(requests), due))
            if due - began >= len(probes):
                probes.append(pool.submit(probe, hosts[len(probes) % MEMBERS], ingress, f"{name}{len(probes)}"))
    time.sleep(2)  # a probe that hasn't arrived by then has missed its target

    times = sorted(took for status, took in (each.result() for each in requests) if status == 200)
    waits = collections.defaultdict(float)
    for noted, at in (pair for each in probes for pair in each.result().items()):
        waits[noted[0]] = max(waits[noted[0]], app.arrivals.get(noted, float("inf")) - at)
    work = collections.Counter(path for path, start in list(app.work) if began <= start < began + seconds)
    return {"requests": len(requests), "refused": len(requests) - len(times), "p50": times[len(times) // 2], "p99": times[len(times) * 99 // 100],
            "jobs": work["/export"], "busy": work.total() * WORK / (seconds * MEMBERS * SLOTS), "waits": waits}


def report(idle, loaded):
    print(f"{'':18}{'requests':>10}{'refused':>9}{'p50 ms':>8}{'p99 ms':>8}{'jobs':>8}{'apps busy':>11}")
    for name, row in (("without jobs", idle), ("beside the backlog", loaded)):
        print(f"{name:18}{row['requests']:10,}{row['refused']:9,}{row['p50'] * 1000:8.0f}{row['p99'] * 1000:8.0f}{row['jobs']:8,}{row['busy']:11.0%}")
    added = (loaded["p99"] - idle["p99"]) * 1000
    print(f"\nrefused requests: {loaded['refused']} ({verdict(loaded['refused'], 0, float.__le__)})")
    print(f"added to the p99: {added:.0f} ms ({verdict(added, WORK * 1000, float.__le__)})")
    print(f"apps busy: {loaded['busy'] * 100:.0f} % ({verdict(loaded['busy'] * 100, 80)})")
    for kind, title in {"/code": "a job in another queue", "/alarm": "an alarm", "close": "the close of a socket"}.items():
        if kind in loaded["waits"]:
            longest = loaded["waits"][kind] * 1000
            print(f"longest wait of {title}: {longest:.0f} ms ({verdict(longest, 1000, float.__le__)})")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build" / "release")
    parser.add_argument("--binary", type=pathlib.Path, help="another ringside than that of the build")
    parser.add_argument("--seconds", type=float, default=60, help="of each of the two runs")
    parser.add_argument("--jobs", type=int, default=100_000)
    parser.add_argument("--store", choices=["postgres", "file"], default="postgres")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="ringside-bench-"))
        store = stack.enter_context(Postgres()).store() if options.store == "postgres" else f"file:{folder}/state.db"
        app = stack.enter_context(App())
        threading.Thread(target=app.serve_forever, daemon=True).start()
        cluster = stack.enter_context(Cluster(options.binary or options.build / "ringside", folder))
        flags, ingress = ["--state-store", store, "--app-max-concurrency", str(SLOTS)], free_port()
        hosts = [cluster.add(f"m{n}", app_address=f"127.0.0.1:{app.server_port}", flags=flags) for n in range(MEMBERS)]
        if HAS_SOCKETS:
            hosts[0].flags = [*flags, "--listen-ingress", f"127.0.0.1:{ingress}", "--routes", ROUTES]
        cluster.start()
        cluster.wait_agreed()
        idle = measure("idle", hosts, ingress, app, options.seconds)
        enqueue(hosts, options.jobs)
        report(idle, measure("loaded", hosts, ingress, app, options.seconds))


if __name__ == "__main__":
    main()
