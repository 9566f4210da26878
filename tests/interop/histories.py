"""Clients that note their operations on registers, and the check of such a history by porcupine (linearizable/)."""
import http.client
import itertools
import json
import random
import subprocess
import threading
import time

import mixed  # noqa: F401 (finds the modules of the cluster tests)
from support import fetch, route

TIMEOUT = 3  # seconds, after which a client takes its operation for one that never returns
PAUSE = {"X-Pause": "0.01"}  # keeps a GET at the app, so that others meet it


class Client:
    """Sends one operation after the other. Each value that it writes is a new one."""

    def __init__(self, number, hosts, registers, history, seed):
        self.dice, self.hosts = random.Random(f"{seed} {number}"), hosts
        self.registers, self.history = registers, history  # shared with other clients
        self.values = (f"{number}.{each}" for each in itertools.count())
        self.known = {}  # key: value and version, as last seen
        self.ended = 0  # operations, also those that had no effect
        self.stopping = False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.stopping:
            what = self.dice.choice([self.read, *[self.read_by_app] * 3, self.write, self.swap, self.swap_by_get, self.set_if, self.set_if])
            what(self.dice.choice(self.registers))
            self.ended += 1

    def ask(self, operation, method, path, headers=None, good=(200, 204), **fields):
        """Notes the operation unless it surely had no effect. `fields`: of the operation, made from its answer."""
        host, answer = self.dice.choice(self.hosts), None
        operation["Call"] = time.monotonic_ns()
        try:
            answer = fetch(host.api_port, path, method, headers, None if method == "GET" else operation.get("Value"), TIMEOUT)
        except ConnectionRefusedError:
            return None
        except (OSError, http.client.HTTPException):
            pass
        returned = time.monotonic_ns()
        if answer and answer.status in good:
            operation |= {"Return": returned, **{name: make(answer) for name, make in fields.items()}}
        elif operation["Do"] == "read" or answer and answer["Ringside-Executed"] == "no":
            return None
        elif answer and answer["Ringside-Error"] == "state_changed" and headers and headers.get("Ringside-Retry") == "0":
            return None  # its only run was refused
        self.history.append(operation)
        return answer if answer and answer.status in good else None

    def read(self, key):
        answer = self.ask({"Key": key, "Do": "read"}, "GET", f"/v1/state/{key}", good=(200, 404),
                          Got=lambda answer: answer.body.decode() if answer.status == 200 else "",
                          Checked=lambda answer: not answer["Ringside-State-Unchecked"])
        if answer and answer.status == 200:
            self.known[key] = answer.body.decode(), answer["ETag"]

    def read_by_app(self, key):
        self.ask({"Key": key, "Do": "read"}, "GET", route(key), PAUSE, Got=lambda answer: answer.body.decode(),
                 Beside=lambda answer: int(answer["X-Beside"]))

    def write(self, key):
        value = next(self.values)
        if answer := self.ask({"Key": key, "Do": "write", "Value": value}, "PUT", f"/v1/state/{key}"):
            self.known[key] = value, answer["ETag"]

    def swap(self, key):
        """By the app, whose answer has the new state."""
        self.ask({"Key": key, "Do": "swap", "Value": next(self.values)}, "PATCH", route(key), Got=lambda answer: answer.body.decode())

    def swap_by_get(self, key):
        """A forwarding member repeats a GET whose answer is lost, and then it would take effect twice. So it either may not be
        repeated or is not forwarded."""
        value, way = next(self.values), self.dice.choice([{"Ringside-Retry": "0"}, {"Ringside-Route": "local-only"}])
        self.ask({"Key": key, "Do": "swap", "Value": value}, "GET", route(key), {"X-Set": value, **PAUSE, **way},
                 Got=lambda answer: answer.body.decode(), ByGet=lambda _: True)

    def set_if(self, key):
        value, (expected, version) = next(self.values), self.known.get(key, ("", None))
        condition = {"If-Match": version} if version else {"If-None-Match": "*"}
        answer = self.ask({"Key": key, "Do": "set-if", "Value": value, "Expected": expected}, "PUT", f"/v1/state/{key}", condition,
                          (204, 412), Done=lambda answer: answer.status == 204)
        if answer and answer.status == 204:
            self.known[key] = value, answer["ETag"]


def wrong(checker, history):
    """The keys whose operations have no order that explains them."""
    done = subprocess.run([checker], input="\n".join(map(json.dumps, history)), capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode in (0, 1), done.stderr
    return done.stdout.split()


def check(checker, history):
    print(f"\n{len(history)} operations, {sum('Return' not in each for each in history)} of them never returned")
    for key in wrong(checker, history):
        operations = sorted((each for each in history if each["Key"] == key), key=lambda each: each["Call"])
        raise AssertionError("\n".join([f"no order of the operations on {key} explains them:", *map(json.dumps, operations)]))
