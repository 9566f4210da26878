"""The clients of test_nemesis.py. Those that count, repeat, set alarms and transfer note their requests as support/counts.py reads them."""
import collections
import http.client
import itertools
import json
import random
import threading
import time

import histories
from support import fetch, route

PAUSE = 0.015  # seconds between the requests of a client; without it the clients would take the processors from the servers


def send(host, key, method, path, headers=None, body=None):
    """The note of one request. `by` is the member that has confirmed it."""
    note = {"key": key, "due": time.monotonic(), "status": 0, "executed": "maybe", "code": "", "error": "", "by": None}
    try:
        answer = fetch(host.api_port, path, method, headers, body, histories.TIMEOUT)
        note |= {"status": answer.status, "said": answer.body.decode(), "executed": answer["Ringside-Executed"] or "maybe",
                 "code": answer["Ringside-Error"], "by": answer["Ringside-Served-By"] if answer.status < 300 else None}
    except ConnectionRefusedError:
        note |= {"executed": "no", "error": "refused"}
    except (OSError, http.client.HTTPException) as error:
        note["error"] = type(error).__name__
    return note | {"ended": time.monotonic()}


class Registers(histories.Client):
    def ask(self, *arguments, **options):
        time.sleep(PAUSE)
        return super().ask(*arguments, **options)


class Client:
    """Calls `step` until it is stopped. `keys` and `notes` are shared by all clients of a kind."""

    def __init__(self, host, hosts, keys, notes, seed):
        self.host, self.hosts, self.keys, self.notes = host, hosts, keys, notes
        self.dice, self.names = random.Random(f"{seed} {type(self).__name__} {host.name}"), (f"{host.name}{n}" for n in itertools.count())
        self.stopping = False
        self.thread = threading.Thread(target=self.run, daemon=True)

    def run(self):
        while not self.stopping:
            time.sleep(PAUSE)
            self.step()


class Counter(Client):
    """Sends each POST once."""

    def step(self):
        key = self.dice.choice(self.keys)
        self.notes.append(send(self.host, key, "POST", route(key)))


class Repeater(Client):
    """Sends each POST to any member until it is answered, and notes it once. It is then sent again, or an earlier one is."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.recent = collections.deque(maxlen=100)

    def step(self):
        key, name = self.dice.choice(self.keys), next(self.names)
        note = self.until_answered(key, name) | {"again": []}
        self.notes.append(note)
        self.recent.append((name, note))
        if self.dice.random() < 0.5:
            name, note = self.dice.choice(self.recent)
        note["again"].append(self.until_answered(note["key"], name)["said"])

    def until_answered(self, key, name):
        due = time.monotonic()
        for tries in itertools.count(1):
            note = send(self.dice.choice(self.hosts), key, "POST", route(key), {"Idempotency-Key": name})
            if note["status"] == 200:
                return note | {"due": due, "tries": tries}
            if self.stopping and not any(host.daemon.running() for host in self.hosts):  # the test has failed
                raise SystemExit
            time.sleep(PAUSE)


class AlarmSetter(Client):
    """Gives each new key the count 0 and an alarm, which adds one. The condition keeps a repeat of the PUT from hiding an alarm."""

    def step(self):
        key = f"alarm:{next(self.names)}"
        self.notes.append(send(self.host, key, "PUT", f"/v1/state/{key}",
                               {"Ringside-Alarm": f"{self.dice.randrange(2000)}ms", "If-None-Match": "*"}, "0"))


class Teller(Client):
    """Orders each transfer once, within a bank. `keys` has the accounts of each bank. One handler in ten fails after it has sent the credit."""

    def step(self):
        key, receiver = self.dice.choices(self.dice.choice(self.keys), k=2)
        order = {"to": receiver, "amount": self.dice.randrange(1, 1000), "fails": self.dice.random() < 0.1}
        self.notes.append(send(self.host, key, "POST", route(key, "/transfer"), body=json.dumps(order)) | order)
