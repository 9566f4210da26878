"""A host that vanishes: its address no longer answers, not even with a refusal. Row B10 of faults.md."""
import concurrent.futures
import itertools
import subprocess
import time

import pytest

from scenario import ScenarioTest, fetch_unix, names, wait_until
from support import ACTORS, ECHO, metric, route

KEYS = [f"user:{i}" for i in range(60)]


class Vanished(ScenarioTest):
    def test_its_keys_are_served_by_the_next_owners_as_soon_as_they_are_known(self):
        a, b, c = self.agreed_network_of(3, app_command=ECHO)
        theirs = [key for key in KEYS if a.owner(key) == c.name]
        self.assertEqual({a.get(route(key, "/echo")).status for key in KEYS}, {200})

        def ask(method, key):
            began = time.monotonic()
            answer = a.get(route(key, "/echo"), method=method, timeout=30)
            return answer.status, time.monotonic() - began

        with concurrent.futures.ThreadPoolExecutor(300) as clients:
            self.network.part([2], range(2))
            gets = [clients.submit(ask, "GET", key) for key in KEYS]  # c may serve its own keys
            more = itertools.cycle(theirs)
            wait_until(lambda: clients.submit(ask, "GET", next(more)) and metric(a, "ringside_owner_waiting") > 0, 5,
                       "nothing more is sent to c", [a.daemon])
            posts = [clients.submit(ask, "POST", key) for key in theirs]  # c cannot serve them
            answers = [answer.result() for answer in (*gets, *posts)]
        self.assertEqual({status for status, _ in answers}, {200})
        self.assertEqual({change.name for change in self.timeline.removals(observers=names([a, b]))}, {c.name})
        self.tell(f"{len(answers)} requests, the slowest took {max(seconds for _, seconds in answers):.1f} s")

    def test_a_request_that_was_repeated_elsewhere_cannot_reach_it_later(self):
        a, _, c = self.agreed_network_of(3, app_command=ECHO, flags=["--gossip-suspect-timeout", "1s"])
        path, size = route(next(key for key in KEYS if a.owner(key) == c.name), "/echo"), 8000
        self.assertEqual(a.get(path).status, 200)
        self.network.part([2], range(2))
        self.assertEqual(a.get(path, method="PUT", body=b"x" * size, timeout=30).status, 200)

        def unacknowledged():
            sockets = subprocess.run(a.namespace.enter("ss", "-Htn", "dst", c.address), capture_output=True, text=True, check=True)
            return [int(line.split()[2]) for line in sockets.stdout.splitlines()]

        # The kernel itself gives up after 20 s.
        wait_until(lambda: max(unacknowledged(), default=0) < size, 5, "the kernel has dropped the first attempt", [a.daemon])

    @pytest.mark.dapr
    def test_its_actors_go_on_with_their_state_and_reminders(self):
        a, _, c = hosts = self.network_of(3, app_command=ACTORS, flags=["--state-store", f"file:{self.folder}/state.db"])
        for host in hosts:
            host.app_command = ["env", f"DAPR_HTTP_PORT={self.folder}/{host.name}.dapr", *ACTORS]
            host.flags += ["--listen-dapr", f"unix:{self.folder}/{host.name}.dapr"]
        self.cluster.start()
        self.cluster.wait_agreed()
        actor = next(key for key in range(100) if a.owner(f"dapr/counter/{key}") == c.name)

        def ask(method, path, body=None):
            return fetch_unix(self.folder / f"{a.name}.dapr", f"/v1.0/actors/counter/{actor}/{path}", method, body=body, timeout=40)

        wait_until(lambda: ask("POST", "method/add")["Ringside-Served-By"] == c.name, 10, "c hosts the actor", [a.daemon])
        confirmed = int(ask("POST", "method/add").body)
        self.assertEqual(ask("POST", "reminders/r", '{"dueTime": "3s"}').status, 204)
        self.network.part([2], range(2))
        c.kill()  # it would still reach the file
        began, failed = time.monotonic(), 0
        while (answer := ask("POST", "method/add")).status != 200:
            failed += 1
            self.assertEqual(failed, 1, "only the call that was sent to c may fail")
        self.tell(f"the actor answered after {time.monotonic() - began:.1f} s; calls that failed: {failed}")
        self.assertEqual(int(answer.body), confirmed + 1)
        wait_until(lambda: ask("GET", "state/reminded").body == b"1", 20, "the reminder comes", [a.daemon])

    def test_two_members_that_are_cut_off_from_each_other_are_served_through_the_third(self):
        a, b, _ = self.agreed_network_of(3, app_command=ECHO)
        theirs = [key for key in KEYS if a.owner(key) == b.name]
        self.assertEqual({a.get(route(key, "/echo")).status for key in KEYS}, {200})

        def ask(key):
            began = time.monotonic()
            answer = a.get(route(key, "/echo"), timeout=30)
            return answer.status, answer["Ringside-Served-By"], time.monotonic() - began

        more = itertools.cycle(theirs)
        with concurrent.futures.ThreadPoolExecutor(300) as clients:
            self.network.part([0], [1])
            early = []
            wait_until(lambda: early.append(clients.submit(ask, next(more))) or metric(a, "ringside_request_detours_total") > 0,
                       10, "requests go round", [a.daemon])
            answers = list(clients.map(ask, theirs))
            # Decision 0007 promises the detour after 2 s. The margin is less than the wait for a next owner (7 s).
            self.assertLess(max(seconds for *_, seconds in answers), 5)
            answers += [answer.result() for answer in early]  # the first ones were in flight on the open connection
        self.assertEqual({answer[:2] for answer in answers}, {(200, b.name)})
        self.tell(f"{len(answers)} requests, the slowest took {max(seconds for *_, seconds in answers):.1f} s")
        self.assertEqual(self.timeline.removals(), [])
