"""New rooms, sessions and learned keys begin at hosts with room: what config/guide/reference/placement.md promises.

A load cannot be taken back, so each test has a cluster of its own.
"""
import asyncio
import collections
import time

from placed import WAIT_SECONDS, add_host, for_each, reply
from support import ClusterTest

HOSTS, COUNT, PLAYERS = 10, 200, 3
MOST = 1.15  # times the mean
ROUTES = """
dev: true
forward: {timeout: 60s}
routes:
  - {match: "/rooms/{room}", key: "{room}", pin: 1h}
  - {match: "/sessions", session: {header: X-Id}}
  - {match: "/files", key: "{header:X-Id}", learn: "{header:X-Id}"}
"""


def rooms(prefix, count):
    return [f"{prefix}-{number}" for number in range(count)]


class HostsWithRoom(ClusterTest):
    def add(self, name, *flags):
        return add_host(self.cluster, name, ROUTES, self.addCleanup, "--workers", "2", *flags)

    def start(self, weight_of_first=1):
        self.hosts = [self.add(f"h{number}", "--node-weight", str(1 if number else weight_of_first)) for number in range(HOSTS)]
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)

    def play(self, names, at_once=64):
        """The players of each room arrive at the same time, through different hosts. Returns the app of each room."""
        async def work(client, room):
            first = names.index(room)
            entries = [self.hosts[(first + 3 * player) % len(self.hosts)] for player in range(PLAYERS)]
            answers = await asyncio.gather(*(client.send(entry, f"/rooms/{room}") for entry in entries))
            apps = {answer["x-app"] for answer in answers}
            self.assertEqual(len(apps), 1, f"{room} is at {apps}")
            return apps.pop()

        return for_each(names, work, at_once)

    def begin(self, path, entries, count=COUNT):
        """Begins sessions or keys, and asks for each again through another host. Returns the app of each."""
        async def work(client, number):
            made = await client.send(entries[number % len(entries)], path, reply({"X-Id": f"id-{number}"}), "POST")
            again = await client.send(self.hosts[(number + 1) % HOSTS], path, {"X-Id": made["x-id"]})
            self.assertEqual(again["x-app"], made["x-app"])
            return made["x-app"]

        return for_each(range(count), work)

    def fullest(self, apps):
        """As a multiple of the mean."""
        loads = collections.Counter(apps)
        return max(loads.values()) * len(self.hosts) / loads.total()

    def assert_even(self, what, place, on_ring=()):
        began = time.monotonic()
        apps = place()
        seconds, loads = time.monotonic() - began, sorted(collections.Counter(apps.values()).values())
        beside = f" (ring: {self.fullest(map(self.hosts[0].owner, on_ring)):.2f} x)" if on_ring else ""
        print(f"\n{len(apps)} {what} in {seconds:.2f} s: the fullest host has {self.fullest(apps.values()):.2f} x the mean{beside}, {loads}")
        self.assertLessEqual(self.fullest(apps.values()), MOST, loads)
        return apps

    def test_rooms_begin_evenly_and_a_host_that_joins_gets_most_new_ones_until_it_has_caught_up(self):
        self.start()
        old = rooms("id", COUNT)  # the ring alone would give one host 30 of these
        homes = self.assert_even("rooms", lambda: self.play(old), on_ring=old)
        late = self.add("late")
        self.cluster.start([late])
        self.cluster.wait_agreed(WAIT_SECONDS)
        self.hosts.append(late)
        first = self.play(rooms("first", 18), at_once=1)
        later = self.play(rooms("later", 112))
        loads = collections.Counter([*homes.values(), *first.values(), *later.values()])
        share = list(first.values()).count("late")
        print(f"the new host got {share} of the next {len(first)} rooms, and has {loads['late']} of {loads.total()}: {sorted(loads.values())}")
        self.assertGreater(share, len(first) / 2)
        self.assertGreaterEqual(loads["late"] * MOST, loads.total() / len(self.hosts), loads)
        self.assertLessEqual(self.fullest(loads.elements()), MOST, loads)
        self.assertEqual(self.play(old), homes, "a running room has moved")

    def test_a_host_of_weight_2_gets_twice_as_many_rooms(self):
        self.start(weight_of_first=2)
        loads = collections.Counter(self.play(rooms("room", 220)).values())
        heavy = loads.pop("h0")
        print(f"\n220 rooms: the host of weight 2 has {heavy}, the others {sorted(loads.values())}")
        self.assertAlmostEqual(heavy / 40, 1, delta=MOST - 1 + 1e-9)
        self.assertLessEqual(max(loads.values()) / 20, MOST)

    def test_sessions_through_one_entry_begin_evenly(self):
        self.start()
        self.assert_even("sessions through one entry", lambda: self.begin("/sessions", self.hosts[:1]))

    def test_sessions_through_all_entries_begin_evenly(self):
        self.start()
        self.assert_even("sessions through all entries", lambda: self.begin("/sessions", self.uneven_entries()))

    def test_learned_keys_through_one_entry_begin_evenly(self):
        self.start()
        self.assert_even("learned keys through one entry", lambda: self.begin("/files", self.hosts[:1]), on_ring=rooms("id", COUNT))

    def test_learned_keys_through_all_entries_begin_evenly(self):
        self.start()
        self.assert_even("learned keys through all entries", lambda: self.begin("/files", self.uneven_entries()))

    def uneven_entries(self):
        """Three hosts get twice the requests of the others. Equal shares would be even without any offer."""
        return self.hosts + self.hosts[:3]

    def test_rooms_pass_over_the_lightest_host_if_their_owner_cannot_reach_it(self):
        self.hosts = a, b, c = [self.add(name) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)
        self.assertLess(a.get(f"/v1/faults/{b.peer}", method="PUT", body=b'{"drop": true}').status, 300)
        self.hosts = [a, c]
        apps = self.play([room for room in rooms("room", 150) if a.owner(room) == "a"], at_once=8)
        self.assertEqual(set(apps.values()), {"a", "c"})

    def test_a_holder_is_reached_although_the_request_has_used_its_hops(self):
        self.hosts = [self.add(name, "--forward-max-hops", "1") for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)
        names = [room for room in rooms("room", 90) if self.hosts[0].owner(room) == "a"]
        apps = self.play(names)
        self.assertEqual(set(apps.values()), {"a", "b", "c"})
        self.assertEqual(self.play(names[1:] + names[:1]), apps)  # through other entries

    def test_a_few_sessions_and_keys_begin_at_their_entry(self):
        self.hosts = [self.add(name) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed(WAIT_SECONDS)

        def apps(entry, path, count, headers):
            async def work(client, number):
                return (await client.send(entry, path, {**headers, **reply({"X-Id": f"{entry.name}-{number}"})}))["x-app"]

            return list(for_each(range(count), work, at_once=1).values())

        a, b, c = self.hosts
        self.assertEqual(apps(a, "/sessions", 2, {}), ["a"] * 2)
        self.assertEqual(apps(b, "/files", 2, {}), ["b"] * 2)
        self.assertEqual(apps(c, "/sessions", 8, {"Accept": "text/event-stream"}), ["c"] * 8)
