"""The state of a key is linearizable: clients read and change it at any member, and through the app, while hosts are killed, stopped and
restarted. porcupine finds out whether one order of all operations explains every answer. A member that is cut off from the others may
answer reads with a former state; changes have one order also then. Reads of a key overlap at the app, and some of them change the value.

RINGSIDE_STATE_ROUNDS faults (one of each kind); `scripts/dev nightly linearizable` has more.
"""
import http.client
import itertools
import json
import random
import subprocess
import threading
import time

import peers
import mixed  # noqa: F401 (finds the modules of the cluster tests)
from faulty_cluster import SEED, FaultyCluster
from support import fetch, route, wait_until

REGISTERS = 8  # in use at the same time; each fault gets new ones, because the check of a long history takes too long
CLIENTS = 24
TIMEOUT = 3  # seconds, after which a client takes its operation for one that never returns
PAUSE = {"X-Pause": "0.01"}  # keeps a GET at the app, so that others meet it


class Client:
    """Sends one operation after the other. Each value that it writes is a new one."""

    def __init__(self, number, hosts, registers, history):
        self.dice, self.hosts = random.Random(f"{SEED} {number}"), hosts
        self.registers, self.history = registers, history  # shared by all clients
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
                          Got=lambda answer: answer.body.decode() if answer.status == 200 else "")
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


class Linearizable(FaultyCluster):
    @classmethod
    def setUpClass(cls):
        cls.checker = peers.need("porcupine")

    def wrong(self, history):
        """The keys whose operations have no order that explains them."""
        lines = "\n".join(map(json.dumps, history))
        done = subprocess.run([self.checker], input=lines, capture_output=True, text=True, timeout=600, check=False)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        return done.stdout.split()

    def next_round(self):
        self.rounds += 1
        self.registers[:] = [f"register:{self.rounds}:{number}" for number in range(REGISTERS)]

    def go_on(self):
        until = sum(client.ended for client in self.clients) + 150
        wait_until(lambda: sum(client.ended for client in self.clients) >= until, 60, "operations end")

    def operate(self, play):
        """The operations of clients until `play` returns."""
        self.start(f"file:{self.folder}/state.db")
        self.rounds, self.registers, history = 0, [], []
        self.next_round()
        self.clients = [Client(number, self.cluster.hosts, self.registers, history) for number in range(CLIENTS)]
        self.addCleanup(self.stop)
        self.go_on()
        play()
        self.stop()
        return history

    def stop(self):
        for client in self.clients:
            client.stopping = True
        for client in self.clients:
            client.thread.join()

    def test_the_state_of_a_key_is_linearizable_while_hosts_are_killed_stopped_and_restarted(self):
        history = self.operate(self.play)
        self.check(history)
        self.check_reads_have_met(history)

    def test_changes_have_one_order_while_a_member_is_cut_off_from_the_others(self):
        history = self.operate(lambda: [self.cut_off(host) for host in self.cluster.hosts[:2]])
        self.check([each for each in history if each["Do"] != "read"])
        self.check_reads_have_met(history)

    def check_reads_have_met(self, history):
        overlapping, changing = (sum(bool(each.get(name)) for each in history) for name in ("Beside", "ByGet"))
        print(f"{overlapping} reads began beside another GET of their key, and {changing} GETs changed the value")
        self.assertGreater(overlapping, 0)
        self.assertGreater(changing, 0)

    def check(self, history):
        print(f"\n{len(history)} operations, {sum('Return' not in each for each in history)} of them never returned")
        for key in self.wrong(history):
            operations = sorted((each for each in history if each["Key"] == key), key=lambda each: each["Call"])
            self.fail("\n".join([f"no order of the operations on {key} explains them:", *map(json.dumps, operations)]))

    def test_an_answer_that_is_out_of_date_is_found_in_a_real_history(self):
        history = self.operate(self.go_on)
        reads = [each for each in history if each["Do"] == "read" and each["Got"]]
        late = max(reads, key=lambda each: each["Call"])
        first = min((each for each in reads if each["Key"] == late["Key"]), key=lambda each: each["Return"])
        self.assertEqual(self.wrong(history), [])
        late["Got"], right = first["Got"], late["Got"]
        self.assertNotEqual(late["Got"], right)
        self.assertEqual(self.wrong(history), [late["Key"]])

    def test_the_checker_knows_right_histories_from_wrong_ones(self):
        write = {"Key": "k", "Do": "write", "Value": "new", "Call": 1, "Return": 4}
        endless = {"Key": "k", "Do": "write", "Value": "new", "Call": 1}
        failed = {"Key": "k", "Do": "set-if", "Expected": "new", "Value": "x", "Done": False, "Call": 5, "Return": 6}

        def read(value, call, end):
            return {"Key": "k", "Do": "read", "Got": value, "Call": call, "Return": end}

        def swap(value, call, end):
            return {"Key": "k", "Do": "swap", "Value": "other", "Got": value, "Call": call, "Return": end}

        for history in ([write, read("", 2, 3), read("new", 5, 6)], [endless, read("", 5, 6), read("new", 7, 8)], [endless, read("", 5, 6)],
                        [write, {**failed, "Done": True}, read("x", 7, 8)], [write, swap("new", 5, 6), read("other", 7, 8)]):
            self.assertEqual(self.wrong(history), [], history)
        for history in ([write, read("", 5, 6)], [endless, read("new", 5, 6), read("", 7, 8)], [write, failed], [write, swap("", 5, 6)]):
            self.assertEqual(self.wrong(history), ["k"], history)


if __name__ == "__main__":
    import unittest
    unittest.main()
